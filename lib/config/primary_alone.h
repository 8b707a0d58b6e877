// An application that runs on the primary alone: whether there is one, and what an operator can ask of it.
// Thread rule: any thread.
#pragma once

#include <string>

#include "config/options.h"

namespace litefs {

// Whether `exec` has a command with if-primary.
inline bool has_primary_command(const Options& options) {
  return !options.exec.empty() && options.exec.back().if_primary;
}

// Also if only proxy.standby says so, as `litefs run -if-primary` starts it.
inline bool runs_on_primary_alone(const Options& options) {
  return options.proxy.standby || has_primary_command(options);
}

// The commands of `litefs app`.
inline bool is_app_action(const std::string& word) { return word == "stop" || word == "start" || word == "restart"; }

}  // namespace litefs
