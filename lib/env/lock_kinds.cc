#include "env/lock_kinds.h"

#include <linux/close_range.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <chrono>
#include <climits>
#include <cstring>
#include <functional>
#include <limits>
#include <map>
#include <set>
#include <system_error>
#include <utility>

#include "base/mutex.h"
#include "env/descriptor.h"
#include "env/owned_descriptor.h"
#include "env/process.h"
#include "env/quiet_signals.h"
#include "env/runtime.h"

namespace litefs {
namespace {

constinit std::atomic<bool> lock_tests_partial{false};

// These two answer an errno, or 0.
int set_lock_by(int command, int fd, uint64_t byte, LockKind kind) {
  struct flock lock = lock_request(byte, 1, kind);
  while (fcntl(fd, command, &lock) != 0) {
    if (errno != EINTR) return errno;
  }
  return 0;
}

int test_lock_by(int command, int fd, uint64_t start, uint64_t length, bool& is_locked) {
  struct flock lock = lock_request(start, length, LockKind::kExclusive);
  if (fcntl(fd, command, &lock) != 0) return errno;
  is_locked = lock.l_type != F_UNLCK;
  return 0;
}

// ---- the keeper ----

// A message of one number, with room for one descriptor.
struct KeeperMessage {
  KeeperMessage() {
    header.msg_iov = &part;
    header.msg_iovlen = 1;
    header.msg_control = control;
    header.msg_controllen = sizeof control;
  }
  KeeperMessage(const KeeperMessage&) = delete;
  KeeperMessage& operator=(const KeeperMessage&) = delete;

  int number = 0;
  iovec part{&number, sizeof number};
  alignas(cmsghdr) char control[CMSG_SPACE(sizeof(int))] = {};
  msghdr header{};
};

// `passed` may be -1.
bool send_to_other_table(int socket, int number, int passed) {
  KeeperMessage message;
  message.number = number;
  if (passed >= 0) {
    cmsghdr* const rights = CMSG_FIRSTHDR(&message.header);
    rights->cmsg_level = SOL_SOCKET;
    rights->cmsg_type = SCM_RIGHTS;
    rights->cmsg_len = CMSG_LEN(sizeof passed);
    std::memcpy(CMSG_DATA(rights), &passed, sizeof passed);
  } else {
    message.header.msg_control = nullptr;
    message.header.msg_controllen = 0;
  }
  while (sendmsg(socket, &message.header, MSG_NOSIGNAL) < 0) {
    if (errno != EINTR) return false;
  }
  return true;
}

// `passed` is not valid if no descriptor was sent, or if this table is full.
bool receive_from_other_table(int socket, int& number, Descriptor& passed) {
  KeeperMessage message;
  ssize_t size = 0;
  do size = recvmsg(socket, &message.header, MSG_CMSG_CLOEXEC);
  while (size < 0 && errno == EINTR);
  if (size <= 0) return false;
  number = message.number;
  const cmsghdr* const rights = CMSG_FIRSTHDR(&message.header);
  if (rights && rights->cmsg_type == SCM_RIGHTS && rights->cmsg_len == CMSG_LEN(sizeof(int))) {
    int fd = -1;
    std::memcpy(&fd, CMSG_DATA(rights), sizeof fd);
    passed = Descriptor(fd);
  }
  return true;
}

// The thread that has a table of descriptors of its own. Any other thread may call it, and waits for the answer.
class LockKeeper {
 public:
  // Starts it at the first use. A forked process has none of its parent's threads, and starts its own.
  static Result<LockKeeper*> of_this_process() {
    // Never destroyed: files may be closed while the process exits.
    static constinit std::atomic<LockKeeper*> current{nullptr};
    LockKeeper* keeper = current.load();
    while (!keeper || keeper->generation_ != fork_generation()) {
      auto fresh = std::make_unique<LockKeeper>();
      if (current.compare_exchange_strong(keeper, fresh.get())) keeper = fresh.release();
    }
    TRY(keeper->start());
    return keeper;
  }

