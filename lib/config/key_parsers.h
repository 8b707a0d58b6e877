// The parsers that the rows of several sections share. A row names a key, its field, its parser and its help:
//
//   keys.add("changes.retention", changes.retention_ms, parser::Duration{}, "How long events are kept.");
//
// A bool field needs no parser. Any other parser has one of three forms:
//
//   a struct below                            It also prints the field's initial value as the key's default.
//   Result<Field> (const std::string&)        A function of the value's text, such as those of values.h.
//   Status (const KeyValue&, Field&)          For lists, maps and paths. `Field` may be the section's whole struct.
//
// key_table.h lists what can follow a row, such as `.in_litefs()`. The rows are in templates, so that the users of a
// section's struct do not compile them. Thread rule: plain values, any thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "base/result.h"
#include "config/values.h"

namespace litefs {

struct KeyValue;
struct Options;
class ValueReader;

namespace parser {

// Milliseconds. A value out of range gets `error` at the value's line, or `key_error` at the key's line.
struct Duration {
  int64_t min_ms = 0;
  int64_t max_ms = kDurationMsMax;
  bool allows_zero = false;  // although it is under `min_ms`
  const char* error = nullptr;
  const char* key_error = nullptr;

  Result<int64_t> read(const KeyValue& value) const;
  static std::string print(int64_t ms);
};

// Bytes. The errors are as for Duration. 0 is printed as no default.
struct Size {
  uint64_t min_bytes = 0;
  const char* error = nullptr;
  const char* key_error = nullptr;
  const char* printed_suffix = "B";  // after K, M, G or T

  Result<uint64_t> read(const KeyValue& value) const;
  std::string print(uint64_t bytes) const;
};

// A whole number above 0.
struct Count {
  static Result<size_t> read(const KeyValue& value);
  static std::string print(size_t count);
};

struct Switch {
  static Result<bool> read(const KeyValue& value);
  static std::string print(bool is_on);
};

// One of `words`. The field gets the word's index, so list an enum's words in the enum's order, and false before true.
struct Choice {
  std::vector<std::string> words;

  Result<size_t> read(const KeyValue& value) const;
  std::string print(size_t index) const;
};

// Text that `parse` checks. An empty value leaves the field as it is, so `region: "${REGION:-}"` is no error.
struct OptionalText {
  Result<std::string> (*parse)(const std::string& text);

  Status operator()(const KeyValue& value, std::string& field) const;
};

// Any text, also an empty one.
Status any_text(const KeyValue& value, std::string& field);
// A path, which is made absolute. An empty value leaves the field as it is.
Status optional_path(const KeyValue& value, std::string& field);

enum class PatternKind {
  kName,  // base/glob.h
  kPath,  // base/file_choice.h
  kFile,  // a path that must not end in '/'
};
// The error has no key and no line.
Status check_patterns(const std::vector<std::string>& patterns, PatternKind kind);

}  // namespace parser
}  // namespace litefs
