#include "node/status/situation.h"

#include <algorithm>

namespace litefs {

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

NodeSummary read_summary(const Json& json) {
  auto summary = fields::read<NodeSummary>(json, kShortTexts);
  // A stage that a later release has added must not read as "absent", which would raise a warning.
  if (!fields::enum_named<GuardStage>(json["standby"]["stage"].text())) summary.standby.reset();
  return summary;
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
