// Wakes the capture of a primary's databases (docs/internals/fuse.md section 3, rule 5).
//
// Where a front end tells of each commit (make_signal()), no file is watched or looked at before it does. To tell costs
// a system call only when the thread sleeps. After a capture the thread stays awake for a moment, so that a burst of
// commits wakes it once. A database of which no front end tells is polled, with the pauses of poll_pace.h. After
// 50 ms without a transaction its WAL is watched instead, which takes no CPU time.
//
// Only what an application may be writing is followed, and only what is active is looked at while others sleep: so a
// database that nobody uses costs nothing here, however many there are.
//
// While a database is polled, the thread looks every 50 ms for a large open transaction (db/capture/spill_reader.h).
//
// The thread does the capturing. A database whose poll fails is polled again after a pause; the failure is logged once.
// Thread rule: everything from any thread; a signal may outlive the poller.
#pragma once

#include <atomic>
#include <memory>
#include <set>
#include <string>
#include <unordered_map>
#include <vector>

#include "base/log.h"
#include "base/mutex.h"
#include "db/database.h"
#include "env/clock.h"
#include "env/runtime.h"
#include "env/write_watch.h"
#include "node/primary/poll_pace.h"

namespace litefs {

// By this a front end tells of one database's commits.
class CommitSignal {
 public:
  // A transaction may have been committed. Never waits.
  void committed();

 private:
  friend class TailPoller;
  // What the poller's thread sleeps on.
  struct Sleep {
    std::unique_ptr<WriteWatch> watch;
    std::atomic<bool> asleep{false};
  };
  explicit CommitSignal(std::shared_ptr<Sleep> sleep) : sleep_(std::move(sleep)) {}

  const std::shared_ptr<Sleep> sleep_;
  std::atomic<bool> pending_{false};
};

class TailPoller {
 public:
  static Result<std::unique_ptr<TailPoller>> start(Runtime& runtime, Clock& clock, const Log& log);
  ~TailPoller();

  // Begins to follow a database whose WAL was opened or written.
  void follow(std::shared_ptr<Database> database);
  // From here on the front end tells of the database's commits through this signal. For a commit that it cannot tell
  // of, it calls follow().
  std::shared_ptr<CommitSignal> make_signal(std::shared_ptr<Database> database);
  // From here on the files' writes are watched: processes may commit that do not tell.
  void watch_writes(std::shared_ptr<Database> database);
  void stop();

 private:
  struct Followed;

  TailPoller(Clock& clock, const Log& log, std::unique_ptr<WriteWatch> watch);
  void run();
  Followed& followed(const std::shared_ptr<Database>& database);
  void take_new();
  void activate(Followed& followed, int64_t last_new_ns);
  void was_written(Followed& followed, int64_t now_ns);
  bool is_gated(Followed& followed, int64_t now_ns);
  bool poll(Followed& followed);
  bool poll_active();
  bool poll_notified();
  bool still_active(Followed& followed);
  bool keep_active();
  void sleep();
  void take_writes(const std::vector<int>& written);
  bool arm(Followed& followed);
  void disarm(Followed& followed);

  Clock& clock_;
  Log log_;
  const std::shared_ptr<CommitSignal::Sleep> sleep_;
  // The thread's own.
  std::unordered_map<const Database*, std::unique_ptr<Followed>> followed_;
  std::vector<Followed*> active_;
  std::vector<Followed*> told_;  // with a signal
  std::unordered_map<int, Followed*> watches_;
  int64_t next_look_ns_ = 0;    // at all that is followed
  int64_t next_writes_ns_ = 0;  // the watches are read again, though the thread does not sleep
  PollPace pace_;
  // Whether the last round has met databases that others drain (WalCapture::gated_ns), and other ones.
  bool has_met_gated_ = false;
  bool has_met_other_ = false;
  bool is_awaited_ = true;  // the last capture had replicas to go to

  Mutex mutex_;
  std::set<std::shared_ptr<Database>> to_follow_ GUARDED_BY(mutex_);
  std::set<std::shared_ptr<Database>> watched_ GUARDED_BY(mutex_);
  std::vector<std::pair<std::shared_ptr<Database>, std::shared_ptr<CommitSignal>>> signals_ GUARDED_BY(mutex_);
  bool stopping_ GUARDED_BY(mutex_) = false;
  std::unique_ptr<Thread> thread_;
};

}  // namespace litefs
