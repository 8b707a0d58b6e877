// One *term*: the time for which this node holds the lease in one epoch, and all that exists only for that time.
//
// The role machine and the jobs of the term share this object, so a job may still use it after end(). Such a job
// changes nothing any more, because it acts on the loop's thread only through run(). end() destroys all that belongs to
// the loop, so any thread may drop the last reference afterwards.
//
// Thread rule: the loop's thread, unless a function says otherwise.
#pragma once

#include <algorithm>
#include <atomic>
#include <memory>

#include "node/cluster/succession.h"
#include "node/failover/role_parts.h"
#include "node/failover/roster_keeper.h"

namespace litefs {

class LeaseClient;

class PrimaryTerm {
 public:
  // `is_promoted`: this node was made the primary, and is not only configured as the primary.
  PrimaryTerm(const RoleParts& parts, LeaseState lease, bool is_promoted)
      : parts_(parts), lease_(std::move(lease)), is_promoted_(is_promoted) {}

  // These four by any thread. The lease is as it was acquired.
  const LeaseState& lease() const { return lease_; }
  Epoch epoch() const { return lease_.epoch; }
  bool is_promoted() const { return is_promoted_; }
  bool is_over() const { return is_over_; }
  // Runs `job` on the loop's thread, and waits for it. False: the term is over, and `job` has not run. By any thread
  // except the loop's.
  bool run(const std::function<void()>& job) const;

  // The lease's deadline, by Clock::boottime_ms().
  int64_t until_ms() const { return until_ms_; }
  void set_until_ms(int64_t until_ms) { until_ms_ = until_ms; }
  // The term goes on past that deadline (store_outage.h). `is_exclusive`: no other node leads before `until_ms`.
  void overstay(int64_t until_ms, bool is_exclusive) {
    (is_exclusive ? exclusive_until_ms_ : alone_until_ms_) = until_ms;
  }
  int64_t exclusive_until_ms() const { return std::max(until_ms_, exclusive_until_ms_); }
  int64_t writes_until_ms() const { return std::max(exclusive_until_ms(), alone_until_ms_); }

  // Begins to keep the roster in the note of an elected lease. `found`: what the predecessor has left.
  void keep_roster(LeaseClient& client, const Roster& found, bool has_stand_ins,
                   std::function<bool(const Roster&)> allows_note, std::function<int64_t()> stays_ms);
  // Null before keep_roster(), and after end().
  RosterKeeper* keeper() const { return keeper_.get(); }
  // Whether a majority that this node needs has been away for `patience_ms`. Several times a second, while there is a
  // keeper(). `is_primary`: the node has finished catching up.
  bool has_lost_majority(bool is_primary, int64_t patience_ms);

  // Admits replicas, also those that wait. One of them may end the term, if it has seen a higher epoch.
  void serve_replicas();
  // Tells the nodes at `urls`, from now on, that this node is the primary. A second call in a term does nothing.
  void tell_others(const std::vector<std::string>& urls, const std::string& own_url,
                   const Succession::Superseded& superseded);
  void tell_others_again(const std::string& only_url = "");

  // Refuses commits and replicas from here on. Does not give the lease back.
  void end(const Error& why);

 private:
  const RoleParts& parts_;
  const LeaseState lease_;
  const bool is_promoted_;
  std::atomic<bool> is_over_{false};
  int64_t until_ms_ = 0;
  int64_t exclusive_until_ms_ = 0;
  int64_t alone_until_ms_ = 0;
  int64_t looked_ms_ = 0;
  int64_t without_majority_ms_ = 0;
  std::unique_ptr<RosterKeeper> keeper_;
  std::unique_ptr<Succession> succession_;
};

// What a job answers when its term is over.
Error term_is_over();

}  // namespace litefs
