// RENAME, for every kind of file.
//
// A closed database can be renamed, also over another one that is closed. Both and their companions must be open
// nowhere, and have no companion file that holds a part of the content: else EBUSY. A companion is never renamed
// (EPERM), nor is a directory where the mount has no ordinary files. An ordinary file may become a database by its new
// name, and a database an ordinary file.
//
// Thread rule: serving threads; it has no state. An int result is 0 or an errno.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "fuse/fs/companion_guard.h"
#include "fuse/fs/database_detector.h"
#include "fuse/fs/mount_parts.h"
#include "fuse/fs/mount_tree.h"

namespace litefs {

class RenameOps {
 public:
  RenameOps(const MountParts& parts, const MountTree& tree, CompanionGuard& companions, DatabaseDetector& detector)
      : parts_(parts), tree_(tree), companions_(companions), detector_(detector) {}

  struct RenameRequest {
    uint64_t parent = 0;
    std::string name;
    uint64_t new_parent = 0;
    std::string new_name;
    unsigned flags = 0;
  };
  void rename(fuse_req* request, const RenameRequest& rename);

 private:
  int rename_file(fuse_req* request, const RenameRequest& rename);
  int rename_path(const std::string& old_path, const std::string& new_path, unsigned flags, uint64_t remakes);
  int rename_closed(const NameHooks::Renaming& renaming, NameState& from, const std::shared_ptr<NameState>& to,
                    uint64_t remakes);
  // With the database's mutex held; companions' mutexes come after it.
  int check_closed(NameState& database) REQUIRES(database.mutex);
  int rename_local(const std::string& from, const std::string& to, unsigned flags);
  // A closed database gets a name that no database can have.
  int rename_to_local(const std::string& from, const std::string& to);
  void log_left(int error, const std::string& moved);

  const MountParts& parts_;
  const MountTree& tree_;
  CompanionGuard& companions_;
  DatabaseDetector& detector_;
};

}  // namespace litefs
