#include "fuse/kernel/serving.h"

#include <sys/resource.h>

#include <cerrno>
#include <csignal>
#include <cstring>
#include <utility>

#include "env/file.h"
#include "fuse/kernel/protocol.h"

namespace litefs {

namespace {

// Ignored until ServingThreads::interrupt() gives it a handler.
constexpr int kInterruptSignal = SIGURG;

// Those that touch neither a hook that may block nor a disk's contents.
bool may_block(uint32_t opcode) {
  switch (opcode) {
    case FUSE_FORGET:
    case FUSE_BATCH_FORGET:
    case FUSE_INTERRUPT:
    case FUSE_STATFS:
    case FUSE_RELEASEDIR: return false;
    default: return true;
  }
}

// The kernel sends the others by itself, while the application goes on.
bool is_waited_for(uint32_t opcode) {
  switch (opcode) {
    case FUSE_FORGET:
    case FUSE_BATCH_FORGET:
    case FUSE_INTERRUPT:
    case FUSE_RELEASE:
    case FUSE_RELEASEDIR: return false;
    default: return true;
  }
}

struct TimedRequest {
  uint32_t opcode;
  const char* name;
};
// The frequent ones come first. The last stands for all that are not named.
constexpr TimedRequest kTimedRequests[] = {
    {FUSE_WRITE, "write"},
    {FUSE_FSYNC, "fsync"},
    {FUSE_GETATTR, "getattr"},
    {FUSE_LOOKUP, "lookup"},
    {FUSE_OPEN, "open"},
    {FUSE_FLUSH, "flush"},
    {FUSE_RELEASE, "release"},
    {FUSE_READ, "read"},
    {FUSE_CREATE, "create"},
    {FUSE_UNLINK, "unlink"},
    {FUSE_SETATTR, "setattr"},
    {FUSE_FSYNCDIR, "fsyncdir"},
    {FUSE_OPENDIR, "opendir"},
    {FUSE_READDIR, "readdir"},
    {FUSE_RELEASEDIR, "releasedir"},
    {FUSE_FORGET, "forget"},
    {FUSE_BATCH_FORGET, "batch_forget"},
    {FUSE_RENAME, "rename"},
    {FUSE_RENAME2, "rename2"},
    {FUSE_MKDIR, "mkdir"},
    {FUSE_RMDIR, "rmdir"},
    {FUSE_STATFS, "statfs"},
    {FUSE_MKNOD, "mknod"},
    {FUSE_SYMLINK, "symlink"},
    {FUSE_LINK, "link"},
    {FUSE_READLINK, "readlink"},
    {FUSE_FALLOCATE, "fallocate"},
    {FUSE_INTERRUPT, "interrupt"},
    {0, "other"},
};
static_assert(std::size(kTimedRequests) <= NodeMetrics::kRequestKindsMax);

Histogram* time_of_requests(NodeMetrics* metrics, uint32_t opcode) {
  if (!metrics) return nullptr;
  size_t kind = 0;
  while (kind + 1 < std::size(kTimedRequests) && kTimedRequests[kind].opcode != opcode) ++kind;
  return &metrics->fuse[kind].time;
}

// One thread's polls of the device.
class DevicePolls {
 public:
  explicit DevicePolls(const Device& device) : device_(device) {}

  // Whether a request has come. Where the thread was preempted since its last poll it does not look: the processor is
  // needed, perhaps by the caller.
  bool poll() {
    rusage usage = {};
    getrusage(RUSAGE_THREAD, &usage);
    const std::optional<long> before = std::exchange(preemptions_, usage.ru_nivcsw);
    if (before && before != preemptions_) return false;
    const Deadline until = std::chrono::steady_clock::now() + PollBackoff::kPollMax;
    while (!device_.has_request()) {
      if (std::chrono::steady_clock::now() >= until) return false;
    }
    return true;
  }
  // The thread waits without a poll.
  void skip() { preemptions_.reset(); }

