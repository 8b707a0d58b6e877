#include "node/failover/home_return.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "config/primary_alone.h"
#include "node/authority/home.h"
#include "node/failover/roster_keeper.h"

namespace litefs {
namespace {

// A longer time between two looks is a pause of the machine, which shows nothing steady.
constexpr int64_t kHomeLookGapMaxMs = 500;
constexpr int64_t kHomeRequestMaxMs = 20'000;
constexpr int64_t kHomeProbeEveryMs = 1000;

}  // namespace

void HomeReturn::look(ReplicaRole& replica, bool is_fit) {
  const LeaseOptions& options = parts_.options.lease;
  if (!parts_.options.candidate || !is_at_home(options)) return;
  const Roster& roster = lease_.roster();
  const int64_t now_ms = parts_.threads.loop.now_ms();
  steady_ms_ += std::min(now_ms - std::exchange(looked_ms_, now_ms), kHomeLookGapMaxMs);
  if (roster.home.candidates.contains(roster.primary)) requests_ = 0;
  const std::optional<int64_t> delay_ms = home_return_delay_ms(options, roster, requests_);
  const bool is_same_primary = std::exchange(epoch_, roster.epoch) == roster.epoch;
  const bool is_steady =
      delay_ms && is_fit && is_same_primary && now_ms >= unfit_until_ms_ && keeps_up(replica) && takes_requests();
  if (!is_steady || now_ms >= requests_until_ms_) withdraw();
  if (!is_steady || requests_until_ms_ != 0) steady_ms_ = 0;
  if (!is_steady || steady_ms_ < *delay_ms) return;
  parts_.env.log.info("this node is in the home region, and asks for the primary's role").kv("after_ms", *delay_ms);
  steady_ms_ = 0;
  ++requests_;
  lease_.backend().hurry();
  if (replica.connected()) return replica.want_handoff();
  requests_until_ms_ = now_ms + kHomeRequestMaxMs;
  lease_.backend().request(true);
}

void HomeReturn::gave_way() {
  if (!is_at_home(parts_.options.lease)) return;
  const int64_t pause_ms = home_delays_ms(parts_.options.lease, kHomeSettledDelays);
  unfit_until_ms_ = parts_.threads.loop.now_ms() + pause_ms;
  parts_.env.log.info("this node has given way, and does not ask for the role for a while").kv("pause_ms", pause_ms);
}

bool HomeReturn::keeps_up(const ReplicaRole& replica) const {
  const LeaseState& lease = lease_.observed();
  if (!lease.holder || lease.epoch != lease_.roster().epoch || !lease_.backend().trouble().empty()) return false;
  if (replica.connected()) {
    return replica.hears_source() && replica.has_caught_up() &&
           std::ranges::count(preferred_successors(lease_.roster()), parts_.node.node()) != 0;
  }
  // A primary without a port has no followers, and hands off through the bucket.
  const int64_t lag_max_ms = RosterKeeper::kInSyncMs + parts_.options.lease.bucket.poll_ms;
  return parts_.env.bucket && lease.holder->url.empty() && replica.lag_ms().value_or(INT64_MAX) <= lag_max_ms;
}

// The writes of all regions would go to this node's application, which may be starting or in a crash loop.
bool HomeReturn::takes_requests() {
  const Options& options = parts_.options;
  if (!options.proxy.is_wanted() || runs_on_primary_alone(options)) return true;
  if (looked_ms_ - probed_ms_ >= kHomeProbeEveryMs) {
    probed_ms_ = looked_ms_;
    const auto connected = [this](const Result<std::unique_ptr<Stream>>& stream) {
      if (!stream.ok() && target_listens_ != false)
        parts_.env.log.info("the role does not return until the application takes connections").error(stream.error());
      target_listens_ = stream.ok();
    };
    probe_ = parts_.threads.loop.connect_to_application(options.proxy.target.text(), kHomeProbeEveryMs / 2, connected);
  }
  return target_listens_.value_or(false);
}

void HomeReturn::withdraw() {
  if (std::exchange(requests_until_ms_, 0) != 0) lease_.backend().request(false);
}

}  // namespace litefs
