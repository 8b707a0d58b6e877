#include "preload/node_place.h"

#include <sys/mman.h>

#include <atomic>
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
  const char* all_data_dirs;  // as in kDataDirsVariable. Null: there is one node at most
  bool is_optional;           // as in kOptionalVariable
  int64_t reads_ask_until_ms;
} own;

std::atomic<bool> has_met_asynchronous{false};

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

// `cp -a` copies a socket with its time, which is then older than the new file. No node has ever listened on that.
bool is_copied_socket(const char* real) {
  struct statx file {};
  if (syscall(SYS_statx, AT_FDCWD, reachable_path(real), AT_SYMLINK_NOFOLLOW, STATX_MTIME | STATX_BTIME, &file) != 0)
    return false;
  const auto in_ns = [](const statx_timestamp& time) { return time.tv_sec * 1'000'000'000 + time.tv_nsec; };
  return (file.stx_mask & STATX_BTIME) != 0 && in_ns(file.stx_mtime) < in_ns(file.stx_btime);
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
  // If the own node's directory is such a copy, as after a move to another disk, find_by_own_node() finds it.
  const bool is_copy = own.data_dir[0] != '\0' && is_copied_socket(place.socket.text());
  return is_planted || is_copy ? Sight::kAbsent : Sight::kPresent;
}

// place.socket names a directory, and then the socket in it.
bool may_have_socket(ServedFile& place, const char* name) {
  struct stat socket {};
  const Sight sight = look_at(place.socket.add(name).text(), socket);
  return sight == Sight::kPresent || (sight == Sight::kHidden && !own.is_optional);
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

bool lies_with_own_node(ServedFile& place) {
  place.is_linked =
      lies_behind_link("db", own.db_link, place) || lies_behind_link(kMountLinkName, own.mount_link, place);
  return place.is_linked || lies_below(in_data_dir("db", place.socket), place);
}

Served find_by_own_node(ServedFile& place) {
  if (!lies_with_own_node(place)) return Served::kNo;
  in_data_dir(place.is_linked ? "" : "db/", place.socket);
  return may_have_socket(place, kCommitSocketName) ? Served::kYes : Served::kNo;
}

// Empty: the file cannot be read.
ChosenPatterns map_chosen(const char* real) {
  const char* const path = reachable_path(real);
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

// `otherwise`: what is known if the file cannot be read.
bool leaves_out(const char* chosen_path, const ChosenPatterns& otherwise, const char* name) {
  const ChosenPatterns now = map_chosen(chosen_path);
  if (now.size == 0) return leaves_out(otherwise, name);
  const bool is_out = leaves_out(now, name);
  syscall(SYS_munmap, now.begin, now.size);
  return is_out;
}

// Turns the path of a data directory into that of its sockets, as sockets_dir() does. False: it stays.
bool follow_to_sockets(PathText& directory) {
  const size_t size = directory.size();
  const char* const path = reachable_path(directory.add("/").add(kSocketsFileName).text());
  const long fd = path ? syscall(SYS_openat, AT_FDCWD, path, O_RDONLY | O_CLOEXEC | O_NONBLOCK) : -1;
  directory.cut(size);
  if (fd < 0) return false;
  char named[NAME_MAX] = {};
  struct stat file {};
  struct stat there {};
  const bool is_read = syscall(SYS_read, fd, named, sizeof named - 1) > 0 && syscall(SYS_fstat, fd, &file) == 0;
  syscall(SYS_close, fd);
  if (!is_read || look_at(named, there) != Sight::kPresent) return false;
  if (there.st_uid != file.st_uid && there.st_uid != 0) return false;
  directory.cut(0).add(named);
  return true;
}

// place.socket names a data directory. Its link and its socket are in it, or in the directory that it names.
bool is_served_from(ServedFile& place, const char* socket_name, bool is_one_of_many) {
  const bool is_apart = follow_to_sockets(place.socket);
  if (!is_apart && !is_one_of_many) return false;
  const size_t size = place.socket.size();
  const char* const link = reachable_path(place.socket.add("/db").text());
  if (PathText root; !link || !root.read_link(link) || !lies_below(root.text(), place)) return false;
  if (is_one_of_many && leaves_out(place.socket.cut(size).add("/").add(kChosenName).text(), {}, place.name))
    return false;
  place.socket.cut(size).add("/");
  if (!may_have_socket(place, socket_name)) return false;
  if (is_apart) has_met_asynchronous = true;
  return place.is_linked = true;
}

bool is_served_by_any(ServedFile& place, const char* socket_name) {
  if (!own.all_data_dirs)
    return place.socket.cut(0).add(own.data_dir).size() != 0 && is_served_from(place, socket_name, false);
  for (const char* at = own.all_data_dirs; *at != '\0';) {
    const char* const colon = strchr(at, ':');
    const size_t size = colon ? static_cast<size_t>(colon - at) : strlen(at);
    place.socket.cut(0).add(at, size);
    if (is_served_from(place, socket_name, true)) return true;
    at += size + (colon ? 1 : 0);
  }
  return false;
}

// A program may overwrite its environment, as servers do to set their title.
const char* lasting_copy(const char* text) {
  const size_t size = strlen(text) + 1;
  const long address = syscall(SYS_mmap, nullptr, size, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1L, 0L);
  if (address == -1) return text;
  return static_cast<char*>(memcpy(reinterpret_cast<void*>(address), text, size));  // NOLINT(performance-no-int-to-ptr)
}

void keep(const PathText& path, char (&kept)[PATH_MAX]) { memcpy(kept, path.text(), path.size() + 1); }

}  // namespace

void set_own_node(const char* data_dir) {
  PathText path, target;
  find_real_directory(data_dir, path);
  keep(path, own.data_dir);
  target.read_link(in_data_dir(kMountLinkName, path));
  keep(target, own.mount_link);
  if (target.read_link(in_data_dir("db", path))) own.chosen = map_chosen(in_data_dir(kChosenName, path));
  keep(target, own.db_link);
}

void set_own_nodes(const char* data_dirs) { own.all_data_dirs = lasting_copy(data_dirs); }

void find_own_node(const char* library) {
  const char* const optional = getenv(kOptionalVariable);  // NOLINT(concurrency-mt-unsafe): see the thread rule
  own.is_optional = optional && optional[0] == '1';
  constexpr int64_t kBase = 10;
  const char* digit = getenv(kReadsAskVariable);  // NOLINT(concurrency-mt-unsafe): see the thread rule
  for (int64_t& ms = own.reads_ask_until_ms = 0; digit && *digit >= '0' && *digit <= '9' && ms < INT64_MAX / kBase;)
    ms = ms * kBase + (*digit++ - '0');
  // NOLINTNEXTLINE(concurrency-mt-unsafe): see the thread rule
  if (const char* const all = getenv(kDataDirsVariable); all && all[0] == '/') set_own_nodes(all);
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
  if (!find_real_path(fd, place.file)) return own.is_optional ? Served::kNo : Served::kUnknown;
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
  if (is_served_by_any(place, kCommitSocketName)) return Served::kYes;
  if (own.all_data_dirs) return Served::kNo;
  if (own.data_dir[0] != '\0') return find_by_own_node(place);
  return is_any_hidden && !own.is_optional ? Served::kUnknown : Served::kNo;
}

bool find_node_for_close(int fd, const char* suffix, ServedFile& place) {
  if (const Served served = find_node(fd, suffix, place); served != Served::kNo) return served == Served::kYes;
  if (is_served_by_any(place, kCloseSocketName)) return true;
  if (own.data_dir[0] == '\0' || !lies_with_own_node(place)) return false;
  in_data_dir("", place.socket);
  return may_have_socket(place, kCloseSocketName);
}

bool find_own_socket(PathText& socket) {
  if (own.data_dir[0] == '\0') return false;
  follow_to_sockets(socket.cut(0).add(own.data_dir));
  const size_t size = socket.size();
  const auto is_there = [&](const char* below, const char* name) {
    struct stat file {};
    return look_at(socket.cut(size).add(below).add(name).text(), file) == Sight::kPresent;
  };
  return is_there("/", kCommitSocketName) || is_there("/", kCloseSocketName) || is_there("/db/", kCommitSocketName);
}

int64_t reads_ask_until_ms() { return own.reads_ask_until_ms; }

bool is_library_optional() { return own.is_optional; }

bool has_met_asynchronous_node() { return has_met_asynchronous; }

bool is_left_out(const char* name) {
  PathText path;
  return !own.all_data_dirs && leaves_out(in_data_dir(kChosenName, path), own.chosen, name);
}

}  // namespace litefs
