// What a node tells of an application that runs on the primary alone, so that the others know whether a failover to it
// would work. Thread rule: plain values.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "json/fields.h"

namespace litefs {

enum class GuardStage {
  kAbsent,    // no guard is connected
  kWaiting,   // the application's own command does not run
  kStarting,  // it runs, and has not passed its health URL
  kRunning,   // it runs, and has no health URL
  kHealthy,
};
inline auto names_of(GuardStage /*stage*/) { return std::array{"absent", "waiting", "starting", "running", "healthy"}; }

// What a machine has of the things that the application needs in order to start.
struct Installation {
  static constexpr size_t kPartsMax = 32;
  static constexpr size_t kVariablesMax = 128;

  // A file, or the files of a directory.
  struct Part {
    std::string role{};   // what it is to the application. That is the same on each machine, unlike its path
    std::string name{};   // for people
    uint64_t digest = 0;  // 0: its content is not known
  };

  uint64_t machine = 0;    // the same for nodes that share their ports
  std::string obstacle{};  // why the application cannot start here
  bool is_target_taken = false;
  std::vector<std::string> variables{};  // their names, where a service manager has set them
  std::vector<Part> parts{};
};

void describe(fields::Is<Installation::Part> auto& part, auto field) {
  field("role", part.role);
  field("name", part.name);
  field("digest", part.digest, {.is_hex = true});
}

void describe(fields::Is<Installation> auto& installation, auto field) {
  field("machine", installation.machine, {.is_hex = true});
  field("obstacle", installation.obstacle);
  field("is_target_taken", installation.is_target_taken);
  field("variables", installation.variables, {.items_max = Installation::kVariablesMax});
  field("parts", installation.parts, {.items_max = Installation::kPartsMax});
}

struct StandbyStatus {
  GuardStage stage = GuardStage::kAbsent;
  std::optional<Installation> installation{};  // nothing: it is not known

  // Why the application might not run on this standby as it does on the primary. Empty: no reason is known.
  std::string flaw_beside(const StandbyStatus& primary) const;
};

void describe(fields::Is<StandbyStatus> auto& standby, auto field) {
  field("stage", standby.stage);
  field("installation", standby.installation, {"What its machine has of the application. Only for administrators."});
}

}  // namespace litefs
