// Writes an entry of the archive to its place. Thread rule: plain functions.
#pragma once

#include <functional>
#include <string>

#include "files/archive.h"
#include "files/place.h"

namespace litefs {

struct Placing {
  FileStamp root;                                              // of the top directory, for the owner
  std::string temporary_name;                                  // that no file of the application has
  std::function<Status()> progress = [] { return Status(); };  // after each chunk; its error ends the writing
};

// A file or a link appears whole, by a rename. `make_room` runs just before, and says whether the rename may replace
// something. kExists: it may not, and the name is taken.
Status write_entry(Archive& archive, const FileEntry& entry, const Place& place, const Placing& how,
                   const std::function<Result<bool>()>& make_room);
// Turns an open file that has the chunks `former` into the entry's, in place.
Status patch_file(Archive& archive, int file, const FileEntry& former, const FileEntry& entry, const Place& place,
                  const Placing& how);
// Sets the mode, the time and the attributes of an open file or directory, and its owner as far as this user may.
Status set_attributes(const Archive& archive, int file, const FileEntry& entry, const Place& place,
                      const FileStamp& root);
// The entry of a name, without its content.
FileEntry entry_of(const FileStamp& stamp, const FileStamp& root);

// Lets a user other than root change names in a directory that its application has made read-only.
class WritableDirectory {
 public:
  explicit WritableDirectory(int directory);
  ~WritableDirectory();
  WritableDirectory(const WritableDirectory&) = delete;
  WritableDirectory& operator=(const WritableDirectory&) = delete;

 private:
  const int directory_;
  std::optional<uint32_t> mode_;  // to go back to
};

}  // namespace litefs
