#include "fuse/kernel/mount_client.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include <cerrno>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <thread>

#include "base/mutex.h"
#include "env/descriptor.h"
#include "fuse/kernel/cached_file.h"

namespace litefs {

struct LockFiles {
  Descriptor database;
  Descriptor shm{};  // as soon as a lock on it is asked for
};

namespace {

constexpr std::chrono::milliseconds kClientStartMax{5000};
// How long the readers of a database that is to be emptied may go on, and how often is asked for their end: the kernel
// tells of it by a wait without a limit only.
constexpr std::chrono::milliseconds kReadersEndMax{1000};
constexpr std::chrono::milliseconds kReadersPause{2};

// As SQLite makes it (unixOpenSharedMemory): whoever may write the database may write its -shm.
Result<Descriptor> open_shm(const std::string& path, int database) {
  for (int attempt = 0; attempt < 3; ++attempt) {
    Descriptor fd(open(path.c_str(), O_RDWR | O_NOFOLLOW | O_CLOEXEC));
    if (fd.valid()) return fd;
    if (errno != ENOENT) break;
    fd = Descriptor(open(path.c_str(), O_RDWR | O_CREAT | O_EXCL | O_NOFOLLOW | O_CLOEXEC, 0600));
    if (!fd.valid() && errno == EEXIST) continue;
    if (!fd.valid()) break;
    struct stat info;
    if (fstat(database, &info) != 0 || fchown(fd.get(), info.st_uid, info.st_gid) != 0 ||
        fchmod(fd.get(), info.st_mode & 0777) != 0) {
      return errno_error(errno, "giving " + path + " the database's owner and mode");
    }
    return fd;
  }
  return errno_error(errno, "opening " + path + " through the mount");
}

Result<LockFiles> open_lock_files(const std::string& path) {
  LockFiles files;
  files.database = Descriptor(open(path.c_str(), O_RDWR | O_NOFOLLOW | O_CLOEXEC));
  if (!files.database.valid()) return errno_error(errno, "opening " + path + " through the mount");
  return files;
}

Status set_lock(int fd, uint64_t start, uint64_t length, LockKind kind, const std::string& what) {
  struct flock lock = {};
  lock.l_type = static_cast<short>(kind == LockKind::kShared      ? F_RDLCK
                                   : kind == LockKind::kExclusive ? F_WRLCK
                                                                  : F_UNLCK);
  lock.l_whence = SEEK_SET;
  lock.l_start = static_cast<off_t>(start);
  lock.l_len = static_cast<off_t>(length);
  if (fcntl(fd, F_OFD_SETLK, &lock) == 0) return {};
  if (errno == EAGAIN || errno == EACCES) {
    return Error(ErrorCode::kBusy, "locking " + what + ": somebody else holds it");
  }
  return errno_error(errno, "locking " + what);
}

// The name may be unlinked or made anew at any moment: no process has the index of a name that is not there.
Result<bool> index_in_use(const std::string& path) {
  Descriptor fd(open(path.c_str(), O_RDONLY | O_NOFOLLOW | O_CLOEXEC));
  if (!fd.valid() && errno == ENOENT) return false;
  if (!fd.valid()) return errno_error(errno, "opening " + path + " through the mount");
  struct flock lock = {};
  lock.l_type = F_WRLCK;
  lock.l_whence = SEEK_SET;
  lock.l_start = static_cast<off_t>(kDmsByte);
  lock.l_len = 1;
  if (fcntl(fd.get(), F_OFD_GETLK, &lock) != 0) return errno_error(errno, "asking for locks on " + path);
  return lock.l_type != F_UNLCK;
}

MountClient::Answer stat_past_caches(const std::string& path) {
  struct statx info;
  if (statx(AT_FDCWD, path.c_str(), AT_STATX_FORCE_SYNC, STATX_BASIC_STATS, &info) != 0) {
    return {.error = errno};
  }
  return {.error = 0, .device = makedev(info.stx_dev_major, info.stx_dev_minor)};
}

}  // namespace

// Shared with the thread, which may outlive the MountClient when it is stuck.
struct MountClient::State {
  using Job = std::function<void(State&)>;
  // A database that everybody is kept out of.
  struct Closed {
    size_t users = 0;      // KeptOut objects
    uint64_t uses = 0;     // and how many there have been
    Descriptor file{};     // the thread's own; with all of the locks once `locked`
    bool reserved = false;  // nobody else is writing
    bool pending = false;  // nobody can begin to read or write any more
    bool locked = false;
  };

