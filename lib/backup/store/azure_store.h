// A store in a container of Azure Blob Storage.
//
// It uses four requests: Put Blob of a whole block blob, Get Blob, List Blobs and Delete Blob. An object's version is
// its ETag. A listing begins at a name by `startFrom`, which came with the API's version 2026-02-06. A server that
// refuses that is listed from the folder's start.
#pragma once

#include <memory>

#include "backup/store/backup_environment.h"
#include "backup/store/object_store.h"
#include "config/backup_options.h"

namespace litefs {

// `options.url` is as parse_backup_url() returns it. Sends no request; missing credentials are an error of the calls.
// kInvalid: the account is not named, or a variable is wrong. kUnsupported: there is no libcurl.
Result<std::unique_ptr<ObjectStore>> azure_store(const BackupEnvironment& environment, const BackupOptions& options);

}  // namespace litefs
