#include "base/time_parse.h"

#include <algorithm>
#include <array>
#include <cstdlib>
#include <ctime>
#include <optional>
#include <set>
#include <string_view>
#include <utility>
#include <vector>

namespace litefs {
namespace {

constexpr size_t kTimeTextBytesMax = 64;
constexpr int64_t kSecondsOfDay = int64_t{24} * 3600;

// What is left of a text. Each call takes from its front, or leaves it as it is.
class TimeScanner {
 public:
  explicit TimeScanner(std::string_view text) : rest_(text) {}

  bool is_at_end() const { return rest_.empty(); }
  size_t digits_ahead() const { return std::min(rest_.find_first_not_of("0123456789"), rest_.size()); }

  bool take(std::string_view word) {
    if (!rest_.starts_with(word)) return false;
    rest_.remove_prefix(word.size());
    return true;
  }

  // Takes `count` digits, at most nine.
  bool take_digits(size_t count, int* number) {
    if (count == 0 || count > 9 || digits_ahead() < count) return false;
    *number = 0;
    for (const char digit : rest_.substr(0, count)) *number = *number * 10 + (digit - '0');
    rest_.remove_prefix(count);
    return true;
  }

 private:
  std::string_view rest_;
};

struct WrittenTime {
  std::tm fields = {};
  int milliseconds = 0;
  std::optional<int64_t> offset_s;  // east of UTC
};

Error bad_time(const std::string& text, const std::string& why) {
  return Error(ErrorCode::kInvalid, "\"" + text + "\" " + why);
}

Error not_a_time(const std::string& text) {
  return bad_time(text, R"(is not a time; one is written "2026-12-26 14:03", 2026-12-26T14:03:05Z or "10m ago")");
}

// "+01:00"
std::string utc_offset_text(int64_t offset_s) {
  const int64_t minutes = std::abs(offset_s) / 60;
  return (offset_s < 0 ? "-" : "+") + std::to_string(100 + minutes / 60).substr(1) + ":" +
         std::to_string(100 + minutes % 60).substr(1);
}

std::string utc_zone_text(int64_t offset_s) { return offset_s == 0 ? "UTC" : "UTC" + utc_offset_text(offset_s); }

// The milliseconds of "1h30m".
std::optional<int64_t> scan_time_span(TimeScanner scanner) {
  static constexpr std::array<std::pair<std::string_view, int64_t>, 6> kUnits = {
      {{"ms", 1}, {"s", 1000}, {"m", 60'000}, {"h", 3'600'000}, {"d", 86'400'000}, {"w", 604'800'000}}};
  int64_t total_ms = 0;
  do {
    int number = 0;
    if (!scanner.take_digits(scanner.digits_ahead(), &number)) return std::nullopt;
    const auto unit = std::find_if(kUnits.begin(), kUnits.end(), [&](const auto& u) { return scanner.take(u.first); });
    if (unit == kUnits.end()) return std::nullopt;
    // The text is too short for the sum to overflow.
    total_ms += number * unit->second;
    scanner.take(" ");
  } while (!scanner.is_at_end());
  return total_ms;
}

bool scan_time_zone(TimeScanner& scanner, WrittenTime* time) {
  scanner.take(" ");
  const bool is_utc = scanner.take("Z") || scanner.take("z") || scanner.take("UTC");
  if (is_utc) {
    time->offset_s = 0;
    return true;
  }
  const bool is_west = scanner.take("-");
  int hours = 0;
  int minutes = 0;
  if (!(is_west || scanner.take("+")) || !scanner.take_digits(2, &hours)) return false;
  if ((scanner.take(":") || !scanner.is_at_end()) && !scanner.take_digits(2, &minutes)) return false;
  time->offset_s = int64_t{hours * 60 + minutes} * (is_west ? -60 : 60);
  return hours < 24 && minutes < 60;
}

bool scan_time_of_day(TimeScanner& scanner, WrittenTime* time) {
  std::tm& fields = time->fields;
  if (!scanner.take_digits(2, &fields.tm_hour) || !scanner.take(":") || !scanner.take_digits(2, &fields.tm_min)) {
    return false;
  }
  if (!scanner.take(":")) return true;
  if (!scanner.take_digits(2, &fields.tm_sec)) return false;
  if (!scanner.take(".")) return true;
  size_t digits = scanner.digits_ahead();
  if (!scanner.take_digits(digits, &time->milliseconds)) return false;
  for (; digits < 3; ++digits) time->milliseconds *= 10;
  for (; digits > 3; --digits) time->milliseconds /= 10;
  return true;
}

std::optional<WrittenTime> scan_written_time(TimeScanner scanner) {
  WrittenTime time;
  std::tm& fields = time.fields;
  if (!scanner.take_digits(4, &fields.tm_year) || !scanner.take("-") || !scanner.take_digits(2, &fields.tm_mon) ||
      !scanner.take("-") || !scanner.take_digits(2, &fields.tm_mday)) {
    return std::nullopt;
  }
  fields.tm_year -= 1900;
  fields.tm_mon -= 1;
  if (scanner.is_at_end()) return time;
  if (!(scanner.take(" ") || scanner.take("T") || scanner.take("t"))) return std::nullopt;
  if (!scan_time_of_day(scanner, &time)) return std::nullopt;
  if (!scanner.is_at_end() && !scan_time_zone(scanner, &time)) return std::nullopt;
  if (!scanner.is_at_end()) return std::nullopt;
  return time;
}

// The seconds since 1970 if the fields were UTC. Nothing: the calendar has no such day, or the day no such time.
std::optional<int64_t> seconds_as_utc(const std::tm& fields) {
  std::tm normal = fields;
  const int64_t seconds = timegm(&normal);
  const bool is_real = normal.tm_mon == fields.tm_mon && normal.tm_mday == fields.tm_mday &&
                       normal.tm_hour == fields.tm_hour && normal.tm_min == fields.tm_min;
  return is_real ? std::optional(seconds) : std::nullopt;
}

std::tm local_fields_at(int64_t seconds) {
  const std::time_t moment = seconds;
  std::tm fields = {};
  localtime_r(&moment, &fields);
  return fields;
}

// mktime() would guess where the clocks are changed. So this tries each offset that the zone has around that day.
Result<ParsedTime> in_local_zone(const std::string& text, int64_t as_utc_s) {
  tzset();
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

Result<ParsedTime> parse_any_time(const std::string& text, int64_t now_ms) {
  if (text == "now") return ParsedTime{.wall_ms = now_ms, .zone = "", .is_relative = true};
  if (text.ends_with(" ago")) {
    const std::optional<int64_t> span_ms = scan_time_span(TimeScanner({text.data(), text.size() - 4}));
    if (!span_ms) return not_a_time(text);
    return ParsedTime{.wall_ms = now_ms - *span_ms, .zone = "", .is_relative = true};
  }
  const std::optional<WrittenTime> written = scan_written_time(TimeScanner(text));
  if (!written) return not_a_time(text);
  const std::optional<int64_t> as_utc_s = seconds_as_utc(written->fields);
  if (!as_utc_s) return bad_time(text, "names a day or a time of day that does not exist");
  ParsedTime time;
  if (written->offset_s) {
    time.wall_ms = (*as_utc_s - *written->offset_s) * 1000;
    time.zone = utc_zone_text(*written->offset_s);
  } else {
    time = TRY(in_local_zone(text, *as_utc_s));
  }
  time.wall_ms += written->milliseconds;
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
