// Turns the names in requests into paths, and says what a path is: virtual, hidden, an ordinary file's, or a file of
// the data directory.
//
// It changes nothing and answers no request. A function that returns an int returns 0 or an errno.
// Thread rule: any thread; it has no state.
#pragma once

#include <sys/stat.h>

#include <cstdint>
#include <string>

#include "fuse/fs/mount_parts.h"

namespace litefs {

enum class NameClass { kPlain, kVirtual, kHidden };

class MountTree {
 public:
  explicit MountTree(const MountParts& parts) : parts_(parts) {}

  // The path of a name in a directory, or of a directory ("" is the root).
  int path_of(uint64_t parent, const std::string& name, std::string* path) const;
  int path_of_directory(uint64_t id, std::string* path) const;

  NameClass classify(const std::string& path) const;
  bool is_local(const std::string& path) const { return parts_.local && !parts_.local->is_database(path); }
  // Whether the name, or a directory on its way, begins with a dot. Such a file never becomes a database.
  static bool is_dotted(const std::string& path);

  // A regular file or directory of the data directory; what else lies there does not exist.
  int stat_name(const std::string& path, struct stat* info) const;
  // EISDIR for a directory.
  int stat_file(const std::string& path, struct stat* info) const;
  bool in_transaction(const std::string& database) const;

  struct Owner {
    uid_t uid;
    gid_t gid;
  };
  int give_owner(const std::string& path, Owner* owner) const;

 private:
  const MountParts& parts_;
};

}  // namespace litefs
