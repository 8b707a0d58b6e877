// JSON values over jansson, and the base64 in which coordinators carry bytes in them. All JSON is read here; a node's
// answers are written by base/json_writer.h.
//
// Reading never fails: what is absent, malformed or of another type reads as null, "", 0 or false. That is also how
// etcd writes such values. Thread rule: a value and its parts belong to one thread.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

struct json_t;

namespace litefs {

class Json {
 public:
  Json() = default;                                    // null
  Json(const std::string& text);                       // NOLINT: implicit on purpose
  Json(const char* text) : Json(std::string(text)) {}  // NOLINT
  Json(uint64_t number);                               // NOLINT: below 2^63
  static Json object(std::initializer_list<std::pair<const char*, Json>> fields);
  static Json array(const std::vector<Json>& items);
  static Json base64(std::string_view bytes);
  static Json parse(std::string_view text);
  // Also takes strings with zero bytes, as a feed's rows have them.
  static Json parse_exactly(std::string_view text);
  // Reads what a JsonWriter wrote: numbers have 64 bits without a sign, and strings have any bytes, which text() gives
  // back. Of two members with one key the last counts. An empty text is null. Nothing: the text is no JSON.
  static std::optional<Json> parse_written(std::string_view text);

  void set(const char* name, const Json& value);
  std::string dump() const;

  Json operator[](const char* name) const;
  Json at(size_t index) const;
  // Of an array.
  size_t size() const;
  std::vector<Json> items() const;
  // Of an object, in the text's order.
  std::vector<std::pair<std::string, Json>> members() const;
  bool is_null() const;
  bool is_object() const;
  bool is_true() const;
  std::string text() const;
  // Reads a string of digits too.
  uint64_t number() const;
  // Nothing: the value is of another type. 1.0 is a real.
  std::optional<int64_t> integer() const;
  std::optional<double> real() const;
  // Decodes a string of base64.
  std::string bytes() const;

 private:
  // Takes over one reference.
  explicit Json(json_t* value);

  std::shared_ptr<json_t> value_;
};

}  // namespace litefs
