#include "node/failover/application_check.h"

#include <algorithm>
#include <utility>

#include "base/unit_text.h"

namespace litefs {
namespace {

// An application that nothing can ask counts as started when it has run for so long.
constexpr int64_t kRunsForMs = 2000;
// Some servers answer before they load the parts that fail.
constexpr int64_t kSettleMs = 5000;
constexpr int64_t kUsualStatusMaxMs = 3000;
// A successor that tells nothing for so long has no port.
constexpr int64_t kUnheardMaxMs = 10'000;
constexpr int kInternalError = 500;

Error not_started(const std::string& why) { return {ErrorCode::kUnavailable, why}; }

std::string probed_path(const ApplicationOptions& options) {
  return options.has_health_host ? "/" : options.health_path;
}

std::string telling_line(const std::vector<std::string>& output) {
  if (output.empty()) return "";
  const auto names_error = [](const std::string& line) { return line.contains("Error:"); };
  const auto found = std::find_if(output.rbegin(), output.rend(), names_error);
  return ", after the line '" + (found != output.rend() ? *found : output.back()) + "'";
}

}  // namespace

ApplicationCheck::ApplicationCheck(const RoleParts& parts, RoleMachine& machine, std::function<Status()> interruption)
    : parts_(parts), machine_(machine), interruption_(std::move(interruption)) {
  parts_.access.run([this] {
    for (const TimelineEvent& event : machine_.settings().situation().timeline) {
      exits_[event.id] = event.count;
      if (event.lasts) lasting_.insert(event.id);
    }
  });
}

ApplicationCheck::~ApplicationCheck() {
  parts_.access.run([this] { probe_.reset(); });
}

// Answers the last status. Both versions are asked in this way, so that their answers can be compared.
int ApplicationCheck::poll_proxy() {
  const Options& options = parts_.options;
  if (!probe_) {
    const HealthProbe::Target target{reachable_here(options.proxy.listen), probed_path(options.application),
                                     options.application.health_timeout_ms, parts_.env.proxied_writes};
    probe_ = std::make_unique<HealthProbe>(parts_.threads.loop, target);
    probe_->use_visitors_host();
  }
  probe_->poll();
  return probe_->status();
}

bool ApplicationCheck::works_here() {
  const Options& options = parts_.options;
  std::optional<GuardStage> stage;
  parts_.access.run([&] {
    if (!machine_.settings().situation().is_outage()) stage = machine_.guard_stage();
  });
  if (stage < GuardStage::kRunning) return false;
  if (!options.proxy.standby || (stage == GuardStage::kHealthy && options.application.has_health_host)) return true;
  parts_.access.wait(kUsualStatusMaxMs, [this] { return (usual_status_ = poll_proxy()) != 0; });
  parts_.access.run([this] {
    if (probe_) probe_->cancel();  // it keeps its Host
  });
  return true;
}

Status ApplicationCheck::wait_here() {
  node_ = {parts_.node.node(), parts_.options.hostname, ""};
  return wait(0);
}

Status ApplicationCheck::wait_for_successor(bool can_go_back) {
  can_go_back_ = can_go_back;
  parts_.access.run([this] { node_ = machine_.tracker().primary(); });
  return wait(kSettleMs);
}

std::string ApplicationCheck::undone_changes() {
  std::string found;
  parts_.access.run([&] {
    for (const TimelineEvent& event : machine_.settings().situation().timeline) {
      if (event.kind == event_kind::kUndone && event.node == node_.node && lasting_.contains(event.id))
        found = event.what;
    }
  });
  return found;
}

Status ApplicationCheck::wait(int64_t settle_ms) {
  std::optional<Status> verdict;
  parts_.access.wait(parts_.options.application.start_timeout_ms, [&] {
    verdict = look(settle_ms);
    if (const Status goes_on = interruption_(); !verdict && !goes_on.ok()) verdict = goes_on;
    return verdict.has_value();
  });
  if (!verdict && times_.answered_ms) return {};
  return verdict.value_or(too_late(parts_.options.application.start_timeout_ms));
}

Error ApplicationCheck::too_late(int64_t limit_ms) const {
  return not_started(lack_ + " after " + duration_text(limit_ms) +
                     "; to allow a longer start, set application.start-timeout on all nodes");
}

bool ApplicationCheck::has_lasted(bool holds, std::optional<int64_t>& since_ms, int64_t time_ms) const {
  const int64_t now_ms = parts_.threads.loop.now_ms();
  since_ms = holds ? std::optional(since_ms.value_or(now_ms)) : std::nullopt;
  return holds && now_ms - *since_ms >= time_ms;
}

std::optional<Status> ApplicationCheck::look(int64_t settle_ms) {
  const Situation situation = machine_.settings().situation();
  for (const TimelineEvent& event : situation.timeline) {
    if (event.kind != event_kind::kExit || event.node != node_.node || exits_[event.id] == event.count) continue;
    return not_started(event.what + telling_line(event.output));
  }
  const bool is_here = node_.node == parts_.node.node(), leads = machine_.role() == NodeRole::kPrimary;
  const LeasePeer& primary = machine_.tracker().primary();
  const bool has_moved = is_here ? machine_.role() == NodeRole::kReplica : leads || primary.node != node_.node;
  // The exit that has caused the move may be on the way.
  if (has_lasted(has_moved, times_.moved_ms, kRunsForMs)) {
    return Error(ErrorCode::kReadOnly,
                 "'" + node_.hostname + "' has lost the role before its application has answered; see 'litefs status'");
  }
  if (has_moved) return std::nullopt;
  if (!times_.answered_ms) {
    const auto told = std::ranges::find(situation.nodes, node_.node, &NodeSummary::node);
    std::optional<Status> verdict = look_at_stage(told != situation.nodes.end() && told->is_primary ? &*told : nullptr);
    if (!verdict || !verdict->ok()) return verdict;
  }
  return has_lasted(true, times_.answered_ms, settle_ms) ? std::optional(Status()) : std::nullopt;
}

std::optional<Status> ApplicationCheck::look_at_stage(const NodeSummary* told) {
  const Options& options = parts_.options;
  const std::optional<GuardStage> stage = told && told->standby ? std::optional(told->standby->stage) : std::nullopt;
  times_.was_heard = times_.was_heard || told;
  // The commands before the last one do not count, as a migration is not to be cut short.
  const int64_t limit_ms = options.application.deploy_timeout_ms;
  if (has_lasted(can_go_back_ && stage >= GuardStage::kStarting, times_.started_ms, limit_ms))
    return too_late(limit_ms);
  lack_ = stage == GuardStage::kStarting ? "it has not passed application.health-url" : "it has not started";
  // Such a proxy would not pass the request to another node.
  const bool keeps_request =
      node_.node != parts_.node.node() && (options.proxy.fly_replay || options.lease.promotes_on_write);
  if (stage == GuardStage::kHealthy && (keeps_request || !has_passed_here())) return Status();
  if (has_lasted(stage == GuardStage::kAbsent, times_.unguarded_ms, kUnheardMaxMs))
    return not_started("its guard does not run");
  const bool may_run =
      told ? !stage || stage >= GuardStage::kRunning : has_lasted(!times_.was_heard, times_.unheard_ms, kUnheardMaxMs);
  if (options.proxy.standby && !keeps_request) return may_run ? look_at_proxy() : std::nullopt;
  return has_lasted(may_run, times_.running_ms, kRunsForMs) ? std::optional(Status()) : std::nullopt;
}

std::optional<Status> ApplicationCheck::look_at_proxy() {
  const ApplicationOptions& options = parts_.options.application;
  const int status = poll_proxy();
  // 502 to 504 are also what the proxy says, and what an application says while it migrates.
  const bool has_answered = status != 0 && (status < 502 || status > 504);
  const bool fails = has_passed_here() ? status >= 400 : status == kInternalError && usual_status_ != kInternalError;
  if (has_answered && !fails) return Status();
  lack_ = "GET " + probed_path(options) + (status == 0 ? " has no answer" : " gives status " + std::to_string(status));
  if (!has_lasted(has_answered, times_.failing_ms, options.health_timeout_ms)) return std::nullopt;
  return not_started(lack_ + "; if that is as it should be, name another page in application.health-url");
}

}  // namespace litefs
