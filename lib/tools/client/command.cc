#include "tools/client/command.h"

#include "base/unit_text.h"

namespace litefs {

std::string CommandContext::report(const std::string& name, uint64_t size_bytes, const std::string& position) {
  transferred.push_back({name, size_bytes, position});
  return name + ": " + size_text(size_bytes) + ", at " + position;
}

Status CommandContext::wait(std::chrono::milliseconds time_max) {
  const auto until = std::chrono::steady_clock::now() + time_max;
  for (;;) {
    Signals::Event event = signals.wait(until);
    if (event.kind == Signals::Event::Kind::kTimedOut) return {};
    if (event.kind != Signals::Event::Kind::kSignal) continue;
    if (!event.stops() && !event.reloads()) continue;
    // Whoever does not want to wait for the end in order sends another.
    signals.release();
    return Error(ErrorCode::kCancelled, "interrupted");
  }
}

}  // namespace litefs
