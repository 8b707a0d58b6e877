#include "node/status/timeline_event.h"

namespace litefs {

std::optional<TimelineEvent> read_event(const Json& json) {
  auto event = fields::read<TimelineEvent>(json, kShortTexts);
  if (event.id == 0 || event.kind.empty()) return std::nullopt;
  return event;
}

}  // namespace litefs
