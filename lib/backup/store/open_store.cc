#include "backup/store/open_store.h"

#include "backup/store/azure_store.h"
#include "backup/store/directory_store.h"
#include "backup/store/google_store.h"
#include "backup/store/s3_store.h"
#include "config/backup_keys.h"

namespace litefs {

Result<std::unique_ptr<ObjectStore>> open_object_store(const BackupEnvironment& environment,
                                                       const BackupOptions& options) {
  BackupOptions checked = options;
  checked.url = TRY(parse_backup_url(options.url));
  switch (store_kind_of(checked.url)) {
    case StoreKind::kS3: return s3_store(environment, checked);
    case StoreKind::kGoogle: return google_store(environment, checked);
    case StoreKind::kAzure: return azure_store(environment, checked);
    case StoreKind::kDirectory: break;
  }
  return directory_store(environment, backup_directory_of(checked.url), options.mount_note);
}

}  // namespace litefs
