// Moves all that is still needed out of some objects, sorted by database, and joins sections that follow each other
// (docs/internals/backup.md section 5). Records are never merged.
//
// Thread rule: the thread that also expires and stores catalogs. Packs may be stored meanwhile.
#pragma once

#include <set>

#include "backup/write/run.h"

namespace litefs {

enum class CompactionKind {
  kHourly,  // packs
  kDaily,   // what the hourly ones have made, and objects that are half unused or hold expired data
};

// The objects that are worth it, oldest first.
std::vector<ObjectBytes> choose_compaction(const BackupCatalog& catalog, CompactionKind kind);

// Changes the run's catalog once the new objects are stored. After an error it is as before; the fetcher's
// take_faulty() tells if one of the objects is the cause.
Status compact_objects(BackupRun& run, std::span<const ObjectBytes> objects, CompactionKind kind);

}  // namespace litefs
