#include "backup/store/open_store.h"

#include "backup/store/directory_store.h"
#include "backup/store/s3_store.h"
#include "config/backup_keys.h"

namespace litefs {

Result<std::unique_ptr<ObjectStore>> open_object_store(const BackupEnvironment& environment,
                                                       const BackupOptions& options) {
  BackupOptions checked = options;
  checked.url = TRY(parse_backup_url(options.url));
  const std::string directory = backup_directory_of(checked.url);
  if (directory.empty()) return s3_store(environment, checked);
  return directory_store(environment, directory);
}

}  // namespace litefs
