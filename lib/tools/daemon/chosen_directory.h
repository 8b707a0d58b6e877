// The application's own directory, in which `litefs serve` replicates the files that serve.databases names.
//
// The node reaches it by a symbolic link, DATA/db. A lock on the directory keeps a node with another data.dir from
// choosing the same files.
//
// By default data.dir lies in that directory, where the application's own archives and copies meet it. So the link and
// the sockets are kept in a directory in memory instead (env/data_layout.h), which ends with this object.
//
// Thread rule: one thread at a time.
#pragma once

#include <memory>

#include "base/log.h"
#include "config/options.h"
#include "env/file.h"

namespace litefs {

// Whether the node's own files are among those of the application.
bool is_data_dir_among_databases(const Options& options);

class ChosenDirectory {
 public:
  // Both outlive this object. Without serve.dir it does nothing but is_taken().
  ChosenDirectory(FileSystem& files, const Options& options) : files_(files), options_(options) {}
  ~ChosenDirectory();
  ChosenDirectory(const ChosenDirectory&) = delete;
  ChosenDirectory& operator=(const ChosenDirectory&) = delete;

  // Whether another node has the data directory, or one of the patterns.
  bool is_taken();
  // Makes the directory and the link, and holds the lock from then on. kBusy: is_taken().
  Status take(const Log& log);
  // Where take() has put the node's archive, because a restore has brought another. Empty: it has not.
  const std::string& kept_archive() const { return kept_archive_; }

  bool has_sockets_dir() const { return !sockets_dir_.empty(); }
  // Makes the directory in memory again if it has vanished (env/sockets_directory.h).
  void renew_sockets_dir(const Log& log);

 private:
  bool has_rival(File& directory) const;
  Status check_no_links(const std::string& root) const;
  Status write_patterns(const std::string& directory);
  Status make_link(const std::string& directory, const std::string& root);
  Status take_placed_archive(const std::string& root);
  Status keep_archive_apart(const std::string& root, const Log& log);
  Status clear_place_of_link(const std::string& root);
  Status write_path(const std::string& name, const std::string& path);
  bool take_sockets_dir();
  Status make_sockets_dir(const std::string& path);
  Status fill_sockets_dir();
  bool holds_sockets_dir();
  Status keep_sockets_apart(const std::string& root);

  FileSystem& files_;
  const Options& options_;
  std::unique_ptr<File> lock_;
  std::string sockets_dir_;  // empty: the sockets are in the data directory
  std::unique_ptr<File> sockets_lock_;
  std::string root_;  // that the link beside the sockets leads to
  std::string kept_archive_;
  bool lacks_sockets_dir_ = false;
};

}  // namespace litefs
