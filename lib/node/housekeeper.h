// What a node does for its databases by itself, several times a second:
//
//   open files    says when there are too many
//   fences        starts databases that other processes had open when the node started, once those have ended
//   missed ends   captures transactions whose end no front end has seen
//   bypasses      captures the commits of programs that write an embedded primary's files without the VFS
//   removals      records the deletion of databases whose files applications have removed past the node (removals.h)
//   retention     trims the change logs and the deleted states
//   checkpoints   bring what a replica's quiet databases have in their WAL into their files
//   lost files    makes a replica's files anew where a user has removed them
//
// The timer runs on the loop's thread, the work on workers. On an idle node it is done every few seconds (pulse.h).
// Thread rule: start() before the loop runs, stop() on its thread; the rest by any thread.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string>

#include "base/mutex.h"
#include "base/repeat_log.h"
#include "config/options.h"
#include "db/state/reserve.h"
#include "db/store.h"
#include "env/net/loop.h"
#include "node/core/node_environment.h"
#include "node/core/pulse.h"
#include "node/primary/removals.h"

namespace litefs {

class Housekeeper {
 public:
  // `start_database` starts one that could not be started before.
  Housekeeper(const NodeEnvironment& environment, const Options& options, Store& store, Reserve& reserve,
              EventLoop& loop, Pulse& pulse, std::function<Status(Database&)> start_database,
              std::function<bool()> is_primary);
  void start();
  void stop() { timer_.reset(); }
  void set_retention(const Options& options);

  // Records the deletion of a database whose file is gone; false: there is nothing to record. `seen_ns`: when the file
  // was there for the last time, in ns since 1970.
  Result<bool> take_removal(Database& database, std::optional<int64_t> seen_ns);
  // Does so for all databases now. After the node's stop a removed file would only be missing.
  void take_removals();

 private:
  struct Retention {
    int64_t age_ms = 0;
    uint64_t bytes = 0;
    bool bytes_given = false;
    int64_t interval_ms = 0;
  };
  Retention retention();
  void tick();
  // Posts the job, unless the last one of this name still waits or runs. Then it answers false.
  bool post_once(const std::string& what, std::function<void()> job);
  void tell_of_limit();
  void start_if_fenced(const std::shared_ptr<Database>& database);
  void capture_missed_end(const std::shared_ptr<Database>& database);
  void capture_bypassing_commits();
  uint64_t room_for_log(const DatabaseInfo& info);
  void trim_log(Database& database);
  void trim_logs();
  void trim_grown_logs();
  void recreate_missing_files();

  const NodeEnvironment env_;
  const Options& options_;
  Store& store_;
  Reserve& reserve_;
  EventLoop& loop_;
  Pulse& pulse_;
  const std::function<Status(Database&)> start_database_;
  const std::function<bool()> is_primary_;
  Mutex removals_mutex_;  // before a database's mutexes
  Removals removals_ GUARDED_BY(removals_mutex_);
  Mutex mutex_;                                       // a leaf
  std::set<std::string> at_work_ GUARDED_BY(mutex_);  // what has been posted, and is not done
  Retention retention_ GUARDED_BY(mutex_);
  RepeatLog bypass_failures_{env_.log};  // of one job at a time

  // On the loop's thread.
  std::unique_ptr<Timer> timer_;
  int64_t ticks_ = 0;
  size_t looked_at_ = 0;  // by the last tick
  size_t ticks_skipped_ = 0;
  int64_t next_bypass_look_ms_ = 0;
  RepeatLog repeats_;
  std::optional<int64_t> last_trim_ms_;
};

}  // namespace litefs
