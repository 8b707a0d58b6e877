#include "db/state/directories.h"

#include <sys/stat.h>

#include "changelog/page_codec.h"
#include "sqlite/file_owner.h"

namespace litefs {

// No database's name has this suffix.
std::string scratch_beside(const std::string& path) {
  return directory_of(path) + "/.litefs-" + hex16(page_hash(0, as_bytes(path)).value) + "-shm";
}

Status move_file(FileSystem& files, const std::string& from, const std::string& to,
                 const std::function<Status(const std::string& path)>& prepare) {
  const auto give_name = [&](const std::string& path) -> Status {
    if (prepare) TRY(prepare(path));
    return files.rename(path, to);
  };
  Status moved = give_name(from);
  if (moved.ok() || moved.error().code() != ErrorCode::kUnsupported) return moved;
  const std::string beside = scratch_beside(to);
  const auto copy = [&]() -> Status {
    const std::unique_ptr<File> source = TRY(files.open(from, OpenMode::kReadOnly));
    TRY(files.remove_if_there(beside));
    const std::unique_ptr<File> target = TRY(files.open(beside, OpenMode::kCreateNew));
    TRY(give_permissions(files, beside, TRY(source->info()).permissions()));
    TRY(copy_content(*source, *target));
    return target->sync();
  };
  moved = copy();
  if (moved.ok()) moved = give_name(beside);
  if (!moved.ok()) static_cast<void>(files.remove_if_there(beside).ok());
  TRY(moved);
  TRY(files.sync_directory(directory_of(to)));
  TRY(files.remove(from));
  return files.sync_directory(directory_of(from));
}

Status make_private_directory(FileSystem& files, const std::string& path) {
  TRY(files.make_directories(path));
  const FileInfo made = TRY(files.info(path));
  // Not every file system has permissions.
  if ((made.mode & S_IWOTH) == 0) static_cast<void>(files.set_owner(path, made.uid, made.gid, made.mode & 0770).ok());
  return {};
}

Status make_parents(const DatabaseDirectories& directories, const std::string& name, uint32_t uid) {
  for (size_t end = name.find('/'); end != std::string::npos; end = name.find('/', end + 1)) {
    const std::string part = name.substr(0, end);
    const std::string path = directories.root + "/" + part;
    Result<FileInfo> there = directories.files.info(path);
    if (there.ok() && S_ISDIR(there.value().mode)) continue;
    if (there.ok()) return Error(ErrorCode::kBusy, path + " is in the way of a directory of that name");
    if (there.error().code() != ErrorCode::kNotFound) return there.error();
    FileInfo above = TRY(directories.files.info(directory_of(path) + "/."));
    TRY(directories.files.make_directories(path));
    TRY(give_permissions(directories.files, path, {uid, above.gid, above.mode}));
    TRY(directories.files.sync_directory(directory_of(path)));
    directories.changed(part);
  }
  return {};
}

Status remove_empty_parents(const DatabaseDirectories& directories, const std::string& name) {
  if (directories.are_kept) return {};
  for (size_t end = name.rfind('/'); end != std::string::npos && end > 0; end = name.rfind('/', end - 1)) {
    const std::string part = name.substr(0, end);
    const std::string path = directories.root + "/" + part;
    Result<std::vector<std::string>> entries = directories.files.list(path);
    if (!entries.ok() && entries.error().code() == ErrorCode::kNotFound) continue;
    if (!entries.ok()) return entries.error();
    if (!entries.value().empty()) return {};
    Status removed = directories.files.remove(path);
    // Somebody has made something in it since.
    if (!removed.ok()) return {};
    directories.changed(part);
  }
  return {};
}

}  // namespace litefs
