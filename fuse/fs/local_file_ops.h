// Makes, opens, closes and unlinks the ordinary files beside the databases (local_files.h).
//
// The hooks hear nothing of these files. One may become a database at any time, also while it is open
// (database_detector.h); DatabaseFileOps then closes it. A mount without ordinary files answers EPERM to MKNOD, SYMLINK
// and LINK.
//
// Thread rule: serving threads and those of DatabaseJobs; it has no state. An int result is 0 or an errno.
#pragma once

#include <sys/stat.h>

#include <cstdint>
#include <functional>
#include <string>

#include "fuse/fs/database_detector.h"
#include "fuse/fs/database_file_ops.h"
#include "fuse/fs/inode_ops.h"
#include "fuse/fs/mount_parts.h"
#include "fuse/fs/mount_tree.h"

namespace litefs {

// The handle of a file that was an ordinary one when it was opened. (database_file_ops.cc has the others.)
inline constexpr uint64_t kLocalHandle = uint64_t{1} << 62;

class LocalFileOps {
 public:
  LocalFileOps(const MountParts& parts, const MountTree& tree, InodeOps& inodes, DatabaseDetector& detector,
               DatabaseFileOps& database_files)
      : parts_(parts), tree_(tree), inodes_(inodes), detector_(detector), database_files_(database_files) {}

  void mknod(fuse_req* request, uint64_t parent, const std::string& name, mode_t mode);
  void symlink(fuse_req* request, const std::string& target, uint64_t parent, const std::string& name);
  void link(fuse_req* request, uint64_t id, uint64_t parent, const std::string& name);
  void readlink(fuse_req* request, uint64_t id);
  void fallocate(fuse_req* request, uint64_t id, int mode, off_t offset, off_t size);

  // These are called only where the mount has ordinary files.
  void mkdir(fuse_req* request, uint64_t parent, const std::string& entry, mode_t mode);
  void create(const OpenRequest& open);
  void open(fuse_req* request, const NodeView& view, int flags);
  void close(const NodeView& view, int flags);
  int unlink(const std::string& path);

 private:
  using Make = std::function<int(const std::string& path, const LocalFiles::Creation& creation, struct stat* info)>;
  void make_name(fuse_req* request, uint64_t parent, const std::string& entry, mode_t mode, const Make& make);
  void finish_open(fuse_req* request, uint64_t id, int flags);
  int open_node(const NodeView& view, int flags, OpenReply* reply);
  // Closes a file whose open the kernel no longer wants.
  void undo_open(uint64_t id, int flags);

  const MountParts& parts_;
  const MountTree& tree_;
  InodeOps& inodes_;
  DatabaseDetector& detector_;
  DatabaseFileOps& database_files_;
};

}  // namespace litefs
