// Decides what a primary does about an application that fails: it crashes in a loop, has lost its guard, or fails its
// health URL. The primary hands off to the next candidate. If it cannot, it has a hung application restarted.
//
// If the role comes back and the application still fails, it has failed on every node. The node then keeps the role for
// a pause before it begins another round, and the pause doubles with each round.
//
// Thread rule: the loop's thread, unless a function says otherwise.
#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <optional>
#include <string>

#include "base/backoff.h"
#include "node/failover/health_probe.h"
#include "node/failover/standby_server.h"
#include "node/status/standby_status.h"

namespace litefs {

// What other threads may know of the application.
struct ApplicationState {
  bool is_suspended = false;  // see StandbyServer
  uint64_t streak = 0;        // likewise
  uint64_t stops = 0;         // likewise
  bool is_held = false;       // likewise
  bool is_unhealthy = false;  // it fails its health URL
};

class ApplicationFitness {
 public:
  ApplicationFitness(const RoleParts& parts, StandbyServer& standby) : parts_(parts), standby_(standby) {}

  // Several times a second. True: the application has failed, and the caller is to call take_handoff().
  bool look(bool is_primary);
  // Whether to hand off to `successor`, which is empty if there is none. After true, call end_handoff().
  bool take_handoff(const std::string& successor);
  void end_handoff(const std::string& successor, bool has_passed);
  // On a replica: whether the application has a health URL, should answer there, and has not passed it.
  bool is_in_doubt() const;
  // Nothing: no application runs here on the primary alone.
  std::optional<GuardStage> stage() const;

  // Any thread.
  ApplicationState state() const;

 private:
  static constexpr std::chrono::minutes kRoundPauseMin{2};
  static constexpr std::chrono::minutes kRoundPauseMax{30};

  bool fails_health_url(bool is_primary, int64_t elapsed_ms);
  void forget_old_rounds(bool has_failed);
  bool waits_for_next_round(const std::string& successor);
  void restart_if_unhealthy();

  const RoleParts& parts_;
  StandbyServer& standby_;
  const ApplicationOptions& options_ = parts_.options.application;
  HealthProbe probe_{parts_.threads.loop,
                     {options_.health_address, options_.health_path, options_.health_timeout_ms,
                      options_.has_health_host ? nullptr : parts_.env.proxied_writes}};
  int64_t now_ms_ = 0;  // of the last look

  uint64_t starts_ = 0;
  int64_t unanswered_ms_ = 0;  // for so long the application has run without a good answer
  bool has_answered_ = false;  // since its start
  bool needs_restart_ = false;
  std::atomic<bool> is_unhealthy_{false};

  std::string handed_to_;  // in the last round; empty: there has been none lately
  std::optional<int64_t> next_round_ms_;
  Backoff round_pauses_{kRoundPauseMin, kRoundPauseMax};
  Epoch epoch_;
  int64_t calm_since_ms_ = 0;  // no failure here, and no other primary
};

}  // namespace litefs
