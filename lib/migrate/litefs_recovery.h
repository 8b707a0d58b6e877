// The state of a database of LiteFS's, from a copy of its files, as LiteFS finds it at its start (db.go: Open): a WAL
// that is longer than the newest transaction file says is cut, or is an older one's, and goes; a hot journal is rolled
// back, the WAL checkpointed; the newest transaction is applied once more, as its writer may have died with it on its
// way into the database; then the content must meet that file's checksum. Thread rule: one thread.
#pragma once

#include <string>

#include "db/state/litefs_layout.h"
#include "env/file.h"

namespace litefs {

// `copy`, `copy`-wal and `copy`-journal are copies of the files at `from`; afterwards `copy` alone is the database.
// Empty: it was deleted. kCorrupt, with what does not agree.
Status recover_litefs_copy(FileSystem& files, const std::string& copy, const LitefsFiles& from);

}  // namespace litefs
