#include "fuse/serving.h"

#include <cerrno>
#include <cstring>

#include "env/file.h"
#include "fuse/protocol.h"

namespace litefs {

namespace {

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

// False: this thread is to leave.
bool ServingThreads::go_idle(bool first) {
  MutexLock lock(mutex_);
  if (first) --begun_;
  bool spare = idle_ >= kServingThreadsAtRest && std::chrono::steady_clock::now() - grown_ > kLinger;
  if (!draining_ && !spare) {
    ++idle_;
    return true;
  }
  --running_;
  changed_.notify_all();
  return false;
}

void ServingThreads::go_busy(bool blocking) {
  MutexLock lock(mutex_);
  --idle_;
  if (!blocking || idle_ + begun_ > 0 || draining_) return;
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
  for (bool first = true; go_idle(first); first = false) {
    ssize_t size = device_.read(buffer);
    uint32_t opcode = 0;
    if (size >= static_cast<ssize_t>(sizeof(fuse_in_header))) {
      std::memcpy(&opcode, buffer.data() + offsetof(fuse_in_header, opcode), sizeof opcode);
      go_busy(may_block(opcode));
      const Timed timed(time_of_requests(metrics_, opcode));
      device_.process(buffer.first(static_cast<size_t>(size)));
      continue;
    }
    go_busy(false);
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
