#include "preload/node_place.h"

#include <sys/mman.h>

#include <cstdlib>

#include "base/path_pattern.h"
#include "preload/file_paths.h"
#include "preload/protocol.h"

namespace litefs {
namespace {

// A mapping of DATA/chosen.
struct ChosenPatterns {
  const char* begin;
  size_t size;
};

// As they were when the process began. It may lose sight of them later, by chroot() or by a change of its user.
struct OwnNode {
  char data_dir[PATH_MAX];  // a real path. Empty: there is no own node
  char db_link[PATH_MAX];   // the targets of DATA/db and DATA/mount. Empty: it is no link
  char mount_link[PATH_MAX];
  ChosenPatterns chosen;
} own;

enum class Sight { kAbsent, kPresent, kHidden };

Sight look_at(const char* real, struct stat& file) {
  const char* const path = reachable_path(real);
  if (!path) return Sight::kHidden;
  if (syscall(SYS_newfstatat, AT_FDCWD, path, &file, AT_SYMLINK_NOFOLLOW) == 0) return Sight::kPresent;
  return errno == ENOENT || errno == ENOTDIR ? Sight::kAbsent : Sight::kHidden;
}

const char* in_data_dir(const char* name, PathText& path) {
  return path.cut(0).add(own.data_dir).add("/").add(name).text();
}

// Leaves the socket's path in place.socket.
Sight look_for_socket(ServedFile& place, size_t directory_size) {
  struct stat socket {};
  struct stat directory {};
  place.socket.cut(0).add(place.file.text(), directory_size).add("/").add(kCommitSocketName);
  const Sight sight = look_at(place.socket.text(), socket);
  if (sight != Sight::kPresent) return sight;
  if (!S_ISSOCK(socket.st_mode)) return Sight::kAbsent;
  if (look_at(place.socket.cut(directory_size + 1).text(), directory) != Sight::kPresent) return Sight::kHidden;
  place.socket.add(kCommitSocketName);
  // Anybody could put a socket into a directory such as /tmp, and would get the files below it.
  const bool is_planted = (directory.st_mode & S_IWOTH) != 0 && socket.st_uid != directory.st_uid && socket.st_uid != 0;
  return is_planted ? Sight::kAbsent : Sight::kPresent;
}

// Sets place.name if the file lies below `root`.
bool lies_below(const char* root, ServedFile& place) {
  const size_t size = strcmp(root, "/") == 0 ? 0 : strlen(root);
  if (*root == '\0' || strncmp(place.file.text(), root, size) != 0 || place.file.text()[size] != '/') return false;
  place.name = place.file.text() + size + 1;
  return true;
}

bool lies_behind_link(const char* link_name, const char* first_target, ServedFile& place) {
  const char* const link = reachable_path(in_data_dir(link_name, place.socket));
  PathText target;
  if (link && target.read_link(link)) return lies_below(target.text(), place);
  return (!link || errno == EACCES) && lies_below(first_target, place);
}

Served find_by_own_node(ServedFile& place) {
  place.is_linked =
      lies_behind_link("db", own.db_link, place) || lies_behind_link(kMountLinkName, own.mount_link, place);
  if (!place.is_linked && !lies_below(in_data_dir("db", place.socket), place)) return Served::kNo;
  in_data_dir(place.is_linked ? "" : "db/", place.socket);
  struct stat socket {};
  return look_at(place.socket.add(kCommitSocketName).text(), socket) == Sight::kAbsent ? Served::kNo : Served::kYes;
}

bool cut_suffix(PathText& path, const char* suffix) {
  const size_t size = strlen(suffix);
  if (path.size() < size || strcmp(path.text() + path.size() - size, suffix) != 0) return false;
  path.cut(path.size() - size);
  return true;
}

// Empty: the file cannot be read.
ChosenPatterns map_chosen() {
  PathText real;
  const char* const path = reachable_path(in_data_dir(kChosenName, real));
  const long fd = path ? syscall(SYS_openat, AT_FDCWD, path, O_RDONLY | O_CLOEXEC | O_NONBLOCK) : -1;
  if (fd < 0) return {};
  const long size = syscall(SYS_lseek, fd, 0L, SEEK_END);
  const long address = size > 0 ? syscall(SYS_mmap, nullptr, size, PROT_READ, MAP_PRIVATE, fd, 0L) : -1;
  syscall(SYS_close, fd);
  if (address == -1) return {};
  return {reinterpret_cast<const char*>(address), static_cast<size_t>(size)};  // NOLINT(performance-no-int-to-ptr)
}

bool leaves_out(const ChosenPatterns& chosen, const char* name) {
  const char* const end = chosen.begin + chosen.size;
  const size_t name_size = strlen(name);
  if (chosen.size < 2 || end[-2] != '\0' || end[-1] != kEndOfParts || name_size > CommitRequest::kNameBytesMax)
    return false;
  char parts[CommitRequest::kNameBytesMax + 2];
  split_into_parts(name, name_size, parts);
  bool has_patterns = false, is_chosen = false;
  for (const char* at = chosen.begin; at < end; ++at) {
    const char sign = *at++;
    if (sign == kExcludedSign && match_parts(at, parts, PathMatch::kOrBelow)) return true;
    has_patterns = has_patterns || sign == kChosenSign;
    is_chosen = is_chosen || (sign == kChosenSign && match_parts(at, parts, PathMatch::kWhole));
    while (at < end && *at != kEndOfParts) ++at;
  }
  return has_patterns && !is_chosen;
}

void keep(const PathText& path, char (&kept)[PATH_MAX]) { memcpy(kept, path.text(), path.size() + 1); }

}  // namespace

void set_own_node(const char* data_dir) {
  PathText path, target;
  find_real_directory(data_dir, path);
  keep(path, own.data_dir);
  target.read_link(in_data_dir(kMountLinkName, path));
  keep(target, own.mount_link);
  if (target.read_link(in_data_dir("db", path))) own.chosen = map_chosen();
  keep(target, own.db_link);
}

void find_own_node(const char* library) {
  const char* const named = getenv(kDataDirVariable);  // NOLINT(concurrency-mt-unsafe): see the thread rule
  if (named && named[0] == '/') return set_own_node(named);
  const char* const slash = library ? strrchr(library, '/') : nullptr;
  if (!slash) return;
  // A copy of the library may lie anywhere.
  const auto size = static_cast<size_t>(slash - library);
  PathText path;
  if (syscall(SYS_faccessat, AT_FDCWD, path.add(library, size).add("/db").text(), F_OK) == 0 &&
      syscall(SYS_faccessat, AT_FDCWD, path.cut(size).add("/formats").text(), F_OK) == 0) {
    set_own_node(path.cut(size).text());
  }
}

Served find_node(int fd, const char* suffix, ServedFile& place) {
  if (!find_real_path(fd, place.file)) return Served::kUnknown;
  cut_suffix(place.file, " (deleted)");
  if (place.file.text()[0] != '/' || !cut_suffix(place.file, suffix)) return Served::kOtherFile;
  bool is_any_hidden = false;
  for (size_t size = place.file.size(); size-- > 0;) {
    if (place.file.text()[size] != '/') continue;
    const Sight sight = look_for_socket(place, size);
    is_any_hidden = is_any_hidden || sight == Sight::kHidden;
    if (sight != Sight::kPresent) continue;
    place.name = place.file.text() + size + 1;
    return Served::kYes;
  }
  if (own.data_dir[0] != '\0') return find_by_own_node(place);
  return is_any_hidden ? Served::kUnknown : Served::kNo;
}

bool is_left_out(const char* name) {
  const ChosenPatterns now = map_chosen();
  if (now.size == 0) return leaves_out(own.chosen, name);
  const bool is_out = leaves_out(now, name);
  syscall(SYS_munmap, now.begin, now.size);
  return is_out;
}

}  // namespace litefs
