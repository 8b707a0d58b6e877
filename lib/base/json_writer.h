// Writes JSON text, two spaces a level or in one line, keys in the order they are given. Output only.
//
//   JsonWriter json;
//   json.begin_object().key("role").value("primary").key("lag_ms").value(3).end_object();
//   json.take();
//
// Commas, newlines and escapes are its business; that begins and ends match is the caller's (CHECKed in take()).
// A byte that is not UTF-8 becomes U+FFFD and its two hex digits, so the result is always JSON, and different texts
// stay different. Thread rule: one thread.
#pragma once

#include <concepts>
#include <cstdint>
#include <string>
#include <string_view>

#include "base/check.h"
#include "base/utf8.h"

namespace litefs {

class JsonWriter {
 public:
  enum class Layout { kIndented, kOneLine };
  explicit JsonWriter(Layout layout = Layout::kIndented) : is_indented_(layout == Layout::kIndented) {}

  JsonWriter& begin_object() { return open('{'); }
  JsonWriter& end_object() { return close('}'); }
  JsonWriter& begin_array() { return open('['); }
  JsonWriter& end_array() { return close(']'); }

  JsonWriter& key(std::string_view name) {
    separate();
    quote(name);
    out_ += is_indented_ ? ": " : ":";
    after_key_ = true;
    return *this;
  }

  JsonWriter& value(std::string_view text) {
    separate();
    quote(text);
    return *this;
  }
  JsonWriter& value(const char* text) { return value(std::string_view(text)); }
  JsonWriter& value(std::integral auto number) {
    separate();
    if constexpr (std::same_as<decltype(number), bool>)
      out_ += number ? "true" : "false";
    else
      out_ += std::to_string(number);
    return *this;
  }
  JsonWriter& null() {
    separate();
    out_ += "null";
    return *this;
  }

  // The finished document and a newline.
  std::string take() {
    LITEFS_CHECK_OP(depth_, ==, 0);
    out_ += '\n';
    return std::move(out_);
  }

 private:
  JsonWriter& open(char bracket) {
    separate();
    out_ += bracket;
    ++depth_;
    empty_ = true;
    return *this;
  }

  JsonWriter& close(char bracket) {
    LITEFS_CHECK_OP(depth_, >, 0);
    --depth_;
    if (!empty_) new_line();
    out_ += bracket;
    empty_ = false;
    return *this;
  }

  // What stands between the previous token and a new one.
  void separate() {
    if (after_key_) {
      after_key_ = false;
      return;
    }
    if (depth_ == 0) return;
    if (!empty_) out_ += ',';
    empty_ = false;
    new_line();
  }

  void new_line() {
    if (!is_indented_) return;
    out_ += '\n';
    out_.append(static_cast<size_t>(depth_) * 2, ' ');
  }

  void quote(std::string_view text) {
    out_ += '"';
    while (!text.empty()) {
      const char c = text[0];
      // Text that reads as an escaped byte is escaped itself: its first byte here, and the next two as they are left.
      const size_t bytes = begins_with_escaped_byte(text, kReplacementCharacter) ? 0 : utf8_length(text);
      if (bytes == 0) {
        out_ += "\\ufffd" + hex_of_byte(c);
      } else if (c == '"' || c == '\\') {
        (out_ += '\\') += c;
      } else if (c == '\n') {
        out_ += "\\n";
      } else if (static_cast<unsigned char>(c) < 0x20 || c == 0x7f || begins_with_c1_control(text)) {
        out_ += "\\u00" + hex_of_byte(text[bytes - 1]);
      } else {
        out_ += text.substr(0, bytes);
      }
      text.remove_prefix(bytes == 0 ? 1 : bytes);
    }
    out_ += '"';
  }

  bool is_indented_;
  std::string out_;
  int depth_ = 0;
  bool empty_ = true;  // the innermost object or array has no member yet
  bool after_key_ = false;
};

}  // namespace litefs
