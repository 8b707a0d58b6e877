// The values of SQLite's rows, and their records (SQLite's file format document, section 2.1).
// Thread rule: plain values.
#pragma once

#include <bit>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/bytes.h"
#include "base/result.h"

namespace litefs::rows {

// Two values are equal if their types and bits are: 1 is not 1.0, and no collation applies.
struct Value {
  // kOmitted stands for a text or blob that parse_large_record() has left in its pages. Its bytes are an Omission's.
  enum class Type : uint8_t { kNull, kInteger, kReal, kText, kBlob, kOmitted };

  Type type = Type::kNull;
  int64_t number = 0;   // an integer, or the bits of a real
  std::string bytes{};  // a blob, or text in UTF-8, which may be invalid

  static Value integer(int64_t value) { return {Type::kInteger, value}; }
  static Value real(double value) { return {Type::kReal, std::bit_cast<int64_t>(value)}; }
  static Value text(std::string value) { return {Type::kText, 0, std::move(value)}; }
  static Value blob(std::string value) { return {Type::kBlob, 0, std::move(value)}; }

  bool is_null() const { return type == Type::kNull; }
  double as_real() const { return std::bit_cast<double>(number); }
  // Its bytes, without the place of an omitted value.
  std::string_view content() const;
  bool operator==(const Value& other) const {
    return type == other.type && number == other.number && content() == other.content();
  }
};

using Row = std::vector<Value>;

// What is known of an omitted value.
struct Omission {
  uint64_t serial_type = 0;
  uint64_t hash = 0;
  ByteView place{};  // within the value

  static Omission of(const Value& value);
  uint64_t size_bytes() const { return (serial_type - 12) / 2; }
  bool is_text() const { return serial_type % 2 == 1; }
};

// A record that is not in memory.
class RecordStream {
 public:
  virtual ~RecordStream() = default;
  // So many more bytes. kCorrupt: the record ends before that.
  virtual Result<Bytes> next(size_t count) = 0;
  // Appends what another stream needs to go on from here.
  virtual void add_place(std::string& to) const = 0;
};

using TakeText = std::function<Status(const std::string&)>;

// As in the database's header.
enum class TextEncoding : uint32_t { kUtf8 = 1, kUtf16le = 2, kUtf16be = 3 };

// Takes one of SQLite's varints off the front. False: `bytes` ends within it.
bool take_varint(ByteView& bytes, uint64_t& value);
Error malformed_record();
// kCorrupt: the bytes are no record.
Result<Row> parse_record(ByteView record, TextEncoding encoding);
// The same in bounded memory: a value over `value_bytes_max` becomes kOmitted.
Result<Row> parse_large_record(RecordStream& record, TextEncoding encoding, uint64_t value_bytes_max);
// Gives the bytes that an omitted value would have had, from a stream at its place. No part ends within a character.
// `part_bytes` is even.
Status read_omitted_value(RecordStream& record, const Omission& value, TextEncoding encoding, size_t part_bytes,
                          const TakeText& take);

// For scratch files and keys: equal rows have equal bytes, and integers sort as their bytes do.
std::string pack_row(const Row& row);
// Only for what pack_row() has made.
Row unpack_row(std::string_view packed);

}  // namespace litefs::rows
