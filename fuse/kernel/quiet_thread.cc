#include "fuse/kernel/quiet_thread.h"

#include <fcntl.h>
#include <sched.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cerrno>
#include <system_error>

#include "base/mutex.h"
#include "env/file.h"
#include "env/quiet_signals.h"
#include "env/worker_pool.h"

namespace litefs {

struct QuietThread::End {
  Mutex mutex;
  CondVar changed;
  bool reached GUARDED_BY(mutex) = false;
};

namespace {

constexpr int kFirst = STDERR_FILENO + 1;

// The thread sanitizer has one table of descriptors for the process, and may end it where one number means two files.
// So this thread gets none of the numbers that the process's first files have. The sanitizer does not see these calls.
void keep_numbers_apart() {
#if defined(__has_feature)
#if __has_feature(thread_sanitizer)
  constexpr int kTaken = 256;
  for (int number = kFirst + 1; number < kTaken; ++number) syscall(SYS_dup3, STDERR_FILENO, number, O_CLOEXEC);
#endif
#endif
}

}  // namespace

Result<int> take_own_descriptors(int keep) {
  if (unshare(CLONE_FILES) == 0 && (keep < 0 || keep == kFirst || dup3(keep, kFirst, O_CLOEXEC) == kFirst) &&
      close_range(keep < 0 ? kFirst : kFirst + 1, ~0U, 0) == 0) {
    keep_numbers_apart();
    return keep < 0 ? -1 : kFirst;
  }
  return errno_error(errno, "giving a thread of the mount a descriptor table of its own");
}

QuietThread::QuietThread(const std::string& name, std::function<void()> body) : end_(std::make_shared<End>()) {
  QuietSignals quiet;
  auto run = [end = end_, name, body = std::move(body)]() mutable {
    name_thread(name);
    body();
    body = nullptr;
    MutexLock lock(end->mutex);
    end->reached = true;
    end->changed.notify_all();
  };
  try {
    thread_ = std::thread(std::move(run));
  } catch (const std::system_error& failed) {
    started_ = errno_error(failed.code().value(), "starting the thread " + name);
  }
}

QuietThread::~QuietThread() {
  if (thread_.joinable()) thread_.join();
}

bool QuietThread::join_until(Deadline deadline) {
  if (!thread_.joinable()) return true;
  {
    MutexLock lock(end_->mutex);
    while (!end_->reached) {
      if (!end_->changed.wait_until(end_->mutex, deadline) && !end_->reached) return false;
    }
  }
  thread_.join();
  return true;
}

void QuietThread::send_signal(int signal) {
  if (thread_.joinable()) pthread_kill(thread_.native_handle(), signal);
}

void QuietThread::abandon() {
  if (thread_.joinable()) thread_.detach();
}

bool join_or_abandon(std::list<QuietThread>& threads, Deadline deadline) {
  bool all = true;
  for (QuietThread& thread : threads) {
    if (thread.join_until(deadline)) continue;
    thread.abandon();
    all = false;
  }
  return all;
}

}  // namespace litefs
