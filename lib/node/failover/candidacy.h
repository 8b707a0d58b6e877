// What a node does between getting the lease and taking writes, so that it has every transaction (candidacy.cc).
//
// It lives for one attempt. Thread rule: the role machine's thread.
#pragma once

#include "node/cluster/other_nodes.h"
#include "node/failover/role_parts.h"

namespace litefs {

class Candidacy {
 public:
  // For how long nodes that are needed are asked, and a fetch may stand still.
  static constexpr int64_t kPatienceMs = 3000;

  struct Terms {
    Epoch epoch;
    uint64_t cluster_id = 0;  // 0: no primary has named one
    Roster roster;
    std::string url;         // at which the others are to follow this node; empty: they know
    bool is_forced = false;  // goes on with those that answer
    // These two are called on the loop's thread.
    std::function<std::vector<std::string>()> others;
    std::function<bool()> is_over;
  };

  Candidacy(const RoleParts& parts, ReplicaRole& replica, Terms terms)
      : parts_(parts), replica_(replica), terms_(std::move(terms)) {}

  // Answers the roster to go on with. kCancelled: the lease is gone; kBusy: a higher epoch has begun, which DATA/node
  // has now; else it says why this node cannot be the primary.
  Result<Roster> run();

 private:
  Result<uint64_t> find_cluster();
  Status seal_backup(bool passes_over_damage);
  Status catch_up_with_bucket();
  Status ask_until_enough();
  Status check_enough(const Roster& roster) const;
  bool take_stand_ins();
  Result<std::vector<OtherNode>> ask(const wire::Hello& hello);
  Status take_answers(const std::vector<OtherNode>& nodes);
  Status fetch(const std::string& url, const Positions& wanted);
  int64_t now_ms() const { return parts_.env.clock.monotonic_ns() / 1'000'000; }

  const RoleParts& parts_;
  ReplicaRole& replica_;
  Terms terms_;
  std::vector<SurveyAnswer> answers_;
  int round_ = 0;
  bool has_backup_ = false;    // this node has all that the sealed backup has
  bool lacks_backup_ = false;  // the lease's bucket has none, though the cluster has had a primary
};

// What a node says that cannot be of the lease's cluster.
Error other_cluster(uint64_t here, uint64_t there);

}  // namespace litefs
