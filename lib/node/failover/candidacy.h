// What a node does between getting the lease and taking writes, so that it has every transaction (candidacy.cc). It
// gathers evidence and acts; node/authority/decide.h decides.
//
// It lives for one attempt. Thread rule: the role machine's thread.
#pragma once

#include "node/authority/decide.h"
#include "node/cluster/other_nodes.h"
#include "node/core/bucket_control.h"
#include "node/failover/fetcher.h"
#include "node/failover/role_parts.h"

namespace litefs {

class Candidacy {
 public:
  // For how long nodes that are needed are asked.
  static constexpr int64_t kPatienceMs = 3000;
  // For how long a needed node is asked that works on its answer. Its disk may hang.
  static constexpr int64_t kBusyNodeMaxMs = 60'000;

  struct Terms {
    Epoch epoch;
    uint64_t cluster_id = 0;  // 0: no primary has named one
    Roster roster;
    std::string url;            // of this node
    bool is_promoted = false;   // the others are to follow it at that URL; else they know where
    bool is_forced = false;     // goes on with those that answer
    bool was_released = false;  // as LeaseEvidence has it
    Epoch resumable;            // likewise
    std::string trace;          // likewise
    // These are called on the loop's thread.
    std::function<std::vector<std::string>()> others;
    std::function<bool()> is_over;
    // The attempt is about to wait beyond its patience. False: it is to fail instead.
    std::function<bool(const std::string& why)> may_wait;
    std::function<void(const LeaseNote&, LeaseDone)> store_note;
  };

  Candidacy(const RoleParts& parts, ReplicaRole& replica, Terms terms)
      : parts_(parts), replica_(replica), terms_(std::move(terms)) {}

  // Answers the decision to lead, when it is carried out. kCancelled: the lease is gone; kBusy: a higher epoch is
  // needed, which DATA/node has now; else it says why this node cannot be the primary.
  Result<Decision> run();

 private:
  Result<Decision> deliberate(Epoch epoch);
  Status confirm_lease();
  Status act(const Decision& decision);
  Status gather_backup();
  Status read_backup(bool passes_over_damage);
  Result<std::vector<Witness>> ask(Epoch epoch, bool is_first);
  bool waits_for_busy_node(const Decision& decision, int64_t began_ms);
  // The static lease has no other candidate to leave the work to.
  bool insists() const { return terms_.is_forced || !parts_.elects(); }
  int64_t now_ms() const { return parts_.env.clock.monotonic_ns() / 1'000'000; }

  const RoleParts& parts_;
  ReplicaRole& replica_;
  Terms terms_;
  const Fetcher fetcher_{parts_, replica_, terms_.is_over};
  const bool has_lost_note_ = terms_.cluster_id == 0;
  bool has_waited_ = false;
  bool is_node_busy_ = false;  // in the last round
  BackupEvidence backup_;
  BucketControl* bucket_ = parts_.env.bucket;
  std::unique_ptr<BucketControl> own_bucket_;  // where the lease is elsewhere
};

}  // namespace litefs
