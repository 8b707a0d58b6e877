#include "preload/left_companions.h"

#include <dirent.h>

#include "preload/node_place.h"
#include "preload/system.h"

namespace litefs {
namespace {

constexpr size_t kSuffixBytes = 4;
// Enough for the companions of some dozen databases.
constexpr size_t kListingBytes = 4096;

// Of a -wal or a -shm. An index without a WAL may be any file that has such a name.
// Not inlined, so that only the calls that get here need the stack for three paths.
__attribute__((noinline)) bool has_empty_served_wal(int directory, const char* companion) {
  PathText wal;
  wal.add(companion, strlen(companion) - kSuffixBytes).add("-wal");
  const auto fd = static_cast<int>(syscall(SYS_openat, directory, wal.text(), O_PATH | O_NOFOLLOW | O_CLOEXEC));
  if (fd < 0) return false;
  ServedFile place;
  const bool has = regular_file_id(fd).inode != 0 && is_empty_file(fd) && find_node_for_close(fd, "-wal", place);
  syscall(SYS_close, fd);
  return has;
}

// Whether `accepts` is true of each name in what getdents64(2) has read.
template <class Accepts>
bool all_names(const char* listing, long size, const Accepts& accepts) {
  for (long at = 0; at < size;) {
    const auto* const entry = reinterpret_cast<const dirent64*>(listing + at);
    const char* const name = entry->d_name;
    if (strcmp(name, ".") != 0 && strcmp(name, "..") != 0 && !accepts(name)) return false;
    at += entry->d_reclen;
  }
  return true;
}

bool remove_if_all_are_left(int directory) {
  alignas(dirent64) char listing[kListingBytes];
  const long size = syscall(SYS_getdents64, directory, listing, sizeof listing);
  if (size <= 0 || !all_names(listing, size, is_companion_name)) return false;
  // A database's file may be among the names that did not fit.
  if (dirent64 more; syscall(SYS_getdents64, directory, &more, sizeof more) != 0) return false;
  const auto is_left = [directory](const char* name) { return has_empty_served_wal(directory, name); };
  const auto remove = [directory](const char* name) {
    return syscall(SYS_unlinkat, directory, name, 0L) == 0 || errno == ENOENT;
  };
  // The node may have removed some meanwhile.
  return !all_names(listing, size, is_left) || all_names(listing, size, remove);
}

}  // namespace

bool remove_left_companions(int parent, const char* directory) {
  const KeptErrno kept;
  const auto fd =
      static_cast<int>(syscall(SYS_openat, parent, directory, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));
  if (fd < 0) return false;
  const bool may_be_empty = remove_if_all_are_left(fd);
  syscall(SYS_close, fd);
  return may_be_empty;
}

}  // namespace litefs
