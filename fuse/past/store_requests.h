// Requests of the mount that may wait for the backup's store. They wait here, and hold no serving thread.
//
// The work for a request runs on one of a few threads, which start when they are first needed. A request whose caller
// gets a signal is answered with EINTR, and its work goes on: a caller that tries again finds that work by its key.
//
// Thread rule: run() by any thread; stop() and the destructor by the owner's.
#pragma once

#include <sys/types.h>

#include <chrono>
#include <deque>
#include <functional>
#include <list>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "base/mutex.h"
#include "fuse/kernel/quiet_thread.h"

struct fuse_req;

namespace litefs {

class StoreRequests {
 public:
  struct Outcome {
    // Replies to a request without waiting. It may be called for several requests, or for none.
    std::function<void(fuse_req* request)> answer;
    // For a short time it also answers the thread's further requests with this key, and lives as long.
    bool is_kept = false;
  };
  using Work = std::function<Outcome()>;

  StoreRequests() = default;
  ~StoreRequests();
  StoreRequests(const StoreRequests&) = delete;
  StoreRequests& operator=(const StoreRequests&) = delete;

  // Requests of one thread that have the same `key` ask for the same. EBUSY: too many are waiting.
  void run(fuse_req* request, const std::string& key, Work work);
  // Refuses the requests that wait, and all further ones. False: some work still runs at the deadline.
  bool stop(Deadline deadline);

 private:
  static constexpr size_t kWorkersMax = 8;
  static constexpr size_t kJobsMax = 256;
  static constexpr size_t kKeptMax = 16;
  static constexpr std::chrono::milliseconds kKeptTime{2'000};
  static constexpr std::chrono::milliseconds kWaitMax{300'000};
  // Few programs repeat a stat() after EINTR, and many get harmless signals. A store that works answers sooner.
  static constexpr std::chrono::milliseconds kUninterrupted{500};
  static constexpr std::chrono::milliseconds kWatchPause{50};

  using Key = std::pair<pid_t, std::string>;
  struct Waiter {
    fuse_req* request;
    Deadline since;
  };
  struct Job {
    Work work;
    std::vector<Waiter> waiters;
  };
  struct Kept {
    Key key;
    std::function<void(fuse_req* request)> answer;
    Deadline until;
  };

  int add(fuse_req* request, const Key& key, Work& work) REQUIRES(mutex_);
  bool start_thread(void (StoreRequests::*body)()) REQUIRES(mutex_);
  void work();
  void finish(const Key& key, const Outcome& outcome);
  void watch();
  void refuse_overdue(Deadline now) REQUIRES(mutex_);

  Mutex mutex_;
  CondVar queued_;
  CondVar watched_;
  std::map<Key, Job> jobs_ GUARDED_BY(mutex_);  // queued or running
  std::deque<Key> queue_ GUARDED_BY(mutex_);
  std::list<Kept> kept_ GUARDED_BY(mutex_);            // the oldest first
  std::list<QuietThread> threads_ GUARDED_BY(mutex_);  // the watcher, then the workers
  size_t idle_workers_ GUARDED_BY(mutex_) = 0;
  bool is_watcher_idle_ GUARDED_BY(mutex_) = false;
  bool is_stopped_ GUARDED_BY(mutex_) = false;
};

}  // namespace litefs
