// RoleMachine: what other nodes say. These are called from within sessions.
#include "node/failover/role_machine.h"

namespace litefs {

// By that node's HELLO, in which only a promoted one names its URL. Two promotions at the same moment have epochs that
// lie close together.
bool RoleMachine::told_of_primary(const NodeIdentity& primary) {
  if (held_ && !elects()) {
    const bool is_later = std::pair(primary.epoch, primary.node) > std::pair(held_->epoch, parts_.node.node());
    if (is_promoted_ && !primary.url.empty() && is_later) replaced_by(primary);
    // When it was told last it may have been a replica still.
    if (succession_ && !is_later) succession_->tell_again();
  }
  return heard_of_primary(primary);
}

bool RoleMachine::heard_of_primary(const NodeIdentity& primary) {
  if (role_ == NodeRole::kStarting) return true;  // it says so again
  if (held_) {
    // Not by a static one that was only started with the wrong configuration for a while.
    const bool is_newer =
        elects() ? primary.epoch > held_->epoch : wire::was_promoted_since(primary.epoch, held_->epoch);
    if (is_newer) replaced_by(primary);
    return true;
  }
  const Epoch known = parts_.node.epoch();
  if (primary.epoch < known) return false;
  announced_ = std::max(announced_, primary.epoch);
  parts_.access.notify();
  if (primary.epoch == known && replica_->connected()) return true;
  if (primary.url.empty()) {
    follow_known();
  } else {
    replaced_by(primary);
  }
  return true;
}

// That node is the primary, or about to be, in place of whichever was.
void RoleMachine::replaced_by(const NodeIdentity& primary) {
  const std::string url = primary.url.empty() ? settings_.configured_primary : primary.url;
  if (static_ && !url.empty() && std::exchange(noted_primary_, url) != url) static_->note_holder(url, primary.epoch);
  follow({primary.node, primary.hostname, url}, primary.epoch);
  step_down(
      Error(ErrorCode::kReadOnly, "the node '" + primary.hostname + "' (" + url +
                                      ") has been made the primary. What this one alone has is kept ('litefs lost')"),
      0);
}

void RoleMachine::promise(const NodeIdentity& candidate, std::function<void(const Status&)> done) {
  const EpochsSeen own = parts_.node.epochs();
  const bool is_taken = candidate.epoch == own.seen && own.seen_of != NodeId() && own.seen_of != candidate.node;
  const bool is_newest = candidate.epoch >= own.seen && !is_taken && (!held_ || candidate.epoch > held_->epoch);
  const bool promises = candidate.epoch.value != 0 && candidate.cluster_id != 0 && is_newest &&
                        candidate.node != parts_.node.node() && parts_.may_join(candidate.cluster_id);
  if (role_ == NodeRole::kStarting)
    return loop_.post([done] { done(Error(ErrorCode::kBusy, "the node is starting")); });
  if (!promises) return loop_.post([done] { done({}); });
  ++promises_;
  replica_->leave();
  if (held_ || !candidate.url.empty()) replaced_by(candidate);
  jobs_.post([=, this] {
    const Status stored = parts_.join(candidate.cluster_id, candidate.epoch, candidate.node);
    parts_.wait_applied(*replica_);
    loop_.post([=, this] {
      // It has dropped databases whose commits it had acknowledged.
      const bool misleads = !parts_.options.filter.takes_all() && roster_.is_voter(parts_.node.node());
      done(misleads ? Error(ErrorCode::kInvalid, "this voter does not take all databases") : stored);
      --promises_;
      follow_known();
    });
  });
}

Result<NodeIdentity> RoleMachine::feeds_as(const NodeIdentity& replica) {
  NodeIdentity as = parts_.primary.identity();
  const std::string node = "node '" + as.hostname + "' ";
  if (replica.kind == wire::kKindFetch) {
    const EpochsSeen own = parts_.node.epochs();
    if (own.seen != replica.epoch || own.seen_of != replica.node) {
      return Error(ErrorCode::kInvalid, node + "has promised another epoch");
    }
    as.epoch = replica.epoch;
    return as;
  }
  if (!parts_.options.filter.takes_all() && parts_.options.filter != replica.filter) {
    return Error(ErrorCode::kInvalid,
                 node + "has some databases only: it feeds replicas with the same lease.databases");
  }
  if (role_ != NodeRole::kReplica || !replica_->has_caught_up()) {
    const std::string& source = parts_.options.source_url;
    if (source.empty() || (replica_ && replica_->connected())) {
      return Error(ErrorCode::kBusy, node + "has not caught up with a primary");
    }
    return Error(ErrorCode::kInvalid, node + "is not fed by its own source, " + source +
                                          "; replication.source must lead to the primary, and not round in a loop");
  }
  const wire::Welcome primary = *replica_->primary();
  return NodeIdentity{primary.cluster_id, primary.node, primary.epoch, primary.hostname, primary.url};
}

void RoleMachine::followers_changed() {
  if (keeper_) keeper_->look();
  parts_.access.notify();
}

void RoleMachine::acknowledged(const std::string& name, TxId to_sync) {
  if (to_sync.value != 0) parts_.server.want_sync(name, to_sync);
  if (is_handing_off_) parts_.access.notify();
}

void RoleMachine::handoff_wanted(NodeId replica) {
  if (keeps_lease_)
    return loop_.post([=, this] { parts_.server.tell(replica, {wire::Handoff::Step::kRefused, kHandoffLater}); });
  hand_off(hex16(replica.value), [this, replica](const Status& passed) {
    if (passed.ok()) return;
    loop_.post([=, this] { parts_.server.tell(replica, {wire::Handoff::Step::kRefused, passed.error().message()}); });
  });
}

void RoleMachine::higher_epoch_seen(Epoch epoch, NodeId seen_by) {
  if (!held_ || (!elects() && wire::was_promoted_since(epoch, held_->epoch))) return;
  jobs_.post([this, epoch] {
    const Status noted = parts_.join(parts_.node.cluster(), epoch, NodeId());
    if (!noted.ok()) parts_.env.log.error("cannot note the epoch that was seen").error(noted.error());
  });
  if (elects()) return step_down(Error(ErrorCode::kReadOnly, "a replica has seen a higher epoch"), 0);
  // It comes again every few seconds.
  repeats_
      .line(LogLevel::kError,
            "a replica has seen a higher epoch than this primary's; restart this node, whose next epoch is above it; "
            "lease.candidate must be true on one node only",
            hex16(seen_by.value), "epoch " + std::to_string(epoch.value), loop_.now_ms())
      .kv("node", seen_by)
      .kv("epoch", epoch)
      .kv("own", held_->epoch);
}

// Another node may have named the one that has answered.
void RoleMachine::welcomed() {
  const wire::Welcome primary = *replica_->primary();
  const bool is_direct = parts_.options.source_url.empty();
  primary_ = {primary.node, primary.hostname, is_direct ? replica_->connector_status().primary : primary.url};
  primary_epoch_ = primary.epoch;
  trouble_.clear();
  parts_.primary.set_primary_url(primary_.url);
  if (static_ && is_direct && std::exchange(noted_primary_, primary_.url) != primary_.url) {
    static_->note_holder(primary_.url, primary.epoch);
  }
  observe();
}

void RoleMachine::handoff_answered(const wire::Handoff& answer) {
  if (answer.step == wire::Handoff::Step::kRefused) refusal_ = answer.text;
  if (answer.step == wire::Handoff::Step::kGranted && static_) static_->take(primary_epoch_, [](const Status&) {});
  parts_.access.notify();
}

}  // namespace litefs
