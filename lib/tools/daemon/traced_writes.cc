#include "tools/daemon/traced_writes.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/syscall.h>

#include <algorithm>
#include <cstdio>
#include <filesystem>
#include <thread>

#include "env/descriptor.h"
#include "env/file.h"
#include "env/process.h"
#include "preload/node_link.h"
#include "preload/node_place.h"
#include "tools/daemon/process_user.h"
#include "tools/daemon/program_file.h"

namespace litefs {
namespace {

using Hold = SyscallTracer::Hold;
using Then = SyscallTracer::Then;
using IsVoid = const std::atomic<bool>&;

constexpr const char* kIndexSuffix = "-shm";
constexpr size_t kSuffixBytes = 4;
constexpr int kCheckpointLockByte = kWriteLockByte + 1;
constexpr std::chrono::milliseconds kReplacementPause{250};
constexpr std::chrono::milliseconds kSwitchPause{1};
constexpr int64_t kSwitchMaxMs = 10'000;
constexpr size_t kEmptyFilesMax = 1000;

// A thread's view of files, as /proc has it.
class ThreadFiles {
 public:
  explicit ThreadFiles(pid_t thread) : thread_(thread) {}
  static std::string link_of(uint64_t descriptor) { return "fd/" + std::to_string(static_cast<int>(descriptor)); }

  // By O_PATH. From there on the node's own rights count.
  Descriptor follow(const std::string& link) const {
    const AsUserOf user(thread_);
    return Descriptor(open(in_proc(link).c_str(), O_PATH | O_CLOEXEC));
  }

  std::string path_of(const std::string& link) const {
    const AsUserOf user(thread_);
    std::error_code unknown;
    return std::filesystem::read_symlink(in_proc(link), unknown);
  }

  bool is_open_for_writing(const std::string& link) const {
    struct stat file {};
    const AsUserOf user(thread_);
    return lstat(in_proc(link).c_str(), &file) == 0 && (file.st_mode & S_IWUSR) != 0;
  }

  bool has_lock(const std::string& link, uint64_t first_byte, uint64_t bytes = 1) const {
    const OpenFile file{.process = {thread_, ""}, .path = "", .descriptor = link.substr(link.find('/') + 1)};
    const AsUserOf user(thread_);
    return has_locked(file, first_byte, first_byte + bytes - 1);
  }

  // The links of the open files whose paths end so.
  std::vector<std::string> find(const std::string& suffix) const {
    std::vector<std::string> links;
    const AsUserOf user(thread_);
    std::error_code failed;
    using Entries = std::filesystem::directory_iterator;
    for (Entries entry(in_proc("fd"), failed); entry != Entries(); entry.increment(failed)) {
      if (std::filesystem::read_symlink(entry->path(), failed).native().ends_with(suffix))
        links.push_back("fd/" + entry->path().filename().string());
    }
    return links;
  }

 private:
  std::string in_proc(const std::string& link) const { return "/proc/" + std::to_string(thread_) + "/" + link; }

  pid_t thread_;
};

std::string own_link(const Descriptor& file) { return "/proc/self/fd/" + std::to_string(file.get()); }

// Invalid unless a node serves the file. Nothing else is opened, as it may be a device.
Descriptor open_served(const Descriptor& found, const char* suffix) {
  struct stat file {};
  ServedFile place;
  const bool is_served =
      fstat(found.get(), &file) == 0 && S_ISREG(file.st_mode) && find_node(found.get(), suffix, place) == Served::kYes;
  // The open can wait for the checkpoint after a close, which ends within seconds.
  return Descriptor(is_served ? open(own_link(found).c_str(), O_RDWR | O_CLOEXEC) : -1);
}

// A connection with mode=ro opens the wal-index for writing too, but not the database.
Descriptor open_index_of_writer(const ThreadFiles& files, const std::string& link) {
  const std::string index = files.path_of(link);
  const bool may_write =
      index.ends_with(kIndexSuffix) && std::ranges::any_of(files.find(index.substr(0, index.size() - kSuffixBytes)),
                                                           std::bind_front(&ThreadFiles::is_open_for_writing, files));
  return may_write ? open_served(files.follow(link), kIndexSuffix) : Descriptor();
}

Then ask_to_begin(const Descriptor& file, const char* suffix, IsVoid is_void) {
  if (!file.valid()) return Then::kGoesOn;
  ask_node(file.get(), suffix, {.kind = CommitRequest::Kind::kBegin}, &is_void);
  return Then::kActs;
}

}  // namespace

struct TracedWrites::Name {
  pid_t thread = 0;
  std::string link{};  // empty: there is no name, or it cannot be read
  std::string rest{};

