// DATA/meta/NAME/accepted: tells a database's start that the file in its place is the owner's write. The rule that
// decides so is in a higher layer (node/authority/found_file.h).
//
// The note has the position that the file follows, and the file's identity, as text. It counts only for that file at
// that position, so it is never removed.
//
// Thread rule: the owner serialises.
#pragma once

#include "base/types.h"
#include "db/state/paths.h"
#include "env/file.h"

namespace litefs {

Status note_accepted_file(FileSystem& files, const DatabasePaths& paths, const Position& follows);
// `file` is the database's.
Result<bool> is_accepted_file(FileSystem& files, const DatabasePaths& paths, File& file, const Position& follows);

}  // namespace litefs
