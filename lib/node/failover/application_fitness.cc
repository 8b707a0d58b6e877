#include "node/failover/application_fitness.h"

#include <algorithm>
#include <utility>

namespace litefs {
namespace {

// A longer time between two looks is a pause of the machine, and does not count against the application.
constexpr int64_t kFitnessLookGapMaxMs = 500;
// A primary reports a crash loop more often than this.
constexpr int64_t kCalmMinMs = 90'000;

}  // namespace

bool ApplicationFitness::look(bool is_primary) {
  const int64_t before_ms = std::exchange(now_ms_, parts_.threads.loop.now_ms());
  const bool is_hung = fails_health_url(is_primary, std::min(now_ms_ - before_ms, kFitnessLookGapMaxMs));
  const bool has_failed = is_primary && (standby_.take_failing() || is_hung);
  if (has_failed) needs_restart_ = is_hung;
  forget_old_rounds(has_failed);
  return has_failed;
}

// True once for each timeout that passes without a good answer.
bool ApplicationFitness::fails_health_url(bool is_primary, int64_t elapsed_ms) {
  if (options_.health_path.empty()) return false;
  if (standby_.is_guarded() && !standby_.is_serving()) {
    probe_.cancel();
    if (is_primary || standby_.is_suspended()) return false;
    is_unhealthy_ = false;
    unanswered_ms_ = 0;
    return false;
  }
  // An application that keeps ending before its first answer gets no new time.
  if (std::exchange(starts_, standby_.starts()) != starts_ && std::exchange(has_answered_, false)) unanswered_ms_ = 0;
  if (probe_.poll()) {
    if (is_unhealthy_.exchange(false)) parts_.env.log.info("the application passes its health check again");
    has_answered_ = true;
    unanswered_ms_ = 0;
    return false;
  }
  unanswered_ms_ += elapsed_ms;
  if (unanswered_ms_ < (has_answered_ ? options_.health_timeout_ms : options_.start_timeout_ms)) return false;
  parts_.env.log.warning("the application fails its health check")
      .kv("for_ms", std::exchange(unanswered_ms_, 0))
      .kv("last", probe_.outcome());
  is_unhealthy_ = true;
  return true;
}

// A primary whose application fails would have said so, or passed the role on, within this time.
void ApplicationFitness::forget_old_rounds(bool has_failed) {
  if (std::exchange(epoch_, parts_.node.epoch()) != epoch_ || has_failed) calm_since_ms_ = now_ms_;
  const int64_t health_ms = options_.health_path.empty() ? 0 : options_.start_timeout_ms + options_.health_timeout_ms;
  if (now_ms_ - calm_since_ms_ < kCalmMinMs + health_ms) return;
  handed_to_.clear();
  next_round_ms_.reset();
  round_pauses_.reset();
}

bool ApplicationFitness::take_handoff(const std::string& successor) {
  if (successor.empty() || waits_for_next_round(successor)) {
    restart_if_unhealthy();
    return false;
  }
  parts_.env.log.warning("the application keeps failing, so this primary hands off");
  return true;
}

// If the successor is another one than before, the role has come back for another reason, such as that node's death.
bool ApplicationFitness::waits_for_next_round(const std::string& successor) {
  if (successor != handed_to_) return false;
  if (!next_round_ms_) {
    const int64_t pause_ms = round_pauses_.next().count();
    next_round_ms_ = now_ms_ + pause_ms;
    parts_.env.log.error("the application has failed on every node, so this one stays the primary for a while")
        .kv("pause_ms", pause_ms);
  }
  return now_ms_ < *next_round_ms_;
}

void ApplicationFitness::end_handoff(const std::string& successor, bool has_passed) {
  if (!has_passed) return restart_if_unhealthy();
  handed_to_ = successor;
  next_round_ms_.reset();
}

void ApplicationFitness::restart_if_unhealthy() {
  if (!std::exchange(needs_restart_, false) || !standby_.is_serving()) return;
  parts_.env.log.warning("the application is restarted, as no other node takes over");
  standby_.restart();
}

bool ApplicationFitness::is_in_doubt() const {
  return !options_.health_path.empty() && !standby_.is_guarded() && (!has_answered_ || is_unhealthy_);
}

std::optional<GuardStage> ApplicationFitness::stage() const {
  if (!standby_.is_guarded()) return std::nullopt;
  if (!standby_.is_serving()) return standby_.has_guards() ? GuardStage::kWaiting : GuardStage::kAbsent;
  if (options_.health_path.empty()) return GuardStage::kRunning;
  return has_answered_ && starts_ == standby_.starts() && !is_unhealthy_ ? GuardStage::kHealthy : GuardStage::kStarting;
}

ApplicationState ApplicationFitness::state() const {
  // In this order, so that an abandoned suspension does not look like one that was resumed.
  return {.is_suspended = standby_.is_suspended(),
          .streak = standby_.streak(),
          .stops = standby_.stops(),
          .is_held = standby_.is_held(),
          .is_unhealthy = is_unhealthy_};
}

}  // namespace litefs