  // Answers the keeper's descriptor.
  Result<int> take(int fd, const std::string& path) {
    int kept = -1;
    const int error = run(fd, [&](Descriptor& passed) {
      if (!passed.valid()) return EMFILE;
      const FileId id = id_of(passed.get());
      if (const int failed = set_lock_by(F_SETLK, passed.get(), TwinLock::kByte, LockKind::kShared)) return failed;
      kept = passed.release();
      kept_[id].insert(kept);
      return 0;
    });
    if (error != 0) return errno_error(error, "take a classic lock on " + path);
    return kept;
  }

  void release(int kept) {
    run(-1, [&](Descriptor& /*none*/) {
      const auto file = kept_.find(id_of(kept));
      close(kept);
      if (file == kept_.end()) return 0;
      file->second.erase(kept);
      // The close has dropped the lock that the file's other twins share.
      if (!file->second.empty()) return set_lock_by(F_SETLK, *file->second.begin(), TwinLock::kByte, LockKind::kShared);
      kept_.erase(file);
      return 0;
    });
  }

  Result<bool> test(int fd, const std::string& path, uint64_t start, uint64_t length) {
    const FileId id = id_of(fd);
    bool is_locked = false;
    MutexLock lock(mutex_);
    // If the file has a twin, the close of a second descriptor would drop it.
    const auto file = kept_.find(id);
    const int kept = file == kept_.end() ? -1 : *file->second.begin();
    const int error = exchange(kept < 0 ? fd : -1, [&](Descriptor& passed) {
      if (kept < 0 && !passed.valid()) return EMFILE;
      return test_lock_by(F_GETLK, kept < 0 ? passed.get() : kept, start, length, is_locked);
    });
    if (error != 0) return errno_error(error, "look for classic locks on " + path);
    return is_locked;
  }

 private:
  using FileId = std::pair<uint64_t, uint64_t>;
  // Runs on the keeper's thread, and answers an errno or 0.
  using Job = std::function<int(Descriptor& passed)>;

  static FileId id_of(int fd) {
    struct stat info = {};
    return fstat(fd, &info) == 0 ? FileId(info.st_dev, info.st_ino) : FileId();
  }

  Status start() {
    MutexLock lock(mutex_);
    if (thread_) return {};
    int ends[2] = {-1, -1};
    auto ours = std::make_unique<OwnedDescriptor>(OwnedDescriptor::from(
        [&] { return socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) == 0 ? ends[0] : -1; }));
    if (ours->get() < 0) return errno_error(errno, "create the lock keeper's sockets");
    const OwnedDescriptor theirs = OwnedDescriptor::from([&] { return ends[1]; });
    std::unique_ptr<Thread> thread;
    try {
      const QuietSignals quiet;
      thread = system_runtime().start_thread("lock keeper", [this, socket = theirs.get()] { serve(socket); });
    } catch (const std::system_error& failure) {
      return errno_error(failure.code().value(), "start the lock keeper");
    }
    if (const int error = answer_from(ours->get())) {
      shutdown(ours->get(), SHUT_RDWR);
      return errno_error(error, "give the lock keeper a table of descriptors");
    }
    socket_ = std::move(ours);
    thread_ = std::move(thread);
    return {};
  }

  static int answer_from(int socket) {
    int error = 0;
    Descriptor none;
    return receive_from_other_table(socket, error, none) ? error : EPIPE;
  }

  int run(int fd, const Job& job) {
    MutexLock lock(mutex_);
    return exchange(fd, job);
  }

  int exchange(int fd, const Job& job) REQUIRES(mutex_) {
    job_ = &job;
    const int error = send_to_other_table(socket_->get(), 0, fd) ? answer_from(socket_->get()) : errno;
    job_ = nullptr;
    return error;
  }

  // The new table begins as a copy, whose descriptors would keep the process's files, pipes and ports open.
  // Containers' seccomp filters refuse unshare(), but not this call. gVisor refuses a number above INT_MAX.
  static int keep_only(int socket) {
    const auto number = static_cast<unsigned>(socket);
    if (syscall(SYS_close_range, number + 1, INT_MAX, CLOSE_RANGE_UNSHARE) != 0) return errno;
    return number == 0 || syscall(SYS_close_range, 0U, number - 1, 0U) == 0 ? 0 : errno;
  }

