// Reads the lines, words and numbers of a text that litefs or the kernel has written.
//
// It takes the place of a stream, which reads by the application's locale: in French, "1 234" is one number.
// Thread rule: one thread at a time. The text outlives the reader.
#pragma once

#include <algorithm>
#include <ranges>
#include <string>
#include <string_view>
#include <type_traits>

#include "base/text.h"

namespace litefs {

// The parts of `text` between separators, without copies.
inline auto parts_of(std::string_view text, char separator) {
  return text | std::views::split(separator) | std::views::transform([](auto part) { return std::string_view(part); });
}

// A read that fails leaves its target as it was. All later reads fail too, and the reader converts to false.
class Words {
 public:
  explicit Words(std::string_view text) : rest_(text) {}
  explicit operator bool() const { return is_good_; }

  Words& word(std::string& word) {
    if (const std::string_view found = next(); is_good_) word = found;
    return *this;
  }
  template <class Number>
  Words& number(Number& number, int base = 10) {
    std::conditional_t<std::is_same_v<Number, bool>, unsigned, Number> found{};
    is_good_ = read_number(next(), base, found) && is_good_;
    if constexpr (std::is_same_v<Number, bool>) is_good_ = is_good_ && found <= 1;
    if (is_good_) number = static_cast<Number>(found);
    return *this;
  }
  template <class Number>
  Words& hex(Number& number) {
    return this->number(number, 16);
  }
  // What follows the blank after the last word that was read.
  std::string_view rest() const { return rest_.substr(std::min<size_t>(1, rest_.size())); }

 private:
  std::string_view next() {
    constexpr std::string_view kBlanks = " \t\r\n";
    rest_.remove_prefix(std::min(rest_.find_first_not_of(kBlanks), rest_.size()));
    const std::string_view found = rest_.substr(0, rest_.find_first_of(kBlanks));
    rest_.remove_prefix(found.size());
    is_good_ = is_good_ && !found.empty();
    return found;
  }

  std::string_view rest_;
  bool is_good_ = true;
};

}  // namespace litefs
