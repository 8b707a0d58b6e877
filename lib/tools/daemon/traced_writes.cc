#include "tools/daemon/traced_writes.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/xattr.h>

#include <filesystem>
#include <thread>

#include "env/descriptor.h"
#include "env/process.h"
#include "preload/node_link.h"
#include "preload/node_place.h"

namespace litefs {
namespace {

using Hold = SyscallTracer::Hold;
using Then = SyscallTracer::Then;
using IsVoid = const std::atomic<bool>&;

constexpr std::string_view kIndexSuffix = "-shm";
constexpr std::chrono::milliseconds kReplacementPause{250};

std::string in_proc(pid_t thread, const std::string& name) { return "/proc/" + std::to_string(thread) + "/" + name; }

std::string link_of_descriptor(pid_t thread, uint64_t descriptor) {
  return in_proc(thread, "fd/" + std::to_string(static_cast<int>(descriptor)));
}

// The path by which this process finds what the call names. `directory`: as openat() takes it.
std::string named_path(const TracedCall& call, uint64_t directory, uint64_t address) {
  const std::string path = call.path_at(address);
  if (path.starts_with('/')) return in_proc(call.thread, "root" + path);
  const bool is_of_cwd = static_cast<int>(directory) == AT_FDCWD;
  return (is_of_cwd ? in_proc(call.thread, "cwd") : link_of_descriptor(call.thread, directory)) + "/" + path;
}

bool is_open_for_writing(const std::string& link) {
  struct stat file {};
  return lstat(link.c_str(), &file) == 0 && (file.st_mode & S_IWUSR) != 0;
}

// Invalid unless a node serves the file. Nothing else is opened, as the path may lead to a device.
Descriptor open_served(const std::string& path, const char* suffix) {
  const Descriptor found(open(path.c_str(), O_PATH | O_CLOEXEC));
  struct stat file {};
  if (ServedFile place; fstat(found.get(), &file) != 0 || !S_ISREG(file.st_mode) ||
                        find_node(found.get(), suffix, place) != Served::kYes) {
    return {};
  }
  return Descriptor(open(("/proc/self/fd/" + std::to_string(found.get())).c_str(), O_RDWR | O_CLOEXEC | O_NONBLOCK));
}

// A connection with mode=ro opens the wal-index for writing too, but not the database.
Descriptor open_index_of_writer(pid_t thread, uint64_t descriptor) {
  const AsUserOf user(thread);
  const std::string link = link_of_descriptor(thread, descriptor);
  std::error_code failed;
  const std::string index = std::filesystem::read_symlink(link, failed);
  if (!index.ends_with(kIndexSuffix)) return {};
  const std::string database = index.substr(0, index.size() - kIndexSuffix.size());
  using Entries = std::filesystem::directory_iterator;
  for (Entries entry(in_proc(thread, "fd"), failed); entry != Entries(); entry.increment(failed)) {
    if (std::filesystem::read_symlink(entry->path(), failed) == database && is_open_for_writing(entry->path()))
      return open_served(link, kIndexSuffix.data());
  }
  return {};
}

bool has_lock(pid_t thread, uint64_t descriptor, uint64_t first_byte, uint64_t bytes) {
  const AsUserOf user(thread);
  const OpenFile index{.process = {.pid = thread, .command = ""},
                       .path = "",
                       .descriptor = std::to_string(static_cast<int>(descriptor))};
  return has_locked(index, first_byte, first_byte + bytes - 1);
}

Descriptor open_new_database(pid_t thread, uint64_t descriptor) {
  const AsUserOf user(thread);
  const std::string link = link_of_descriptor(thread, descriptor);
  struct stat file {};
  const bool is_new = stat(link.c_str(), &file) == 0 && file.st_size == 0 && is_open_for_writing(link);
  return is_new ? open_served(link, "") : Descriptor();
}

// `path` may also name its -wal or -shm. A node keeps a wal-index beside each of its databases.
Descriptor open_database(pid_t thread, std::string path) {
  const AsUserOf user(thread);
  if (path.ends_with(kIndexSuffix) || path.ends_with("-wal")) path.resize(path.size() - kIndexSuffix.size());
  struct stat index {};
  return stat((path + kIndexSuffix.data()).c_str(), &index) == 0 ? open_served(path, "") : Descriptor();
}

Then ask_to_begin(const Descriptor& file, const char* suffix, IsVoid is_void) {
  if (file.valid()) ask_node(file.get(), suffix, {.kind = CommitRequest::Kind::kBegin}, &is_void);
  return Then::kGoesOn;
}

// The call cannot be made to fail, and without the lease its file would be set aside. So it waits without a limit.
void await_lease(pid_t thread, const std::string& path, IsVoid is_void) {
  for (; !is_void; std::this_thread::sleep_for(kReplacementPause)) {
    const Descriptor file = open_database(thread, path);
    if (!file.valid()) return;
    // Frames that the node has just fetched must not be laid over the other file.
    if (ask_node(file.get(), "", {.kind = CommitRequest::Kind::kLocked}, &is_void).is_accepted != 0)
      return tell_node_of_close(file.get());
  }
}

// Either path may be empty.
Hold change_names(const TracedCall& call, std::string removed, std::string replaced) {
  return [thread = call.thread, removed = std::move(removed), replaced = std::move(replaced)](IsVoid is_void) {
    if (const Descriptor file = removed.empty() ? Descriptor() : open_database(thread, removed); file.valid())
      tell_node_of_removal(file.get());
    if (!replaced.empty()) await_lease(thread, replaced, is_void);
    return Then::kGoesOn;
  };
}

// SQLite itself opens no file with O_TRUNC or O_WRONLY.
Hold open_file(const TracedCall& call, uint64_t directory, uint64_t address, uint64_t flags) {
  const bool overwrites = (flags & O_TRUNC) != 0 || (flags & O_ACCMODE) == O_WRONLY;
  return overwrites ? change_names(call, "", named_path(call, directory, address)) : nullptr;
}

// A traced process would not get the user or the capabilities of its program. Those of litefs need no tracing.
Hold run_program(const TracedCall& call, std::string path) {
  return [thread = call.thread, path = std::move(path)](IsVoid) {
    const AsUserOf user(thread);
    struct stat file {};
    if (stat(path.c_str(), &file) != 0) return Then::kGoesOn;
    const bool is_privileged =
        (file.st_mode & (S_ISUID | S_ISGID)) != 0 || getxattr(path.c_str(), "security.capability", nullptr, 0) > 0;
    std::error_code unknown;
    const bool is_own = std::filesystem::equivalent(path, "/proc/self/exe", unknown);
    return is_privileged || is_own ? Then::kLeaves : Then::kGoesOn;
  };
}

}  // namespace

Hold TracedWrites::at_call(const TracedCall& call) {
  const auto& [a, b, c, d, e, f] = call.arguments;
  constexpr auto kCwd = static_cast<uint64_t>(AT_FDCWD);
  switch (call.number) {
    case SYS_fcntl: return at_lock(call);
    case SYS_openat: return open_file(call, a, b, c);
    case SYS_truncate: return open_file(call, kCwd, a, O_TRUNC);
    case SYS_unlinkat: return change_names(call, named_path(call, a, b), "");
    case SYS_renameat:
    case SYS_renameat2: return change_names(call, named_path(call, a, b), named_path(call, c, d));
    case SYS_execve: return run_program(call, named_path(call, kCwd, a));
#ifdef SYS_open
    case SYS_open: return open_file(call, kCwd, a, b);
    case SYS_creat: return open_file(call, kCwd, a, O_TRUNC);
    case SYS_unlink: return change_names(call, named_path(call, kCwd, a), "");
    case SYS_rename: return change_names(call, named_path(call, kCwd, a), named_path(call, kCwd, b));
#endif
    default: return nullptr;
  }
}

Hold TracedWrites::at_lock(const TracedCall& call) {
  const auto command = static_cast<int>(call.arguments[1]);
  struct flock lock {};
  if (command != F_SETLK && command != F_SETLKW && command != F_OFD_SETLK && command != F_OFD_SETLKW) return nullptr;
  if (!call.read(call.arguments[2], std::as_writable_bytes(std::span(&lock, 1))) || lock.l_len != 1) return nullptr;
  const pid_t thread = call.thread;
  const uint64_t descriptor = call.arguments[0];
  if (lock.l_type == F_WRLCK && lock.l_start == kWriteLockByte) {
    return [=](IsVoid is_void) {
      // A checkpoint takes WAL_WRITE too, and so does a reader that mends a torn header. They have no read lock.
      if (!has_lock(thread, descriptor, kFirstReadLockByte, kReadLocks)) return Then::kGoesOn;
      return ask_to_begin(open_index_of_writer(thread, descriptor), kIndexSuffix.data(), is_void);
    };
  }
  if (lock.l_type != F_RDLCK) return nullptr;
  if (lock.l_start == kPendingLockByte)
    return [=](IsVoid is_void) { return ask_to_begin(open_new_database(thread, descriptor), "", is_void); };
  const bool is_read_mark = lock.l_start >= kFirstReadLockByte && lock.l_start < kFirstReadLockByte + kReadLocks;
  const int64_t now_ms = boottime_ms();
  if (!is_read_mark || now_ms >= reads_ask_until_ms_ || now_ms < reads_free_until_ms_) return nullptr;
  return [=, this](IsVoid) {
    // A handoff waits for the process's writer, which cannot end while SQLite's mutex is held here.
    if (has_lock(thread, descriptor, kWriteLockByte, 1)) return Then::kGoesOn;
    if (const Descriptor index = open_index_of_writer(thread, descriptor); index.valid())
      reads_free_until_ms_ = ask_before_read(index.get());
    return Then::kGoesOn;
  };
}

}  // namespace litefs
