// Shows names that may hold any bytes, as those of files do. Thread rule: pure functions.
#pragma once

#include <array>
#include <string>
#include <string_view>

namespace litefs {

// U+FFFD, the replacement character.
inline constexpr std::string_view kReplacementCharacter = "\xef\xbf\xbd";

// The bytes of the character that `text` begins with; 0 if it is none (RFC 3629). `text` is not empty.
inline size_t utf8_length(std::string_view text) {
  // For each range of first bytes: the length, and the range of the second byte. The ranges leave out overlong forms,
  // surrogates, and what lies beyond U+10FFFF.
  struct Form {
    unsigned first_min, first_max, second_min, second_max;
    size_t bytes;
  };
  static constexpr std::array<Form, 8> kForms = {{{0xc2, 0xdf, 0x80, 0xbf, 2},
                                                  {0xe0, 0xe0, 0xa0, 0xbf, 3},
                                                  {0xe1, 0xec, 0x80, 0xbf, 3},
                                                  {0xed, 0xed, 0x80, 0x9f, 3},
                                                  {0xee, 0xef, 0x80, 0xbf, 3},
                                                  {0xf0, 0xf0, 0x90, 0xbf, 4},
                                                  {0xf1, 0xf3, 0x80, 0xbf, 4},
                                                  {0xf4, 0xf4, 0x80, 0x8f, 4}}};
  const auto is_within = [&](size_t at, unsigned min, unsigned max) {
    return at < text.size() && static_cast<unsigned char>(text[at]) >= min &&
           static_cast<unsigned char>(text[at]) <= max;
  };
  if (is_within(0, 0, 0x7f)) return 1;
  for (const Form& form : kForms) {
    if (!is_within(0, form.first_min, form.first_max)) continue;
    const bool is_whole = is_within(1, form.second_min, form.second_max) &&
                          (form.bytes < 3 || is_within(2, 0x80, 0xbf)) && (form.bytes < 4 || is_within(3, 0x80, 0xbf));
    return is_whole ? form.bytes : 0;
  }
  return 0;
}

// Whether `text` begins with one of U+0080 to U+009F. Terminals obey them: U+009B is ESC [.
inline bool begins_with_c1_control(std::string_view text) {
  return text.size() >= 2 && text[0] == '\xc2' && (static_cast<unsigned char>(text[1]) & 0xe0U) == 0x80;
}

// Two lower-case hex digits.
inline std::string hex_of_byte(char byte) {
  constexpr std::string_view kDigits = "0123456789abcdef";
  return {kDigits[static_cast<unsigned char>(byte) / 16], kDigits[static_cast<unsigned char>(byte) % 16]};
}

// Whether `text` begins with `mark` and two such digits, and so reads as an escaped byte.
inline bool begins_with_escaped_byte(std::string_view text, std::string_view mark) {
  return text.starts_with(mark) && text.size() >= mark.size() + 2 &&
         text.substr(mark.size(), 2).find_first_not_of("0123456789abcdef") == std::string_view::npos;
}

// Writes the bytes of C1 controls, and bytes that are not UTF-8, as \xNN.
inline std::string escape_for_terminal(std::string_view text) {
  std::string out;
  while (!text.empty()) {
    // The second byte of a C1 control is no character by itself, and is escaped next.
    const size_t bytes = begins_with_c1_control(text) ? 0 : utf8_length(text);
    if (bytes == 0) {
      out += "\\x" + hex_of_byte(text[0]);
    } else {
      out += text.substr(0, bytes);
    }
    text.remove_prefix(bytes == 0 ? 1 : bytes);
  }
  return out;
}

}  // namespace litefs
