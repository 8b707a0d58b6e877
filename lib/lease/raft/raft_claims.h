// Nodes whose raft file is another node's: that of a copied, restored or moved data directory
// (node/authority/disk.h).
//
// Such a node, the *claimant*, may have forgotten votes and entries of the member that wrote the file, and that member
// may still run. So it does not vote, promise, acknowledge or stand. It speaks under a new token, and names the file's
// token as its claim. The claim ends in one of three ways:
//
// 1. A leader admits the claimant as a new member (raft_roster.h). If the claimed member is silent the claimant
//    replaces it. These are ordinary changes of membership, so they are safe whether or not that member runs.
// 2. There can be no leader, as half of the voters or more are claimed. When every voter is heard, either itself or by
//    one claimant, the claimants go on as the members. This is unsafe only where the originals of those claimants run,
//    and no node hears them: no protocol can tell that from a move.
// 3. `litefs cluster recover --force`.
//
// Thread rule: one thread at a time.
#pragma once

#include "lease/raft/raft_context.h"

namespace litefs {

class RaftClaims {
 public:
  // For the election timeout and this many rounds the conditions of the second way have to hold.
  static constexpr int64_t kResumeRounds = 3;

  explicit RaftClaims(RaftContext& context) : context_(context), core_(context.core) {}

  // Makes this node a claimant if its file is another node's. Called at the start.
  void begin();
  // Takes a kHere that has come to a claimant.
  void receive_here(const RaftMessage& here);
  // Ends this node's claim in the second way, when that is due.
  void tick();
  // Whether the second way is open to the claimant of `token`, by what this node hears.
  bool may_resume(uint64_t token) const;
  // Whether the leader has listened for long enough to tell if the member that `contact` claims is silent.
  bool is_decided(const RaftContact& contact) const;

 private:
  bool is_heard(uint64_t token) const;
  size_t claimants_of(uint64_t token) const;

  RaftContext& context_;
  RaftCore& core_;
};

}  // namespace litefs
