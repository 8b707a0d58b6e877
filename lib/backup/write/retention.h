// Takes out of a catalog what no moment within the retention needs. Thread rule: a plain function.
#pragma once

#include "backup/format/catalog.h"

namespace litefs {

// Keeps every state from `horizon_ms` on, and the state at that time. Answers whether anything has expired.
bool expire_before(BackupCatalog& catalog, int64_t horizon_ms);

}  // namespace litefs
