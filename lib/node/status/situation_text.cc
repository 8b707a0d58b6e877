#include "node/status/situation_text.h"

#include <algorithm>
#include <set>

#include "base/text_table.h"
#include "base/time_text.h"
#include "base/unit_text.h"

namespace litefs {
namespace {

constexpr size_t kRunningOutputLines = 5;
// An older event is listed without its remedy and its output.
constexpr int64_t kExplainedForMs = 24 * 3'600'000;

// Another node's clock may be ahead of this one.
std::string time_since(int64_t then_ms, int64_t now_ms) {
  return duration_text(std::max<int64_t>(0, now_ms - then_ms));
}

std::string number_of(uint64_t count, const char* noun) {
  return std::to_string(count) + " " + noun + (count == 1 ? "" : "s");
}

std::string quoted_output(const std::vector<std::string>& lines, size_t lines_max) {
  std::string out;
  for (size_t i = lines.size() - std::min(lines.size(), lines_max); i < lines.size(); ++i)
    out += "    | " + printable(lines[i]) + "\n";
  return out;
}

// Indexes into the timeline.
std::set<size_t> choose_events(const std::vector<TimelineEvent>& events, size_t events_max, int64_t now_ms) {
  std::set<size_t> chosen;
  for (size_t i = events.size(); i-- > 0 && chosen.size() < events_max / 4 * 3;) {
    if (events[i].severity != Severity::kRoutine && now_ms - events[i].at_ms < kExplainedForMs) chosen.insert(i);
  }
  for (size_t i = events.size(); i-- > 0 && chosen.size() < events_max;) chosen.insert(i);
  return chosen;
}

std::string standbys_text(const Situation& situation) {
  const NodeSummary* const primary = situation.primary();
  std::string out;
  for (const NodeSummary& node : situation.nodes) {
    if (!primary || !primary->standby || node.is_primary || !node.standby) continue;
    const std::string flaw = node.standby->flaw_beside(*primary->standby);
    const bool is_compared = node.standby->installation && primary->standby->installation;
    out += "standby " + printable(node.hostname) + ": " +
           (!flaw.empty() ? printable(flaw)
            : is_compared ? "has what the application needs to start"
                          : "its guard waits; the application's files are not compared") +
           "\n";
  }
  return out;
}

// "2026-12-25 09:30:00"
std::string event_time_text(int64_t at_ms) { return rfc3339_text(at_ms).substr(0, 19).replace(10, 1, " "); }

}  // namespace

std::string problems_text(const Situation& situation, int64_t now_ms) {
  std::string out;
  for (const TimelineEvent* problem : situation.problems()) {
    out += "PROBLEM on " + printable(problem->hostname) + ", for " + time_since(situation.begin_of(*problem), now_ms) +
           ": " + printable(problem->what) + "\n  -> " + printable(problem->remedy) + "\n";
  }
  if (!out.empty() || situation.recent_incidents == 0) return out;
  return "No problem now, but " + number_of(situation.recent_incidents, "incident") +
         " in the last hour: see the timeline below.\n";
}

std::string application_sentence(const NodeSummary& node, const ApplicationStatus& application, int64_t now_ms) {
  const std::string time = time_since(application.since_ms, now_ms);
  std::string state;
  switch (application.state) {
    case ApplicationStatus::State::kRunning:
      state = "running for " + time + ", pid " + std::to_string(application.pid);
      break;
    case ApplicationStatus::State::kFailed: state = "failed " + time + " ago"; break;
    case ApplicationStatus::State::kEnded: state = "ended " + time + " ago"; break;
    case ApplicationStatus::State::kStopped: state = "stopped " + time + " ago"; break;
  }
  return "on " + node.hostname + ": " + state + ", " + number_of(application.restarts, "restart") + ": " +
         application.command;
}

std::string proxy_sentence(const ProxyStatus& proxy) {
  if (proxy.requests + proxy.failures + proxy.server_errors + proxy.waits == 0) return "no request in the last minute";
  const uint64_t tenths = proxy.requests * 10'000 / static_cast<uint64_t>(std::max<int64_t>(proxy.period_ms, 1000));
  std::string out = number_of(proxy.requests, "request") + " in the last minute (" + std::to_string(tenths / 10) + "." +
                    std::to_string(tenths % 10) + "/s), " + std::to_string(proxy.failures) + " failed in the proxy, " +
                    std::to_string(proxy.server_errors) + " answered with 5xx, " + std::to_string(proxy.waits) +
                    " waited";
  if (proxy.waits != 0) out += " " + duration_text(static_cast<int64_t>(proxy.waited_ms / proxy.waits)) + " on average";
  return out;
}

std::string applications_text(const Situation& situation, int64_t now_ms) {
  std::string out;
  for (const NodeSummary& node : situation.nodes) {
    for (const ApplicationStatus& application : node.applications) {
      if (application.state == ApplicationStatus::State::kStopped && !node.is_primary) continue;
      out += "application " + printable(application_sentence(node, application, now_ms)) + "\n";
      if (application.state == ApplicationStatus::State::kRunning)
        out += quoted_output(application.output, kRunningOutputLines);
    }
  }
  out += standbys_text(situation);
  if (const TimelineEvent* exit = situation.last_exit()) {
    const int64_t at_ms = exit->at_ms + exit->length_ms.value_or(0);
    out += "last exit, on " + printable(exit->hostname) + " " + time_since(at_ms, now_ms) +
           " ago: " + printable(exit->what) + "\n";
    if (situation.nodes.empty() || now_ms - at_ms < kExplainedForMs) out += quoted_output(exit->output, SIZE_MAX);
  }
  for (const NodeSummary& node : situation.nodes) {
    if (node.proxy) out += "proxy on " + printable(node.hostname) + ": " + proxy_sentence(*node.proxy) + "\n";
  }
  return out;
}

std::string timeline_text(const Situation& situation, size_t events_max, int64_t now_ms) {
  const std::vector<TimelineEvent>& events = situation.timeline;
  if (events.empty()) return "";
  const std::set<size_t> chosen = choose_events(events, events_max, now_ms);
  Table table({"TIMELINE (UTC)", "AGO", "ON", "LENGTH", "EVENT"});
  std::set<std::string> remedies = {""};
  for (const size_t index : chosen) {
    const TimelineEvent& event = events[index];
    const std::string length = event.lasts ? "ongoing" : event.length_ms ? duration_text(*event.length_ms) : "-";
    table.row({event_time_text(event.at_ms), time_since(event.at_ms, now_ms), printable(event.hostname), length,
               printable(event.what) + (event.count > 1 ? " (" + number_of(event.count, "time") + ")" : "")});
    const bool is_explained = events_max > kLastEventsMax || (!event.lasts && now_ms - event.at_ms < kExplainedForMs);
    if (is_explained && remedies.insert(event.remedy).second)
      table.row({"", "", "", "", "-> " + printable(event.remedy)});
  }
  if (chosen.size() == events.size()) return table.text();
  return table.text() + "'litefs status -timeline' shows all " + number_of(events.size(), "event") + "\n";
}

}  // namespace litefs
