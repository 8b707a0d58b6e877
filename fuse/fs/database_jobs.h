// What may wait long for a database's mutex, and holds up nobody but who waits for the same database.
//
// A capture has that mutex for a whole transaction, which takes seconds a gigabyte. What comes on a thread that serves
// requests is done there (run()), as long as few of these threads are about such jobs. All else is queued: the jobs of
// one database are then done one at a time, in order, those of different databases beside each other. Two threads are
// there for them at rest; whenever the last idle one takes a job another is started, up to kDatabaseJobThreadsMax. With
// that many databases busy at once, others wait until one of them is done.
//
// A job may do what a thread that serves requests may do (hooks.h). Thread rule: start() and stop() on the owner's
// thread, post() from any; nothing runs under the mutex.
#pragma once

#include <atomic>
#include <deque>
#include <functional>
#include <list>
#include <map>
#include <string>

#include "base/log.h"
#include "base/mutex.h"
#include "fuse/kernel/quiet_thread.h"

namespace litefs {

// Of the serving threads (serving.h). Half of them may be keeping applications out of databases (mount_client.h).
inline constexpr size_t kServingDatabasesMax = 8;
inline constexpr size_t kDatabaseJobThreadsMax = 32;
inline constexpr size_t kDatabaseJobsMax = 8192;

class DatabaseJobs {
 public:
  using Job = std::function<void()>;

  explicit DatabaseJobs(const Log& log) : log_(log) {}

  Status start();
  // Does the job now, or, where too many threads do so, as post().
  Status run(const std::string& database, const Job& job);
  // kBusy: too many wait; kCancelled: the mount is stopping.
  Status post(const std::string& database, Job job);
  // Takes no more, and runs what is queued. False: some job still runs at the deadline; its thread is abandoned.
  bool stop(Deadline deadline);

 private:
  static constexpr size_t kAtRest = 2;

  void work();
  // False: the thread is to leave.
  bool take(std::string* database, Job* job);
  void done(const std::string& database);
  Status grow() REQUIRES(mutex_);

  Log log_;
  std::atomic<size_t> serving_{0};  // jobs in run()
  Mutex mutex_;
  CondVar changed_;
  std::map<std::string, std::deque<Job>> queues_ GUARDED_BY(mutex_);  // of databases with a job that waits or runs
  std::deque<std::string> ready_ GUARDED_BY(mutex_);                  // of them, those of which none runs
  size_t queued_ GUARDED_BY(mutex_) = 0;
  std::list<QuietThread> threads_ GUARDED_BY(mutex_);
  size_t running_ GUARDED_BY(mutex_) = 0;  // threads that have not left
  size_t idle_ GUARDED_BY(mutex_) = 0;     // of them, those that have no job, or have not come so far yet
  bool stopping_ GUARDED_BY(mutex_) = false;
  bool refusal_logged_ GUARDED_BY(mutex_) = false;
};

}  // namespace litefs
