#include "fuse/kernel/file_locks.h"

#include <dirent.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include <algorithm>
#include <fstream>
#include <memory>
#include <sstream>
#include <string>

#include "env/descriptor.h"
#include "env/lock_table.h"
#include "env/process.h"
#include "sqlite/locks.h"

namespace litefs {
namespace {

std::vector<FileLock> read_locks(std::istream& table, dev_t device, uint64_t inode) {
  std::vector<FileLock> locks;
  for (const ListedLock& lock : parse_locks(table)) {
    if (lock.pid == -1 || lock.device != device || lock.inode != inode) continue;
    locks.push_back({.process = lock.pid, .exclusive = lock.is_exclusive, .first = lock.first, .last = lock.last});
  }
  return locks;
}

std::vector<pid_t> all_processes() {
  std::vector<pid_t> processes;
  const std::unique_ptr<DIR, DirectoryCloser> directory(opendir("/proc"));
  while (const dirent* entry = directory ? readdir(directory.get()) : nullptr) {
    const pid_t process = static_cast<pid_t>(std::strtol(entry->d_name, nullptr, 10));
    if (process > 0) processes.push_back(process);
  }
  return processes;
}

}  // namespace

pid_t process_of(pid_t thread) {
  std::ifstream status("/proc/" + std::to_string(thread) + "/status");
  pid_t process = 0;
  for (std::string word; status >> word;) {
    if (word == "Tgid:" && status >> process) return process;
  }
  return 0;
}

bool is_same_process(pid_t thread, pid_t other) {
  if (thread == other) return true;
  return access(("/proc/" + std::to_string(thread) + "/task/" + std::to_string(other)).c_str(), F_OK) == 0;
}

bool is_ending(pid_t thread) {
  constexpr int64_t kExiting = 4;  // PF_EXITING
  const ProcessStat stat = process_stat("/proc/" + std::to_string(thread));
  return stat.pid < 0 || (stat.flags & kExiting) != 0;
}

bool is_failing(pid_t thread) {
  if (!is_ending(thread)) return false;
  const ProcessStat stat = process_stat("/proc/" + std::to_string(thread));
  return stat.pid < 0 || stat.exit_status != 0;
}

// The kernel gives its table of all locks a page at a time, and goes on by the number of an entry. Where any lock of
// the machine has ended in between, others are left out. So a table that may have had more than one piece is completed
// by what each process says of itself.
std::optional<std::vector<FileLock>> file_locks(dev_t device, uint64_t inode) {
  constexpr size_t kOnePieceBytesMax = 3072;  // a page, less an entry with those that wait for it
  const Descriptor table(open("/proc/locks", O_RDONLY | O_CLOEXEC));
  if (!table.valid()) return std::nullopt;
  std::string text;
  size_t pieces = 0;
  char piece[4096];
  for (ssize_t size; (size = read(table.get(), piece, sizeof piece)) != 0; ++pieces) {
    if (size < 0) return std::nullopt;
    text.append(piece, static_cast<size_t>(size));
  }
  std::istringstream lines(text);
  std::vector<FileLock> locks = read_locks(lines, device, inode);
  if (pieces <= 1 && text.size() <= kOnePieceBytesMax) return locks;
  for (const pid_t process : all_processes()) {
    for (const FileLock& lock : locks_of(process, device, inode)) {
      if (std::find(locks.begin(), locks.end(), lock) == locks.end()) locks.push_back(lock);
    }
  }
  return locks;
}

std::vector<OpenDescriptor> open_descriptors(pid_t process, dev_t device) {
  std::vector<OpenDescriptor> files;
  const std::string path = "/proc/" + std::to_string(process) + "/fd";
  std::unique_ptr<DIR, int (*)(DIR*)> directory(process == 0 ? nullptr : opendir(path.c_str()), closedir);
  while (const dirent* entry = directory ? readdir(directory.get()) : nullptr) {
    struct statx info;
    // From the kernel's cache: a request to this mount would wait for ourselves.
    const int flags = AT_STATX_DONT_SYNC | AT_NO_AUTOMOUNT;
    if (entry->d_name[0] == '.' || statx(dirfd(directory.get()), entry->d_name, flags, STATX_INO, &info) != 0 ||
        makedev(info.stx_dev_major, info.stx_dev_minor) != device) {
      continue;
    }
    // The link's own permissions are those that the file was opened with.
    struct stat link;
    const bool seen = fstatat(dirfd(directory.get()), entry->d_name, &link, AT_SYMLINK_NOFOLLOW) == 0;
    files.push_back({.number = entry->d_name,
                     .inode = info.stx_ino,
                     .write = seen && (link.st_mode & S_IWUSR) != 0,
                     .read = seen && (link.st_mode & S_IRUSR) != 0});
  }
  return files;
}

bool is_open_write_only(dev_t device, uint64_t inode) {
  for (const pid_t process : all_processes()) {
    for (const OpenDescriptor& file : open_descriptors(process, device)) {
      if (file.inode == inode && file.write && !file.read) return true;
    }
  }
  return false;
}

// What the kernel says of an open file has the locks that its process has taken by it.
std::vector<FileLock> locks_of(pid_t process, dev_t device, uint64_t inode) {
  std::vector<FileLock> locks;
  for (const OpenDescriptor& file : open_descriptors(process, device)) {
    if (file.inode != inode) continue;
    std::ifstream table("/proc/" + std::to_string(process) + "/fdinfo/" + file.number);
    for (const FileLock& lock : read_locks(table, device, inode)) locks.push_back(lock);
  }
  return locks;
}

pid_t writer_of(dev_t device, uint64_t inode, pid_t likely) {
  const auto writes = [](const FileLock& lock) {
    const auto covers = [&](uint64_t byte) { return lock.first <= byte && lock.last >= byte; };
    // Who plays a journal back has the second alone.
    return lock.exclusive && (covers(kReservedByte) || covers(kSharedFirst));
  };
  const std::vector<FileLock> own = locks_of(likely, device, inode);
  if (std::any_of(own.begin(), own.end(), writes)) return likely;  // by whatever number it calls itself
  for (const FileLock& lock : file_locks(device, inode).value_or(std::vector<FileLock>())) {
    if (writes(lock)) return lock.process;
  }
  return 0;
}

}  // namespace litefs