  // By O_PATH.
  Descriptor find(const std::string& path) const {
    Descriptor start = link.empty() ? Descriptor() : ThreadFiles(thread).follow(link);
    return path.empty() ? std::move(start) : Descriptor(openat(start.get(), path.c_str(), O_PATH | O_CLOEXEC));
  }

  // It may also name the database's -wal or -shm. A node keeps a wal-index beside each of its databases.
  Descriptor open_database() const {
    const bool is_companion = rest.ends_with(kIndexSuffix) || rest.ends_with("-wal");
    const std::string path = rest.substr(0, rest.size() - (is_companion ? kSuffixBytes : 0));
    return find(path + kIndexSuffix).valid() ? open_served(find(path), "") : Descriptor();
  }
};

// `directory`: as openat() takes it.
TracedWrites::Name TracedWrites::name_in(const TracedCall& call, uint64_t directory, uint64_t address) {
  const std::optional<std::string> path = call.path_at(address);
  if (!path) return {call.thread};
  if (path->starts_with('/')) return {call.thread, "root", "." + *path};
  return {call.thread, static_cast<int>(directory) == AT_FDCWD ? "cwd" : ThreadFiles::link_of(directory), *path};
}

Hold TracedWrites::at_call(const TracedCall& call) {
  const std::array<uint64_t, 6>& argument = call.arguments;
  const auto path = [&](size_t at) { return name_in(call, static_cast<uint64_t>(AT_FDCWD), argument[at]); };
  const auto path_below = [&](size_t at) { return name_in(call, argument[at], argument[at + 1]); };
  if (call.number == SYS_fcntl) return at_lock(call);
  if (call.number == SYS_execve) return run_program(path(0));
  if (call.number == SYS_execveat) return run_program(path_below(0));
  if (!settings_.waits_for_lease) return nullptr;
  switch (call.number) {
    case SYS_openat: return (argument[2] & O_TRUNC) != 0 ? change_names({}, path_below(0)) : nullptr;
    case SYS_truncate: return change_names({}, path(0));
    case SYS_unlinkat: return change_names(path_below(0), {});
    case SYS_renameat: return change_names(path_below(0), path_below(2));
    case SYS_renameat2:
      return change_names(path_below(0), (argument[4] & RENAME_NOREPLACE) != 0 ? Name() : path_below(2));
#ifdef SYS_open
    case SYS_open: return (argument[1] & O_TRUNC) != 0 ? change_names({}, path(0)) : nullptr;
    case SYS_creat: return change_names({}, path(0));
    case SYS_unlink: return change_names(path(0), {});
    case SYS_rename: return change_names(path(0), path(1));
#endif
    default: return nullptr;
  }
}

Hold TracedWrites::at_lock(const TracedCall& call) {
  const auto command = static_cast<int>(call.arguments[1]);
  const bool is_test = command == F_GETLK || command == F_OFD_GETLK;
  if (!is_test && command != F_SETLK && command != F_SETLKW && command != F_OFD_SETLK && command != F_OFD_SETLKW)
    return nullptr;
  struct flock lock {};
  if (!call.read(call.arguments[2], std::as_writable_bytes(std::span(&lock, 1)))) {
    if (errno != ESRCH) settings_.cannot_see(call.thread, errno_error(errno, "ptrace: read the program's memory"));
    return nullptr;
  }
  // SQLite begins a transaction by a lock on the pending byte. ncruces/go-sqlite3 only tests that byte, and gives up if
  // the node has locked it. Its first lock is on the shared range.
  const bool is_pending_byte = lock.l_start == kPendingLockByte && lock.l_len == 1;
  const bool is_first =
      is_test ? is_pending_byte : lock.l_type == F_RDLCK && (is_pending_byte || lock.l_start == kSharedLockFirstByte);
  const auto has_database_lock = [&] {
    return ThreadFiles(call.thread)
        .has_lock(ThreadFiles::link_of(call.arguments[0]), kPendingLockByte,
                  kSharedLockLastByte + 1 - kPendingLockByte);
  };
  if (is_first && !has_database_lock()) return at_first_lock(call.thread, call.arguments[0], is_test);
  if (is_test || lock.l_len != 1 || !settings_.waits_for_lease) return nullptr;
  const bool is_read_mark = lock.l_start >= kFirstReadLockByte && lock.l_start < kFirstReadLockByte + kReadLocks;
  if (lock.l_type == F_RDLCK && is_read_mark) return at_read(call.thread, call.arguments[0]);
  if (lock.l_type == F_WRLCK && lock.l_start == kCheckpointLockByte) checkpointer_ = call.thread;
  if (lock.l_type != F_WRLCK || lock.l_start != kWriteLockByte) return nullptr;
  return [files = ThreadFiles(call.thread), link = ThreadFiles::link_of(call.arguments[0]),
          may_checkpoint = checkpointer_ == call.thread](IsVoid is_void) {
    // A checkpoint takes WAL_WRITE too, and so does a reader that mends a torn header. They have no read lock, but
    // another connection of the process may.
    const bool writes = files.has_lock(link, kFirstReadLockByte, kReadLocks) &&
                        !(may_checkpoint && files.has_lock(link, kCheckpointLockByte));
    return ask_to_begin(writes ? open_index_of_writer(files, link) : Descriptor(), kIndexSuffix, is_void);
  };
}

Hold TracedWrites::at_read(pid_t thread, uint64_t descriptor) {
  const int64_t now_ms = boottime_ms();
  if (now_ms >= settings_.reads_ask_until_ms) return nullptr;
  const ThreadFiles files(thread);
  const std::string link = ThreadFiles::link_of(descriptor), path = files.path_of(link);
  if (MutexLock lock(mutex_); now_ms < reads_free_until_ms_[path]) return nullptr;
  return [=, this](IsVoid) {
    // A handoff waits for the process's writers, and one of them may be this thread, in any database.
    const auto is_written = [&](const std::string& index) { return files.has_lock(index, kWriteLockByte); };
    if (std::ranges::any_of(files.find(kIndexSuffix), is_written)) return Then::kGoesOn;
    const Descriptor index = open_index_of_writer(files, link);
    if (!index.valid()) return Then::kGoesOn;
    const int64_t free_until_ms = ask_before_read(index.get());
    MutexLock lock(mutex_);
    reads_free_until_ms_[path] = free_until_ms;
    return Then::kGoesOn;
  };
}

// Before a transaction without a WAL, which may make a database. A test waits only for the switch to WAL mode.
Hold TracedWrites::at_first_lock(pid_t thread, uint64_t descriptor, bool is_test) {
  return [this, is_test, files = ThreadFiles(thread), link = ThreadFiles::link_of(descriptor),
          is_first_lock = false](IsVoid is_void) mutable {
    for (const int64_t until_ms = boottime_ms() + kSwitchMaxMs;
         settings_.is_switching() && !is_void && boottime_ms() < until_ms;)
      std::this_thread::sleep_for(kSwitchPause);
    const Descriptor found = files.follow(link);
    struct stat file {};
    if (is_test || !settings_.waits_for_lease || fstat(found.get(), &file) != 0 || file.st_size != 0 ||
        !files.is_open_for_writing(link))
      return Then::kActs;
    // VACUUM INTO attaches its file, and then refuses one that is not empty.
    if (!files.find(kIndexSuffix).empty()) {
      MutexLock lock(mutex_);
      if (empty_files_.size() == kEmptyFilesMax) empty_files_.clear();
      // The tracer may repeat this hold.
      is_first_lock = is_first_lock || empty_files_.emplace(file.st_ino, file.st_ctim.tv_nsec).second;
      if (is_first_lock) return Then::kActs;
    }
    ask_to_begin(open_served(found, ""), "", is_void);
    return Then::kActs;
  };
}

Hold TracedWrites::change_names(Name removed, Name replaced) {
  return [this, removed = std::move(removed), replaced = std::move(replaced)](IsVoid is_void) {
    const Descriptor old = removed.open_database();
    if (old.valid()) tell_node_of_removal(old.get());
    // The call cannot be made to fail, and without the lease its file would be set aside. So it waits without a limit.
    for (Descriptor file; (file = replaced.open_database()).valid(); std::this_thread::sleep_for(kReplacementPause)) {
      const bool may = ask_node(file.get(), "", {.kind = CommitRequest::Kind::kLocked}, &is_void).is_accepted != 0;
      // Frames that the node has just fetched must not be laid over the other file.
      if (may) tell_node_of_close(file.get());
      if (may || is_void || winds_down_) return Then::kActs;
    }
    return old.valid() ? Then::kActs : Then::kGoesOn;
  };
}

// Unless it is root's, a traced process would not get the privileges of its program. litefs itself needs no tracing.
Hold TracedWrites::run_program(Name program) const {
  return [this, program = std::move(program)](IsVoid) {
    const bool is_root = status_number(program.thread, "Uid") == 0;
    if (program.link.empty()) return settings_.may_run_privileged && !is_root ? Then::kLeaves : Then::kGoesOn;
    const Descriptor file = program.find(program.rest);
    std::error_code unknown;
    const bool is_own = std::filesystem::equivalent(own_link(file), "/proc/self/exe", unknown);
    return is_own || (!is_root && gives_privileges(own_link(file))) ? Then::kLeaves : Then::kGoesOn;
  };
}

}  // namespace litefs
