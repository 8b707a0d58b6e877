#include "base/time_scan.h"

#include <algorithm>
#include <array>
#include <span>
#include <utility>

namespace litefs {
namespace {

constexpr size_t kTimeDigitsMax = 9;
constexpr int64_t kBillion = 1'000'000'000;
constexpr std::array<std::string_view, 12> kMonthNames = {"JANUARY",   "FEBRUARY", "MARCH",    "APRIL",
                                                          "MAY",       "JUNE",     "JULY",     "AUGUST",
                                                          "SEPTEMBER", "OCTOBER",  "NOVEMBER", "DECEMBER"};
constexpr std::array<std::string_view, 7> kWeekdayNames = {"SUNDAY",   "MONDAY", "TUESDAY", "WEDNESDAY",
                                                           "THURSDAY", "FRIDAY", "SATURDAY"};

// In capitals, with one blank between words and none at the ends.
std::string normal_time_text(std::string_view text) {
  std::string normal;
  for (const char c : text) {
    if (c != ' ' && c != '\t' && c != '\r' && c != '\n') {
      normal += c >= 'a' && c <= 'z' ? static_cast<char>(c - 'a' + 'A') : c;
    } else if (!normal.empty() && normal.back() != ' ') {
      normal += ' ';
    }
  }
  if (normal.ends_with(' ')) normal.pop_back();
  return normal;
}

// What is left of a text. Each call takes from its front, or leaves it as it is.
class TimeScanner {
 public:
  explicit TimeScanner(std::string_view text) : rest_(text) {}

  bool is_at_end() const { return rest_.empty(); }
  size_t digits_ahead() const { return std::min(rest_.find_first_not_of("0123456789"), rest_.size()); }
  std::string_view behind_digits() const { return rest_.substr(digits_ahead()); }

  bool take(std::string_view word) {
    if (!rest_.starts_with(word)) return false;
    rest_.remove_prefix(word.size());
    return true;
  }

  bool take_one_of(std::string_view signs) {
    return !rest_.empty() && signs.contains(rest_[0]) && take(rest_.substr(0, 1));
  }

  void skip_gap() { rest_.remove_prefix(std::min(rest_.find_first_not_of(" ,"), rest_.size())); }

  std::string_view take_letters() {
    const std::string_view word = rest_.substr(0, rest_.find_first_not_of("ABCDEFGHIJKLMNOPQRSTUVWXYZ"));
    take(word);
    return word;
  }

  template <class Number>
  bool take_digits(size_t count, Number* number) {
    if (count == 0 || digits_ahead() < count) return false;
    *number = 0;
    for (const char digit : rest_.substr(0, count)) *number = *number * 10 + (digit - '0');
    rest_.remove_prefix(count);
    return true;
  }

  template <class Number>
  bool take_number(size_t digits_max, Number* number) {
    return digits_ahead() <= digits_max && take_digits(digits_ahead(), number);
  }

  // One of `points` and its digits, in billionths. 0 if there is none.
  int64_t take_fraction(std::string_view points) {
    TimeScanner ahead = *this;
    if (!ahead.take_one_of(points)) return 0;
    size_t digits = ahead.digits_ahead();
    int64_t fraction = 0;
    if (ahead.take_number(kTimeDigitsMax, &fraction)) *this = ahead;
    for (; digits < kTimeDigitsMax; ++digits) fraction *= 10;
    return fraction;
  }

