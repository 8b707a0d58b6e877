#include "sqlite/file_owner.h"

#include <sys/stat.h>

namespace litefs {

Status give_permissions(FileSystem& files, const std::string& path, const Permissions& wanted) {
  Status given = files.set_owner(path, wanted.uid, wanted.gid, wanted.mode);
  if (given.ok()) return given;
  const Result<FileInfo> there = files.info(path);
  if (!there.ok() || given.error().code() == ErrorCode::kBusy) return given;  // gone, or a link
  const Permissions own = there.value().permissions();
  // As its owner, this process must be able to open it again.
  const uint32_t mode = wanted.mode | (S_ISDIR(there.value().mode) ? S_IRWXU : S_IRUSR | S_IWUSR);
  for (const uint32_t gid : {wanted.gid, own.gid}) {
    if ((own.gid == gid && own.mode == mode) || files.set_owner(path, own.uid, gid, mode).ok()) return {};
  }
  return (own.mode & ~wanted.mode & (S_IWGRP | S_IWOTH)) == 0 ? Status() : given;
}

}  // namespace litefs
