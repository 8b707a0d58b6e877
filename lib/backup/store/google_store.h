// A store in a bucket of Google Cloud Storage, by its JSON API, which emulators have too.
//
// It uses four requests: objects.insert of a whole object, get, list and delete. An object's version is its generation,
// and a condition is ifGenerationMatch. With STORAGE_EMULATOR_HOST it sends no credentials.
#pragma once

#include <memory>

#include "backup/store/backup_environment.h"
#include "backup/store/object_store.h"
#include "config/backup_options.h"

namespace litefs {

// `options.url` is as parse_backup_url() returns it. Sends no request; missing credentials are an error of the calls.
// kInvalid: STORAGE_EMULATOR_HOST is wrong. kUnsupported: there is no libcurl.
Result<std::unique_ptr<ObjectStore>> google_store(const BackupEnvironment& environment, const BackupOptions& options);

}  // namespace litefs
