// Asks the store whether a restore would give the newest states that a run has stored (docs/internals/backup.md
// section 3). It goes by listings, so it does not find an object that is damaged and has kept its size.
//
// Thread rule: the thread that stores packs. A deletion waits for a pack, so none takes what an audit looks for.
#pragma once

#include "backup/write/run.h"

namespace litefs {

// Stores `format` and the catalog again if they are gone, and marks other objects as lost. Afterwards each database can
// be restored unless BackupSchedule::is_damaged(). Answers whether it has found damage. kDiverged: the run is over.
Result<bool> audit_store(BackupRun& run);

}  // namespace litefs
