// A store in a directory: an object is the file at its key. Several processes may share the directory.
//
// An object is written in the folder `.new`, synced, and renamed while the file `.lock` is locked. Who has waited
// for ten seconds breaks the lock, and other writes then fail. What a crash leaves in `.new` is removed by a put() a
// day later. The files and folders that the store makes are its user's alone.
#pragma once

#include <memory>

#include "backup/store/backup_environment.h"
#include "backup/store/object_store.h"

namespace litefs {

// `path` is absolute. The first put() makes the directory. `mount_note`: see expected_mount.h.
std::unique_ptr<ObjectStore> directory_store(const BackupEnvironment& environment, std::string path,
                                             const std::string& mount_note);

}  // namespace litefs
