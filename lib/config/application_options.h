// The application that the program `litefs` runs and watches: the key `exec`, and the keys below `application`.
// Thread rule: plain values, any thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/result.h"
#include "config/key_parsers.h"
#include "env/net/address.h"

namespace litefs {

// When a command that has ended is started again.
enum class ExecRestart {
  kNever,
  kOnFailure,
  kAlways,
  kIfKilled,  // only after SIGKILL; no key sets it
};

// The default stop-timeout of a command that runs on the primary alone. A handoff waits for so long.
inline constexpr int64_t kPrimaryStopTimeoutMs = 10'000;

struct ExecCommand {
  std::vector<std::string> argv;  // at least one
  bool if_candidate = false;      // skipped on a node with lease.candidate false
  bool if_primary = false;        // runs while the node is the primary. Such commands are the last ones
  ExecRestart restart = ExecRestart::kNever;
  int64_t restart_delay_ms = 1000;    // the first pause; it doubles while the command keeps ending soon
  int64_t stop_timeout_ms = 300'000;  // from the signal to stop until the command is killed
};

// How the node watches its application (node/failover/application_fitness.h, standby_server.h).
struct ApplicationOptions {
  static constexpr size_t kComparedMax = 16;

  // With the standbys (tools/daemon/installation_survey.h). Nothing: the node finds the paths itself.
  std::optional<std::vector<std::string>> compared{};
  HostPort health_address{};
  bool has_health_host = true;         // else the URL is only a path
  std::string health_path{};           // with its query; empty: there is no health URL
  int64_t health_timeout_ms = 30'000;  // without a good answer, until the application counts as failed
  int64_t start_timeout_ms = 300'000;  // the same before its first good answer
  int64_t deploy_timeout_ms = 60'000;  // the same in a handoff that can be taken back. A given start-timeout sets it
  int64_t freeze_timeout_ms = 30'000;  // from the lease's end until a frozen application is killed; 0: it is not frozen
};

namespace parser {
Status commands(const KeyValue& value, std::vector<ExecCommand>& exec);
Status health_url(const KeyValue& value, ApplicationOptions& application);
Status compared_paths(const KeyValue& value, std::optional<std::vector<std::string>>& compared);
}  // namespace parser

void add_exec_key(auto& keys, std::vector<ExecCommand>& exec) {
  keys.add("exec", exec, parser::commands,
           "The application to run: a command, or a list of commands that run in order.")
      .in_litefs();
}

void add_application_keys(auto& keys, ApplicationOptions& application) {
  constexpr parser::Duration kTimeout{.min_ms = 1000, .error = "is under 1s"};
  keys.add("application.health-url", application, parser::health_url,
           "An `http://` URL of this node's application, or a path at `proxy.target`. The node asks it every second. A "
           "status from 200 to 399 is a good answer.");
  keys.add("application.health-timeout", application.health_timeout_ms, kTimeout,
           "How long the application may go without a good answer before it counts as failing.");
  keys.add("application.start-timeout", application.start_timeout_ms, kTimeout,
           "How long the application may take for its first good answer. Unless it is set, `litefs handoff` allows a "
           "minute.");
  keys.add("application.compare", application.compared, parser::compared_paths,
           "The files and directories that must be the same on each standby. `none` compares nothing.")
      .derived_default("its program, the files that its arguments name, and its source files");
  keys.add("application.freeze-timeout", application.freeze_timeout_ms, parser::Duration{},
           "How long after the lease's end an application with `if-primary` may stay frozen. With `0` it is killed at "
           "once.");
}

// Completes a health URL that is only a path, and checks the URL against the proxy's keys.
void finish_application_keys(ValueReader& reader, Options& options);

}  // namespace litefs
