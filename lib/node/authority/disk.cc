#include "node/authority/disk.h"

#include <algorithm>

#include "node/authority/lineage.h"

namespace litefs {
namespace {

// Whom a static node follows whose files are a copy from a replica, and tell of a promotion: the promoted node may
// still be the primary. Empty: the files or the configuration decide, as at any start.
std::string primary_of_copy(const Options& options, const NotedPlace& last) {
  Options replica = options;
  replica.candidate = false;
  if (options.lease.elects() || !last.is_copy || last.configured != configured_role(replica)) return "";
  // That node does not know its own URL. It tells the configured primary, which tells the others.
  if (last.promoted == kSelf) return configured_primary(replica);
  return options.candidate && last.promoted != configured_primary(replica) ? last.promoted : "";
}

}  // namespace

std::string configured_role(const Options& options) {
  return std::string(options.candidate ? "primary@" : "replica@") + options.primary.text();
}

std::string configured_primary(const Options& options) {
  return options.candidate ? "" : "http://" + options.primary.text();
}

Decision decide_about_disk(const Evidence& evidence) {
  const Options& options = evidence.options;
  const NotedPlace& last = evidence.disk.last;
  const wire::Welcome& self = *evidence.self.answer;
  const bool may_have_moved = !evidence.self.url.empty() && !(last.is_same_file && last.boot == evidence.disk.boot);
  const auto has_own_id = [&](const Witness& peer) { return peer.answer && peer.answer->node == self.node; };
  Decision decision;
  if (!options.lease.elects() && last.configured == configured_role(options)) decision.promoted = last.promoted;
  if (const std::string primary = primary_of_copy(options, last); !primary.empty()) {
    decision.promoted = primary;
    decision.reason = "its data directory is a copy that tells of a promotion, so it starts as a replica";
  } else if (last.is_copy) {
    decision.reason = "its data directory is a copy, or has been restored";
  } else if (self.cluster_id != 0 && evidence.disk.meta == Presence::kAbsent) {
    decision.reason = "its data directory has lost the folder meta";
  } else if (may_have_moved && !last.url.empty() && last.url != evidence.self.url) {
    decision.reason = "its data directory has last run at " + last.url;
  } else if (may_have_moved && !evidence.has_asked) {
    decision.verb = Decision::Verb::kWait;
    return decision;
  } else if (const auto twin = std::ranges::find_if(evidence.peers, has_own_id); twin != evidence.peers.end()) {
    decision.reason = "a node with its id runs at " + twin->url;
  }
  // A node that moves again before it has become a voter still stands for the same one.
  if (!decision.reason.empty()) decision.stands_for = voter_behind(self.node, evidence.lease.roster);
  return decision;
}

}  // namespace litefs
