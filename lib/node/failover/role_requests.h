// What a user asks of the cluster: `litefs promote`, `handoff`, `app` and `cluster`, also by HTTP or the C interface.
//
// Thread rule: any thread. Requests are carried out one at a time, by a thread of their own, which calls `done`.
#pragma once

#include "node/failover/role_parts.h"

namespace litefs {

class RoleMachine;

class RoleRequests {
 public:
  // The answer is text for people.
  using Done = std::function<void(const Result<std::string>&)>;

  RoleRequests(const RoleParts& parts, RoleMachine& machine) : parts_(parts), machine_(machine) {}
  // From here on each request ends with kCancelled.
  void stop();

  // Makes this node the primary: by a handoff, where the primary answers. Else, without `force`, kUnavailable where
  // another node may have committed what this one has not.
  void promote(bool force, Done done);
  // For lease.promote: other nodes that start at the same time may have their turn first.
  void promote_in_turn(Done done);
  // For lease.promote: on-write. Calls that come meanwhile share the outcome. While the store is away they fail at
  // once, and on the caller's thread: a writer waits with SQLite's mutex held, which keeps its process's readers
  // waiting too. `is_of_sqlite`: so does a call after a failure, while the node tries again. SQLite's busy timeout
  // counts only its own sleeps, so each of its tries would wait anew. Such a call also fails after some seconds if the
  // holder is alive, and does not hand off.
  void promote_for_write(const LeaseDone& done, bool is_of_sqlite = false);
  // When such a call has last found that a quiet holder may not have noticed this node yet. By Clock::boottime_ms().
  int64_t holder_waking_ms() const { return holder_waking_ms_; }
  bool refuses_writers();
  bool is_joining();
  // Whether this node has become the primary without the store, and has not had the lease since.
  bool is_resumed();
  void keep_lease(bool keeps);
  // On the primary. `name` as RoleMachine::hand_off() has it. If the successor's application does not answer, and this
  // node's did, it takes the role back.
  void hand_off(const std::string& name, Done done);
  // On the primary. `action`: stop | start | restart. A start has succeeded when the application answers.
  void control_application(const std::string& action, Done done);
  // `words`: init | join URL CLUSTER [non-voter] | add URL [non-voter] | remove NODE | recover
  void change_cluster(const std::vector<std::string>& words, Done done);

  // The backup shows that `node` is this cluster's primary in `epoch`. If that is later than its own, a static primary
  // takes no more writes, also after a restart. So does an elected one if the epoch is of a later generation. Otherwise
  // the lease decides, and the next epoch will be above that one. No node: this one takes the backup back in it.
  // Writes to the disk on the caller's thread, also after stop().
  void superseded(Epoch epoch, NodeId node);

 private:
  void post(Done done, std::function<Result<std::string>()> request);
  void post_command(std::atomic<int>& waiting, Done done, std::function<Result<std::string>()> request);
  std::function<Status()> interruption();
  bool wait(int64_t max_ms, const std::function<bool()>& holds);
  Status wait_for(const std::function<void(LeaseDone)>& begin);

  Roster::Home::Choice note_choice(Roster::Home::Choice choice);
  Status become_primary(bool force, bool is_for_write = false);
  Status ask_for_handoff(int64_t max_ms);
  Status take_static_lease(bool force);
  bool has_last_primarys_end();
  Status win_election(bool force, bool is_for_write = false);
  bool wait_as_writer(int64_t max_ms, const std::function<bool()>& holds);
  Status wait_taken_over();
  Error not_primary(const std::string& advice);
  Result<std::string> pass_lease(const std::string& name);
  Error take_role_back(const Error& why);
  Result<std::string> carry_out(const std::string& action);
  Status stop_application();
  Result<bool> note_hold(bool holds);
  Result<std::string> change_on_read_replica(const std::vector<std::string>& words);
  bool has_read_replica_at(const std::string& url);
  Result<std::string> change_members(const std::vector<std::string>& words);
  Status wait_counted(const std::string& url, bool is_voter);
  Status check_majority(int64_t max_ms);
  Result<std::string> remove(const std::string& name);

  const RoleParts parts_;
  RoleMachine& machine_;
  std::atomic<bool> is_stopping_{false};
  std::atomic<int64_t> holder_waking_ms_{0};
  std::atomic<int> waiting_promotions_{0};
  std::atomic<int> waiting_commands_{0};  // that only a primary takes
  Mutex mutex_;                           // a leaf
  std::vector<LeaseDone> writers_ GUARDED_BY(mutex_);
  std::vector<LeaseDone> sqlite_writers_ GUARDED_BY(mutex_);
  bool is_asking_for_writers_ GUARDED_BY(mutex_) = false;
  Status writers_outcome_ GUARDED_BY(mutex_);  // of the last attempt
  Runtime::TimePoint writers_answered_at_ GUARDED_BY(mutex_);
  WorkerPool thread_{parts_.env.runtime, "requests", pool_size(parts_.options, 0, 1)};
};

}  // namespace litefs
