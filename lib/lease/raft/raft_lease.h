// The lease that the nodes decide on among themselves, by raft. Its holder is the raft leader, and so a voter.
//
// This module joins RaftNode, which decides everything, to the loop, to RaftLinks, and to a thread for RaftFile.
// Thread rule: as lease.h says. The destructor waits for a write that is under way.
#pragma once

#include "config/lease_options.h"
#include "lease/lease.h"

namespace litefs {

inline constexpr int64_t kRaftElectionTimeoutMsMin = 50;
inline constexpr int64_t kRaftElectionTimeoutMsMax = 10'000;

// Reads DATA/raft, so call it before the loop runs. kCorrupt: that file is damaged; kInvalid: an option is wrong.
Result<std::unique_ptr<Lease>> raft_lease(const LeaseEnvironment& environment, const LeaseOptions& options);

}  // namespace litefs
