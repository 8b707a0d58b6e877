// Keeps a file that has met the WAL of its predecessor from the replicas and the backup.
//
// Without the preloaded library, a program can close a database, rename another file over it, and use that before the
// node has emptied the WAL. SQLite then lays the former file's frames over the new one, and its last close makes that
// final. If the node cannot prove whose frames they were, the structure of the result decides.
//
// The same goes for a copy over an open database (overwritten_file.h), if the WAL's commits stay.
//
// The note DATA/meta/NAME/mixed-* has the file's identity in its name, so that later starts know the file too. The
// note is empty, so that a full disk takes it.
//
// Thread rule: under the capture mutex.
#pragma once

#include "db/capture/on_disk.h"

namespace litefs {

enum class Mixing { kPossible, kCertain };

// `file` has the database's name now.
Status note_mixing(CommittedState& state, File& file, Mixing mixing);
// At a start: whether the database's file is a mixture, which must not be recorded.
Result<bool> is_mixed_file(CommittedState& state, const OnDisk& disk) REQUIRES(capture_mutex);

}  // namespace litefs
