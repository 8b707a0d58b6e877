#include "env/new_inode.h"

#include <sys/stat.h>

#include <cerrno>

namespace litefs {
namespace {

Status copy_for_new_inode(File& from, File& to) {
  if (to.clone_from(from).ok()) return {};
  // A copy that cannot end would fill the disk for everybody, at each try.
  const uint64_t size_bytes = TRY(from.info()).size_bytes;
  if (TRY(to.free_bytes()) < size_bytes) {
    return Error(ErrorCode::kNoSpace, "a copy of " + from.path() + " needs " + std::to_string(size_bytes) + " bytes");
  }
  return copy_content(from, to);
}

Status fill_new_inode(FileSystem& files, File& from, const std::string& beside) {
  const std::unique_ptr<File> to = TRY(files.open(beside, OpenMode::kCreateNew));
  const FileInfo before = TRY(from.info());
  TRY(files.set_owner(beside, before.uid, before.gid, before.mode));
  TRY(copy_for_new_inode(from, *to));
  // Read after the copy, so that a write in the meantime shows.
  constexpr int64_t kNsInSecond = 1'000'000'000;
  const int64_t mtime_ns = TRY(from.info()).mtime_ns;
  const timespec times[2] = {{0, UTIME_OMIT}, {mtime_ns / kNsInSecond, mtime_ns % kNsInSecond}};
  if (futimens(to->fd(), times) != 0) return errno_error(errno, "setting the time of " + beside);
  return to->sync();
}

}  // namespace

Status move_to_new_inode(FileSystem& files, const std::string& path, const std::string& beside) {
  const std::unique_ptr<File> from = TRY(files.open_if_there(path, OpenMode::kReadOnly));
  if (!from) return {};
  TRY(files.remove_if_there(beside));
  if (Status filled = fill_new_inode(files, *from, beside); !filled.ok()) {
    static_cast<void>(files.remove_if_there(beside).ok());
    return filled;
  }
  TRY(files.rename(beside, path));
  return files.sync_directory(directory_of(path));
}

}  // namespace litefs
