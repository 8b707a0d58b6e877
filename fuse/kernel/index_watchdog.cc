// The process is a copy of one thread of many, so it makes system calls only.
#include "fuse/kernel/index_watchdog.h"

#include <poll.h>
#include <sched.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <atomic>
#include <cerrno>
#include <climits>
#include <new>

#include "env/capabilities.h"
#include "env/dead_mounts.h"
#include "env/file.h"
#include "sqlite/locks.h"
#include "sqlite/wal_index.h"

namespace litefs {

struct WatchdogMemory {
  std::atomic<int> highest{0};  // of the descriptors
  char marker[PATH_MAX] = {};
};

namespace {

// How long a writer may take from its last write of the WAL to publishing the commit.
constexpr int kWatchdogRoundsMax = 300;
constexpr int kWatchdogPauseMs = 10;

// False: a writer holds WAL_WRITE, and may still put a header back.
bool invalidate_index(int index, int zeros) {
  struct flock lock = {};
  lock.l_type = F_WRLCK;
  lock.l_whence = SEEK_SET;
  lock.l_start = static_cast<off_t>(kWalWriteLock);
  lock.l_len = 1;
  const bool has_no_writer = fcntl(index, F_OFD_GETLK, &lock) == 0 && lock.l_type == F_UNLCK;
  return zero_cached_bytes(index, zeros, kWalIndexValidityBytes) && has_no_writer;
}

void run_watchdog(int lifeline, int zeros, const WatchdogMemory& memory) {
  ChildProcess::detach("litefs-watchdog");
  if (geteuid() != 0) keep_thread_capabilities(0);  // a node that has become its user has some for its start
  pollfd node = {lifeline, POLLIN, 0};
  while (poll(&node, 1, -1) <= 0) {
  }
  // Twice at least: a writer that has just taken the lock has read the header before.
  bool is_done = false;
  for (int round = 0; round < kWatchdogRoundsMax; ++round) {
    is_done = true;
    for (int descriptor = zeros + 1; descriptor <= memory.highest; ++descriptor) {
      const int flags = fcntl(descriptor, F_GETFL);
      if (flags < 0 || !(flags & IndexWatchdog::kIndexFlag)) continue;
      if (!invalidate_index(descriptor, zeros) || round == 0) is_done = false;
    }
    if (is_done) break;
    poll(nullptr, 0, kWatchdogPauseMs);
  }
  // Else the next node has to do it again.
  if (is_done) static_cast<void>(syscall(SYS_truncate, memory.marker, 1));
}

}  // namespace

Result<std::unique_ptr<IndexWatchdog>> IndexWatchdog::start(int lifeline) {
  // It lives as long as the table. Those that are opened later have higher numbers.
  const int zeros = open("/dev/zero", O_RDONLY | O_CLOEXEC);
  if (zeros < 0) return errno_error(errno, "opening /dev/zero");
  void* shared = mmap(nullptr, sizeof(WatchdogMemory), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
  if (shared == MAP_FAILED) return errno_error(errno, "sharing memory with the mount's watchdog");
  std::unique_ptr<IndexWatchdog> watchdog(new IndexWatchdog(new (shared) WatchdogMemory()));
  const auto watch = [&] { run_watchdog(lifeline, zeros, *watchdog->memory_); };
  watchdog->process_ = TRY(ChildProcess::clone("starting the mount's watchdog process", CLONE_FILES, watch));
  return watchdog;
}

IndexWatchdog::~IndexWatchdog() { munmap(memory_, sizeof *memory_); }

void IndexWatchdog::watch(int descriptor) {
  if (descriptor > memory_->highest) memory_->highest = descriptor;
}

void IndexWatchdog::set_marker(const std::string& path) { path.copy(memory_->marker, sizeof memory_->marker - 1); }

void IndexWatchdog::wait(Deadline deadline) {
  process_.wait(std::chrono::ceil<std::chrono::milliseconds>(deadline - std::chrono::steady_clock::now()));
}

}  // namespace litefs
