// The files that a restore writes. Each is made in a private directory beside its place, proved, synced and renamed.
// So its place holds the whole database or what it held before, and no other user sees a part.
//
// Thread rule: one thread; stage() on any, for different files.
#pragma once

#include <memory>
#include <set>
#include <string>
#include <vector>

#include "env/beneath.h"
#include "operations/backup/backup_session.h"
#include "operations/client/temporary_directory.h"

namespace litefs {

// A directory that gets files. Their names may have folders, and never lead out of it.
class RestoreTarget {
 public:
  struct Settings {
    std::string directory;
    bool makes_directory = false;  // but not its parents. It is removed again if it stays empty
    bool replaces = false;
    // A -wal, -shm or -journal that nobody has open is not in the way, if it is empty or its database is gone.
    bool clears_leftovers = false;
  };
  // kInvalid: the directory belongs to a node.
  static Result<std::unique_ptr<RestoreTarget>> open(const Settings& settings);
  // Removes all that has not been put in its place.
  ~RestoreTarget();
  RestoreTarget(const RestoreTarget&) = delete;
  RestoreTarget& operator=(const RestoreTarget&) = delete;

  const std::string& private_dir() const { return private_dir_; }
  std::string path_of(const std::string& name) const;

  // kExists: something is in the way of the file `name`.
  Status check(const std::string& name);
  // Writes the state into the private directory, as the file with that number, and syncs it.
  Status stage(size_t number, BackupSession& session, PastDatabase& state, const RestoreProgress& progress);
  Status put_in_place(size_t number, const std::string& name);
  // The new paths of leftovers that were not empty.
  const std::vector<std::string>& moved_aside() const { return moved_aside_; }
  // Makes the names durable.
  Status finish();

 private:
  explicit RestoreTarget(const Settings& settings);
  Status check_folders(const std::string& name);
  Status check_replaced(const std::string& path);
  bool is_leftover(const std::string& path, const std::string& suffix);
  Status clear_leftovers(const std::string& path);

  const Settings settings_;
  const SharedDirectory shared_;
  const std::unique_ptr<FileSystem> files_;
  bool has_made_directory_ = false;
  TemporaryDirectory temporary_;
  std::string private_dir_;
  std::set<std::string> changed_folders_;
  std::vector<std::string> moved_aside_;
};

// Gives an open file the permissions of a backed-up database, and its owner and group as far as this user may. A group
// that is not the database's gets no more rights than everybody. Without `permissions` the file is its owner's alone.
Status set_backed_up_permissions(File& file, const std::optional<Permissions>& permissions);

}  // namespace litefs