 private:
  const Device& device_;
  std::optional<long> preemptions_;
};

}  // namespace

ServingThreads::ServingThreads(Device& device, const Log& log, std::function<void()> ended, NodeMetrics* metrics)
    : device_(device), log_(log), ended_(std::move(ended)), metrics_(metrics) {
  if (!metrics_) return;
  for (size_t kind = 0; kind < std::size(kTimedRequests); ++kind) metrics_->fuse[kind].name = kTimedRequests[kind].name;
}

Status ServingThreads::start() {
  MutexLock lock(mutex_);
  Status started;
  for (size_t i = 0; i < kServingThreadsAtRest; ++i) started = grow();
  return running_ == 0 ? started : Status();
}

Status ServingThreads::grow() {
  // Those that have left are joined here, so that the list stays as long as the threads are many.
  threads_.remove_if([](QuietThread& thread) { return thread.join_until(Deadline()); });
  ++running_;
  ++begun_;
  grown_ = std::chrono::steady_clock::now();
  threads_.emplace_back("litefs-fuse", [this] { serve(); });
  const Status started = threads_.back().started();
  if (started.ok()) return {};
  threads_.pop_back();
  --running_;
  --begun_;
  if (!refusal_logged_) {
    refusal_logged_ = true;
    log_.warning("the mount has fewer threads than it needs, and may be slow").error(started.error());
  }
  return started;
}

ServingThreads::Next ServingThreads::go_idle(Last last) {
  MutexLock lock(mutex_);
  if (last == Last::kBegun) --begun_;
  if (last == Last::kServedCaller) --serving_callers_;
  bool spare = idle_ >= kServingThreadsAtRest && std::chrono::steady_clock::now() - grown_ > kLinger;
  if (draining_ || spare) {
    --running_;
    changed_.notify_all();
    return Next::kLeave;
  }
  const bool is_device_watched = idle_++ > standing_by_;
  if (!callers_.is_one()) return Next::kRead;
  if (!is_device_watched) return backoff_.may_poll() ? Next::kPollAndRead : Next::kRead;
  stand_by();
  return Next::kRead;
}

void ServingThreads::stand_by() {
  ++standing_by_;
  uint64_t seen;
  do {
    seen = taken_;
    called_back_.wait_until(mutex_, deadline_in(kStandby));
  } while (taken_ != seen && callers_.is_one());
  --standing_by_;
}

ServingThreads::Last ServingThreads::go_busy(const fuse_in_header* request, std::optional<bool> found) {
  MutexLock lock(mutex_);
  --idle_;
  if (!request) return Last::kNothing;
  ++taken_;
  if (found) backoff_.polled(*found);
  if (may_block(request->opcode)) keep_one_idle();
  if (!is_waited_for(request->opcode)) return Last::kNothing;
  callers_.note(request->pid, serving_callers_++ > 0, std::chrono::steady_clock::now());
  if (standing_by_ > 0 && !callers_.is_one()) called_back_.notify_all();
  return Last::kServedCaller;
}

void ServingThreads::keep_one_idle() {
  if (idle_ + begun_ > 0 || draining_) return;
  if (running_ < kServingThreadsMax) {
    static_cast<void>(grow().ok());  // logged
  } else if (!full_logged_) {
    full_logged_ = true;
    log_.warning("all serving threads are busy").kv("threads", running_);
  }
}

void ServingThreads::serve() {
  // Not zeroed: only the pages that requests really fill are ever touched.
  auto memory = std::make_unique_for_overwrite<uint8_t[]>(Device::kRequestBytesMax);
  MutableByteView buffer(memory.get(), Device::kRequestBytesMax);
  DevicePolls polls(device_);
  sigset_t taken;
  sigemptyset(&taken);
  sigaddset(&taken, kInterruptSignal);
  pthread_sigmask(SIG_UNBLOCK, &taken, nullptr);
  Last last = Last::kBegun;
  for (Next next; (next = go_idle(last)) != Next::kLeave;) {
    std::optional<bool> found;
    if (next == Next::kPollAndRead) {
      found = polls.poll();
    } else {
      polls.skip();
    }
    ssize_t size = device_.read(buffer);
    if (size >= static_cast<ssize_t>(sizeof(fuse_in_header))) {
      fuse_in_header request;
      std::memcpy(&request, buffer.data(), sizeof request);
      last = go_busy(&request, found);
      const Timed timed(time_of_requests(metrics_, request.opcode));
      device_.process(buffer.first(static_cast<size_t>(size)));
      continue;
    }
    last = go_busy(nullptr, found);
    // ENOENT: the request was taken back before it could be read.
    if (size == -EINTR || size == -ENOENT || size == -EAGAIN) continue;
    if (size != -ENODEV) {
      log_.error("reading requests failed").kv("reason", errno_text(static_cast<int>(-size)));
    }
    bool unexpected_end = false;
    {
      MutexLock lock(mutex_);
      unexpected_end = --running_ == 0 && !draining_;
      changed_.notify_all();
    }
    if (unexpected_end && ended_) ended_();
    return;
  }
}

bool ServingThreads::drain(Deadline deadline) {
  MutexLock lock(mutex_);
  draining_ = true;
  while (running_ > idle_) {
    if (!changed_.wait_until(mutex_, deadline) && running_ > idle_) return false;
  }
  return true;
}

// Again and again, as a signal may come just before a thread begins to read.
void ServingThreads::interrupt(Deadline deadline) {
  struct sigaction action = {};
  action.sa_handler = [](int) {};
  sigaction(kInterruptSignal, &action, nullptr);
  MutexLock lock(mutex_);
  draining_ = true;
  while (idle_ > 0 && std::chrono::steady_clock::now() < deadline) {
    for (QuietThread& thread : threads_) thread.send_signal(kInterruptSignal);
    changed_.wait_until(mutex_, deadline_in(kStandby));
  }
}

bool ServingThreads::join_until(Deadline deadline) {
  std::list<QuietThread> threads;
  {
    MutexLock lock(mutex_);
    draining_ = true;
    threads.swap(threads_);
  }
  return join_or_abandon(threads, deadline);
}

size_t ServingThreads::threads() {
  MutexLock lock(mutex_);
  return running_;
}

}  // namespace litefs
