#include "fuse/kernel/page_cache.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <utility>

#include "env/file.h"

namespace litefs {

struct PageCache::CacheDescriptor {
  CacheDescriptor(std::weak_ptr<PageCache> of, int number, std::string file_name, const FileIdentity& real)
      : cache(std::move(of)), fd(number), name(std::move(file_name)), identity(real) {}
  CacheDescriptor(const CacheDescriptor&) = delete;
  CacheDescriptor& operator=(const CacheDescriptor&) = delete;
  // Never under the mutex. After stop() the file is closed with the table.
  ~CacheDescriptor() {
    const std::shared_ptr<PageCache> owner = cache.lock();
    if (!owner) return;
    owner->post(kOpens, [self = owner.get(), number = fd, key = std::pair(identity.device, identity.inode)] {
      close(number);
      MutexLock lock(self->mutex_);
      const auto known = self->open_.find(key);
      if (known != self->open_.end() && known->second.expired()) self->open_.erase(known);
    });
  }

  const std::weak_ptr<PageCache> cache;
  const int fd;  // in the table of the lanes
  const std::string name;
  const FileIdentity identity;
};

// ---- the threads ----

Status PageCache::start() {
  int ends[2];
  if (pipe2(ends, O_CLOEXEC) != 0) return errno_error(errno, "making a pipe for the mount's watchdog");
  const Descriptor read_end(ends[0]);  // closed here as soon as the threads have their own
  lifeline_ = Descriptor(ends[1]);
  lanes_[kOpens].thread = std::make_unique<QuietThread>("litefs-cache", [this, lifeline = read_end.get()] {
    const Status begun = begin_table(lifeline);
    {
      MutexLock lock(mutex_);
      started_ = begun;
      answered_.notify_all();
    }
    if (begun.ok()) run(lanes_[kOpens]);
  });
  TRY(lanes_[kOpens].thread->started());
  MutexLock lock(mutex_);
  while (!started_) answered_.wait(mutex_);  // the thread waits for nobody until then
  return *started_;
}

// A thread has the table of the one that starts it.
Status PageCache::begin_table(int lifeline) {
  watchdog_ = TRY(IndexWatchdog::start(TRY(take_own_descriptors(lifeline))));
  for (const LaneKind kind : {kReads, kWrites}) {
    Lane& lane = lanes_[kind];
    lane.thread = std::make_unique<QuietThread>("litefs-cache", [this, &lane] { run(lane); });
    TRY(lane.thread->started());
  }
  return {};
}

void PageCache::run(Lane& lane) {
  lane.thread_id = gettid();
  for (;;) {
    std::function<void()> job;
    {
      MutexLock lock(mutex_);
      while (lane.jobs.empty() && !stopping_) lane.has_job.wait(mutex_);
      if (stopping_) return;
      job = std::move(lane.jobs.front());
      lane.jobs.pop_front();
    }
    job();
  }
}

// The queue is bounded by the threads that wait for an answer and by the open files.
bool PageCache::post(LaneKind lane, std::function<void()> job) {
  {
    MutexLock lock(mutex_);
    if (stopping_) return false;
    lanes_[lane].jobs.push_back(std::move(job));
  }
  lanes_[lane].has_job.notify_one();
  return true;
}

template <class T>
Result<T> PageCache::call(LaneKind lane, Wait wait, std::function<Result<T>()> job) {
  const auto answer = std::make_shared<std::optional<Result<T>>>();
  post(lane, [this, answer, job = std::move(job)] {
    {
      MutexLock lock(mutex_);
      if (*answer) return;  // the caller has given up
    }
    Result<T> value = job();
    {
      MutexLock lock(mutex_);
      *answer = std::move(value);
    }
    answered_.notify_all();
  });
  const Deadline deadline = deadline_in(call_max_);
  MutexLock lock(mutex_);
  while (!*answer) {
    if (stopping_) return Error(ErrorCode::kCancelled, "the mount is stopping");
    if (wait == Wait::kUntilAnswered) {
      answered_.wait(mutex_);
    } else if (!answered_.wait_until(mutex_, deadline) && !*answer) {
      const Error late(ErrorCode::kTimedOut, "the mount at " + mount_dir_ + " does not answer");
      // A write that has not begun must not land later. An open may drop pages, which nobody keeps writers from then.
      *answer = Result<T>(late);
    }
  }
  return std::move(**answer);
}

void PageCache::settle() {
  if (!watchdog_) return;
  static_cast<void>(call<bool>(kOpens, Wait::kUntilDeadline, []() -> Result<bool> { return true; }).ok());
}

bool PageCache::stop(Deadline deadline) {
  {
    MutexLock lock(mutex_);
    stopping_ = true;
    answered_.notify_all();
    for (Lane& lane : lanes_) lane.has_job.notify_all();
  }
  lifeline_.reset();
  bool ended = true;
  for (Lane& lane : lanes_) {
    if (!lane.thread || lane.thread->join_until(deadline)) continue;
    lane.thread->abandon();
    ended = false;
  }
  // Its first round takes no time. It goes on only while an application is in a write transaction.
  constexpr std::chrono::milliseconds kWatchdogMax{500};
  if (watchdog_) watchdog_->wait(deadline_in(kWatchdogMax));
  return ended;
}

bool PageCache::is_own(pid_t thread) const {
  return thread != 0 &&
         std::any_of(lanes_.begin(), lanes_.end(), [&](const Lane& lane) { return lane.thread_id == thread; });
}

// ---- the indexes that applications have open ----

void PageCache::add_user(uint64_t node, bool has_made_it) {
  MutexLock lock(mutex_);
  Users& users = users_[node];
  ++users.count;
  users.is_new = users.is_new || has_made_it;
}

// The kernel has written the pages of a mapping back before it tells of the file's close.
void PageCache::remove_user(uint64_t node) {
  Handle last;
  MutexLock lock(mutex_);
  const auto users = users_.find(node);
  if (users == users_.end() || --users->second.count != 0) return;
  last = std::move(users->second.index);
  users_.erase(users);
}

bool PageCache::lacks_index(uint64_t node) {
  MutexLock lock(mutex_);
  const auto users = users_.find(node);
  return users != users_.end() && !users->second.index;
}

Status PageCache::hold_index(const FileNode& node) {
  Handle index = TRY(open(node.name->text, node.identity));
  MutexLock lock(mutex_);
  if (const auto users = users_.find(node.id); users != users_.end()) users->second.index.swap(index);
  return {};
}

bool PageCache::is_index_unread(uint64_t node, uint64_t size_bytes) {
  MutexLock lock(mutex_);
  const auto users = users_.find(node);
  return users != users_.end() && users->second.index && users->second.loaded_bytes < size_bytes;
}

void PageCache::load_index(uint64_t node, uint64_t size_bytes) {
  Handle index;
  uint64_t from_bytes = 0;
  {
    MutexLock lock(mutex_);
    const auto users = users_.find(node);
    if (users == users_.end() || !users->second.index) return;
    index = users->second.index;
    from_bytes = std::exchange(users->second.loaded_bytes, size_bytes);
  }
  if (from_bytes >= size_bytes) return;
  constexpr uint64_t kLoadedBytesMax = 1u << 20;  // the index of 130,000 frames
  Bytes unused(std::min(size_bytes - from_bytes, kLoadedBytesMax));
  static_cast<void>(read(index, from_bytes, unused).ok());  // else the application's fault asks again
}

// ---- descriptors ----

PageCache::Handle PageCache::find(const FileIdentity& identity) {
  MutexLock lock(mutex_);
  const auto known = open_.find({identity.device, identity.inode});
  return known == open_.end() ? nullptr : known->second.lock();
}

Result<PageCache::Handle> PageCache::open(const std::string& name, const FileIdentity& identity) {
  if (Handle known = find(identity)) return known;
  return call<Handle>(kOpens, Wait::kUntilDeadline, [this, name, identity] { return open_now(name, identity); });
}

Result<PageCache::Handle> PageCache::open_now(const std::string& name, const FileIdentity& identity) {
  if (Handle known = find(identity)) return known;
  Descriptor fd = TRY(open_path(name, false));
  struct statx info;
  if (statx(fd.get(), "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, STATX_INO, &info) != 0) {
    return errno_error(errno, "asking the mount for " + name);
  }
  const std::optional<NodeView> opened = nodes_.find(info.stx_ino);
  if (!opened || opened->node.identity != identity) return Error(ErrorCode::kExists, name + " has just been replaced");
  const Handle handle = std::make_shared<const CacheDescriptor>(weak_from_this(), fd.release(), name, identity);
  MutexLock lock(mutex_);
  open_[{identity.device, identity.inode}] = handle;
  return handle;
}

// While there was no descriptor the node may have written the real -shm. But the pages of a new one stay: it has none
// that are old, and the WRITE that waits for this has one locked.
Result<Descriptor> PageCache::open_path(const std::string& name, bool must_drop) {
  const bool is_index = FileName::parse(name).kind == FileKind::kShm;
  const uint64_t node = nodes_.id_of(name);
  const uint64_t doubts = nodes_.find(node).value_or(NodeView()).doubts;
  {
    MutexLock lock(mutex_);
    const auto users = users_.find(node);
    drops_pages_ = is_index ? users == users_.end() || !users->second.is_new : must_drop || doubts != 0;
  }
  const std::string path = mount_dir_ + "/" + name;
  Descriptor fd(::open(path.c_str(), O_RDWR | O_NOFOLLOW | O_CLOEXEC | (is_index ? IndexWatchdog::kIndexFlag : 0)));
  if (!fd.valid()) return errno_error(errno, "opening " + path + " through the mount");
  if (is_index) watchdog_->watch(fd.get());
  if (drops_pages_ && nodes_.id_of(name) == node) nodes_.end_doubts(node, doubts);
  return fd;
}

Status PageCache::drop_pages(const std::string& name) {
  TRY(call<bool>(kOpens, Wait::kUntilDeadline,
                 [this, name]() -> Result<bool> { return TRY(open_path(name, true)).valid(); }));
  return {};
}

void PageCache::drop_pages_soon(const std::string& name, std::function<void(const Status&)> done) {
  post(kOpens, [this, name, done = std::move(done)] {
    const Result<Descriptor> opened = open_path(name, true);
    done(opened.ok() || opened.error().code() == ErrorCode::kNotFound ? Status() : opened.error());
  });
}

// A job owns its bytes, as its caller may give up.
Result<size_t> PageCache::read(const Handle& file, uint64_t offset_bytes, MutableByteView out) {
  const Bytes bytes = TRY(call<Bytes>(kReads, Wait::kUntilDeadline, [=, size = out.size()]() -> Result<Bytes> {
    Bytes got(size);
    const ssize_t count = pread(file->fd, got.data(), size, static_cast<off_t>(offset_bytes));
    if (count < 0) return errno_error(errno, "reading " + file->name + " through the mount");
    got.resize(static_cast<size_t>(count));
    return got;
  }));
  std::copy(bytes.begin(), bytes.end(), out.begin());
  return bytes.size();
}

Status PageCache::write(const Handle& file, uint64_t offset_bytes, ByteView data, Wait wait) {
  TRY(call<bool>(kWrites, wait, [=, bytes = Bytes(data.begin(), data.end())]() -> Result<bool> {
    for (size_t done = 0; done < bytes.size();) {
      const ssize_t count =
          pwrite(file->fd, bytes.data() + done, bytes.size() - done, static_cast<off_t>(offset_bytes + done));
      if (count <= 0) return errno_error(count < 0 ? errno : EIO, "writing " + file->name + " through the mount");
      done += static_cast<size_t>(count);
    }
    return true;
  }));
  return {};
}

Status PageCache::truncate(const Handle& file, uint64_t size_bytes, Wait wait) {
  TRY(call<bool>(kWrites, wait, [=]() -> Result<bool> {
    if (ftruncate(file->fd, static_cast<off_t>(size_bytes)) == 0) return true;
    return errno_error(errno, "truncating " + file->name + " through the mount");
  }));
  return {};
}

}  // namespace litefs