 private:
  std::string_view rest_;
};

std::optional<int> index_of_time_name(std::span<const std::string_view> names, std::string_view word) {
  const auto name = std::find_if(names.begin(), names.end(), [&](std::string_view n) { return n.starts_with(word); });
  if (word.size() < 3 || name == names.end()) return std::nullopt;
  return static_cast<int>(name - names.begin());
}

// 0: the word is no unit. Months and years are none, as their lengths vary.
int64_t time_unit_ms(std::string_view word) {
  static constexpr std::array<std::pair<std::string_view, int64_t>, 6> kUnits = {{{" MS MSEC MILLISECOND ", 1},
                                                                                  {" S SEC SECOND ", 1000},
                                                                                  {" M MIN MINUTE ", 60'000},
                                                                                  {" H HR HOUR ", 3'600'000},
                                                                                  {" D DAY ", 86'400'000},
                                                                                  {" W WK WEEK ", 604'800'000}}};
  if (word.size() > 2 && word.ends_with('S')) word.remove_suffix(1);
  const std::string framed = std::string(" ").append(word).append(" ");
  for (const auto& [names, unit_ms] : kUnits) {
    if (names.contains(framed)) return unit_ms;
  }
  return 0;
}

// The parts may come in any order, and each only once.
class WrittenTimeReader {
 public:
  explicit WrittenTimeReader(std::string_view text) : in_(text) {}

  std::optional<WrittenTime> read() {
    for (; !in_.is_at_end(); in_.skip_gap()) {
      if (!read_part()) return std::nullopt;
    }
    const bool has_date = time_.year && time_.month && time_.day && !has_day_word_;
    const bool is_recent = has_clock_ && !time_.year && !time_.month && !time_.day && !time_.weekday;
    return has_date || is_recent ? std::optional(time_) : std::nullopt;
  }

 private:
  static bool set_once(std::optional<int>& field, int value) { return !std::exchange(field, value).has_value(); }

  bool read_part() {
    if (in_.take("+")) return read_offset(1);
    if (in_.take("-")) return read_offset(-1);
    const size_t digits = in_.digits_ahead();
    if (digits == 0) return read_word(in_.take_letters());
    if (digits >= 8) return read_compact_date();
    TimeScanner next(in_.behind_digits());
    if (next.take_one_of("-/.") && next.digits_ahead() != 0) return read_numeric_date();
    next = TimeScanner(in_.behind_digits());
    next.take(" ");
    if (digits <= 2 && (next.take(":") || next.take("AM") || next.take("PM"))) return read_clock();
    return time_.year && time_.day ? read_compact_clock() : read_day_or_year();
  }

  bool set_date(int year, int month, int day) {
    if (!has_clock_) in_.take("_");
    return set_once(time_.year, year) && set_once(time_.month, month) && set_once(time_.day, day);
  }

  bool read_compact_date() {
    int year = 0, month = 0, day = 0;
    if (!in_.take_digits(4, &year) || !in_.take_digits(2, &month) || !in_.take_digits(2, &day)) return false;
    const bool goes_on = in_.digits_ahead() != 0 || in_.take("-");
    return set_date(year, month, day) && (!goes_on || read_compact_clock());
  }

  bool read_numeric_date() {
    const bool is_year_first = in_.digits_ahead() == 4;
    const std::string_view sign = in_.behind_digits().substr(0, 1);
    int first = 0, second = 0, third = 0;
    if (!in_.take_number(4, &first) || !in_.take(sign) || !in_.take_number(2, &second) || !in_.take(sign)) return false;
    if (is_year_first) return in_.take_number(2, &third) && set_date(first, second, third);
    if (in_.digits_ahead() != 4 || !in_.take_digits(4, &third)) return false;
    time_.may_be_swapped = first != second && first <= 12 && second <= 12;
    return set_date(third, std::min(first, second), std::max(first, second));
  }

  // Beside a month's name: "27-Dec-2026", "December 27th, 2026", "27/Dec/2026:08:19:30".
  bool read_day_or_year() {
    const bool is_year = in_.digits_ahead() == 4;
    int number = 0;
    if (!in_.take_number(is_year ? 4 : 2, &number)) return false;
    if (!(in_.take("ST") || in_.take("ND") || in_.take("RD") || in_.take("TH"))) in_.take_one_of("-/.:");
    return set_once(is_year ? time_.year : time_.day, number);
  }

  bool read_seconds() {
    if (in_.digits_ahead() != 2 || !in_.take_digits(2, &time_.second)) return false;
    time_.millisecond = static_cast<int>(in_.take_fraction(".,") * 1000 / kBillion);
    return true;
  }

  bool read_compact_clock() {
    if (std::exchange(has_clock_, true)) return false;
    return in_.take_digits(2, &time_.hour) && in_.take_digits(2, &time_.minute) &&
           (in_.digits_ahead() == 0 || read_seconds());
  }

  bool read_clock() {
    if (std::exchange(has_clock_, true) || !in_.take_number(2, &time_.hour)) return false;
    if (in_.take(":") && (in_.digits_ahead() != 2 || !in_.take_digits(2, &time_.minute))) return false;
    if (in_.take(":") && !read_seconds()) return false;
    TimeScanner ahead = in_;
    ahead.take(" ");
    const std::string_view half = ahead.take_letters();
    if (half != "AM" && half != "PM") return true;
    in_ = ahead;
    if (time_.hour < 1 || time_.hour > 12) return false;
    time_.hour = time_.hour % 12 + (half == "PM" ? 12 : 0);
    return true;
  }

  bool read_offset(int sign) {
    // "CET+1" could mean the zone, or an hour later.
    const bool is_from_utc = time_.zone_name.empty() || time_.zone_name == "UTC" || time_.zone_name == "GMT";
    if (!has_clock_ || time_.offset_s || !is_from_utc) return false;
    const bool is_compact = in_.digits_ahead() == 4;
    int hours = 0, minutes = 0;
    if (!(is_compact ? in_.take_digits(2, &hours) : in_.take_number(2, &hours))) return false;
    if ((is_compact || in_.take(":")) && !in_.take_digits(2, &minutes)) return false;
    time_.offset_s = int64_t{hours * 60 + minutes} * 60 * sign;
    return hours < 24 && minutes < 60;
  }

  bool read_word(std::string_view word) {
    if (word == "T" && in_.digits_ahead() == 2 && in_.behind_digits().find_first_of("+-Z") == 0) return read_clock();
    if (word == "T" || word == "AT") return !has_clock_ && !in_.is_at_end();
    if (word == "TODAY" || word == "YESTERDAY") {
      time_.days_ago = word == "TODAY" ? 0 : 1;
      return !std::exchange(has_day_word_, true);
    }
    if (const std::optional<int> month = index_of_time_name(kMonthNames, word)) {
      in_.take_one_of("-/.");
      return set_once(time_.month, *month + 1);
    }
    if (const std::optional<int> day = index_of_time_name(kWeekdayNames, word)) return set_once(time_.weekday, *day);
    // "14:03 -1 hour" has no zone.
    const bool is_zone = word == "Z" || word == "UT" || (word.size() >= 3 && word.size() <= 5);
    const bool may_follow_offset = word.ends_with('T') || word == "UTC";
    if (!is_zone || (time_.offset_s && !may_follow_offset) || !time_.zone_name.empty()) return false;
    time_.zone_name = word;
    return true;
  }

  TimeScanner in_;
  WrittenTime time_;
  bool has_clock_ = false;
  bool has_day_word_ = false;
};

}  // namespace

std::optional<WrittenTime> scan_written_time(std::string_view text) {
  std::string normal = normal_time_text(text);
  // JavaScript and Java name the zone in brackets, behind its offset.
  const size_t bracket = normal.find_first_of("([");
  const bool has_remark = bracket != std::string::npos && (normal.ends_with(')') || normal.ends_with(']'));
  if (has_remark) normal.erase(bracket);
  std::optional<WrittenTime> time = WrittenTimeReader(normal).read();
  if (time && has_remark && !time->offset_s && time->zone_name.empty()) return std::nullopt;
  return time;
}

std::optional<int64_t> scan_time_ago(std::string_view text) {
  std::string normal = normal_time_text(text);
  if (normal == "NOW") return 0;
  const bool says_ago = normal.ends_with(" AGO");
  if (says_ago) normal.resize(normal.size() - 4);
  TimeScanner in(normal);
  if (says_ago == (in.take("NOW - ") || in.take("NOW-") || in.take("-"))) return std::nullopt;
  int64_t total_ms = 0;
  do {
    int64_t number = 1;
    if (!in.take("A ") && !in.take("AN ") && !in.take_number(kTimeDigitsMax, &number)) return std::nullopt;
    const int64_t fraction = in.take_fraction(".");
    in.take(" ");
    const std::string_view unit = in.take_letters();
    const int64_t unit_ms = time_unit_ms(unit);
    const bool may_be_month = unit == "M" && text.contains('M');
    if (unit_ms == 0 || may_be_month || total_ms > INT64_MAX / 2) return std::nullopt;
    total_ms += number * unit_ms + fraction * unit_ms / kBillion;
    in.skip_gap();
    in.take("AND ");
  } while (!in.is_at_end());
  return total_ms;
}

std::optional<int64_t> scan_unix_time(std::string_view text) {
  constexpr size_t kSecondsDigits = 10, kMillisecondsDigits = 13;
  const std::string normal = normal_time_text(text);
  TimeScanner in(normal);
  const bool is_marked = in.take("@");
  const size_t digits = in.digits_ahead();
  // 2026122708 could be a date with its hour.
  const bool is_seconds = is_marked ? digits <= kSecondsDigits : digits == kSecondsDigits && !normal.starts_with("20");
  int64_t number = 0;
  const bool is_finer = is_marked && (digits == kMillisecondsDigits + 3 || digits == kMillisecondsDigits + 6);
  if (!is_seconds && !is_finer && digits != kMillisecondsDigits) return std::nullopt;
  if (!in.take_digits(std::min(digits, kMillisecondsDigits), &number)) return std::nullopt;
  if (is_finer) return in.behind_digits().empty() ? std::optional(number) : std::nullopt;
  if (is_seconds) number = number * 1000 + in.take_fraction(".,") * 1000 / kBillion;
  return in.is_at_end() ? std::optional(number) : std::nullopt;
}

}  // namespace litefs