  void serve(int socket) {
    int error = keep_only(socket);
    if (!send_to_other_table(socket, error, -1) || error != 0) return;
    do {
      int unused = 0;
      Descriptor passed;  // closed before the answer, because it keeps its description's locks
      if (!receive_from_other_table(socket, unused, passed)) return;
      error = (*job_.load())(passed);
    } while (send_to_other_table(socket, error, -1));
  }

  const uint32_t generation_ = fork_generation();
  Mutex mutex_;  // a leaf, held over one exchange; a job never waits
  std::unique_ptr<OwnedDescriptor> socket_ GUARDED_BY(mutex_);
  std::unique_ptr<Thread> thread_ GUARDED_BY(mutex_);
  std::atomic<const Job*> job_{nullptr};
  // The keeper's descriptors of each file. For the holder of the mutex, and for its job.
  std::map<FileId, std::set<int>> kept_;
};

// ---- the probe ----

// Not valid if no file can be made.
OwnedDescriptor open_trial_file(std::string directory) {
  while (access(directory.c_str(), F_OK) != 0 && errno == ENOENT && directory != directory_of(directory)) {
    directory = directory_of(directory);
  }
  OwnedDescriptor unnamed =
      OwnedDescriptor::from([&] { return open(directory.c_str(), O_TMPFILE | O_RDWR | O_CLOEXEC, 0600); });
  if (unnamed.get() >= 0) return unnamed;
  // No node takes a name that ends so for a database's.
  const std::string path = directory + "/.litefs-locks-" + std::to_string(getpid()) + "-" +
                           std::to_string(std::chrono::steady_clock::now().time_since_epoch().count()) + "-shm";
  OwnedDescriptor named =
      OwnedDescriptor::from([&] { return open(path.c_str(), O_CREAT | O_EXCL | O_RDWR | O_CLOEXEC, 0600); });
  if (named.get() >= 0) unlink(path.c_str());
  return named;
}

Error lock_flaw(const std::string& what, int error = 0) {
  return {ErrorCode::kUnsupported, error == 0 ? what : what + " (" + errno_text(error) + ")"};
}

struct LockCommands {
  int set;
  int test;
  const char* name;
};
constexpr LockCommands kClassicLocks{F_SETLK, F_GETLK, "classic locks"};
constexpr LockCommands kDescriptionLocks{F_OFD_SETLK, F_OFD_GETLK, "open-file-description locks"};

// Holds a lock of one kind, and answers whether a test of the other kind finds it. One descriptor is enough, because
// the kinds have different owners.
Result<bool> try_lock_against(int fd, const LockCommands& held, LockKind kind, const LockCommands& other) {
  const std::string held_name = held.name, other_name = other.name;
  if (const int error = set_lock_by(held.set, fd, TwinLock::kByte, kind)) {
    return lock_flaw(held_name + " are refused", error);
  }
  const int conflict = set_lock_by(other.set, fd, TwinLock::kByte, LockKind::kExclusive);
  if (conflict == 0) return lock_flaw(held_name + " do not keep " + other_name + " out");
  if (conflict != EAGAIN && conflict != EACCES) return lock_flaw(other_name + " are refused", conflict);
  bool is_found = false;
  if (const int error = test_lock_by(other.test, fd, TwinLock::kByte, 1, is_found)) {
    return lock_flaw(other_name + " cannot be tested", error);
  }
  if (const int error = set_lock_by(held.set, fd, TwinLock::kByte, LockKind::kNone)) {
    return lock_flaw(held_name + " cannot be given back", error);
  }
  return is_found;
}

// SQLite's test has to find a twin, and the keeper's test SQLite's lock.
Status try_lock_keeper(int fd) {
  LockKeeper* const keeper = TRY(LockKeeper::of_this_process());
  const int kept = TRY(keeper->take(fd, "a trial file"));
  bool is_twin_found = false;
  test_lock_by(F_GETLK, fd, TwinLock::kByte, 1, is_twin_found);
  keeper->release(kept);
  set_lock_by(F_SETLK, fd, TwinLock::kByte, LockKind::kShared);
  if (is_twin_found && TRY(keeper->test(fd, "a trial file", TwinLock::kByte, 1))) return {};
  return lock_flaw("a test does not find shared locks");
}

Result<LockSupport> try_lock_kinds(int fd) {
  bool finds_shared = true;
  for (const auto& [held, other] :
       {std::pair{kClassicLocks, kDescriptionLocks}, std::pair{kDescriptionLocks, kClassicLocks}}) {
    if (!TRY(try_lock_against(fd, held, LockKind::kExclusive, other))) {
      return lock_flaw(std::string("a test does not find exclusive ") + held.name);
    }
    if (!TRY(try_lock_against(fd, held, LockKind::kShared, other))) finds_shared = false;
  }
  if (finds_shared) return LockSupport::kFull;
  TRY(try_lock_keeper(fd));
  lock_tests_partial = true;
  return LockSupport::kWithTwins;
}

}  // namespace

