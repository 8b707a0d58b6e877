// Frees a node of its promises before their end, when nobody relies on them any more. Without this, each restart of a
// leader or of a whole cluster would cost the election timeout.
//
// A node without a leader asks with each kHello. Another node *waives* the promises if it does not lead, and no
// deadline that it was told is still to come. Any lease that it gets later rests on later promises. The question is a
// number that is drawn after the last promise, so a late answer does not count.
//
// If the last promise went to the holder of the lease, that node's waiver is enough. Otherwise, as after a restart,
// every voter must waive. They must also agree on who the voters are, or a voter that this node does not know may lead.
//
// Thread rule: one thread at a time.
#pragma once

#include "lease/raft/raft_context.h"

namespace litefs {

class RaftWaivers {
 public:
  // A guard has ended its application this long after its node's death (tools/daemon/guard.h).
  static constexpr int64_t kEarlierRunEndsMs = 200;

  explicit RaftWaivers(RaftContext& context) : context_(context), waivers_(context.waivers) {}

  // For a kHello; 0: this node is free already.
  uint64_t question();
  // Completes a kHere, of a node that does not lead.
  void answer(uint64_t question, RaftMessage& here) const;
  // Takes a kHere, and answers whether it has ended this node's promises.
  bool receive(const RaftMessage& here);

 private:
  uint64_t hash_of_voters() const;

  RaftContext& context_;
  RaftContext::Waivers& waivers_;
};

}  // namespace litefs
