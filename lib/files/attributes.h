// The ACLs and the extended attributes in the namespace "user" of a file or a directory, as one string: for each, in
// the order of their names, the name and the value as ByteWriter writes strings.
//
// Other namespaces give privileges, or are one machine's own. Thread rule: plain functions.
#pragma once

#include <string>

#include "files/place.h"

namespace litefs {

// `file` is open, and lies at `place`.
Result<std::string> read_extended_attributes(int file, const Place& place);
// Sets them as far as the file system and this user can, after the mode. If an ACL is refused, the file's group gets no
// more rights than the ACL gave it. `removes_others`: also those that the file has inherited.
Status write_extended_attributes(int file, const Place& place, const std::string& attributes, bool removes_others);

}  // namespace litefs
