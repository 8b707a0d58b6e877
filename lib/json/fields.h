// Writes and reads a record as JSON, from one list of its fields. The list is a function beside the struct:
//
//   void describe(fields::Is<Member> auto& member, auto field) {
//     field("node_id", member.node);
//     field("lag_ms", member.lag_ms, {"Null until the replica has caught up once."});
//   }
//
// A field is a bool, a number, a string, an id, a position, an enum, another record, or an optional or a vector of
// these. An enum needs a function `names_of(Enum)` that returns the names of its values in order. A temporary, as in
// `field("outage", status.is_outage())`, is written but not read.
//
// Reading never fails: an absent key or an unknown name leaves the field at its default. Thread rule: pure functions.
#pragma once

#include <algorithm>
#include <array>
#include <charconv>
#include <concepts>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

#include "base/json_writer.h"
#include "base/text.h"
#include "base/types.h"
#include "json/json.h"

namespace litefs::fields {

// What a field's type does not say.
struct Form {
  const char* help = "";                   // the description in openapi.json
  const char* format = "";                 // of a string in openapi.json, such as "date-time"
  std::span<const char* const> choices{};  // the values that a string can have, for openapi.json
  bool is_hex = false;                     // a uint64_t is written as 16 hex digits, like an id
  bool is_null_if_zero = false;            // for an id
  bool is_omitted_if_null = false;         // an empty optional gets no key
  // The reader cuts off what exceeds these limits. The limit on strings also holds for the records within the field.
  size_t items_max = SIZE_MAX;
  size_t text_bytes_max = SIZE_MAX;
};

// Matches `Record` and `const Record`, so that one list serves the reader and the writer.
template <class T, class Record>
concept Is = std::same_as<std::remove_const_t<T>, Record>;
template <class T>
concept Optional = std::same_as<T, std::optional<typename T::value_type>>;
template <class T>
concept List = std::same_as<T, std::vector<typename T::value_type>>;
template <class T>
concept Id = Is<T, NodeId> || Is<T, DatabaseId> || Is<T, TxId> || Is<T, Checksum>;

// Implements names_of() for an enum that already has a function from a value to its name.
template <auto kLast>
auto names_up_to(const char* (*name_of)(decltype(kLast))) {
  std::array<const char*, static_cast<size_t>(kLast) + 1> names{};
  for (size_t i = 0; i < names.size(); ++i) names[i] = name_of(static_cast<decltype(kLast)>(i));
  return names;
}

template <class Enum>
const char* name_of(Enum value) {
  return names_of(value)[static_cast<size_t>(value)];
}

template <class Enum>
std::optional<Enum> enum_named(std::string_view name) {
  const auto names = names_of(Enum());
  const auto found = std::ranges::find(names, name);
  return found == names.end() ? std::nullopt : std::optional(static_cast<Enum>(found - names.begin()));
}

template <class T>
void write(JsonWriter& json, const T& value, const Form& form = {});

// Returns the `field` argument of describe() that adds keys to the open object of `json`.
inline auto key_writer(JsonWriter& json) {
  return [&json]<class T>(const char* key, const T& value, const Form& form = {}) {
    if constexpr (Optional<T>) {
      if (!value && form.is_omitted_if_null) return;
    }
    fields::write(json.key(key), value, form);
  };
}

template <class T>
void write(JsonWriter& json, const T& value, const Form& form) {
  if constexpr (Optional<T>) {
    value ? fields::write(json, *value, form) : void(json.null());
  } else if constexpr (List<T>) {
    json.begin_array();
    for (const auto& item : value) fields::write(json, item, form);
    json.end_array();
  } else if constexpr (std::is_enum_v<T>) {
    json.value(name_of(value));
  } else if constexpr (Id<T>) {
    value.value == 0 && form.is_null_if_zero ? json.null() : json.value(hex16(value.value));
  } else if constexpr (Is<T, Position>) {
    json.value(position_text(value));
  } else if constexpr (Is<T, uint64_t>) {
    form.is_hex ? json.value(hex16(value)) : json.value(value);
  } else if constexpr (Is<T, double>) {  // as a string, because JSON has no number for infinity
    std::array<char, 32> text{};
    json.value(std::string_view(text.data(), std::to_chars(text.data(), text.data() + text.size(), value).ptr));
  } else if constexpr (std::integral<T> || Is<T, std::string>) {
    json.value(value);
  } else {
    describe(value, key_writer(json.begin_object()));
    json.end_object();
  }
}

template <class T>
std::string to_json(const T& value) {
  JsonWriter json;
  fields::write(json, value);
  return json.take();
}

template <class T>
void read_into(T& value, const Json& json, const Form& form) {
  if (json.is_null()) return;
  if constexpr (Optional<T>) {
    read_into(value.emplace(), json, form);
  } else if constexpr (List<T>) {
    for (size_t i = 0; i < std::min(json.size(), form.items_max); ++i)
      read_into(value.emplace_back(), json.at(i), form);
  } else if constexpr (std::is_enum_v<T>) {
    value = enum_named<T>(json.text()).value_or(value);
  } else if constexpr (Id<T>) {
    read_into(value.value, json, {.is_hex = true});
  } else if constexpr (Is<T, bool>) {
    value = json.is_true();
  } else if constexpr (Is<T, uint64_t>) {
    if (!form.is_hex || !read_number(json.text(), 16, value)) value = form.is_hex ? 0 : json.number();
  } else if constexpr (Is<T, int64_t>) {
    // Signed fields are times in milliseconds. With this limit their sums do not overflow, and a year has four digits.
    value = static_cast<int64_t>(std::min(json.number(), uint64_t{1} << 47U));
  } else if constexpr (Is<T, double>) {
    const std::string text = json.text();
    std::from_chars(text.data(), text.data() + text.size(), value);
  } else if constexpr (Is<T, std::string>) {
    value = json.text().substr(0, form.text_bytes_max);
  } else {
    describe(value, [&]<class Field>(const char* key, [[maybe_unused]] Field&& field, Form its = {}) {
      its.text_bytes_max = std::min(its.text_bytes_max, form.text_bytes_max);
      if constexpr (std::is_lvalue_reference_v<Field>) read_into(std::forward<Field>(field), json[key], its);
    });
  }
}

template <class T>
T read(const Json& json, const Form& form = {}) {
  T value{};
  read_into(value, json, form);
  return value;
}

}  // namespace litefs::fields
