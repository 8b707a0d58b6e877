// Decides when a file becomes a database, where there are ordinary files, too (local_files.h).
//
// SQLite makes a database's file long before it writes it. So a new file is an ordinary one, and its writes are seen as
// long as it is empty. It becomes a database, which the hooks are then told of as of one that is being made:
//   1. when its -journal or -wal is made while it is empty and open: SQLite begins its first transaction. Where there
//      are such files already it is a database from the start;
//   2. when what is first written begins as a database does: a program puts one in. Where that is not whole when it is
//      closed, it is an ordinary file again (copies_in.h). SQLite without a journal is told by its locks, and refused;
//   3. when it is closed, or is to be opened, or gets its name, and is a whole one: what came in pieces, was written
//      over other content, or came with the renaming of a directory.
// Where the hooks refuse that (a replica), the application gets the refusal. A file with a dot in front of its name, or
// of a directory on its way, stays ordinary, SQLite's too.
//
// Thread rule: serving threads and those of DatabaseJobs; it has no state. An int result is 0 or an errno.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "fuse/fs/companion_guard.h"
#include "fuse/fs/inode_ops.h"
#include "fuse/fs/mount_parts.h"
#include "fuse/fs/mount_tree.h"

namespace litefs {

class DatabaseDetector {
 public:
  DatabaseDetector(const MountParts& parts, const MountTree& tree, InodeOps& inodes, CompanionGuard& companions)
      : parts_(parts), tree_(tree), inodes_(inodes), companions_(companions) {}

  // Whether a file that is to be made is an ordinary one, or may still become a database.
  int begins_local(const std::string& path, int flags, bool* local);
  // An ordinary file is about to be written, which may make it a database.
  int before_local_write(fuse_req* request, const NodeView& view, ByteView data, off_t offset, int flags);
  // Whether an ordinary file is a whole database that only its being open keeps from becoming one.
  bool awaits_close(const NodeView& view);
  // Waits for that close, up to kCloseMax.
  void wait_for_writer(const NodeView& view);
  // Whether a closed ordinary file was a database's, and is one now.
  bool take_if_database(const std::string& path, uint64_t id);

 private:
  int become_database(const std::shared_ptr<NameState>& name, uint64_t id, bool copied) REQUIRES(name->mutex);
  bool may_become_database(const std::string& path);
  void warn_stays_local(const NodeView& view);

  const MountParts& parts_;
  const MountTree& tree_;
  InodeOps& inodes_;
  CompanionGuard& companions_;
};

}  // namespace litefs
