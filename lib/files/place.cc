#include "files/place.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <climits>
#include <memory>

#include "env/file.h"

namespace litefs {
namespace {

constexpr int kDirectoryFlags = O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC;
constexpr int64_t kNsPerSecond = 1'000'000'000;

// A link where a directory or a file was expected means that the name has changed.
Error place_error(int error, const std::string& what) { return errno_error(error == ELOOP ? ENOTDIR : error, what); }

// Files' times may be set to any year.
int64_t nanoseconds_of(const statx_timestamp& time) {
  constexpr int64_t kSecondsMax = INT64_MAX / kNsPerSecond - 1;
  return std::clamp<int64_t>(time.tv_sec, -kSecondsMax, kSecondsMax) * kNsPerSecond + time.tv_nsec;
}

}  // namespace

std::optional<FileEntry::Kind> FileStamp::kind() const {
  if (S_ISREG(mode)) return FileEntry::Kind::kFile;
  if (S_ISDIR(mode)) return FileEntry::Kind::kDirectory;
  return S_ISLNK(mode) ? std::optional(FileEntry::Kind::kLink) : std::nullopt;
}

bool FileStamp::is_unchanged(const FileStamp& before) const {
  if (!is_directory()) return *this == before;
  return is_same_inode(before) && mode == before.mode && uid == before.uid && gid == before.gid;
}

bool is_lack_of_rights(const Error& error) { return error.system_error() == EACCES || error.system_error() == EPERM; }

int64_t file_clock_ns() {
  timespec now{};
  clock_gettime(CLOCK_REALTIME_COARSE, &now);
  return now.tv_sec * kNsPerSecond + now.tv_nsec;
}

int64_t steady_ms() { return std::chrono::steady_clock::now().time_since_epoch() / std::chrono::milliseconds(1); }

Result<std::optional<FileStamp>> stamp_at(int directory, const char* name, const std::string& shown) {
  struct statx info = {};
  if (statx(directory, name, AT_SYMLINK_NOFOLLOW | AT_EMPTY_PATH, STATX_BASIC_STATS, &info) != 0) {
    if (errno == ENOENT) return std::optional<FileStamp>();
    return errno_error(errno, "look at " + shown);
  }
  // Containers mount single files, such as a configuration or a secret. No rename can replace them.
  const bool is_mounted_file = (info.stx_attributes & STATX_ATTR_MOUNT_ROOT) != 0 && !S_ISDIR(info.stx_mode);
  return std::optional(FileStamp{.device = makedev(info.stx_dev_major, info.stx_dev_minor),
                                 .inode = info.stx_ino,
                                 .size_bytes = info.stx_size,
                                 .mtime_ns = nanoseconds_of(info.stx_mtime),
                                 .ctime_ns = nanoseconds_of(info.stx_ctime),
                                 .mode = is_mounted_file ? 0U : info.stx_mode,
                                 .uid = info.stx_uid,
                                 .gid = info.stx_gid,
                                 .links = info.stx_nlink});
}

Result<Place> Place::find(int top, const std::string& path, std::string shown, bool makes_parents) {
  Descriptor directory(fcntl(top, F_DUPFD_CLOEXEC, 0));
  if (!directory.valid()) return errno_error(top < 0 ? ENOENT : errno, "open " + shown);
  if (path.empty()) return Place(std::move(directory), ".", std::move(shown));
  for (size_t begin = 0;;) {
    const size_t end = std::min(path.find('/', begin), path.size());
    std::string name = path.substr(begin, end - begin);
    if (name.empty() || name == "." || name == ".." || name.contains('\0'))
      return Error(ErrorCode::kInvalid, "the path " + shown + " would leave its directory");
    if (end == path.size()) return Place(std::move(directory), std::move(name), std::move(shown));
    Descriptor next(openat(directory.get(), name.c_str(), kDirectoryFlags));
    if (!next.valid() && errno == ENOENT && makes_parents && mkdirat(directory.get(), name.c_str(), 0777) == 0)
      next = Descriptor(openat(directory.get(), name.c_str(), kDirectoryFlags));
    if (!next.valid()) return place_error(errno, "open the directory of " + shown);
    directory = std::move(next);
    begin = end + 1;
  }
}

Result<Place> Place::child(const std::string& name) const {
  return Place(TRY(open(FileEntry::Kind::kDirectory)), name, shown_ + "/" + name);
}

Error Place::error(const char* verb) const {
  const int code = errno;
  return place_error(code, verb + (" " + shown_));
}

Result<std::optional<FileStamp>> Place::stamp() const { return stamp_at(directory(), name(), shown_); }

Result<Descriptor> Place::open(FileEntry::Kind kind) const {
  const bool is_directory = kind == FileEntry::Kind::kDirectory;
  // A pipe may have taken the file's place.
  Descriptor opened(
      openat(directory(), name(), is_directory ? kDirectoryFlags : O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC));
  struct stat info = {};
  if (!opened.valid() || fstat(opened.get(), &info) != 0) return error("read");
  if (is_directory || S_ISREG(info.st_mode)) return opened;
  return errno_error(ENOENT, "read " + shown_);
}

Result<std::vector<std::string>> Place::list() const {
  Descriptor opened = TRY(open(FileEntry::Kind::kDirectory));
  const std::unique_ptr<DIR, DirectoryCloser> stream(fdopendir(opened.get()));
  if (!stream) return error("list");
  opened.release();
  std::vector<std::string> names;
  for (;;) {
    errno = 0;
    const dirent* entry = readdir(stream.get());  // NOLINT(concurrency-mt-unsafe): the stream is this call's own
    if (!entry) break;
    const std::string_view name = entry->d_name;
    if (name != "." && name != "..") names.emplace_back(name);
  }
  if (errno != 0) return error("list");
  return names;
}

Result<std::string> Place::read_link() const {
  std::string target(PATH_MAX, '\0');
  const ssize_t size = readlinkat(directory(), name(), target.data(), target.size());
  if (size < 0) return errno_error(errno == EINVAL ? ENOENT : errno, "read the link " + shown_);
  target.resize(static_cast<size_t>(size));
  return target;
}

Status Place::read_chunks(int file, uint64_t begin, uint64_t end, const std::function<Status(ByteView)>& take) const {
  Bytes chunk(std::min<uint64_t>(kChunkBytes, end - begin));
  for (uint64_t at = begin; at < end; at += chunk.size()) {
    const size_t wanted = std::min<uint64_t>(chunk.size(), end - at);
    size_t size = 0;
    for (ssize_t count = 1; size < wanted && count != 0; size += static_cast<size_t>(count)) {
      count = pread(file, chunk.data() + size, wanted - size, static_cast<off_t>(at + size));
      if (count < 0) return error("read");
    }
    if (size != 0) TRY(take(ByteView(chunk.data(), size)));
    if (size < wanted) break;
  }
  return {};
}

}  // namespace litefs
