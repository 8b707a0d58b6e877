// The part of decide() for a running node that hears of another node's epoch. That node is the evidence's one peer.
//
// Thread rule: plain functions.
#pragma once

#include "node/authority/decide.h"

namespace litefs {

// Occasion::kAnnouncement. kFollow: that node is the primary. kLead: this one stays it. kRefuse: a third one is later.
Decision decide_about_primary(const Evidence& evidence);

// Occasion::kPromise. kFollow: the node stores the decision's epoch as the leader's, and takes nothing more from an
// earlier primary. kWait: it shows what it has, and promises nothing. kRefuse: it must not be counted at all.
Decision decide_about_candidate(const Evidence& evidence);

}  // namespace litefs
