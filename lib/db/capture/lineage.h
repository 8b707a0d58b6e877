// Whether SQLite's writes can have led from a database's last known state to what its files hold now. They never lower
// the schema cookie or the change counter. They shrink a file only with auto_vacuum, or while they raise the cookie.
//
// When the node lets go of a database, it notes both numbers in the last 16 bytes of the control file, which no slot
// reaches: the cookie and the counter (u32 each, little-endian), then a hash of them and of the position.
//
// Thread rule: under the capture mutex.
#pragma once

#include <cstdint>

#include "db/capture/on_disk.h"

namespace litefs {

enum class Lineage : uint8_t {
  kPlausible,
  kDoubtful,  // it has shrunk, and the former cookie is unknown
  kUnrelated,
};

// Without the note less is known, so a failure is no error.
void note_lineage(CommittedState& state, OpenFiles& files) REQUIRES(capture_mutex);
Result<Lineage> find_lineage(CommittedState& state, const OnDisk& disk) REQUIRES(capture_mutex);

}  // namespace litefs
