#include "node/failover/application_check.h"

#include <algorithm>

namespace litefs {
namespace {

// An application that nothing can ask counts as started when it has run for so long.
constexpr int64_t kRunsForMs = 2000;
constexpr int64_t kUsualStatusMaxMs = 1000;
// A successor that tells nothing for so long has no port, or is of a release before 0.4.0.
constexpr int64_t kUnheardMaxMs = 10'000;
constexpr int kInternalError = 500;

Error not_started(const std::string& why) { return {ErrorCode::kUnavailable, why}; }

// 502 to 504 are also what the proxy says, and what an application says while it migrates.
bool is_sign_of_life(int status) { return status != 0 && status != kInternalError && (status < 502 || status > 504); }

HostPort own_proxy(HostPort listen) {
  if (listen.host.empty() || listen.host == "0.0.0.0" || listen.host == "::") listen.host = "127.0.0.1";
  return listen;
}

}  // namespace

ApplicationCheck::ApplicationCheck(const RoleParts& parts, RoleMachine& machine, const std::atomic<bool>& is_cancelled)
    : parts_(parts), machine_(machine), is_cancelled_(is_cancelled) {
  parts_.access.run([this] {
    for (const TimelineEvent& event : machine_.settings().situation().timeline) exits_[event.id] = event.count;
  });
}

ApplicationCheck::~ApplicationCheck() {
  parts_.access.run([this] { probe_.reset(); });
}

bool ApplicationCheck::is_configured() const {
  const Options& options = parts_.options;
  return options.proxy.standby || (!options.exec.empty() && options.exec.back().if_primary);
}

bool ApplicationCheck::works_here() {
  const ProxyOptions& proxy = parts_.options.proxy;
  std::optional<GuardStage> stage;
  parts_.access.run([&] {
    if (!machine_.settings().situation().is_outage()) stage = machine_.guard_stage();
  });
  if (stage != GuardStage::kRunning || !proxy.standby) return stage >= GuardStage::kRunning;
  parts_.access.wait(kUsualStatusMaxMs, [&] {
    if (!probe_)
      probe_ = std::make_unique<HealthProbe>(parts_.threads.loop, HealthProbe::Target{proxy.target, "/", 4000});
    probe_->poll();
    usual_status_ = probe_->status();
    return usual_status_ != 0;
  });
  parts_.access.run([this] { probe_.reset(); });
  return true;
}

Status ApplicationCheck::wait_for_successor() {
  NodeId successor;
  parts_.access.run([&] { successor = machine_.tracker().primary().node; });
  return wait_on(successor);
}

Status ApplicationCheck::wait_on(NodeId node) {
  std::optional<Status> verdict;
  parts_.access.wait(parts_.options.application.start_timeout_ms, [&] {
    verdict = is_cancelled_ ? Error(ErrorCode::kCancelled, "the node stops") : look(node);
    return verdict.has_value();
  });
  return verdict.value_or(not_started(lack_ + " after application.start-timeout"));
}

bool ApplicationCheck::has_lasted(std::optional<int64_t>& since_ms, int64_t time_ms) const {
  const int64_t now_ms = parts_.threads.loop.now_ms();
  since_ms = since_ms.value_or(now_ms);
  return now_ms - *since_ms >= time_ms;
}

std::optional<Status> ApplicationCheck::look(NodeId node) {
  const Situation situation = machine_.settings().situation();
  for (const TimelineEvent& event : situation.timeline) {
    if (event.kind != event_kind::kExit || event.node != node || exits_[event.id] == event.count) continue;
    return not_started(event.what + (event.output.empty() ? "" : ", after the line '" + event.output.back() + "'"));
  }
  const Options& options = parts_.options;
  const bool is_here = node == parts_.node.node();
  const bool has_moved_on = is_here
                                ? machine_.role() == NodeRole::kReplica
                                : machine_.role() == NodeRole::kPrimary || machine_.tracker().primary().node != node;
  if (has_moved_on && has_lasted(unheard_ms_, kRunsForMs)) return not_started("that node has lost the role meanwhile");
  if (has_moved_on) return std::nullopt;  // its exit may be on the way
  const auto told = std::ranges::find(situation.nodes, node, &NodeSummary::node);
  const bool is_heard = told != situation.nodes.end() && told->is_primary;
  const std::optional<GuardStage> stage =
      is_heard && told->standby ? std::optional(told->standby->stage) : std::nullopt;
  lack_ = stage == GuardStage::kStarting ? "it has not passed application.health-url" : "it has not started";
  if (stage == GuardStage::kHealthy) return Status();
  if (stage == GuardStage::kAbsent && has_lasted(failing_ms_, kUnheardMaxMs))
    return not_started("its guard does not run");
  if (stage && stage != GuardStage::kRunning) return std::nullopt;
  if (!is_heard && !has_lasted(unheard_ms_, kUnheardMaxMs)) return std::nullopt;
  // Such a proxy would not pass the request to another node.
  const bool keeps_request = !is_here && (options.proxy.fly_replay || options.lease.promotes_on_write);
  if (options.proxy.standby && !keeps_request) return look_at_proxy();
  return has_lasted(running_ms_, kRunsForMs) ? std::optional(Status()) : std::nullopt;
}

std::optional<Status> ApplicationCheck::look_at_proxy() {
  const Options& options = parts_.options;
  const int64_t timeout_ms = options.application.health_timeout_ms;
  if (!probe_) {
    probe_ = std::make_unique<HealthProbe>(parts_.threads.loop,
                                           HealthProbe::Target{own_proxy(options.proxy.listen), "/", timeout_ms});
  }
  probe_->poll();
  const int status = probe_->status();
  if (is_sign_of_life(status) || (status != 0 && status == usual_status_)) return Status();
  lack_ = status == 0 ? "it has not answered GET /" : "GET / gives status " + std::to_string(status);
  if (status != kInternalError) failing_ms_.reset();
  if (status != kInternalError || !has_lasted(failing_ms_, timeout_ms)) return std::nullopt;
  return not_started(lack_ + "; if that is as it should be, set application.health-url");
}

}  // namespace litefs
