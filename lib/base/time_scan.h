// The spellings of a time (time_parse.h). This module reads text, and knows neither the calendar nor the local zone.
// Thread rule: any thread.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace litefs {

// The fields as they are written, unchecked.
struct WrittenTime {
  std::optional<int> year, month, day;  // all or none; from 1
  bool may_be_swapped = false;          // the day and the month, as in 01/02/2026
  int days_ago = 0;                     // if there is no date
  std::optional<int> weekday;           // 0 is Sunday
  int hour = 0, minute = 0, second = 0, millisecond = 0;
  std::optional<int64_t> offset_s;  // east of UTC
  std::string zone_name;            // in capitals; it counts only without an offset
};

// Each answers nothing if the text is not of its kind.
std::optional<WrittenTime> scan_written_time(std::string_view text);
// "now", "10 minutes ago", "-1h30m": the milliseconds before now.
std::optional<int64_t> scan_time_ago(std::string_view text);
// "@1798359570": the milliseconds since 1970.
std::optional<int64_t> scan_unix_time(std::string_view text);

}  // namespace litefs
