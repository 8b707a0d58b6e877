// Writes a part of an archive out as plain files, for a restore. Thread rule: one thread.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "files/archive.h"

namespace litefs {

struct Unpacking {
  bool replaces = false;                                       // else a file that exists is an error
  std::function<Status()> progress = [] { return Status(); };  // its error ends the work
  // A file may have been stored before it became a database. That copy is out of date, and left out.
  std::function<bool(const std::string& name)> is_database = [](const std::string&) { return false; };
};

struct Unpacked {
  uint64_t files = 0;  // and links
  uint64_t size_bytes = 0;
  std::vector<std::string> warnings;
};

// Makes `target`, an absolute path, what the archive has at `path`, and syncs it. A directory is merged with one that
// exists. kExists comes before anything is written.
Result<Unpacked> unpack(Archive& archive, const std::string& path, const std::string& target, const Unpacking& how);
// All top directories, as they lie beside the databases of these names in `directory`. A folder that has one of the
// databases stays, with a warning, if the archive has a link of its name.
Result<Unpacked> unpack_all(Archive& archive, const std::string& directory, const std::set<std::string>& databases,
                            const Unpacking& how);

}  // namespace litefs
