// Makes the store that a URL names. Thread rule: any thread.
#pragma once

#include <memory>

#include "backup/store/backup_environment.h"
#include "backup/store/object_store.h"
#include "config/backup_options.h"

namespace litefs {

// Sends no request, and makes no directory. kInvalid: the URL names no store.
Result<std::unique_ptr<ObjectStore>> open_object_store(const BackupEnvironment& environment,
                                                       const BackupOptions& options);

}  // namespace litefs
