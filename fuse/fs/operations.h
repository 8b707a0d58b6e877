// The dispatcher of the mount's requests: it hands each to the class that serves it, by the request's kind and by
// whether the file is a database's, an ordinary one or virtual.
//
// Applications see the directories and regular files of the data directory, of files those that the hooks let them see,
// and the hooks' virtual files (0444, contents made at each READ). There is nothing but files and directories, unless
// the mount has ordinary files, too (local_files.h; database_detector.h says what becomes a database).
// Extended attributes are not supported. Locks stay in the kernel: no handler, so that POSIX and OFD locks between all
// processes of the machine cost no request and die with their holder.
//
// Thread rule: serving threads and those of PendingOpens and DatabaseJobs.
#pragma once

#include <sys/types.h>

#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "fuse/fs/commit_outcomes.h"
#include "fuse/fs/companion_guard.h"
#include "fuse/fs/database_detector.h"
#include "fuse/fs/database_file_ops.h"
#include "fuse/fs/directory_ops.h"
#include "fuse/fs/file_io_ops.h"
#include "fuse/fs/inode_ops.h"
#include "fuse/fs/local_file_ops.h"
#include "fuse/fs/mount_parts.h"
#include "fuse/fs/mount_tree.h"
#include "fuse/fs/rename_ops.h"
#include "fuse/past/past_folder.h"

namespace litefs {

class Operations {
 public:
  // `root_mode` as for InodeOps. `past` is null if the mount has no folder `.at`.
  Operations(MountParts parts, std::optional<mode_t> root_mode, PastStates* past);
  Operations(const Operations&) = delete;
  Operations& operator=(const Operations&) = delete;

  // The handlers for libfuse. All except that of INIT need a device whose user() is an Operations.
  static const fuse_lowlevel_ops& table();

  // For PendingOpens: opens or creates the file, or refuses it, and answers.
  void finish_open(const OpenRequest& open, const Status& admitted) { database_files_.finish_open(open, admitted); }
  // As PastFolder::stop().
  bool stop_past(Deadline deadline) { return !past_ || past_->stop(deadline); }

 private:
  // The handlers for all but the folder `.at`.
  static const fuse_lowlevel_ops& present();
  static void add_name_handlers(fuse_lowlevel_ops& ops);
  static void add_file_handlers(fuse_lowlevel_ops& ops);
  static void add_local_handlers(fuse_lowlevel_ops& ops);
  static void add_past_handlers(fuse_lowlevel_ops& ops);
  static void add_past_refusals(fuse_lowlevel_ops& ops);

  bool is_past(uint64_t parent, const char* entry) const { return past_ && past_->has_name(parent, entry); }
  int stat_present(const std::string& path, struct stat* info);
  void forget(uint64_t id, uint64_t lookups);

  // The requests whose class depends on the file.
  void mkdir(fuse_req* request, uint64_t parent, const std::string& entry, mode_t mode);
  void rmdir(fuse_req* request, uint64_t parent, const std::string& entry);
  bool may_set_attributes(fuse_req* request, uint64_t id);
  void open(fuse_req* request, uint64_t id, int flags);
  void open_virtual(fuse_req* request, const std::string& name, int flags);
  void create(fuse_req* request, uint64_t parent, const std::string& entry, mode_t mode, int flags);
  void release(fuse_req* request, uint64_t id, int flags, uint64_t handle);
  void close_one(uint64_t id, int flags, uint64_t handle);
  void unlink(fuse_req* request, uint64_t parent, const std::string& entry);
  int unlink_name(fuse_req* request, NameState& name, uint64_t remakes, std::optional<OwnedDescriptor>* blocks);

  // Each uses only those above it.
  const MountParts parts_;
  CommitOutcomes outcomes_;
  MountTree tree_;
  InodeOps inodes_;
  CompanionGuard companions_;
  DatabaseDetector detector_;
  DirectoryOps directories_;
  DatabaseFileOps database_files_;
  LocalFileOps local_files_;
  FileIoOps io_;
  RenameOps renames_;
  std::unique_ptr<PastFolder> past_;  // null: there is none
};

}  // namespace litefs
