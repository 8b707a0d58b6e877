#include "node/bucket_follower.h"

#include <utility>

namespace litefs {
namespace {

// Applications wait for the first.
constexpr int64_t kFirstFollowTickMs = 10;
constexpr int64_t kFollowTickMs = 100;

}  // namespace

BucketFollower::BucketFollower(const RoleParts& parts, RoleMachine& machine, RoleRequests& requests)
    : parts_(parts), machine_(machine), requests_(requests), ticker_(parts.threads.loop.timer([this] { tick(); })) {}

void BucketFollower::start() {
  next_ms_ = now_ms() + poll_ms_;
  ticker_->start(0);
}

void BucketFollower::stop() {
  ticker_->stop();
  bucket_.cancel();
}

bool BucketFollower::is_holder_another() const {
  const std::optional<LeasePeer>& holder = machine_.lease_state().holder;
  return holder && holder->node != parts_.node.node();
}

void BucketFollower::tick() {
  const ReplicaRole& replica = *machine_.replica();
  ticker_->start(replica.first_sync().is_ready() ? kFollowTickMs : std::min(kFirstFollowTickMs, poll_ms_));
  Lease& lease = machine_.lease().backend();
  // The primary may have handed off.
  if (std::exchange(was_connected_, replica.connected()) && !replica.connected()) lease.hurry();
  if (machine_.role() != NodeRole::kReplica || replica.connected()) {
    next_ms_ = now_ms() + poll_ms_;
    if (machine_.role() == NodeRole::kPrimary || replica.connected()) has_own_commits_ = false;
    trouble_.clear();
    return;
  }
  look_whether_ready();
  // A request that hangs would keep the role machine's thread from a resumption, or from its answer to one.
  if (lease.silent_ms() > 0 && machine_.outage().expects_resumption()) return;
  const bool has_no_url = is_holder_another() ? machine_.lease_state().holder->url.empty() : !parts_.options.candidate;
  const bool is_first = !has_tried_ && lease.has_been_read() && has_no_url;
  if (is_following_ || (now_ms() < next_ms_ && !is_first)) return;
  is_following_ = has_tried_ = true;
  machine_.post_job([this, began_ms = now_ms(), overwrites_before = overwritten_epoch()] {
    parts_.threads.loop.post([this, began_ms, outcome = follow(overwrites_before)] { followed(outcome, began_ms); });
  });
}

// A primary uploads what it has within moments. What an earlier epoch has left here, and is still not in the backup a
// TTL later, that primary does not have. Where commits wait for replicas, only a primary itself may say so.
Epoch BucketFollower::overwritten_epoch() {
  const Epoch epoch = is_holder_another() ? machine_.lease_state().epoch : Epoch();
  if (std::exchange(holder_epoch_, epoch) != epoch) holder_since_ms_ = now_ms();
  // A dead holder's lease would have been taken by now.
  const bool is_settled = now_ms() - holder_since_ms_ > 2 * parts_.options.lease.coordinator.ttl_ms;
  return is_settled && !is_asking_ && !parts_.options.durability.relies_on_replicas() ? epoch : Epoch();
}

// By a job of the role machine. kCancelled: the node has a better source by now.
Result<std::optional<Epoch>> BucketFollower::follow(Epoch overwrites_before) {
  Error needless(ErrorCode::kCancelled, "the node follows the bucket no longer");
  if (machine_.role() != NodeRole::kReplica) return needless;
  const BucketControl::Uploader uploader = TRY(bucket_.refresh());
  if (uploader.cluster == 0) return Error(ErrorCode::kNotFound, "there is no backup yet");
  if (!parts_.may_join(uploader.cluster)) {
    return Error(ErrorCode::kInvalid, "the backup is of cluster " + hex16(uploader.cluster) +
                                          ", and this node's data of cluster " + hex16(parts_.node.cluster()));
  }
  bool is_paused = false;
  const auto pause = [&]() -> Status {
    if (is_paused) return {};
    parts_.access.run([&] {
      is_paused = machine_.role() == NodeRole::kReplica && !machine_.replica()->connected();
      if (is_paused) machine_.tracker().begin_promise();
    });
    if (!is_paused) return needless;
    parts_.wait_applied(*machine_.replica());
    return parts_.join(uploader.cluster, uploader.epoch, uploader.node);
  };
  Result<std::optional<Epoch>> ahead =
      bucket_.catch_up(parts_.store, {.overwrites_before = std::min(overwrites_before, uploader.epoch),
                                      .shows = true,
                                      .before_change = pause,
                                      .before_repair = [this] { return parts_.note_repair(); }});
  if (is_paused) parts_.access.run([this] { machine_.tracker().end_promise(); });
  return ahead;
}

void BucketFollower::followed(const Result<std::optional<Epoch>>& outcome, int64_t began_ms) {
  is_following_ = false;
  // However long this has taken, the connector gets some time to reach the primary.
  next_ms_ = std::max(began_ms + poll_ms_, now_ms() + poll_ms_ / 2);
  if (!outcome.ok()) {
    const ErrorCode code = outcome.error().code();
    const std::string trouble = "cannot follow the bucket: " + outcome.error().message();
    if (code == ErrorCode::kCancelled || std::exchange(trouble_, trouble) == trouble) return;
    if (code != ErrorCode::kBusy && code != ErrorCode::kNotFound)
      parts_.env.log.warning("cannot follow the bucket").error(outcome.error());
    return;
  }
  if (machine_.role() != NodeRole::kReplica) return;
  if (!std::exchange(has_followed_, true)) parts_.env.log.info("this replica follows the bucket");
  trouble_.clear();
  const std::optional<Epoch>& ahead = outcome.value();
  // A node without peers has got nothing from the primary, so a commit of the present epoch is its own too.
  has_own_commits_ = ahead && (*ahead < machine_.lease_state().epoch || !parts_.options.takes_peers);
  // The new holder has written nothing yet. So the commits of an outage are not lost if they are uploaded now.
  if (machine_.outage().take_overstayed() && has_own_commits_ && parts_.options.lease.promotes_on_write)
    requests_.promote_for_write([](const Status&) {});
  if (!ahead) machine_.tracker().caught_up_with_backup();
  machine_.replica()->had_all_at(began_ms - parts_.options.backup.interval_ms);
  look_whether_ready();
}

// A candidate that finds the lease free is ready when it is the primary.
void BucketFollower::look_whether_ready() {
  if (!has_followed_ || machine_.replica()->first_sync().is_ready() || is_asking_) return;
  if (parts_.options.candidate && !is_holder_another()) return;
  const bool asks = has_own_commits_ && parts_.options.lease.promotes_on_write && parts_.options.candidate;
  if (asks && !std::exchange(has_asked_, true)) {
    is_asking_ = true;
    return requests_.promote_for_write([this](const Status&) { is_asking_ = false; });
  }
  machine_.replica()->become_ready();
}

}  // namespace litefs
