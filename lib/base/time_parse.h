// A moment as a person writes it:
//
//   2026-12-26                        the start of that day
//   2026-12-26 14:03[:05[.123]]       also with a T for the space
//   2026-12-26T14:03:05Z              any of the above with Z, UTC, +01:00, +0100 or +01 behind the time
//   10m ago, 1h30m ago, 2d ago        whole numbers of w, d, h, m, s and ms; a day is 24 hours
//   now
//
// Without a zone, the time is in the process's local zone. Thread rule: any thread, while none changes the variable TZ.
#pragma once

#include <cstdint>
#include <string>

#include "base/result.h"

namespace litefs {

struct ParsedTime {
  int64_t wall_ms = 0;       // since 1970, never negative
  std::string zone;          // for people: "UTC", "UTC+01:00" or "CET, UTC+01:00". Empty if is_relative
  bool is_local = false;     // the text named no zone, so the local one was taken
  bool is_relative = false;  // the same text means another moment later on
};

// kInvalid: the text is no time, or is a local time that a change of the clocks skips or repeats. A time in the future
// is no error.
Result<ParsedTime> parse_time(const std::string& text, int64_t now_ms);

}  // namespace litefs
