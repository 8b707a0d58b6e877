// What the copies of a Node share: the C handle, and the calls, connections and tasks that use it. A part of
// litefs/node.hpp.
//
// litefs_stop() allows no other call, so close() goes in steps: it ends the tasks, refuses new calls, cancels those
// that are under way, and waits for them. The C callbacks only count changes. Users' callbacks run on other threads, so
// that the last owner may let go within one.
#ifndef LITEFS_DETAIL_OPENED_NODE_HPP
#define LITEFS_DETAIL_OPENED_NODE_HPP

#include <litefs/watch.h>
#include <unistd.h>

#include <atomic>
#include <condition_variable>
#include <csignal>
#include <future>
#include <list>
#include <litefs/detail/settings.hpp>
#include <litefs/node.hpp>
#include <mutex>
#include <thread>

namespace litefs {
inline namespace v1 {
namespace detail {

using Clock = std::chrono::steady_clock;
inline constexpr std::chrono::milliseconds kWaitDefault{30'000};

// False: it was stopped. It waits on a future, as some builds of libstdc++ time a condition variable by the wall clock.
inline bool sleep_until(const std::stop_token& stop, Clock::time_point deadline) {
  std::promise<void> stopped;
  const std::future<void> end = stopped.get_future();
  const std::stop_callback at_stop(stop, [&] { stopped.set_value(); });
  return end.wait_until(deadline) == std::future_status::timeout;
}

inline void check(int result) {
  if (result != LITEFS_OK) throw Error(static_cast<Errc>(result), litefs_last_message(result));
}

inline const char* c_text(const std::string& text) {
  if (text.find('\0') != std::string::npos) throw Error(Errc::invalid, "a name, path or option has a zero byte");
  return text.c_str();
}

inline bool& is_in_callback() {
  static thread_local bool flag = false;
  return flag;
}

// Threads that are started meanwhile take none of the process's signals, as the library's own.
class BlockedSignals {
 public:
  BlockedSignals() {
    sigset_t blocked;
    sigfillset(&blocked);
    for (const int fault : {SIGSEGV, SIGBUS, SIGFPE, SIGILL, SIGTRAP, SIGSYS, SIGPROF}) sigdelset(&blocked, fault);
    pthread_sigmask(SIG_BLOCK, &blocked, &before_);
  }
  ~BlockedSignals() { pthread_sigmask(SIG_SETMASK, &before_, nullptr); }
  BlockedSignals(const BlockedSignals&) = delete;
  BlockedSignals& operator=(const BlockedSignals&) = delete;

 private:
  sigset_t before_{};
};

// The life of one Task.
struct Job {
  // Runs the user's callback, or returns false if its wait is not over.
  using Step = std::function<bool(Job&)>;

  // True: the job is over, and what the callback has captured is destroyed.
  bool advance() {
    const std::lock_guard lock(running);
    const std::shared_ptr<const Step> held = step;  // the callback may end its own job
    if (held && !stop.stop_requested() && !(*held)(*this)) return false;
    step.reset();
    return true;
  }
  // Waits for the callback and destroys it, unless that is the caller.
  void end() {
    stop.request_stop();
    const std::lock_guard lock(running);
    const std::shared_ptr<const Step> ended = std::move(step);
  }
  void fail(const std::exception_ptr& why) {
    const std::lock_guard lock(failure_mutex);
    if (!failure) failure = why;
  }

  const pid_t process = getpid();  // see OpenedNode::is_forked()
  std::stop_source stop;
  std::recursive_mutex running;
  std::shared_ptr<const Step> step;
  std::thread thread;  // none if it shares that of the waits
  std::mutex failure_mutex;
  std::exception_ptr failure;
};

// What has changed, and the waits that call back. Their thread may outlive the node by a moment.
struct Changes {
  struct Pending {
    std::shared_ptr<Job> job;
    Clock::time_point deadline;
    std::shared_ptr<void> at_stop;  // wakes the thread
  };

  void note() {
    const std::lock_guard lock(mutex);
    note_locked();
  }
  void note_locked() {
    ++count;
    changed.notify_all();
    sleep.request_stop();
  }

  std::mutex mutex;
  std::condition_variable_any changed;
  std::stop_source sleep;  // of the thread that serves the waits, until the next deadline
  std::uint64_t count = 0;
  std::uint64_t role_count = 0;
  Role role = Role::starting;
  std::string primary;
  std::stop_source term{std::nostopstate};  // can be stopped while the node is the primary
  std::list<Pending> added;
};

class OpenedNode : public std::enable_shared_from_this<OpenedNode> {
 public:
  static std::shared_ptr<OpenedNode> open(const Options& options) {
    return {new OpenedNode(options), [](const OpenedNode* node) { delete (node->is_forked() ? nullptr : node); }};
  }
  ~OpenedNode();
  OpenedNode(const OpenedNode&) = delete;
  OpenedNode& operator=(const OpenedNode&) = delete;

  void close();
  // A child of fork() lacks the threads, and their locks may be held for ever. So it destroys nothing.
  bool is_forked() const { return getpid() != process_; }
  litefs_node* handle() const { return handle_.get(); }
  const std::string& vfs() const { return vfs_; }
  Changes& changes() { return *changes_; }

  // Each is followed by leave(). The token is stopped by close().
  std::stop_token enter(bool is_connection = false);
  void leave(bool is_connection = false);

  // Runs `work` on a thread of its own.
  Task start(std::function<void(std::stop_token)> work);
  // `ask` answers a result of the C interface without waiting, and is asked again after each change.
  Task start_wait(std::function<int(litefs_node*)> ask, Done done, const Wait& wait);
  // Logs the exception that is being handled.
  void log_failure(const std::string& of) const;

 private:
  explicit OpenedNode(const Options& options);
  Task admit(Job::Step step);
  void start_serving_waits();
  void run(Job& job, const std::function<void()>& work) const;
  void stop() const;
  static void serve_waits(const std::stop_token& stop, const std::shared_ptr<Changes>& changes);
  static void take_role(void* context, int role, const char* primary);

  using Log = decltype(Options::log);
  const pid_t process_ = getpid();
  // A node that cannot be closed goes on using both, so they are not freed then.
  std::unique_ptr<Log> log_;
  std::shared_ptr<Changes> changes_ = std::make_shared<Changes>();
  std::string vfs_;
  std::unique_ptr<litefs_node, int (*)(litefs_node*)> handle_{nullptr, litefs_close};
  std::mutex closing_;  // before mutex_
  std::mutex mutex_;
  std::condition_variable left_;
  bool takes_tasks_ = true;
  bool is_closed_ = false;
  unsigned calls_ = 0;
  unsigned connections_ = 0;
  std::stop_source cancel_calls_;
  std::vector<std::weak_ptr<Job>> jobs_;
  std::atomic<bool> is_told_of_commits_{false};
  std::jthread waits_;
};

inline OpenedNode::OpenedNode(const Options& options)
    : log_(std::make_unique<Log>(options.log)),
      vfs_(options.vfs.empty() ? "litefs-" + std::to_string(reinterpret_cast<std::uintptr_t>(this)) : options.vfs) {
  const auto given = [](const std::string& text) { return text.empty() ? nullptr : c_text(text); };
  const Settings settings = settings_of(options);
  std::vector<litefs_setting> pairs;
  pairs.reserve(settings.size());
  for (const auto& [key, value] : settings) pairs.push_back({c_text(key), c_text(value)});
  litefs_options c = LITEFS_OPTIONS_INIT;
  c.data_dir = given(options.dir.native());
  c.config_path = given(options.config_file.native());
  c.config_text = given(options.config_text);
  c.settings = pairs.data();
  c.setting_count = static_cast<unsigned>(pairs.size());
  c.vfs_name = c_text(vfs_);
  c.witness_program = given(options.witness);
  c.default_listen = options.config_file.empty() ? "none" : nullptr;
  c.log_level = static_cast<int>(options.log_level);
  c.log_context = log_.get();
  const litefs_log_function log = [](void* context, int level, const char* line) noexcept {
    (*static_cast<Log*>(context))(static_cast<LogLevel>(level), line);
  };
  c.log = *log_ ? log : nullptr;
  litefs_node* opened = nullptr;
  const int result = litefs_open(&c, &opened);
  handle_.reset(opened);
  check(result);
  if (const int code = sqlite3_litefs_register(opened, 0); code != SQLITE_OK)
    throw Error(code == SQLITE_BUSY ? Errc::busy : Errc::invalid, litefs_message(opened), code);
  check(litefs_on_role(opened, take_role, changes_.get()));
}

// NOLINTNEXTLINE(bugprone-exception-escape): only for lack of memory
inline OpenedNode::~OpenedNode() {
  waits_.request_stop();
  if (waits_.get_id() == std::this_thread::get_id()) waits_.detach();
  if (waits_.joinable()) waits_.join();
  try {
    if (!is_closed_) stop();
  } catch (const Error&) {
    log_failure("closing the node");
  }
  if (litefs_close(handle_.release()) == LITEFS_OK) return;
  [[maybe_unused]] const Log* const leaked = log_.release();
  static_cast<void>(new (std::nothrow) std::shared_ptr<Changes>(changes_));
}

inline void OpenedNode::stop() const {
  constexpr unsigned kReplicasWaitMs = 5000;
  check(litefs_stop(handle(), kReplicasWaitMs));
}

inline void OpenedNode::take_role(void* context, int role, const char* primary) {
  Changes& changes = *static_cast<Changes*>(context);
  std::stop_source ended(std::nostopstate);
  {
    const std::lock_guard lock(changes.mutex);
    changes.role = static_cast<Role>(role);
    changes.primary = primary;
    if (changes.role != Role::primary) ended.swap(changes.term);
    if (changes.role == Role::primary && !changes.term.stop_possible()) changes.term = std::stop_source();
    ++changes.role_count;
  }
  ended.request_stop();
  changes.note();
}

inline void OpenedNode::close() {
  if (is_in_callback()) throw Error(Errc::busy, "the node cannot be closed from within a callback");
  const std::lock_guard closing(closing_);
  std::unique_lock lock(mutex_);
  if (is_closed_) return;
  takes_tasks_ = false;
  std::vector<std::shared_ptr<Job>> jobs;
  for (const std::weak_ptr<Job>& job : std::exchange(jobs_, {})) jobs.push_back(job.lock());
  std::erase(jobs, nullptr);
  lock.unlock();
  for (const std::shared_ptr<Job>& job : jobs) job->stop.request_stop();
  // A task may be in a call that has not got its token.
  std::stop_source(cancel_calls_).request_stop();
  for (const std::shared_ptr<Job>& job : jobs) job->end();
  lock.lock();
  is_closed_ = true;
  left_.wait(lock, [this] { return calls_ == 0; });
  try {
    if (connections_ != 0) throw Error(Errc::busy, "the node cannot be closed while a connection is open");
    lock.unlock();
    stop();
  } catch (const Error& error) {
    if (error.code() != Errc::busy) throw;
    for (const std::shared_ptr<Job>& job : jobs)
      job->fail(std::make_exception_ptr(Error(Errc::cancelled, "a close has ended the task, and was then refused")));
    if (!lock) lock.lock();
    cancel_calls_ = std::stop_source();
    is_closed_ = false;
    takes_tasks_ = true;
    throw;
  }
}

inline std::stop_token OpenedNode::enter(bool is_connection) {
  const std::lock_guard lock(mutex_);
  if (is_closed_ && !is_connection) throw Error(Errc::cancelled, "the node is closed");
  ++(is_connection ? connections_ : calls_);
  return cancel_calls_.get_token();
}

inline void OpenedNode::leave(bool is_connection) {
  const std::lock_guard lock(mutex_);
  --(is_connection ? connections_ : calls_);
  left_.notify_all();
}

inline void OpenedNode::log_failure(const std::string& of) const {
  try {
    throw;
  } catch (const std::exception& error) {
    if (*log_) (*log_)(LogLevel::error, of + " has failed: " + error.what());
  } catch (...) {
    if (*log_) (*log_)(LogLevel::error, of + " has failed");
  }
}

inline Task OpenedNode::admit(Job::Step step) {
  Task task;
  task.node_ = shared_from_this();
  task.job_ = std::make_shared<Job>();
  task.job_->step = std::make_shared<const Job::Step>(std::move(step));
  const std::lock_guard lock(mutex_);
  if (!takes_tasks_) throw Error(Errc::cancelled, "the node is closed");
  if (jobs_.size() == jobs_.capacity()) std::erase_if(jobs_, [](const auto& job) { return job.expired(); });
  jobs_.push_back(task.job_);
  return task;
}

inline void OpenedNode::run(Job& job, const std::function<void()>& work) const {
  is_in_callback() = true;
  try {
    work();
  } catch (...) {
    if (job.stop.stop_requested()) return;
    log_failure("a task");
    job.fail(std::current_exception());
  }
}

inline Task OpenedNode::start(std::function<void(std::stop_token)> work) {
  Task task = admit([this, work = std::move(work)](Job& job) {
    run(job, [&] { work(job.stop.get_token()); });
    return true;
  });
  const std::lock_guard not_yet(task.job_->running);
  const BlockedSignals blocked;
  task.job_->thread = std::thread([node = task.node_, job = task.job_] { job->advance(); });
  return task;
}

// It holds no mutex meanwhile: litefs_on_transaction() waits for a change of role, whose stop callbacks may call us.
inline void OpenedNode::start_serving_waits() {
  enter();
  const std::shared_ptr<void> entered(nullptr, [this](void*) { leave(); });
  const auto moved = [](void* changes, const char*, const litefs_position*) { static_cast<Changes*>(changes)->note(); };
  if (!is_told_of_commits_) check(litefs_on_transaction(handle(), moved, changes_.get()));
  is_told_of_commits_ = true;
  const std::lock_guard lock(mutex_);
  if (waits_.joinable()) return;
  const BlockedSignals blocked;
  waits_ = std::jthread(serve_waits, changes_);
}

inline Task OpenedNode::start_wait(std::function<int(litefs_node*)> ask, Done done, const Wait& wait) {
  const Clock::time_point deadline = Clock::now() + wait.timeout.value_or(kWaitDefault);
  start_serving_waits();
  Task task = admit([this, ask = std::move(ask), done = std::move(done), stop = wait.stop, deadline](Job& job) {
    const int result = stop.stop_requested() ? LITEFS_CANCELLED : ask(handle());
    // A replica with another history may yet take the primary's.
    int role = LITEFS_ROLE_STARTING;
    if (result == LITEFS_DIVERGED) litefs_role(handle(), &role);
    const bool may_come = result == LITEFS_TIMED_OUT || (result == LITEFS_DIVERGED && role != LITEFS_ROLE_PRIMARY);
    if (may_come && Clock::now() < deadline) return false;
    const std::shared_ptr<OpenedNode> self = shared_from_this();  // the callback may destroy its task
    run(job, [&] { done(result == LITEFS_OK ? std::error_code() : make_error_code(static_cast<Errc>(result))); });
    return true;
  });
  const std::function<void()> wake = [changes = changes_.get()] { changes->note(); };
  Changes::Pending pending{task.job_, deadline,
                           std::make_shared<std::stop_callback<std::function<void()>>>(wait.stop, wake)};
  const std::lock_guard lock(changes_->mutex);
  changes_->added.push_back(std::move(pending));
  changes_->note_locked();
  return task;
}

// It touches the node only for a job that has not ended, whose Task keeps the node.
inline void OpenedNode::serve_waits(const std::stop_token& stop, const std::shared_ptr<Changes>& changes) {
  // Readiness, and a database that stops, have no event.
  constexpr std::chrono::milliseconds kAskEvery{100};
  std::list<Changes::Pending> waits;
  for (std::uint64_t seen = 0; !stop.stop_requested();) {
    {
      std::unique_lock lock(changes->mutex);
      const auto has_changed = [&] { return changes->count != seen; };
      Clock::time_point next = Clock::now() + kAskEvery;
      for (const Changes::Pending& wait : waits) next = std::min(next, wait.deadline);
      if (waits.empty()) {
        changes->changed.wait(lock, stop, has_changed);
      } else if (!has_changed()) {
        std::stop_source sleep = changes->sleep = {};
        lock.unlock();
        const std::stop_callback at_stop(stop, [&] { sleep.request_stop(); });
        sleep_until(sleep.get_token(), next);
        lock.lock();
      }
      seen = changes->count;
      waits.splice(waits.end(), changes->added);
    }
    waits.remove_if([](const Changes::Pending& wait) { return wait.job->advance(); });
  }
}

// One call of the C interface, which the caller's token and close() can cancel.
class Call {
 public:
  explicit Call(OpenedNode& node, const Wait& wait = {})
      : node_(node),
        timeout_(wait.timeout),
        by_caller_(wait.stop, Cancel{this}),
        by_close_(node.enter(), Cancel{this}) {
    outer_ = litefs_cancel_use(cancel_.get());
    // To the C interface, 0 means no limit.
    if (timeout_) control_.timeout_ms = control_.wait_ms = std::max(1U, milliseconds());
    control_.context = this;
    control_.progress = [](void* call, const char*, litefs_uint64, litefs_uint64) {
      return static_cast<Call*>(call)->is_cancelled_ ? 1 : 0;
    };
  }
  ~Call() {
    litefs_cancel_use(outer_);
    node_.leave();
  }
  Call(const Call&) = delete;
  Call& operator=(const Call&) = delete;

  litefs_node* handle() const { return node_.handle(); }
  litefs_control* control() { return &control_; }
  unsigned milliseconds() const { return static_cast<unsigned>(timeout_.value_or(kWaitDefault).count()); }
  bool is_cancelled() const { return is_cancelled_; }

 private:
  struct Cancel {
    void operator()() const {
      call->is_cancelled_ = true;
      litefs_cancel_request(call->cancel_.get());
    }
    Call* call;
  };

  OpenedNode& node_;
  const std::optional<std::chrono::milliseconds> timeout_;
  const std::unique_ptr<litefs_cancel, void (*)(litefs_cancel*)> cancel_{litefs_cancel_create(), litefs_cancel_free};
  std::atomic<bool> is_cancelled_{false};
  litefs_cancel* outer_ = nullptr;
  litefs_control control_ = LITEFS_CONTROL_INIT;
  const std::stop_callback<Cancel> by_caller_;
  const std::stop_callback<Cancel> by_close_;
};

// Gives a C function's results to `take`, and throws what that or the function has failed with. `start` gets the
// callback and its context.
template <class Item, class Answer = int, class Start, class Take>
void each_of(const Start& start, const Take& take) {
  struct Context {
    const Take& take;
    std::exception_ptr failure{};
  } context{take};
  Answer (*const callback)(void*, const Item*) = [](void* given, const Item* item) noexcept {
    Context& self = *static_cast<Context*>(given);
    try {
      self.take(*item);
    } catch (...) {
      self.failure = std::current_exception();
    }
    return static_cast<Answer>(self.failure ? 1 : 0);
  };
  const int result = start(callback, &context);
  if (context.failure) std::rethrow_exception(context.failure);
  check(result);
}

template <class Item, class Answer = int, class Start, class Convert>
auto list_of(const Start& start, const Convert& convert) {
  std::vector<decltype(convert(std::declval<Item>()))> list;
  each_of<Item, Answer>(start, [&](const Item& item) { list.push_back(convert(item)); });
  return list;
}

inline Position position_of(const litefs_position& position) { return {position.txid, position.checksum}; }
inline Time time_of(litefs_int64 ms) { return Time(std::chrono::milliseconds(ms)); }
inline Position transferred_position(const litefs_transferred& transferred) {
  return position_of(transferred.position);
}

}  // namespace detail

inline void Task::cancel() noexcept {
  if (!job_) return;
  if (job_->process != getpid()) return static_cast<void>(new (std::nothrow) std::shared_ptr<detail::Job>(job_));
  job_->end();
  if (job_->thread.get_id() == std::this_thread::get_id()) job_->thread.detach();
  if (job_->thread.joinable()) job_->thread.join();
  node_.reset();
}

inline Task& Task::operator=(Task&& other) noexcept {
  Task former(std::move(other));
  node_.swap(former.node_);
  job_.swap(former.job_);
  return *this;
}

inline std::exception_ptr Task::failure() const {
  if (!job_) return nullptr;
  const std::lock_guard lock(job_->failure_mutex);
  return job_->failure;
}

}  // namespace v1
}  // namespace litefs

#endif  // LITEFS_DETAIL_OPENED_NODE_HPP
