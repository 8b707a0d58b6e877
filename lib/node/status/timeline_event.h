// One entry of a cluster's timeline. It has the same JSON in the status, in DATA/timeline and between nodes, so keys
// and kinds are only ever added. Thread rule: plain values.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/types.h"
#include "json/fields.h"
#include "json/json.h"

namespace litefs {

// The kinds that code looks for. The others are only shown.
namespace event_kind {
inline constexpr const char* kStart = "start";
inline constexpr const char* kStop = "stop";
inline constexpr const char* kHandoff = "handoff";
inline constexpr const char* kStepDown = "step-down";
inline constexpr const char* kExit = "exit";
inline constexpr const char* kApplication = "application";
inline constexpr const char* kStandby = "standby";
inline constexpr const char* kUndone = "undone";
inline constexpr const char* kUncovered = "uncovered";
inline constexpr const char* kNodeAway = "node-away";
}  // namespace event_kind

enum class Severity { kRoutine, kWarning, kOutage };
inline auto names_of(Severity /*severity*/) { return std::array{"routine", "warning", "outage"}; }

struct TimelineEvent {
  static constexpr size_t kTextBytesMax = 1000;
  static constexpr size_t kOutputLinesMax = 20;
  static constexpr size_t kOutputLineBytesMax = 200;

  std::string kind{};
  Severity severity = Severity::kWarning;
  std::string what{};                 // with its cause
  std::string remedy{};               // empty: there is nothing to do
  std::vector<std::string> output{};  // the last lines of an application that has ended
  int64_t at_ms = 0;
  std::optional<int64_t> length_ms{};
  bool lasts = false;  // it is a problem that has not ended
  uint64_t count = 1;  // of equal events that this one stands for; its length reaches to the last
  uint64_t id = 0;
  uint64_t revision = 0;  // of two copies with one id, the higher revision counts
  NodeId node{};
  std::string hostname{};
};

// These bound what a peer or a damaged file can make a node hold.
inline constexpr fields::Form kShortTexts{.text_bytes_max = TimelineEvent::kTextBytesMax};
inline constexpr fields::Form kOutputLines{.items_max = TimelineEvent::kOutputLinesMax,
                                           .text_bytes_max = TimelineEvent::kOutputLineBytesMax};

void describe(fields::Is<TimelineEvent> auto& event, auto field) {
  field("id", event.id, {.is_hex = true});
  field("revision", event.revision);
  field("node_id", event.node);
  field("hostname", event.hostname);
  field("kind", event.kind);
  field("severity", event.severity);
  field("at_ms", event.at_ms, {"Since 1970, by the clock of the node that has recorded the event."});
  field("length_ms", event.length_ms);
  field("lasts", event.lasts);
  field("count", event.count);
  field("what", event.what);
  field("remedy", event.remedy);
  field("output", event.output, kOutputLines);
}

// Returns nothing if the JSON is no event.
std::optional<TimelineEvent> read_event(const Json& json);

}  // namespace litefs
