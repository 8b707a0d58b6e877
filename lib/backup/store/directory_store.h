// A store in a directory: an object is the file at its key. Several processes may share the directory.
//
// An object is written under a name that begins with a dot, synced, and renamed while the file `.lock` is locked.
#pragma once

#include <memory>

#include "backup/store/backup_environment.h"
#include "backup/store/object_store.h"

namespace litefs {

// `path` is absolute. The first put() makes the directory.
std::unique_ptr<ObjectStore> directory_store(const BackupEnvironment& environment, std::string path);

}  // namespace litefs
