// Keeps a database's -wal, -shm and -journal from processes that have no claim to them: above all from those that still
// have a deleted database open, while another one has its name.
//
// SQLite finds a database's -wal, -shm and -journal by the path, whatever has become of the file since. A connection to
// the one that was deleted would take the new one's for its own: read pages of both, move the new one's pages into the
// deleted file, and at its end, or because its own file is empty, unlink the journal or the WAL of a database in use.
// SQLite by itself has no means against that. Here the process's open files tell: where it has the deleted database
// open, and not the new one, these files are not there for it.
//
// Where a process has both open, its locks and its open files tell which connection asks. SQLite has a database locked
// whenever it opens a file beside it, and for itself when it begins a journal, plays one back, or unlinks such a file.
// By then it has closed the journal.
//
// The kernel lets whoever may write a directory make, remove and rename the names in it. But a database's name and its
// companions are its content, on every node. So to change them a caller must also be a *writer* of the database: its
// owner, a user who may write its file, or a process that has the file open for writing.
//
// Thread rule: serving threads and those of PendingOpens and DatabaseJobs; it has no state.
#pragma once

#include <string>

#include "fuse/fs/mount_parts.h"
#include "fuse/fs/mount_tree.h"

namespace litefs {

class CompanionGuard {
 public:
  CompanionGuard(const MountParts& parts, const MountTree& tree) : parts_(parts), tree_(tree) {}

  // Whether the caller may make, write, remove or rename this file of the data directory. Anybody may make a database
  // or a super-journal. A directory is for its owner, its writers, and the owner of the directory above.
  bool may_change(fuse_req* request, const std::string& path) const;
  // Makes an empty -wal or -shm for a reader, who needs it but must not own it. It is the database's owner's. 0 or an
  // errno.
  int make_for_reader(const std::string& path) const;

  // Whether a -wal, -shm or -journal is not for the process that asks, as it has a database open
  // that was deleted or replaced, and not the one that has the name now; or has both, and asks for the former.
  bool is_former_user(fuse_req* request, const FileName& companion, bool unlinks = false);
  // Whether a -wal, -shm or -journal that is to be unlinked is in use by a connection that is not the one that asks.
  bool is_needed_by_others(fuse_req* request, const FileName& companion);
  // A database is to get this name, which no other has: removes what the last one has left beside it. SQLite does so
  // itself for one that it makes; one that a program puts in would be taken for another's content.
  void remove_left_over(const std::string& database);

 private:
  bool is_writer(fuse_req* request, const std::string& path, const struct stat& file) const;
  bool may_change_directory(fuse_req* request, const std::string& path, const struct stat& directory) const;

  const MountParts& parts_;
  const MountTree& tree_;
};

}  // namespace litefs
