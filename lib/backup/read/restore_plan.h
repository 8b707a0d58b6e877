// Which snapshot and which records lead to a restore point. Thread rule: pure functions.
#pragma once

#include "backup/format/catalog.h"
#include "backup/read/backup_reader.h"

namespace litefs {

struct RestorePlan {
  std::string name;
  PastDatabase::Info info;  // of the state that the plan begins with
  std::optional<BackupSnapshot> snapshot;
  std::vector<Section> sections;
  TxId until;                       // no record after this one counts
  TxId at_least;                    // those up to this one count, whatever their times
  std::optional<int64_t> until_ms;  // after `at_least`, none counts from the first one with a later time on
};

// Errors as BackupReader::open(). `damage`: why the catalog is not the store's last state; empty: it is.
// `older_meanings`: so many timelines that hold the point are passed over, from the newest.
Result<RestorePlan> plan_restore(const BackupCatalog& catalog, const std::string& damage, const std::string& name,
                                 const RestorePoint& point, size_t older_meanings = 0);

}  // namespace litefs
