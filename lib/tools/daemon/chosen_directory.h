// The application's own directory, in which `litefs serve` replicates the files that serve.databases names.
//
// The node reaches it by a symbolic link, DATA/db, and puts nothing else of its own there. A lock on the directory
// keeps a node with another data.dir from choosing the same files. Thread rule: one thread at a time.
#pragma once

#include <memory>

#include "config/options.h"
#include "env/file.h"

namespace litefs {

class ChosenDirectory {
 public:
  // Both outlive this object. Without serve.dir it does nothing but is_taken().
  ChosenDirectory(FileSystem& files, const Options& options) : files_(files), options_(options) {}

  // Whether another node has the data directory, or one of the patterns.
  bool is_taken();
  // Makes the directory and the link, and holds the lock from then on. kBusy: is_taken().
  Status take();

 private:
  bool is_data_dir_taken();
  bool has_rival(File& directory) const;
  Status check_no_links(const std::string& root) const;
  Status write_patterns();
  Status make_link(const std::string& root);

  FileSystem& files_;
  const Options& options_;
  std::unique_ptr<File> lock_;
};

}  // namespace litefs
