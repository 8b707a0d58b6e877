// LOOKUP, GETATTR, SETATTR and STATFS, for every kind of file: what the kernel learns of a name and its file, and how
// long it may keep that.
//
// The top directory's owner is the data directory's, and a chown changes that one's; its permissions are the mount's
// alone, and a chmod holds as long as the mount.
//
// Caches (docs/internals/fuse.md section 1). Names, missing names and attributes are the kernel's for a day;
// names that hooks hide, virtual files, missing names of files that are made behind the mount, and there the attributes
// of -wal and -shm are not cached. Whoever changes the data directory behind the mount tells the kernel through the
// Notifier, whose head says who may wait for whom.
// Nor are a database's attributes cached while its journal is hot. When the node dies in the middle of a transaction,
// the kernel still has the transaction's pages in its cache, for processes that have the database open. SQLite does not
// find the hot journal: a stat of its name fails, which SQLite takes for a missing file. But each read transaction in a
// rollback mode asks for the database's size. The kernel has dropped that at the write, and its request fails. So the
// application gets an error, not half a transaction.
//
// Thread rule: serving threads and those of PendingOpens and DatabaseJobs. An int result is 0 or an errno.
#pragma once

#include <sys/stat.h>

#include <atomic>
#include <cstdint>
#include <optional>
#include <string>

#include "fuse/fs/commit_outcomes.h"
#include "fuse/fs/mount_parts.h"
#include "fuse/fs/mount_tree.h"

namespace litefs {

// How long the kernel may keep what changes only through the mount, or with a notification.
inline constexpr double kCacheSeconds = 86400;

class InodeOps {
 public:
  // `root_mode`: the top directory's permissions as applications see them; nothing: the data directory's own.
  InodeOps(const MountParts& parts, const MountTree& tree, CommitOutcomes& outcomes, std::optional<mode_t> root_mode)
      : parts_(parts), tree_(tree), outcomes_(outcomes), root_mode_(root_mode ? static_cast<int>(*root_mode) : -1) {}

  void lookup(fuse_req* request, uint64_t parent, const std::string& entry);
  void getattr(fuse_req* request, uint64_t id);
  void setattr(fuse_req* request, uint64_t id, const struct stat& wanted, int which);
  void statfs(fuse_req* request) const;

  // Answers with a node, and takes its lookup back when the kernel does not want the answer.
  void reply_entry(fuse_req* request, const NodeView& view, const struct stat& info, double entry_timeout_s);
  // Answers with an ordinary file's node. False: the request is not answered, as the file has just become a database.
  bool look_up_local(fuse_req* request, const std::string& path);
  // The attributes of an ordinary file, or of a directory where the mount has such files.
  int local_attributes(const NodeView& view, struct stat* info) const;
  int root_attributes(struct stat* info);
  // How long the kernel may keep a node's attributes.
  double attribute_timeout_s(const FileNode& node);
  // How long the kernel may keep an ordinary file's name.
  double local_entry_timeout_s(const std::string& path);

 private:
  void lookup_virtual(fuse_req* request, const std::string& name);
  static void reply_no_entry(fuse_req* request, double timeout_s);
  // Answers a GETATTR of a database once the kernel has forgotten the names of the files that were removed beside it.
  void getattr_when_told(fuse_req* request, const FileNode& node);
  // Answers a GETATTR of a -shm once its pages are cached (PageCache::load_index). False: that is not needed.
  bool load_index_first(fuse_req* request, const NodeView& view);
  void reply_attributes(fuse_req* request, uint64_t id);
  // The attributes as applications see them.
  int attributes(const NodeView& view, struct stat* info);
  int virtual_attributes(const FileNode& node, struct stat* info);
  int change_root(const struct stat& wanted, int which);
  int change_attributes(const NodeView& view, const struct stat& wanted, int which, uint32_t pid, uint64_t remakes);
  int change_local(const NodeView& view, const struct stat& wanted, int which, uint64_t remakes) const;

  const MountParts& parts_;
  const MountTree& tree_;
  CommitOutcomes& outcomes_;
  std::atomic<int> root_mode_;  // -1: the data directory's own
};

}  // namespace litefs
