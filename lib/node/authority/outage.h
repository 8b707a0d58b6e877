// Whether a node leads while the bucket that has its lease does not answer. Part of the rule in decide.h.
//
// No new epoch can begin then. So only the last primary goes on, in its own epoch, and only while each other voter says
// that it knows no later one. A successor outranks it, and the backup's seal refuses it.
//
// - With asynchronous commits that is enough. A node that it has never seen may lead meanwhile, and then its own
//   writes become a lost state.
// - Confirmed commits and an application that runs on the primary alone allow no second primary. For those the
//   roster can announce `stays_ms`: a successor then needs the promise of one of its voters, and waits so long after
//   it. So the primary is the only one until `stays_ms` after it has asked.
//
// Thread rule: plain functions.
#pragma once

#include "node/authority/decide.h"

namespace litefs {

// For Occasion::kOutage. The own witness has an epoch if the node is the primary now; else it needs its databases.
// kLead: the node goes on. kWait for kNodes: it would, if the other voters answered. Else it needs the lease.
Decision decide_about_outage(const Evidence& evidence);

// Whether the lease's last epoch was this node's, whose disk has `synced` as its last. `roster` is the lease's, if any.
bool was_last_epoch_own(NodeId node, Epoch synced, NodeId acquired_by, const Roster* roster);

}  // namespace litefs
