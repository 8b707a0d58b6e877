// One entry of a cluster's timeline. It has the same JSON in the status, in DATA/timeline and between nodes:
//
//   {"id", "revision", "node_id", "hostname", "kind", "severity": "routine" | "warning" | "outage", "at_ms",
//    "length_ms": number | null, "lasts", "count", "what", "remedy", "output": [lines]}
//
// "at_ms" counts from 1970, by the clock of the node that has recorded the event. Keys and kinds are only ever added.
// Thread rule: plain values.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/json_writer.h"
#include "base/types.h"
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
const char* severity_name(Severity severity);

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

void write_event(JsonWriter& json, const TimelineEvent& event);
// Nothing: it is no event. Texts are cut to their limits.
std::optional<TimelineEvent> read_event(const Json& json);

// Readers of single values, which bound what a peer or a damaged file says.
std::string read_short_text(const Json& json);
int64_t read_milliseconds(const Json& json);
uint64_t read_hex_id(const Json& json);
std::vector<std::string> read_output_lines(const Json& json);
void write_output_lines(JsonWriter& json, const std::vector<std::string>& lines);

}  // namespace litefs
