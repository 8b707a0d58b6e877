#include "files/lost_files.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>

#include "base/time_text.h"
#include "env/clock.h"
#include "env/data_entries.h"
#include "env/file.h"

namespace litefs {
namespace {

constexpr int64_t kBatchMaxMs = 60'000;

Status copy_across(const Place& from, const Place& to, const FileStamp& stamp) {
  if (stamp.kind() == FileEntry::Kind::kLink)
    return symlinkat(TRY(from.read_link()).c_str(), to.directory(), to.name()) == 0 ? Status() : to.error("link");
  const Descriptor source = TRY(from.open(FileEntry::Kind::kFile));
  const Descriptor copy(
      openat(to.directory(), to.name(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, stamp.mode & ACCESSPERMS));
  if (!copy.valid()) return to.error("write");
  Status copied = from.read_chunks(source.get(), 0, stamp.size_bytes, [&](ByteView chunk) -> Status {
    errno = ENOSPC;  // the cause of a short write
    return write(copy.get(), chunk.data(), chunk.size()) == std::ssize(chunk) ? Status() : to.error("write");
  });
  if (copied.ok() && (fsync(copy.get()) != 0 || fsync(to.directory()) != 0)) copied = to.error("sync");
  if (!copied.ok()) unlinkat(to.directory(), to.name(), 0);
  return copied;
}

}  // namespace

LostFiles::LostFiles(const std::string& data_dir) : top_(data_dir + "/" + kLostFilesEntry) {}

Result<Place> LostFiles::free_place(const std::string& path) {
  // They may be private, and their own directories' modes do not come along.
  if (mkdir(top_.c_str(), S_IRWXU) != 0 && errno != EEXIST) return errno_error(errno, "create " + top_);
  const Descriptor top(open(top_.c_str(), O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));
  const int64_t now_ms = system_clock()->wall_ms();
  for (bool is_new = now_ms - batch_ms_ > kBatchMaxMs;; is_new = true) {
    if (is_new) {
      batch_ms_ = std::max(now_ms, batch_ms_ + 1);
      batch_ = time_as_file_name(batch_ms_);
    }
    const std::string name = batch_ + "/" + (path.starts_with("./") ? path.substr(2) : path);
    Result<Place> place = Place::find(top.get(), name, top_ + "/" + name, true);
    if (is_new || (place.ok() && !TRY(place.value().stamp()))) return place;
  }
}

std::string LostFiles::warning() const {
  if (last_.empty() || faccessat(AT_FDCWD, last_.c_str(), F_OK, AT_SYMLINK_NOFOLLOW) != 0) return "";
  return "files that only this node had have given way to the cluster's, and are kept in " + top_ +
         "; see 'litefs kept list'";
}

Status LostFiles::keep(const std::string& path, const Place& place, const FileStamp& stamp) {
  const Place target = TRY(free_place(path));
  if (renameat(place.directory(), place.name(), target.directory(), target.name()) != 0) {
    if (errno != EXDEV) return place.error("put aside");
    TRY(copy_across(place, target, stamp));
    if (unlinkat(place.directory(), place.name(), 0) != 0) {
      Error why = place.error("put aside");
      unlinkat(target.directory(), target.name(), 0);  // each further try would add a copy
      return why;
    }
  }
  ++count_;
  last_ = target.shown();
  return {};
}

}  // namespace litefs
