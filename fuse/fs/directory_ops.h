// The requests about directories: to list, sync and remove one, and to make one where the mount has no ordinary files.
//
// A listing shows the data directory and the ordinary files as one, and the root's has the virtual files, too. The
// handle of an open directory is the number of a listing, which is taken when it is read from its start.
//
// Thread rule: serving threads; nothing is called under the mutex. An int result is 0 or an errno.
#pragma once

#include <sys/stat.h>

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "base/mutex.h"
#include "fuse/fs/inode_ops.h"
#include "fuse/fs/mount_parts.h"
#include "fuse/fs/mount_tree.h"

namespace litefs {

inline constexpr size_t kListingsMax = 1024;

class DirectoryOps {
 public:
  DirectoryOps(const MountParts& parts, const MountTree& tree, InodeOps& inodes)
      : parts_(parts), tree_(tree), inodes_(inodes) {}

  void mkdir(fuse_req* request, uint64_t parent, const std::string& entry, mode_t mode);
  void rmdir(fuse_req* request, uint64_t parent, const std::string& entry);
  void opendir(fuse_req* request, uint64_t id, fuse_file_info* info);
  void readdir(fuse_req* request, uint64_t id, size_t size, off_t offset, uint64_t listing);
  void releasedir(fuse_req* request, uint64_t listing);
  void fsyncdir(fuse_req* request, uint64_t id);

 private:
  struct Listing {
    std::string directory;
    std::vector<std::pair<std::string, mode_t>> names;  // and their types; 0: unknown
  };
  // An errno, as an empty listing would say that the files are gone.
  int list(const std::string& directory, Listing* listing);
  int listing_at(uint64_t id, off_t offset, uint64_t listing, std::shared_ptr<const Listing>* names);
  int make_directory(fuse_req* request, const std::string& path, mode_t mode, struct stat* info);

  const MountParts& parts_;
  const MountTree& tree_;
  InodeOps& inodes_;
  Mutex mutex_;
  uint64_t next_listing_ GUARDED_BY(mutex_) = 1;
  std::map<uint64_t, std::shared_ptr<const Listing>> listings_ GUARDED_BY(mutex_);  // null: not read yet
};

}  // namespace litefs
