// Thread rule: a pure function.
#pragma once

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

}  // namespace litefs
