// The directory in which the running node has last seen a database's file. It tells a file that an application has
// removed from one that has left with its directory or its volume.
//
// Thread rule: the owner serialises.
#pragma once

#include <cstdint>
#include <optional>

#include "db/state/paths.h"
#include "env/file.h"

namespace litefs {

class FilePlace {
 public:
  FilePlace(FileSystem& files, const DatabasePaths& paths) : files_(files), paths_(paths) {}

  bool is_noted() const { return noted_.has_value(); }
  void note() { noted_ = find(); }
  // As note(), for a database that is back or deleted, and so is not missing (db/lifecycle/missing_file.h).
  void note_found();
  // Whether DATA/db is gone or is another directory, or the volume of a subdirectory has left.
  bool is_lost() const { return noted_ && *noted_ != find().value_or(*noted_); }

 private:
  // All zero: there is no DATA/db.
  struct Identity {
    uint64_t root_inode = 0;
    int64_t root_birth_ns = 0;
    uint64_t device = 0;  // of the nearest directory above the file
    bool operator==(const Identity&) const = default;
  };
  // Nothing: it cannot be found out now.
  std::optional<Identity> find() const;

  FileSystem& files_;
  const DatabasePaths& paths_;
  std::optional<Identity> noted_;
};

}  // namespace litefs
