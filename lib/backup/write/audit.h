// Asks the store whether a restore would give the newest states that a run has stored (docs/internals/backup.md
// section 3). It goes by listings, and reads only objects that are suspect.
//
// Thread rule: the thread that stores packs. A deletion waits for a pack, so none takes what an audit looks for.
#pragma once

#include "backup/write/run.h"
#include "backup/write/suspects.h"

namespace litefs {

// Stores `format` and the catalog again if they are gone, and marks other objects as lost. Afterwards each database can
// be restored unless BackupSchedule::is_damaged(). Answers whether it has found damage. kDiverged: the run is over.
// If suspects are left, it takes another call to tell.
Result<bool> audit_store(BackupRun& run, SuspectObjects& suspects);

}  // namespace litefs
