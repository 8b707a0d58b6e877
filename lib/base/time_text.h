// Thread rule: pure functions.
#pragma once

#include <algorithm>
#include <cstdint>
#include <ctime>
#include <string>

namespace litefs {

// "2026-12-25T09:30:00.250Z", of milliseconds since 1970.
inline std::string rfc3339_text(int64_t wall_ms) {
  const std::time_t seconds = wall_ms / 1000;
  std::tm utc = {};
  char date[32] = "";
  if (gmtime_r(&seconds, &utc)) std::strftime(date, sizeof date, "%Y-%m-%dT%H:%M:%S.", &utc);
  return date + std::to_string(1000 + wall_ms % 1000).substr(1) + "Z";
}

// The same without colons, which some file systems and archivers refuse in a name.
inline std::string time_as_file_name(int64_t wall_ms) {
  std::string text = rfc3339_text(wall_ms);
  std::ranges::replace(text, ':', '-');
  return text;
}

}  // namespace litefs
