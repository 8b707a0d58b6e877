#include "base/time_parse.h"

#include <array>
#include <cstdlib>
#include <ctime>
#include <optional>
#include <set>
#include <string_view>
#include <utility>
#include <vector>

#include "base/time_scan.h"

namespace litefs {
namespace {

constexpr size_t kTimeTextBytesMax = 100;
constexpr int64_t kSecondsOfDay = int64_t{24} * 3600;

// Minutes east of UTC. CST, IST and BST are missing, as each names several zones.
constexpr std::array<std::pair<std::string_view, int>, 25> kZoneOffsets = {
    {{"Z", 0},      {"UT", 0},     {"UTC", 0},    {"GMT", 0},    {"WET", 0},    {"WEST", 60},  {"CET", 60},
     {"CEST", 120}, {"EET", 120},  {"EEST", 180}, {"MSK", 180},  {"HKT", 480},  {"JST", 540},  {"KST", 540},
     {"AEST", 600}, {"AEDT", 660}, {"NZST", 720}, {"NZDT", 780}, {"EDT", -240}, {"EST", -300}, {"CDT", -300},
     {"MDT", -360}, {"MST", -420}, {"PDT", -420}, {"PST", -480}}};

Error bad_time(const std::string& text, const std::string& why) {
  return Error(ErrorCode::kInvalid, "\"" + text + "\" " + why);
}

Error not_a_time(const std::string& text) {
  // The C library knows a region's rules only by the variable TZ, which a process with threads cannot change.
  const size_t blank = text.rfind(' ');
  const std::string last = blank == std::string::npos ? "" : text.substr(blank + 1);
  const bool is_region = last.contains('/') && last[0] >= 'A' && last[0] <= 'Z';
  if (is_region && scan_written_time(text.substr(0, blank))) {
    return bad_time(text, "names its zone by a region; write the offset, as +01:00, or leave the zone out and set TZ");
  }
  return bad_time(text, R"(is not a time; one is written "2026-12-26 14:03", 2026-12-26T14:03:05Z or "10m ago")");
}

// "+01:00"
std::string utc_offset_text(int64_t offset_s) {
  const int64_t minutes = std::abs(offset_s) / 60;
  return (offset_s < 0 ? "-" : "+") + std::to_string(100 + minutes / 60).substr(1) + ":" +
         std::to_string(100 + minutes % 60).substr(1);
}

std::string utc_zone_text(int64_t offset_s) { return offset_s == 0 ? "UTC" : "UTC" + utc_offset_text(offset_s); }

// The seconds since 1970 if the time were UTC.
Result<int64_t> seconds_as_utc(const std::string& text, const WrittenTime& time) {
  std::tm fields = {};
  fields.tm_year = time.year.value_or(1970) - 1900;
  fields.tm_mon = time.month.value_or(1) - 1;
  fields.tm_mday = time.day.value_or(1);
  fields.tm_hour = time.hour;
  fields.tm_min = time.minute;
  fields.tm_sec = time.second;
  std::tm normal = fields;
  const int64_t seconds = timegm(&normal);
  const bool is_real = normal.tm_mon == fields.tm_mon && normal.tm_mday == fields.tm_mday &&
                       normal.tm_hour == fields.tm_hour && normal.tm_min == fields.tm_min;
  if (!is_real) return bad_time(text, "names a day or a time of day that does not exist");
  if (time.may_be_swapped) return bad_time(text, "may begin with the day or with the month; write YEAR-MONTH-DAY");
  if (time.weekday && time.weekday != normal.tm_wday) return bad_time(text, "has the wrong weekday for its date");
  return seconds;
}

std::tm local_fields_at(int64_t seconds) {
  const std::time_t moment = seconds;
  std::tm fields = {};
  localtime_r(&moment, &fields);
  return fields;
}

// mktime() would guess where the clocks are changed. So this tries each offset that the zone has around that day.
Result<ParsedTime> in_local_zone(const std::string& text, int64_t as_utc_s) {
  std::set<int64_t> offsets_s;
  for (const int64_t days : {-1, 0, 1}) offsets_s.insert(local_fields_at(as_utc_s + days * kSecondsOfDay).tm_gmtoff);
  std::vector<int64_t> fitting_s;
  for (const int64_t offset_s : offsets_s) {
    if (local_fields_at(as_utc_s - offset_s).tm_gmtoff == offset_s) fitting_s.push_back(offset_s);
  }
  if (fitting_s.empty()) {
    return bad_time(text, "does not exist in the local time zone, since the clocks were put forward then");
  }
  if (fitting_s.size() > 1) {
    return bad_time(text, "comes twice in the local time zone, since the clocks were put back then; add " +
                              utc_offset_text(fitting_s.back()) + " for the first time, or " +
                              utc_offset_text(fitting_s.front()) + " for the second");
  }
  const int64_t seconds = as_utc_s - fitting_s.front();
  const char* const known_as = local_fields_at(seconds).tm_zone;
  const std::string name = known_as ? known_as : "";
  const std::string offset = utc_zone_text(fitting_s.front());
  // A zone without a name has its offset for one.
  const bool has_name = !name.empty() && name != offset && name[0] != '+' && name[0] != '-';
  return ParsedTime{.wall_ms = seconds * 1000, .zone = has_name ? name + ", " + offset : offset, .is_local = true};
}

// A name that the local zone has around that day means that zone, as in the output of date(1).
Result<int64_t> offset_of_zone(const std::string& text, const std::string& name, int64_t around_s) {
  for (const int64_t days : {0, -1, 1}) {
    const std::tm local = local_fields_at(around_s + days * kSecondsOfDay);
    // With TZ=UTC+3 a zone that is not UTC has that name.
    if (local.tm_zone && name == local.tm_zone && name != "UTC" && name != "GMT") return int64_t{local.tm_gmtoff};
  }
  for (const auto& [known, minutes] : kZoneOffsets) {
    if (known == name) return int64_t{minutes} * 60;
  }
  return bad_time(text, "has the unknown or ambiguous time zone " + name + "; write its offset, as +01:00");
}

Result<ParsedTime> moment_of(const std::string& text, const WrittenTime& written, int64_t now_s) {
  int64_t as_utc_s = TRY(seconds_as_utc(text, written));
  // A subscription parses such a time for each transaction, and need not look at the zone's file.
  std::optional<int64_t> offset_s = written.zone_name == "Z" ? written.offset_s.value_or(0) : written.offset_s;
  if (!offset_s) tzset();
  if (!offset_s && !written.zone_name.empty()) {
    offset_s = TRY(offset_of_zone(text, written.zone_name, written.year ? as_utc_s : now_s));
  }
  if (!written.year) {
    const int64_t today = (now_s + offset_s.value_or(local_fields_at(now_s).tm_gmtoff)) / kSecondsOfDay;
    as_utc_s += (today - written.days_ago) * kSecondsOfDay;
  }
  if (!offset_s) return in_local_zone(text, as_utc_s);
  return ParsedTime{.wall_ms = (as_utc_s - *offset_s) * 1000, .zone = utc_zone_text(*offset_s)};
}

Result<ParsedTime> parse_any_time(const std::string& text, int64_t now_ms) {
  if (const std::optional<int64_t> ago_ms = scan_time_ago(text)) {
    return ParsedTime{.wall_ms = now_ms - *ago_ms, .zone = "", .is_relative = true};
  }
  if (const std::optional<int64_t> wall_ms = scan_unix_time(text))
    return ParsedTime{.wall_ms = *wall_ms, .zone = "UTC"};
  const std::optional<WrittenTime> written = scan_written_time(text);
  if (!written) return not_a_time(text);
  ParsedTime time = TRY(moment_of(text, *written, now_ms / 1000));
  time.wall_ms += written->millisecond;
  return time;
}

}  // namespace

Result<ParsedTime> parse_time(const std::string& text, int64_t now_ms) {
  if (text.size() > kTimeTextBytesMax) return not_a_time(text.substr(0, kTimeTextBytesMax) + "...");
  ParsedTime time = TRY(parse_any_time(text, now_ms));
  if (time.wall_ms < 0) return bad_time(text, "is before 1970");
  return time;
}

}  // namespace litefs
