// The time and the size of a primary's file as the node's last checkpoint has left it. If the WAL is gone after a kill,
// they tell whether an application's last close has checkpointed it, or somebody has removed it.
//
// The note lies at offset 4064 of the control file, which no slot reaches: two u64, little-endian. It is not synced,
// and so counts only within one boot.
//
// Thread rule: the owner serialises.
#pragma once

#include "db/state/paths.h"
#include "env/file.h"

namespace litefs {

Status note_checkpointed_file(FileSystem& files, const DatabasePaths& paths, const FileInfo& file);
Result<bool> is_as_checkpointed(FileSystem& files, const DatabasePaths& paths, const FileInfo& file);

}  // namespace litefs
