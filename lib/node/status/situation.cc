#include "node/status/situation.h"

#include <algorithm>
#include <array>

namespace litefs {
namespace {

constexpr std::array<const char*, 4> kApplicationStateNames = {"running", "failed", "ended", "stopped"};

}  // namespace

bool Situation::is_outage() const {
  return std::any_of(timeline.begin(), timeline.end(), [this](const TimelineEvent& event) {
    if (!event.lasts || event.severity != Severity::kOutage) return false;
    const auto node = std::ranges::find(nodes, event.node, &NodeSummary::node);
    return node != nodes.end() && (node == nodes.begin() || node->is_primary);
  });
}

std::vector<const TimelineEvent*> Situation::problems() const {
  std::vector<const TimelineEvent*> found;
  for (const Severity severity : {Severity::kOutage, Severity::kWarning}) {
    for (const TimelineEvent& event : timeline) {
      if (event.lasts && event.severity == severity) found.push_back(&event);
    }
  }
  return found;
}

int64_t Situation::begin_of(const TimelineEvent& problem) const {
  int64_t begin_ms = problem.at_ms;
  for (auto one = timeline.rbegin(); one != timeline.rend(); ++one) {
    if (one->node == problem.node && one->kind == problem.kind && one->at_ms + one->length_ms.value_or(0) == begin_ms)
      begin_ms = one->at_ms;
  }
  return begin_ms;
}

const NodeSummary* Situation::primary() const {
  const auto found = std::ranges::find(nodes, true, &NodeSummary::is_primary);
  return found == nodes.end() ? nullptr : &*found;
}

const TimelineEvent* Situation::last_exit() const {
  const auto found = std::find_if(timeline.rbegin(), timeline.rend(),
                                  [](const TimelineEvent& event) { return event.kind == event_kind::kExit; });
  return found == timeline.rend() ? nullptr : &*found;
}

void remove_arguments_and_output(NodeSummary& node) {
  for (ApplicationStatus& application : node.applications) {
    application.command = application.command.substr(0, application.command.find(' '));
    application.output.clear();
  }
  if (node.standby) node.standby->installation.reset();
}

// An event has the command within its sentence, and in no field of its own.
void remove_arguments_and_output(TimelineEvent& event) {
  event.output.clear();
  if (event.kind == event_kind::kApplication || event.kind == event_kind::kStandby)
    event.what = event.what.substr(0, event.what.find(": "));
  if (event.kind == event_kind::kExit && !event.what.starts_with("the application "))
    event.what = "a command before the application has failed";
}

void write_application(JsonWriter& json, const ApplicationStatus& application) {
  json.begin_object().key("command").value(application.command);
  json.key("state").value(kApplicationStateNames[static_cast<size_t>(application.state)]);
  json.key("pid").value(application.pid).key("since_ms").value(application.since_ms);
  write_output_lines(json.key("restarts").value(application.restarts).key("output"), application.output);
  json.end_object();
}

ApplicationStatus read_application(const Json& json) {
  ApplicationStatus application{.command = read_short_text(json["command"]),
                                .pid = json["pid"].number(),
                                .since_ms = read_milliseconds(json["since_ms"]),
                                .restarts = json["restarts"].number(),
                                .output = read_output_lines(json["output"])};
  for (size_t i = 0; i < kApplicationStateNames.size(); ++i) {
    if (json["state"].text() == kApplicationStateNames[i]) application.state = static_cast<ApplicationStatus::State>(i);
  }
  return application;
}

void write_summary(JsonWriter& json, const NodeSummary& summary) {
  json.begin_object().key("node_id").value(hex16(summary.node.value)).key("hostname").value(summary.hostname);
  json.key("is_primary").value(summary.is_primary).key("applications").begin_array();
  for (const ApplicationStatus& application : summary.applications) write_application(json, application);
  write_standby(json.end_array().key("standby"), summary.standby);
  json.key("proxy");
  if (const std::optional<ProxyStatus>& proxy = summary.proxy) {
    json.begin_object().key("period_ms").value(proxy->period_ms).key("requests").value(proxy->requests);
    json.key("failures").value(proxy->failures).key("server_errors").value(proxy->server_errors);
    json.key("waits").value(proxy->waits).key("waited_ms").value(proxy->waited_ms).end_object();
  } else {
    json.null();
  }
  json.end_object();
}

NodeSummary read_summary(const Json& json) {
  NodeSummary summary{.node = {read_hex_id(json["node_id"])},
                      .hostname = read_short_text(json["hostname"]),
                      .is_primary = json["is_primary"].is_true(),
                      .standby = read_standby(json["standby"])};
  const Json applications = json["applications"], proxy = json["proxy"];
  for (size_t i = 0; i < std::min(applications.size(), NodeSummary::kApplicationsMax); ++i)
    summary.applications.push_back(read_application(applications.at(i)));
  if (!proxy.is_object()) return summary;
  summary.proxy = ProxyStatus{.period_ms = read_milliseconds(proxy["period_ms"]),
                              .requests = proxy["requests"].number(),
                              .failures = proxy["failures"].number(),
                              .server_errors = proxy["server_errors"].number(),
                              .waits = proxy["waits"].number(),
                              .waited_ms = proxy["waited_ms"].number()};
  return summary;
}

void write_situation_keys(JsonWriter& json, const Situation& situation) {
  json.key("outage").value(situation.is_outage()).key("recent_incidents").value(situation.recent_incidents);
  json.key("nodes").begin_array();
  for (const NodeSummary& summary : situation.nodes) write_summary(json, summary);
  json.end_array().key("timeline").begin_array();
  for (const TimelineEvent& event : situation.timeline) write_event(json, event);
  write_regions(json.end_array().key("regions"), situation.places);
}

Situation read_situation(const Json& status) {
  Situation situation{.recent_incidents = status["recent_incidents"].number()};
  for (const Json& item : status["nodes"].items()) situation.nodes.push_back(read_summary(item));
  for (const Json& item : status["timeline"].items()) {
    if (std::optional<TimelineEvent> event = read_event(item)) situation.timeline.push_back(*std::move(event));
  }
  for (const Json& region : status["regions"].items()) {
    for (const Json& item : region["nodes"].items()) situation.places.push_back(read_place(item));
  }
  return situation;
}

}  // namespace litefs
