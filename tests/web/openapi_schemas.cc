// Prints the OpenAPI schemas that follow from the records' lists of fields (json/fields.h), for openapi_test.py.
#include <concepts>
#include <iostream>
#include <memory>
#include <string>
#include <type_traits>
#include <vector>

#include "json/fields.h"
#include "web/report.h"

namespace litefs {
namespace {

using fields::Form;
using fields::Is;

// The name under which other schemas refer to the type. Null: its schema is written in place.
template <class T>
const char* schema_name(const Form& form) {
  if ((fields::Id<T> && !form.is_null_if_zero) || (Is<T, uint64_t> && form.is_hex)) return "Hex";
  if (Is<T, Position>) return "Position";
  if (Is<T, DatabaseStatus>) return "Database";
  if (Is<T, LostState>) return "LostState";
  if (Is<T, LeaseStatus>) return "Lease";
  if (Is<T, PeerStatus>) return "Peer";
  if (Is<T, SecurityStatus>) return "Security";
  return Is<T, BackupStatus> ? "Backup" : nullptr;
}

void write_type(JsonWriter& json, const char* type, bool is_nullable) {
  json.key("type");
  is_nullable ? json.begin_array().value(type).value("null").end_array() : json.value(type);
}

void write_choices(JsonWriter& json, const auto& names) {
  json.key("enum").begin_array();
  for (const char* name : names) json.value(name);
  json.end_array();
}

void write_reference(JsonWriter& json, const std::string& name, bool is_nullable) {
  if (is_nullable) json.key("oneOf").begin_array().begin_object();
  json.key("$ref").value("#/components/schemas/" + name);
  if (is_nullable) json.end_object().begin_object().key("type").value("null").end_object().end_array();
}

// These two write into an open object.
template <class T>
void write_schema(JsonWriter& json, const T& example, const Form& form, bool is_nullable = false);

template <class Record>
void write_record(JsonWriter& json, const Record& example, bool is_nullable = false) {
  write_type(json, "object", is_nullable);
  json.key("required").begin_array();
  describe(example, [&](const char* key, const auto&, const Form& form = {}) {
    if (!form.is_omitted_if_null) json.value(key);
  });
  json.end_array().key("properties").begin_object();
  describe(example, [&]<class T>(const char* key, const T& value, const Form& form = {}) {
    json.key(key).begin_object();
    if constexpr (fields::Optional<T>) {
      write_schema(json, typename T::value_type{}, form, !form.is_omitted_if_null);
    } else {
      write_schema(json, value, form);
    }
    if (*form.help != 0) json.key("description").value(form.help);
    json.end_object();
  });
  json.end_object();
}

template <class T>
void write_schema(JsonWriter& json, const T& example, const Form& form, bool is_nullable) {
  if (const char* name = schema_name<T>(form)) return write_reference(json, name, is_nullable);
  if constexpr (fields::Optional<T>) {
    write_schema(json, typename T::value_type{}, form, true);
  } else if constexpr (fields::List<T>) {
    write_type(json, "array", is_nullable);
    write_schema(json.key("items").begin_object(), typename T::value_type{}, form);
    json.end_object();
  } else if constexpr (std::is_enum_v<T>) {
    write_choices(json, names_of(example));
  } else if constexpr (std::integral<T>) {
    write_type(json, Is<T, bool> ? "boolean" : "integer", is_nullable);
  } else if constexpr (Is<T, std::string> || Is<T, Position> || fields::Id<T>) {
    write_type(json, "string", is_nullable || form.is_null_if_zero);
    if (*form.format != 0) json.key("format").value(form.format);
    if (!form.choices.empty()) write_choices(json, form.choices);
  } else {
    write_record(json, example, is_nullable);
  }
}

std::string schemas_json() {
  JsonWriter json;
  const auto add = [&](const char* name, const auto& example) {
    write_record(json.key(name).begin_object(), example);
    json.end_object();
  };
  NodeStatus status;
  status.application.situation = std::make_shared<Situation>();
  const DatabaseStatus database;
  json.begin_object().key("schemas").begin_object();
  add("Status", status);
  add("Database", DatabaseReport{database});
  add("LostState", LostState());
  add("Lease", LeaseStatus());
  add("Peer", PeerStatus());
  add("Security", SecurityStatus());
  add("Backup", BackupReport());
  json.end_object().key("keys_in_overview").begin_array();
  describe_node(status, [&](const char* key, const auto&, const Form& = {}) { json.value(key); });
  return json.end_array().end_object().take();
}

}  // namespace
}  // namespace litefs

int main() { std::cout << litefs::schemas_json(); }
