// What a node does while the bucket that has its lease is away. It gathers evidence and acts; node/authority/outage.h
// decides.
//
// - A primary *overstays*: its term is extended again and again. When the store is back it renews the lease in the
//   same epoch, or finds that another node has taken it.
// - A last primary that starts, or whose term has ended for lack of a voter, *resumes* its epoch. When the store is
//   back it is elected as any candidate is.
// - Any other node refuses writers at once, and follows the roster's primary. A primary at the level backup refuses
//   them too.
//
// With another lease this class does nothing.
//
// Thread rule: the loop's thread, unless a function says otherwise.
#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "node/authority/decide.h"
#include "node/cluster/other_nodes.h"
#include "node/failover/last_holder_file.h"
#include "node/failover/role_parts.h"

namespace litefs {

class RoleMachine;

class StoreOutage {
 public:
  StoreOutage(const RoleParts& parts, RoleMachine& machine) : parts_(parts), machine_(machine) {}
  // Before the loop runs.
  Status open();
  // Several times a second.
  void tick();

  // Before the lease's client takes `state`.
  void observe(const LeaseState& state);
  // Answers whether the term so far was a resumed one.
  bool lease_acquired(Epoch epoch);
  void became_primary();
  // Before the lease can pass to another node. kUnavailable: it cannot. By a job of the machine.
  Status hands_off();
  // Whether the pledge lets the primary store `next` now. If the store answers, a pledge in the way is withdrawn.
  bool allows_note(const Roster& next);
  // What the roster is to have as Roster::stays_ms. 0: the primary does not stay.
  int64_t wanted_stay_ms() const;
  // The primary of `epoch` asks this node in order to resume. `done` is called when that is on the disk.
  void note_resumable(Epoch epoch, const LeaseDone& done);
  // As LeaseEvidence has it.
  Epoch resumable() const { return last_holder_.get().resumable; }
  // Keeps an operator's stop or start of the application for this node's next terms, until the roster has it. It is
  // on the disk before the next job of the machine runs.
  void keep_hold(bool holds);

  bool is_store_away() const;
  // Whether this node is no primary, and cannot become one before the store is back. Any thread.
  bool refuses_writers() const { return refuses_writers_; }
  // Whether this is a new standby that the roster does not name yet, for a few seconds at most. Until it does, an
  // outage would stop the primary's application, so the node is not to look as if it had joined. Any thread.
  bool is_joining() const { return is_joining_; }
  // From a resumption until the node acquires the lease. Any thread.
  bool is_resumed() const { return is_resumed_; }
  // Whether this node may resume, for all that is known so far, or be asked by one that does.
  bool expects_resumption() const;
  // Whether this node has led past its lease, and has not held it since. Once.
  bool take_overstayed() { return std::exchange(has_overstayed_, false); }
  // For people, to stand before the lease's own trouble. Empty: the store is not away.
  std::string trouble() const;

 private:
  int64_t now_ms() const { return parts_.env.clock.boottime_ms(); }
  bool is_store_silent() const;
  bool has_standby() const;
  bool awaits(const Inquiry& inquiry) const;
  std::vector<const Roster*> rosters() const;
  void ask_voters();
  void try_to_overstay(const std::vector<Witness>& voters, int64_t asked_ms);
  void overstay(int64_t until_ms, bool is_exclusive);
  bool was_holder() const;
  bool is_last_holder() const;
  void follow_last_primary();
  void follow_leader(const std::vector<Witness>& nodes);
  void survey_nodes();
  void try_to_resume(const std::vector<Witness>& nodes);
  void note_pledge(bool is_silent);
  void note_hold();
  void note_whether_past_lease();
  void note_whether_joining();
  void store_last_holder();
  void remember(const std::function<void(LastHolder&)>& change);

  const RoleParts& parts_;
  RoleMachine& machine_;
  const bool is_in_bucket_ = parts_.options.lease.is_in_bucket();
  const int64_t ttl_ms_ = parts_.options.lease.coordinator.ttl_ms;
  LastHolderFile last_holder_{parts_.env.files, parts_.options.data_dir, parts_.env.log};
  std::unique_ptr<Inquiry> inquiry_;  // of the voters, in this term
  std::unique_ptr<Inquiry> survey_;   // of the roster's nodes, between terms
  int64_t asked_ms_ = 0;              // of either
  int64_t resume_at_ms_ = 0;
  int64_t pledge_at_ms_ = 0;
  int64_t store_at_ms_ = 0;
  int64_t joins_until_ms_ = 0;
  std::string refusal_;                 // the rule's last one in this outage
  bool is_resumption_refused_ = false;  // and no answer of a node would change that
  bool is_past_lease_ = false;
  bool has_overstayed_ = false;
  std::atomic<bool> is_resumed_{false};
  std::atomic<bool> refuses_writers_{false};
  std::atomic<bool> is_joining_{false};
};

}  // namespace litefs
