#include "base/time_parse.h"

#include <cstdlib>
#include <ctime>
#include <optional>

#include "base/time_text.h"
#include "test.h"

namespace litefs {
namespace {

constexpr int64_t kParsedAtMs = 1'798'293'785'123;  // 2026-12-26T14:03:05.123Z
// Zones by their rules, so that no zone file is needed.
constexpr const char* kBerlinRules = "CET-1CEST,M3.5.0,M10.5.0/3";
constexpr const char* kNewYorkRules = "EST5EDT,M3.2.0,M11.1.0";

// NOLINTBEGIN(concurrency-mt-unsafe): no other thread runs meanwhile.
class LocalZone {
 public:
  explicit LocalZone(const char* rules) {
    if (const char* before = std::getenv("TZ")) before_ = before;
    setenv("TZ", rules, 1);
  }
  LocalZone(const LocalZone&) = delete;
  LocalZone& operator=(const LocalZone&) = delete;
  ~LocalZone() {
    before_ ? setenv("TZ", before_->c_str(), 1) : unsetenv("TZ");
    tzset();
  }

 private:
  std::optional<std::string> before_;
};
// NOLINTEND(concurrency-mt-unsafe)

// The moment in UTC with the zone that was taken, or the error's message.
std::string time_meant_by(const std::string& text) {
  const Result<ParsedTime> time = parse_time(text, kParsedAtMs);
  if (!time) return time.error().message();
  const ParsedTime& parsed = time.value();
  return rfc3339_text(parsed.wall_ms) + (parsed.is_relative ? " relative" : " ") + (parsed.is_local ? "local " : "") +
         parsed.zone;
}

TEST_CASE("a time with a zone means the same everywhere") {
  const LocalZone zone(kNewYorkRules);
  CHECK(time_meant_by("2026-12-26T14:03:05Z") == "2026-12-26T14:03:05.000Z UTC");
  CHECK(time_meant_by("2026-12-26t14:03:05.5z") == "2026-12-26T14:03:05.500Z UTC");
  CHECK(time_meant_by("2026-12-26 14:03 UTC") == "2026-12-26T14:03:00.000Z UTC");
  CHECK(time_meant_by("2026-12-26T14:03:05.123999999+01:00") == "2026-12-26T13:03:05.123Z UTC+01:00");
  CHECK(time_meant_by("2026-12-26 14:03:05 -0330") == "2026-12-26T17:33:05.000Z UTC-03:30");
  CHECK(time_meant_by("2026-12-26T14+01:00") == "2026-12-26T13:00:00.000Z UTC+01:00");
  CHECK(time_meant_by("@1798293785123999") == "2026-12-26T14:03:05.123Z UTC");
  CHECK(time_meant_by("@1798293785123999999") == "2026-12-26T14:03:05.123Z UTC");
  CHECK(time_meant_by("2026-12-26 14:03 Europe/Berlin").ends_with("set TZ"));
  CHECK(time_meant_by("2028-02-29T00:00+09") == "2028-02-28T15:00:00.000Z UTC+09:00");
  CHECK(parse_time(rfc3339_text(kParsedAtMs), 0).value().wall_ms == kParsedAtMs);
}

TEST_CASE("a time without a zone is local, by the rules of its own day") {
  const LocalZone zone(kBerlinRules);
  CHECK(time_meant_by("2026-12-26 14:03") == "2026-12-26T13:03:00.000Z local CET, UTC+01:00");
  CHECK(time_meant_by("2026-07-01T14:03:05.123") == "2026-07-01T12:03:05.123Z local CEST, UTC+02:00");
  CHECK(time_meant_by("2026-12-26") == "2026-12-25T23:00:00.000Z local CET, UTC+01:00");
  const LocalZone utc("UTC0");
  CHECK(time_meant_by("2026-12-26 14:03") == "2026-12-26T14:03:00.000Z local UTC");
}

TEST_CASE("a local time that the clocks skip or repeat is refused") {
  const LocalZone zone(kBerlinRules);
  CHECK(time_meant_by("2026-03-29 01:59:59.999") == "2026-03-29T00:59:59.999Z local CET, UTC+01:00");
  CHECK(time_meant_by("2026-03-29 02:00").contains("does not exist in the local time zone"));
  CHECK(time_meant_by("2026-03-29 03:00") == "2026-03-29T01:00:00.000Z local CEST, UTC+02:00");
  CHECK(time_meant_by("2026-10-25 02:30").ends_with("add +02:00 for the first time, or +01:00 for the second"));
  CHECK(time_meant_by("2026-10-25 02:30+02:00") == "2026-10-25T00:30:00.000Z UTC+02:00");
  CHECK(time_meant_by("2026-10-25 03:00") == "2026-10-25T02:00:00.000Z local CET, UTC+01:00");
  const LocalZone west(kNewYorkRules);
  CHECK(time_meant_by("2026-11-01 01:30").ends_with("add -04:00 for the first time, or -05:00 for the second"));
}

TEST_CASE("a time can be counted back from now") {
  CHECK(time_meant_by("now") == "2026-12-26T14:03:05.123Z relative");
  CHECK(time_meant_by("10m ago") == "2026-12-26T13:53:05.123Z relative");
  CHECK(time_meant_by("1h30m ago") == "2026-12-26T12:33:05.123Z relative");
  CHECK(time_meant_by("1w 2d ago") == "2026-12-17T14:03:05.123Z relative");
  CHECK(time_meant_by("5s123ms ago") == "2026-12-26T14:03:00.000Z relative");
}

TEST_CASE("a span can be written in words") {
  for (const char* text :
       {"90 minutes ago", "1.5h ago", "1 Hour, 30 mins ago", "an hour and 1800 seconds ago", "-90m", "now-1h30m"}) {
    CAPTURE(text);
    CHECK(time_meant_by(text) == "2026-12-26T12:33:05.123Z relative");
  }
}

TEST_CASE("what other programs print is a time") {
  const LocalZone zone(kBerlinRules);
  for (const char* text : {"Sun Dec 27 08:19:30 UTC 2026",
                           "Sun Dec 27 09:19:30 AM CET 2026\n",
                           "Sun 27 Dec 2026 12:19:30 AM PST",
                           "Sun Dec 27 11:19:30 +03 2026",
                           "Sun, 27 Dec 2026 09:19:30 +0100",
                           "Sun, 27 Dec 2026 08:19:30 GMT",
                           "Sun Dec 27 03:19:30 2026 -0500",
                           "Sun 2026-12-27 09:19:30 CET",
                           "2026-12-27T08:19:30,000123456+00:00",
                           "2026-12-27 09:19:30 +0100 CET",
                           "2026-12-27T09:19:30+01:00[Europe/Berlin]",
                           "Sun Dec 27 2026 09:19:30 GMT+0100 (Central European Standard Time)",
                           "27/Dec/2026:08:19:30 +0000",
                           "December 27th, 2026 at 5:19:30pm JST",
                           "@1798359570",
                           "1798359570.0",
                           "1798359570000",
                           "2026/12/27 09:19:30",
                           "27.12.2026  9:19:30",
                           "12/27/2026, 9:19:30 AM",
                           "20261227T081930Z",
                           "20261227091930",
                           "20261227-091930",
                           "2026-12-27_09:19:30"}) {
    CAPTURE(text);
    CHECK(time_meant_by(text).substr(0, 24) == "2026-12-27T08:19:30.000Z");
  }
  CHECK(time_meant_by("Sun Oct 25 02:30:00 CEST 2026") == "2026-10-25T00:30:00.000Z UTC+02:00");
  CHECK(time_meant_by("2026-1-2 UTC") == "2026-01-02T00:00:00.000Z UTC");
}

TEST_CASE("a time without a date is of today in its zone") {
  const LocalZone zone("NZDT-13");
  CHECK(time_meant_by("2:30") == "2026-12-26T13:30:00.000Z local NZDT, UTC+13:00");
  CHECK(time_meant_by("yesterday 12pm UTC") == "2026-12-25T12:00:00.000Z UTC");
}

TEST_CASE("a time with two meanings is refused") {
  const LocalZone zone("IST-5:30");
  CHECK(time_meant_by("01/02/2026").ends_with("write YEAR-MONTH-DAY"));
  CHECK(time_meant_by("Mon Dec 27 2026").ends_with("wrong weekday for its date"));
  CHECK(time_meant_by("2026-12-26 14:03 CST").ends_with("write its offset, as +01:00"));
  CHECK(time_meant_by("2026-12-26 14:03 IST") == "2026-12-26T08:33:00.000Z UTC+05:30");
}

TEST_CASE("what is no time is refused") {
  for (const char* text : {"",
                           " ago",
                           "10m",
                           "10 ago",
                           "m ago",
                           "-1m ago",
                           "1M ago",
                           "1 month ago",
                           "10y ago",
                           "9999999999d ago",
                           "yesterday",
                           "@",
                           "2026122708",
                           "2026-12",
                           "26-12-26",
                           "Dec 26 14:03",
                           "14:03 -1 hour",
                           "14:03 PM",
                           "14:03 (CET)",
                           "2026-12-26 2026-12-27",
                           "2026-12-26 14",
                           "2026-12-26 14:03:",
                           "2026-12-26 14:03:05.",
                           "2026-12-26 14:03 CET+1",
                           "2026-12-26 14:03+01:",
                           "2026-12-26 14:03+24:00",
                           "2026-12-26 14:03Zx",
                           "2026-12-26 14:03:05.1234567890"}) {
    CAPTURE(text);
    CHECK(time_meant_by(text).contains("is not a time"));
  }
  for (const char* text : {"2026-02-29", "2026-13-01", "2026-00-10", "2026-12-00", "2026-12-26 24:00",
                           "2026-12-26 14:60", "2026-12-26 14:03:60"}) {
    CAPTURE(text);
    CHECK(time_meant_by(text).ends_with("that does not exist"));
  }
  CHECK(time_meant_by("1969-12-31T23:59:59Z").ends_with("is before 1970"));
  CHECK(time_meant_by("999999999w999999999w999999999w999999999w999999999w999999999w ago").ends_with("is before 1970"));
  CHECK(time_meant_by(std::string(100'000, '1')).size() < 200);
}

}  // namespace
}  // namespace litefs
