#include "lease/coordinator/json.h"

#include <jansson.h>

#include <algorithm>
#include <charconv>

namespace litefs {
namespace {

constexpr std::string_view kBase64Digits = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";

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

void Json::set(const char* name, const Json& value) { json_object_set(value_.get(), name, value.value_.get()); }

std::string Json::dump() const {
  std::string text(json_dumpb(value_.get(), nullptr, 0, JSON_COMPACT), '\0');
  json_dumpb(value_.get(), text.data(), text.size(), JSON_COMPACT);
  return text;
}

Json Json::operator[](const char* name) const { return Json(json_incref(json_object_get(value_.get(), name))); }
Json Json::at(size_t index) const { return Json(json_incref(json_array_get(value_.get(), index))); }
size_t Json::size() const { return json_array_size(value_.get()); }
bool Json::is_object() const { return json_is_object(value_.get()); }
bool Json::is_true() const { return json_is_true(value_.get()); }

std::string Json::text() const {
  const char* text = json_string_value(value_.get());
  return text ? text : "";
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