  std::string mount_dir;
  std::chrono::milliseconds call_max{};
  Mutex mutex;
  CondVar changed;
  std::deque<Job> jobs GUARDED_BY(mutex);
  bool stopping GUARDED_BY(mutex) = false;
  size_t keeping_out GUARDED_BY(mutex) = 0;
  std::map<uint64_t, Closed> closed GUARDED_BY(mutex);  // by node
  pid_t thread_id GUARDED_BY(mutex) = 0;
  std::optional<Status> started GUARDED_BY(mutex);
  uint64_t next_id GUARDED_BY(mutex) = 1;
  std::map<uint64_t, LockFiles> lock_files;  // the thread's own

  Status post(Job job) {
    MutexLock lock(mutex);
    if (stopping) return Error(ErrorCode::kCancelled, "the mount is stopping");
    if (jobs.size() >= kClientJobsMax) {
      return Error(ErrorCode::kBusy, "too many calls wait for the mount");
    }
    jobs.push_back(std::move(job));
    changed.notify_all();
    return {};
  }

  // Runs `job` on the thread and waits for its value.
  template <class T>
  static Result<T> call(const std::shared_ptr<State>& self, std::chrono::milliseconds time_max,
                        std::function<Result<T>(State&)> job) {
    auto answer = std::make_shared<std::optional<Result<T>>>();
    TRY(self->post([answer, job = std::move(job)](State& state) {
      Result<T> value = job(state);
      MutexLock lock(state.mutex);
      *answer = std::move(value);
    }));
    Deadline deadline = deadline_in(time_max);
    MutexLock lock(self->mutex);
    while (!*answer) {
      if (self->stopping) return Error(ErrorCode::kCancelled, "the mount is stopping");
      if (!self->changed.wait_until(self->mutex, deadline) && !*answer) {
        return Error(ErrorCode::kTimedOut, "the mount at " + self->mount_dir + " does not answer");
      }
    }
    return std::move(**answer);
  }
};

class MountClient::Locks final : public LockClient {
 public:
  Locks(std::shared_ptr<State> state, uint64_t id, std::string name, std::shared_ptr<PageCache> cache)
      : state_(std::move(state)), id_(id), name_(std::move(name)), cache_(std::move(cache)) {}

  ~Locks() override {
    // Waits, so that who destroys a lock client may rely on its locks being gone; but not for a mount that
    // has kept us waiting already. A call that is still under way comes before this one.
    std::chrono::milliseconds time_max = timed_out_ ? std::chrono::milliseconds(0) : state_->call_max;
    (void)State::call<bool>(state_, time_max, [id = id_](State& state) -> Result<bool> {
      state.lock_files.erase(id);
      return true;
    });
  }

  Status open() {
    std::string path = state_->mount_dir + "/" + name_;
    return call([id = id_, path](State& state) -> Result<bool> {
      state.lock_files[id] = TRY(open_lock_files(path));
      return true;
    });
  }

  Status try_lock(LockFile file, uint64_t start, uint64_t length, LockKind kind) override {
    return call([id = id_, name = name_, file, start, length, kind](State& state) -> Result<bool> {
      auto it = state.lock_files.find(id);
      CHECK(it != state.lock_files.end());
      LockFiles& files = it->second;
      if (file == LockFile::kDatabase) {
        TRY(set_lock(files.database.get(), start, length, kind, name));
        return true;
      }
      const std::string shm = name + "-shm";
      if (!files.shm.valid()) files.shm = TRY(open_shm(state.mount_dir + "/" + shm, files.database.get()));
      TRY(set_lock(files.shm.get(), start, length, kind, shm));
      return true;
    });
  }

  bool has_own_cache() const override { return cache_ != nullptr; }

  Result<std::unique_ptr<File>> write_through(LockFile file, std::unique_ptr<File> real) override {
    if (!cache_) return real;
    return written_through(cache_, file == LockFile::kShm ? name_ + "-shm" : name_, std::move(real));
  }

