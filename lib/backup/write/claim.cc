#include "backup/write/claim.h"

#include "backup/write/run.h"
#include "config/backup_keys.h"

namespace litefs {

Status claim_backup(const BackupEnvironment& environment, const BackupOptions& options, ObjectStore& store,
                    const BackupOwner& owner, const BackupChain* known) {
  const std::vector<std::string> keys = TRY(load_backup_keys(environment.files, options));
  std::optional<RunInfo> later;
  TRY(BackupRun::begin(environment, store, keys, {.owner = owner, .known = known}, later));
  return {};
}

}  // namespace litefs
