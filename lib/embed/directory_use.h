// This process's use of a data directory: one at a time in a process, and known to the other processes there.
//
// Thread rule: one thread at a time.
#pragma once

#include <memory>
#include <string>
#include <utility>

#include "env/file.h"

namespace litefs {

class DirectoryUse {
 public:
  // Makes the directory where it is missing. `files` outlives the use. kBusy: this process uses the directory already;
  // kInvalid: DATA/db is a symbolic link.
  static Result<std::unique_ptr<DirectoryUse>> begin(FileSystem& files, const std::string& data_dir);
  ~DirectoryUse();
  DirectoryUse(const DirectoryUse&) = delete;
  DirectoryUse& operator=(const DirectoryUse&) = delete;

  // Without symbolic links, as the node and SQLite must call each file by the same path (sqlite/deferred_close.h).
  const std::string& data_dir() const { return data_dir_; }
  // DATA/db.
  const std::string& root() const { return root_; }

  // Takes the lock that all users of the data directory share (node_file.h). Answers whether another process has it, or
  // this one had it already.
  Result<bool> lock();

 private:
  using Key = std::pair<uint64_t, uint64_t>;  // device, inode

  DirectoryUse(FileSystem& files, std::string data_dir, std::string root, const Key& key)
      : files_(files), data_dir_(std::move(data_dir)), root_(std::move(root)), key_(key) {}

  FileSystem& files_;
  const std::string data_dir_;
  const std::string root_;
  const Key key_;
  std::unique_ptr<File> lock_;  // DATA/lock, with the lock that all share
};

}  // namespace litefs
