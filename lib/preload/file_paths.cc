#include "preload/file_paths.h"

#include <dirent.h>

#include "preload/descriptor_table.h"

namespace litefs {
namespace {

// /proc/self has no descriptors once the main thread has ended. Linux before 3.17 has nothing else.
constexpr char kThreadDescriptors[] = "/proc/thread-self/fd/";
constexpr char kProcessDescriptors[] = "/proc/self/fd/";

struct NotedPath {
  FileId file;
  char real[PATH_MAX];
};

constinit DescriptorTable<NotedPath> noted_paths;
// The directory of the last chroot().
char jail_path[PATH_MAX];
FileId jail_id;

FileId directory_id(const char* path) {
  struct stat directory {};
  return syscall(SYS_newfstatat, AT_FDCWD, path, &directory, 0) == 0 ? FileId{directory.st_dev, directory.st_ino}
                                                                     : FileId{};
}

// The real path of the root directory. The kernel is asked, because a child of vfork() shares these variables.
const char* real_root() { return jail_id.inode != 0 && directory_id("/") == jail_id ? jail_path : ""; }

const char* descriptors_directory() {
  return directory_id(kThreadDescriptors).inode != 0 ? kThreadDescriptors : kProcessDescriptors;
}

// Room for a directory of descriptors and a number.
using LinkName = char[sizeof kThreadDescriptors + 10];

const char* name_link(const char* directory, int fd, LinkName& link) {
  char* begin = link + sizeof link;
  *--begin = '\0';
  do *--begin = static_cast<char>('0' + fd % 10);
  while ((fd /= 10) != 0);
  for (const char* end = directory + strlen(directory); end != directory;) *--begin = *--end;
  return begin;
}

// After chroot(), /proc does not tell whether a path begins at the old root or at the new one.
bool read_path_in_proc(int fd, PathText& path) {
  LinkName link;
  return *real_root() == '\0' && (path.read_link(name_link(kThreadDescriptors, fd, link)) ||
                                  path.read_link(name_link(kProcessDescriptors, fd, link)));
}

void note_path(int fd, const char* root, const char* path) {
  const FileId file = regular_file_id(fd);
  const size_t root_size = strlen(root), path_size = strlen(path);
  NotedPath* const noted = file.inode != 0 && root_size + path_size < PATH_MAX ? noted_paths.make(fd) : nullptr;
  if (!noted) return;
  memcpy(noted->real, root, root_size + 1);
  memcpy(noted->real + root_size, path, path_size + 1);
  noted->file = file;
}

void note_open_files() {
  const long directory = syscall(SYS_openat, AT_FDCWD, descriptors_directory(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  alignas(dirent64) char entries[1024];
  for (long size = 0; (size = syscall(SYS_getdents64, directory, entries, sizeof entries)) > 0;) {
    for (long at = 0; at < size;) {
      const auto* const entry = reinterpret_cast<const dirent64*>(entries + at);
      at += entry->d_reclen;
      int fd = 0;
      for (const char* digit = entry->d_name; *digit >= '0'; ++digit) fd = fd * 10 + (*digit - '0');
      PathText path;
      if (has_sqlite_flags(syscall(SYS_fcntl, fd, F_GETFL)) && read_path_in_proc(fd, path))
        note_path(fd, "", path.text());
    }
  }
  syscall(SYS_close, directory);
}

}  // namespace

bool find_real_path(int fd, PathText& path) {
  if (read_path_in_proc(fd, path)) return true;
  const NotedPath* const noted = noted_paths.find(fd);
  return noted && noted->file.inode != 0 && noted->file == regular_file_id(fd) && path.add(noted->real).size() != 0;
}

void find_real_directory(const char* directory, PathText& real) {
  const auto fd = static_cast<int>(syscall(SYS_openat, AT_FDCWD, directory, O_PATH | O_DIRECTORY | O_CLOEXEC));
  if (fd < 0 || !read_path_in_proc(fd, real)) {
    real.cut(0).add(real_root());
    char working[PATH_MAX];
    if (*directory != '/' && syscall(SYS_getcwd, working, sizeof working) > 0)
      real.add(working).add(working[1] ? "/" : "");
    if (strcmp(directory, ".") != 0) real.add(directory);
  }
  if (fd >= 0) syscall(SYS_close, fd);
  while (real.size() > 0 && real.text()[real.size() - 1] == '/') real.cut(real.size() - 1);
}

const char* reachable_path(const char* real) {
  const char* const root = real_root();
  const size_t size = strlen(root);
  if (strncmp(real, root, size) != 0 || (real[size] != '/' && real[size] != '\0')) return nullptr;
  return real[size] == '/' ? real + size : "/";
}

void name_descriptor(int fd, PathText& link) {
  LinkName name;
  link.cut(0).add(name_link(descriptors_directory(), fd, name));
}

// Not inlined, so that only the calls that get here need the stack for a path.
__attribute__((noinline)) void share_new_database(int fd) {
  const KeptErrno kept;
  struct stat file {};
  struct stat directory {};
  if (syscall(SYS_fstat, fd, &file) != 0 || (file.st_mode & (S_IRGRP | S_IWGRP)) != S_IRGRP) return;
  PathText real;
  const char* const slash = find_real_path(fd, real) ? strrchr(real.text(), '/') : nullptr;
  const char* const path = slash ? reachable_path(real.cut(static_cast<size_t>(slash - real.text())).text()) : nullptr;
  if (!path || syscall(SYS_newfstatat, AT_FDCWD, path, &directory, 0) != 0) return;
  const bool is_shared = (directory.st_mode & (S_ISGID | S_IWGRP | S_ISVTX)) == (S_ISGID | S_IWGRP);
  if (is_shared && directory.st_gid == file.st_gid) syscall(SYS_fchmod, fd, (file.st_mode & ALLPERMS) | S_IWGRP);
}

// A buffer of one byte is enough to try /proc, and the host's stack may be small.
void note_opened_path(int fd, const char* path) {
  LinkName link;
  char first = 0;
  const char* const root = real_root();
  if (*root == '\0' && syscall(SYS_readlinkat, AT_FDCWD, name_link(kThreadDescriptors, fd, link), &first, 1) > 0)
    return;
  if (*path == '/') note_path(fd, root, path);
}

int change_root(const char* directory, long (*next_chroot)(const char*)) {
  PathText real;
  {
    const KeptErrno kept;
    if (directory_id(directory).inode != 0) {
      note_open_files();
      find_real_directory(directory, real);
    }
  }
  if (next_chroot(directory) != 0) return -1;
  const KeptErrno kept;
  memcpy(jail_path, real.text(), real.size() + 1);
  jail_id = directory_id("/");
  return 0;
}

}  // namespace litefs
