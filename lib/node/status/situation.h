// What a node knows of the whole cluster's applications, proxies and incidents. The keys in the status:
//
//   "outage": whether clients are not served, "recent_incidents": how many there were in the last hour,
//   "nodes": [{"node_id", "hostname", "is_primary",
//              "applications": [{"command", "state": "running" | "failed" | "ended" | "stopped", "pid", "since_ms",
//                                "restarts", "output": [lines]}],
//              "proxy": {"period_ms", "requests", "failures", "server_errors", "waits", "waited_ms"} | null,
//              "standby": see standby_status.h}],
//   "timeline": [see timeline_event.h], the oldest first, "regions": see regions.h
//
// "nodes" begins with this node, and has those that it hears from now. Thread rule: plain values.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "node/status/regions.h"
#include "node/status/standby_status.h"
#include "node/status/timeline_event.h"

namespace litefs {

// One command of `exec`, or of `litefs run -if-primary`.
struct ApplicationStatus {
  // kEnded: by itself, with success. kStopped: by litefs.
  enum class State { kRunning, kFailed, kEnded, kStopped };

  std::string command{};
  State state = State::kStopped;
  uint64_t pid = 0;
  int64_t since_ms = 0;   // in this state
  uint64_t restarts = 0;  // starts after a failure or a kill, since the node's start
  std::vector<std::string> output{};
};

// Of about the last minute. A request counts on the node that the client has asked; a failure or a wait where it
// occurs.
struct ProxyStatus {
  int64_t period_ms = 0;
  uint64_t requests = 0;
  uint64_t failures = 0;       // the proxy has answered with an error of its own
  uint64_t server_errors = 0;  // the application or the primary has answered with 5xx
  uint64_t waits = 0;          // for a primary, the application or a position
  uint64_t waited_ms = 0;
};

struct NodeSummary {
  static constexpr size_t kApplicationsMax = 8;

  NodeId node{};
  std::string hostname{};
  bool is_primary = false;
  std::vector<ApplicationStatus> applications{};
  std::optional<ProxyStatus> proxy{};
  std::optional<StandbyStatus> standby{};  // nothing: it has no such application
};

struct Situation {
  static constexpr int64_t kRecentMs = 3'600'000;

  std::vector<NodeSummary> nodes{};
  std::vector<TimelineEvent> timeline{};
  uint64_t recent_incidents = 0;
  std::vector<Placement> places{};  // of all nodes, also beyond those in `nodes`

  // Whether this node or the primary has a problem that keeps clients from being served.
  bool is_outage() const;
  // The events that last, outages first.
  std::vector<const TimelineEvent*> problems() const;
  // When the problem began, of which this event may be a later stage.
  int64_t begin_of(const TimelineEvent& problem) const;
  // Null: this node hears of none.
  const NodeSummary* primary() const;
  // The last time that an application has failed or was killed. Null: the timeline has none.
  const TimelineEvent* last_exit() const;
};

// For those who may not administer, as both can hold secrets.
void remove_arguments_and_output(NodeSummary& node);
void remove_arguments_and_output(TimelineEvent& event);

void write_application(JsonWriter& json, const ApplicationStatus& application);
ApplicationStatus read_application(const Json& json);
void write_summary(JsonWriter& json, const NodeSummary& summary);
NodeSummary read_summary(const Json& json);
// Writes into an object that is begun.
void write_situation_keys(JsonWriter& json, const Situation& situation);
// From a node's status. That of an earlier release gives an empty one.
Situation read_situation(const Json& status);

}  // namespace litefs
