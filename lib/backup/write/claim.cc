#include "backup/write/claim.h"

#include "backup/store/retrying_store.h"
#include "backup/write/run.h"
#include "config/backup_keys.h"

namespace litefs {

Status claim_backup(const BackupEnvironment& environment, const BackupOptions& options, const BackupOwner& owner) {
  const std::vector<std::string> keys = TRY(load_backup_keys(environment.files, options));
  const std::unique_ptr<ObjectStore> store = retrying_store(
      environment.runtime, TRY(open_object_store(environment, options)), {.time_max = std::chrono::seconds(2)});
  std::optional<RunInfo> later;
  TRY(BackupRun::begin(environment, *store, keys, owner, later));
  return {};
}

}  // namespace litefs