Result<LockSupport> probe_locks(const std::string& directory) {
  const OwnedDescriptor file = open_trial_file(directory);
  const bool is_there = file.get() >= 0;
  // A file in memory still shows what the kernel does.
  const OwnedDescriptor in_memory =
      OwnedDescriptor::from([&] { return is_there ? -1 : memfd_create("litefs-locks", MFD_CLOEXEC); });
  if (!is_there && in_memory.get() < 0) return LockSupport::kNotTried;
  const Result<LockSupport> found = try_lock_kinds(is_there ? file.get() : in_memory.get());
  if (!found.ok()) {
    return Error(found.error().code(), "file locks do not work in " + directory + ": " + found.error().message());
  }
  return is_there ? found.value() : LockSupport::kNotTried;
}

bool are_lock_tests_partial() { return lock_tests_partial.load(std::memory_order_relaxed); }

Result<bool> has_classic_lock(File& file, uint64_t start, uint64_t length) {
  return TRY(LockKeeper::of_this_process())->test(file.fd(), file.path(), start, length);
}

Result<bool> has_exclusive_lock(File& file, uint64_t start, uint64_t length) {
  struct flock lock = lock_request(start, length, LockKind::kShared);
  if (fcntl(file.fd(), F_OFD_GETLK, &lock) != 0) return errno_error(errno, "look for locks on " + file.path());
  return lock.l_type != F_UNLCK;
}

struct flock lock_request(uint64_t start, uint64_t length, LockKind kind) {
  struct flock lock = {};
  lock.l_type = static_cast<short>(kind == LockKind::kShared      ? F_RDLCK
                                   : kind == LockKind::kExclusive ? F_WRLCK
                                                                  : F_UNLCK);
  lock.l_whence = SEEK_SET;
  lock.l_start = static_cast<off_t>(start);
  lock.l_len = static_cast<off_t>(length);
  return lock;
}

// The limit of open files applies to each table.
int64_t TwinLock::count_max() {
  constexpr int64_t kAny = std::numeric_limits<int64_t>::max();
  if (!are_lock_tests_partial()) return kAny;
  const Result<rlimit> limit = open_files_limit();
  return limit.ok() ? static_cast<int64_t>(std::min<uint64_t>(limit.value().rlim_cur, kAny)) : 0;
}

Status TwinLock::take(File& file) {
  if (is_held()) return {};
  kept_ = TRY(TRY(LockKeeper::of_this_process())->take(file.fd(), file.path()));
  generation_ = fork_generation();
  return {};
}

void TwinLock::release() {
  const int kept = std::exchange(kept_, -1);
  if (kept < 0 || generation_ != fork_generation()) return;  // a parent's twin stays with the parent's keeper
  if (const Result<LockKeeper*> keeper = LockKeeper::of_this_process(); keeper.ok()) keeper.value()->release(kept);
}

}  // namespace litefs