 private:
  Status call(std::function<Result<bool>(State&)> job) {
    Result<bool> answer = State::call<bool>(state_, state_->call_max, std::move(job));
    if (answer) return {};
    timed_out_ = timed_out_ || answer.error().code() == ErrorCode::kTimedOut;
    return answer.error();
  }

  std::shared_ptr<State> state_;
  uint64_t id_;
  std::string name_;
  std::shared_ptr<PageCache> cache_;
  bool timed_out_ = false;
};

Result<std::unique_ptr<MountClient>> MountClient::start(const std::string& mount_dir,
                                                        std::chrono::milliseconds call_max) {
  std::unique_ptr<MountClient> client(new MountClient());
  client->state_ = std::make_shared<State>();
  client->state_->mount_dir = mount_dir;
  client->state_->call_max = call_max;
  client->thread_ = std::make_unique<QuietThread>("litefs-client", [state = client->state_] { run(*state); });
  TRY(client->thread_->started());
  State& state = *client->state_;
  Deadline deadline = deadline_in(kClientStartMax);
  MutexLock lock(state.mutex);
  while (!state.started) {
    if (!state.changed.wait_until(state.mutex, deadline) && !state.started) {
      return Error(ErrorCode::kTimedOut, "the mount's client thread does not start");
    }
  }
  TRY(*state.started);
  client->thread_id_ = state.thread_id;
  return client;
}

void MountClient::run(State& state) {
  Result<int> own = take_own_descriptors(-1);
  Status started = own ? Status() : Status(own.error());
  {
    MutexLock lock(state.mutex);
    state.thread_id = gettid();
    state.started = started;
    state.changed.notify_all();
  }
  while (started.ok()) {
    State::Job job;
    {
      MutexLock lock(state.mutex);
      while (state.jobs.empty() && !state.stopping) state.changed.wait(state.mutex);
      if (state.stopping) break;
      job = std::move(state.jobs.front());
      state.jobs.pop_front();
    }
    job(state);
    MutexLock lock(state.mutex);
    state.changed.notify_all();
  }
  state.lock_files.clear();
  MutexLock lock(state.mutex);
  state.closed.clear();
}

MountClient::~MountClient() {
  if (stop(deadline_in(state_->call_max))) return;
  thread_->abandon();
}

Result<std::unique_ptr<LockClient>> MountClient::lock_client(const std::string& name,
                                                             std::shared_ptr<PageCache> cache) {
  uint64_t id;
  {
    MutexLock lock(state_->mutex);
    id = state_->next_id++;
  }
  auto locks = std::make_unique<Locks>(state_, id, name, std::move(cache));
  TRY(locks->open());
  return std::unique_ptr<LockClient>(std::move(locks));
}

Result<std::unique_ptr<MountClient::KeptOut>> MountClient::keep_out(const std::string& name, uint64_t node) {
  auto kept_out = std::make_unique<KeptOut>(state_, node);
  {
    MutexLock lock(state_->mutex);
    State::Closed& closed = state_->closed[node];
    ++closed.users;
    ++closed.uses;
    // From the last request for it, which the thread sees the end of only after the present one.
    if (closed.locked) return kept_out;
    if (state_->keeping_out >= kKeepingOutMax) return Error(ErrorCode::kBusy, "too many databases are being emptied");
    ++state_->keeping_out;
  }
  Status locked = close_when_read(name, node);
  {
    MutexLock lock(state_->mutex);
    --state_->keeping_out;
  }
  TRY(locked);
  return kept_out;
}

// The pauses are this thread's, so that the client's serves others meanwhile.
Status MountClient::close_when_read(const std::string& name, uint64_t node) {
  const Deadline until = deadline_in(kReadersEndMax);
  for (;;) {
    const bool last = std::chrono::steady_clock::now() >= until;
    const Result<bool> closed = State::call<bool>(
        state_, state_->call_max, [name, node](State& state) { return close_to_all(state, name, node); });
    if (closed.ok() && closed.value()) return {};
    if (!closed.ok() && closed.error().code() != ErrorCode::kBusy) return closed.error();
    if (last || !closed.ok()) {
      return Error(ErrorCode::kBusy, "a transaction is going on in '" + name + "': end it first");
    }
    std::this_thread::sleep_for(kReadersPause);
  }
}

// RESERVED, PENDING and SHARED are all the locks that SQLite takes on a database. An exclusive one needs a file that
// can be written. Answers false while there are readers: each has PENDING for a moment as it begins, and keeps SHARED.
// With PENDING taken no new ones come.
Result<bool> MountClient::close_to_all(State& state, const std::string& name, uint64_t node) {
  const std::string path = state.mount_dir + "/" + name;
  Descriptor file;
  bool reserved = false, pending = false;
  {
    MutexLock lock(state.mutex);
    auto closed = state.closed.find(node);
    if (closed == state.closed.end() || closed->second.locked) return true;
    file = std::move(closed->second.file);
    reserved = closed->second.reserved;
    pending = closed->second.pending;
  }
  if (!file.valid()) {
    reserved = pending = false;
    file = Descriptor(open(path.c_str(), O_RDWR | O_NOFOLLOW | O_CLOEXEC));
    if (!file.valid()) return errno_error(errno, "opening " + path + " through the mount");
  }
  Status locked;
  if (!reserved) locked = set_lock(file.get(), kReservedByte, 1, LockKind::kExclusive, name);
  reserved = locked.ok();
  if (reserved && !pending) locked = set_lock(file.get(), kPendingByte, 1, LockKind::kExclusive, name);
  pending = locked.ok();
  if (pending) locked = set_lock(file.get(), kSharedFirst, kSharedSize, LockKind::kExclusive, name);
  MutexLock lock(state.mutex);
  auto closed = state.closed.find(node);
  if (closed == state.closed.end()) return true;  // who wanted it has given up
  // Also after a failure: before Linux 5.16 a close waits for the file's own lock, which the kernel holds for the
  // request that is being served.
  closed->second.file = std::move(file);
  closed->second.reserved = reserved;
  closed->second.pending = pending;
  closed->second.locked = locked.ok();
  // A writer is not waited for: it needs that lock, too.
  if (!locked.ok() && (!reserved || locked.error().code() != ErrorCode::kBusy)) return locked.error();
  return locked.ok();
}

// The kernel holds the file's own lock over a change of its size, until it has dropped the pages that it had cached. To
// seek the end asks for that lock. Before that, who gets the database would find the old pages and the old size. Where
// the database was not closed nothing was changed, and whoever has the file's own lock may be waiting for this thread.
void MountClient::open_to_all(State& state, uint64_t node) {
  int file;
  uint64_t uses;
  {
    MutexLock lock(state.mutex);
    auto closed = state.closed.find(node);
    if (closed == state.closed.end() || closed->second.users != 0) return;
    file = closed->second.locked ? closed->second.file.get() : -1;
    uses = closed->second.uses;
  }
  if (file >= 0) static_cast<void>(lseek(file, 0, SEEK_END));
  Descriptor last;  // closed without the mutex
  MutexLock lock(state.mutex);
  auto closed = state.closed.find(node);
  // Another request has come since: its own end follows.
  if (closed->second.uses != uses) return;
  last = std::move(closed->second.file);
  state.closed.erase(closed);
}

MountClient::KeptOut::~KeptOut() {
  MutexLock lock(state_->mutex);
  --state_->closed[node_].users;
  state_->jobs.push_back([node = node_](State& state) { open_to_all(state, node); });
  state_->changed.notify_all();
}

void MountClient::ask_index_in_use(const std::string& name, std::function<void(const Result<bool>&)> done) {
  Status posted =
      state_->post([name, done](State& state) { done(index_in_use(state.mount_dir + "/" + name + "-shm")); });
  if (!posted.ok()) done(posted.error());
}

Result<MountClient::Answer> MountClient::probe(const std::string& path, std::chrono::milliseconds time_max) {
  return State::call<Answer>(state_, time_max, [path](State&) -> Result<Answer> { return stat_past_caches(path); });
}

bool MountClient::stop(Deadline deadline) {
  {
    MutexLock lock(state_->mutex);
    state_->stopping = true;
    state_->changed.notify_all();
  }
  return thread_->join_until(deadline);
}

}  // namespace litefs
