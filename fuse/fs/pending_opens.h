// OPEN and CREATE requests while the hooks have not decided on them.
//
// before_open may answer at once, or later from any thread. A CREATE that is undecided then is refused (kBusy), as the
// kernel keeps the directory locked until it is answered. An undecided OPEN holds nothing, and no serving
// thread: it waits here, until it is decided, its deadline passes (kBusy), its application gives up
// (EINTR), or the mount stops (kCancelled). To finish one that was admitted may take as long as a
// capture of its database: so that is a job of the database (database_jobs.h), and until it is begun
// the application may still give up. Refusals are answered on this object's own thread, as `done` may
// be called where no file may be touched. Those decided at once are finished on the thread that asked.
//
// Thread rule: any thread; the mutex is held across nothing.
#pragma once

#include <sys/types.h>

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/log.h"
#include "base/mutex.h"
#include "base/result.h"
#include "fuse/fs/database_jobs.h"
#include "fuse/fs/hooks.h"
#include "fuse/kernel/quiet_thread.h"

struct fuse_req;

namespace litefs {

inline constexpr size_t kPendingOpensMax = 4096;

struct OpenRequest {
  fuse_req* request = nullptr;
  std::string name;
  uint64_t node = 0;  // 0: CREATE
  int flags = 0;      // as of open(2)
  mode_t mode = 0;    // CREATE: the umask is applied
  uid_t uid = 0;
  gid_t gid = 0;
};

// As the hooks are asked about it, but for the application's thread.
MountHooks::Opening opening_of(const OpenRequest& open);

class PendingOpens : public std::enable_shared_from_this<PendingOpens> {
 public:
  using Done = std::function<void(Status)>;
  // Answers a request; the error is what it is to be refused with.
  using Finish = std::function<void(const OpenRequest&, const Status&)>;
  // Hears of a request that was admitted, and is answered otherwise, or was before. On any thread, also when the mount
  // is gone.
  using NotOpened = std::function<void(const OpenRequest&)>;

  struct Parts {
    Finish finish;
    NotOpened not_opened;
    std::shared_ptr<DatabaseJobs> jobs;
    std::chrono::milliseconds time_max;
    Log log;
  };
  static std::shared_ptr<PendingOpens> create(Parts parts) {
    return std::shared_ptr<PendingOpens>(new PendingOpens(std::move(parts)));
  }

  Status start();
  // Has `ask` decide on the request, which is finished exactly once.
  void submit(const OpenRequest& request, const std::function<void(Done)>& ask);
  // Answers all that wait, and from here on everything. False: the thread still runs at the
  // deadline, and is abandoned.
  bool stop(Deadline deadline);

 private:
  struct Slot {
    OpenRequest open;
    Deadline deadline;
    std::optional<Status> decision;
    bool parked = false;       // its serving thread has left it to us
    bool interrupted = false;  // before it was parked
    bool admitted = false;     // by the hooks
    bool late = false;         // its deadline has passed
  };
  struct RefusedWriter {
    std::string name;
    Status why;
    Deadline until;
  };

  explicit PendingOpens(Parts parts) : parts_(std::move(parts)) {}
  Status first_try_of(const OpenRequest& open) REQUIRES(mutex_);
  void refuse(const OpenRequest& open, const Status& why);
  void finish_here(const OpenRequest& open, const Status& decision);
  void admit(const std::shared_ptr<Slot>& slot);
  bool take(const std::shared_ptr<Slot>& slot);
  void decide(const std::shared_ptr<Slot>& slot, Status status);
  void interrupt(fuse_req* request);
  std::optional<Status> park(const std::shared_ptr<Slot>& slot);
  void run();
  std::vector<std::shared_ptr<Slot>> take_due() REQUIRES(mutex_);

  const Parts parts_;
  Mutex mutex_;
  CondVar changed_;
  std::map<fuse_req*, std::shared_ptr<Slot>> slots_ GUARDED_BY(mutex_);
  std::map<pid_t, RefusedWriter> refused_writers_ GUARDED_BY(mutex_);  // by thread
  bool stopping_ GUARDED_BY(mutex_) = false;
  std::unique_ptr<QuietThread> thread_;
};

}  // namespace litefs
