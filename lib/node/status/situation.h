// What a node knows of the whole cluster's applications, proxies and incidents. Thread rule: plain values.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "json/fields.h"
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

inline auto names_of(ApplicationStatus::State /*state*/) { return std::array{"running", "failed", "ended", "stopped"}; }

void describe(fields::Is<ApplicationStatus> auto& application, auto field) {
  field("command", application.command);
  field("state", application.state);
  field("pid", application.pid);
  field("since_ms", application.since_ms);
  field("restarts", application.restarts);
  field("output", application.output, kOutputLines);
}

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

void describe(fields::Is<ProxyStatus> auto& proxy, auto field) {
  field("period_ms", proxy.period_ms);
  field("requests", proxy.requests);
  field("failures", proxy.failures);
  field("server_errors", proxy.server_errors);
  field("waits", proxy.waits);
  field("waited_ms", proxy.waited_ms);
}

struct NodeSummary {
  static constexpr size_t kApplicationsMax = 8;

  NodeId node{};
  std::string hostname{};
  bool is_primary = false;
  std::vector<ApplicationStatus> applications{};
  std::optional<ProxyStatus> proxy{};
  std::optional<StandbyStatus> standby{};  // nothing: it has no such application
};

void describe(fields::Is<NodeSummary> auto& summary, auto field) {
  field("node_id", summary.node);
  field("hostname", summary.hostname);
  field("is_primary", summary.is_primary);
  field("applications", summary.applications,
        {.help = "The commands that litefs runs.", .items_max = NodeSummary::kApplicationsMax});
  field("standby", summary.standby, {"Of a candidate whose application runs on the primary alone."});
  field("proxy", summary.proxy, {"Of about the last minute."});
}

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

// These keys stand directly in the status.
void describe(fields::Is<Situation> auto& situation, auto field) {
  field("outage", situation.is_outage(), {"Whether clients are not served."});
  field("recent_incidents", situation.recent_incidents, {"How many there were in the last hour."});
  field("nodes", situation.nodes, {"This node, and then those that it hears from."});
  field("timeline", situation.timeline,
        {"The events of all nodes, the oldest first. An event that lasts is a present problem."});
  field("regions", group_by_region(situation.places),
        {"The nodes that are connected, directly or through a relay. The primary's region comes first."});
}

// For those who may not administer, as both can hold secrets.
void remove_arguments_and_output(NodeSummary& node);
void remove_arguments_and_output(TimelineEvent& event);

// Texts and lists are cut to their limits.
NodeSummary read_summary(const Json& json);
// From a node's status.
Situation read_situation(const Json& status);

}  // namespace litefs
