#include "json/json.h"

#include <jansson.h>

#include <algorithm>
#include <charconv>

#include "base/utf8.h"

namespace litefs {
namespace {

constexpr std::string_view kBase64Digits = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";

// Moves the string that `text` begins with to `out`. A byte that is not UTF-8 is escaped as JsonWriter does it.
void take_string(std::string_view& text, std::string& out) {
  size_t at = 1;
  for (out += '"'; at < text.size() && text[at] != '"';) {
    const size_t bytes = text[at] == '\\' ? 2 : utf8_length(text.substr(at));
    if (bytes == 0) out += "\\ufffd" + hex_of_byte(text[at]);
    out += text.substr(at, bytes);
    at += std::max<size_t>(bytes, 1);
  }
  if (at < text.size()) out += '"';
  text.remove_prefix(std::min(at + 1, text.size()));
}

// Moves the number that `text` begins with to `out`. One above jansson's largest becomes a string of its digits.
void take_number(std::string_view& text, std::string& out) {
  const std::string_view number = text.substr(0, text.find_first_not_of("+-.0123456789Ee"));
  json_int_t value = 0;
  const auto [end, error] = std::from_chars(number.data(), number.data() + number.size(), value);
  const bool is_too_large = error == std::errc::result_out_of_range && end == number.data() + number.size();
  const std::string_view quote = is_too_large ? "\"" : "";
  out.append(quote).append(number).append(quote);
  text.remove_prefix(number.size());
}

// jansson refuses a whole document for one integer of 2^63 or more, or one byte that is not UTF-8.
std::string fit_for_jansson(std::string_view text) {
  std::string out;
  out.reserve(text.size());
  while (!text.empty()) {
    if (text[0] == '"') {
      take_string(text, out);
    } else if (text[0] == '-' || (text[0] >= '0' && text[0] <= '9')) {
      take_number(text, out);
    } else {
      out += text[0];
      text.remove_prefix(1);
    }
  }
  return out;
}

// Gives a string the bytes back that JsonWriter has escaped.
std::string with_raw_bytes(std::string_view text) {
  std::string out;
  while (!text.empty()) {
    if (begins_with_escaped_byte(text, kReplacementCharacter)) {
      text.remove_prefix(kReplacementCharacter.size());
      out += static_cast<char>(std::stoi(std::string(text.substr(0, 2)), nullptr, 16));
      text.remove_prefix(2);
    } else {
      out += text[0];
      text.remove_prefix(1);
    }
  }
  return out;
}

// Does that to each string within `value`. jansson's parser limits the depth.
void restore_raw_bytes(json_t* value) {
  if (json_is_string(value)) {
    const std::string raw = with_raw_bytes({json_string_value(value), json_string_length(value)});
    if (raw.size() != json_string_length(value)) json_string_setn_nocheck(value, raw.data(), raw.size());
  }
  for (size_t i = 0; i < json_array_size(value); ++i) restore_raw_bytes(json_array_get(value, i));
  for (void* member = json_object_iter(value); member; member = json_object_iter_next(value, member)) {
    restore_raw_bytes(json_object_iter_value(member));
  }
}

}  // namespace

Json::Json(json_t* value) : value_(value, json_decref) {}
Json::Json(const std::string& text) : Json(json_stringn(text.data(), text.size())) {}
Json::Json(uint64_t number) : Json(json_integer(static_cast<json_int_t>(number))) {}

Json Json::object(std::initializer_list<std::pair<const char*, Json>> fields) {
  Json object(json_object());
  for (const auto& [name, value] : fields) object.set(name, value);
  return object;
}

Json Json::array(const std::vector<Json>& items) {
  Json array(json_array());
  for (const Json& item : items) json_array_append(array.value_.get(), item.value_.get());
  return array;
}

Json Json::base64(std::string_view bytes) {
  std::string digits;
  uint32_t bits = 0;
  int count = 0;
  for (const char byte : bytes) {
    bits = bits << 8 | static_cast<uint8_t>(byte);
    for (count += 8; count >= 6; count -= 6) digits += kBase64Digits[bits >> (count - 6) & 63];
  }
  if (count > 0) digits += kBase64Digits[bits << (6 - count) & 63];
  while (digits.size() % 4 != 0) digits += '=';
  return digits;
}

Json Json::parse(std::string_view text) { return Json(json_loadb(text.data(), text.size(), 0, nullptr)); }

Json Json::parse_exactly(std::string_view text) {
  return Json(json_loadb(text.data(), text.size(), JSON_ALLOW_NUL, nullptr));
}

std::optional<Json> Json::parse_written(std::string_view text) {
  if (text.empty()) return Json();
  const std::string fit = fit_for_jansson(text);
  Json json(json_loadb(fit.data(), fit.size(), JSON_DECODE_ANY | JSON_ALLOW_NUL, nullptr));
  if (!json.value_) return std::nullopt;
  restore_raw_bytes(json.value_.get());
  return json;
}

void Json::set(const char* name, const Json& value) { json_object_set(value_.get(), name, value.value_.get()); }

std::string Json::dump() const {
  std::string text(json_dumpb(value_.get(), nullptr, 0, JSON_COMPACT), '\0');
  json_dumpb(value_.get(), text.data(), text.size(), JSON_COMPACT);
  return text;
}

Json Json::operator[](const char* name) const { return Json(json_incref(json_object_get(value_.get(), name))); }
Json Json::at(size_t index) const { return Json(json_incref(json_array_get(value_.get(), index))); }
size_t Json::size() const { return json_array_size(value_.get()); }
bool Json::is_null() const { return !value_ || json_is_null(value_.get()); }
bool Json::is_object() const { return json_is_object(value_.get()); }
bool Json::is_true() const { return json_is_true(value_.get()); }

std::vector<Json> Json::items() const {
  std::vector<Json> items;
  items.reserve(size());
  for (size_t i = 0; i < size(); ++i) items.push_back(at(i));
  return items;
}

std::vector<std::pair<std::string, Json>> Json::members() const {
  std::vector<std::pair<std::string, Json>> members;
  for (void* one = json_object_iter(value_.get()); one; one = json_object_iter_next(value_.get(), one))
    members.emplace_back(json_object_iter_key(one), Json(json_incref(json_object_iter_value(one))));
  return members;
}

std::optional<int64_t> Json::integer() const {
  return json_is_integer(value_.get()) ? std::optional<int64_t>(json_integer_value(value_.get())) : std::nullopt;
}

std::optional<double> Json::real() const {
  return json_is_real(value_.get()) ? std::optional(json_real_value(value_.get())) : std::nullopt;
}

std::string Json::text() const {
  const char* text = json_string_value(value_.get());
  return text ? std::string(text, json_string_length(value_.get())) : "";
}

uint64_t Json::number() const {
  auto number = static_cast<uint64_t>(std::max<json_int_t>(json_integer_value(value_.get()), 0));
  const std::string digits = text();
  std::from_chars(digits.data(), digits.data() + digits.size(), number);
  return number;
}

std::string Json::bytes() const {
  std::string bytes;
  uint32_t bits = 0;
  int count = 0;
  for (const char digit : text()) {
    if (digit == '=') break;
    const size_t value = kBase64Digits.find(digit);
    if (value == std::string_view::npos) return "";
    bits = bits << 6 | static_cast<uint32_t>(value);
    for (count += 6; count >= 8; count -= 8) bytes += static_cast<char>(bits >> (count - 8));
  }
  return bytes;
}

}  // namespace litefs
