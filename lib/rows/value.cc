#include "rows/value.h"

#include <algorithm>
#include <cmath>

#include "changelog/page_codec.h"

namespace litefs::rows {
namespace {

// SQLite's highest limit of columns. The key of a WITHOUT ROWID table may repeat some.
constexpr size_t kRecordValuesMax = 2 * 32767;
// The serial type and the hash.
constexpr size_t kOmissionHeadBytes = 16;
constexpr uint64_t kSignBit = uint64_t{1} << 63;

int64_t signed_big_endian(ByteView bytes) {
  uint64_t bits = (bytes[0] & 0x80) != 0 ? UINT64_MAX : 0;
  for (const uint8_t byte : bytes) bits = bits << 8 | byte;
  return static_cast<int64_t>(bits);
}

std::string utf8_of_utf16(ByteView bytes, bool is_big_endian) {
  const auto unit = [&](size_t at) -> uint32_t {
    return is_big_endian ? bytes[at] << 8 | bytes[at + 1] : bytes[at + 1] << 8 | bytes[at];
  };
  std::string text;
  for (size_t at = 0; at + 2 <= bytes.size(); at += 2) {
    uint32_t code = unit(at);
    if ((code & 0xfc00) == 0xd800 && at + 4 <= bytes.size() && (unit(at + 2) & 0xfc00) == 0xdc00) {
      at += 2;
      code = 0x10000 + ((code & 0x3ff) << 10) + (unit(at) & 0x3ff);
    }
    constexpr uint32_t kLeads[] = {0, 0xc0, 0xe0, 0xf0};
    int more = int{code >= 0x80} + int{code >= 0x800} + int{code >= 0x10000};
    text += static_cast<char>(kLeads[more] | code >> 6 * more);
    while (more-- > 0) text += static_cast<char>(0x80 | (code >> 6 * more & 0x3f));
  }
  return text;
}

Value value_of_serial_type(uint64_t type, ByteView bytes, TextEncoding encoding) {
  if (type == 0) return {};
  if (type < 7) return Value::integer(signed_big_endian(bytes));
  if (type == 7) {
    const auto real = std::bit_cast<double>(signed_big_endian(bytes));
    return std::isnan(real) ? Value() : Value::real(real);  // as SQLite reads it
  }
  if (type < 10) return Value::integer(type == 9 ? 1 : 0);
  if (type % 2 == 1 && encoding != TextEncoding::kUtf8)
    return Value::text(utf8_of_utf16(bytes, encoding == TextEncoding::kUtf16be));
  return {type % 2 == 1 ? Value::Type::kText : Value::Type::kBlob,
          0,
          {reinterpret_cast<const char*>(bytes.data()), bytes.size()}};
}

uint64_t size_of_serial_type(uint64_t type) {
  constexpr uint64_t kSizes[] = {0, 1, 2, 3, 4, 6, 8, 8, 0, 0, UINT64_MAX, UINT64_MAX};
  return type < 12 ? kSizes[type] : (type - 12) / 2;
}

// Clients of the feed see the hash.
Result<Value> omit_value(RecordStream& record, uint64_t type) {
  constexpr uint64_t kPartBytes = 64u << 10;
  Value value{Value::Type::kOmitted, 0, std::string(kOmissionHeadBytes, 0)};
  record.add_place(value.bytes);
  Checksum hash;
  for (uint64_t at = 0, size = size_of_serial_type(type); at < size; at += kPartBytes) {
    const Bytes part = TRY(record.next(std::min(kPartBytes, size - at)));
    hash ^= page_hash(static_cast<Pgno>(2 + at / kPartBytes), part);
  }
  store_le64(reinterpret_cast<uint8_t*>(value.bytes.data()), type);
  store_le64(reinterpret_cast<uint8_t*>(value.bytes.data()) + 8, hash.value);
  return value;
}

// How many bytes at the end may belong to a character that goes on.
size_t unfinished_bytes(ByteView text, TextEncoding encoding) {
  if (encoding != TextEncoding::kUtf8)
    return (text[text.size() - (encoding == TextEncoding::kUtf16be ? 2 : 1)] & 0xfc) == 0xd8 ? 2 : 0;
  for (size_t back = 1; back <= std::min<size_t>(3, text.size()); ++back) {
    if (text[text.size() - back] >= 0xc0) return back;
  }
  return 0;
}

}  // namespace

std::string_view Value::content() const {
  return std::string_view(bytes).substr(0, type == Type::kOmitted ? kOmissionHeadBytes : bytes.size());
}

Omission Omission::of(const Value& value) {
  const ByteView bytes = as_bytes(value.bytes);
  return {load_le64(bytes.data()), load_le64(&bytes[8]), bytes.subspan(kOmissionHeadBytes)};
}

Error malformed_record() { return {ErrorCode::kCorrupt, "a row's record is malformed"}; }

bool take_varint(ByteView& bytes, uint64_t& value) {
  value = 0;
  for (size_t i = 0; i < bytes.size(); ++i) {
    value = i == 8 ? value << 8 | bytes[i] : value << 7 | (bytes[i] & 0x7f);
    if (i < 8 && bytes[i] >= 0x80) continue;
    bytes = bytes.subspan(i + 1);
    return true;
  }
  return false;
}

Result<Row> parse_record(ByteView record, TextEncoding encoding) {
  ByteView types = record;
  uint64_t header_bytes = 0;
  if (!take_varint(types, header_bytes) || header_bytes > record.size()) return malformed_record();
  ByteView body = record.subspan(header_bytes);
  if (body.size() > types.size()) return malformed_record();
  types = types.first(types.size() - body.size());
  Row row;
  row.reserve(std::min(types.size(), kRecordValuesMax));
  for (uint64_t type = 0; !types.empty();) {
    if (!take_varint(types, type) || row.size() == kRecordValuesMax) return malformed_record();
    const uint64_t size = size_of_serial_type(type);
    if (size > body.size()) return malformed_record();
    row.push_back(value_of_serial_type(type, body.first(size), encoding));
    body = body.subspan(size);
  }
  return row;
}

Result<Row> parse_large_record(RecordStream& record, TextEncoding encoding, uint64_t value_bytes_max) {
  constexpr size_t kVarintBytesMax = 9;
  Bytes first;
  uint64_t header_bytes = 0, type = 0;
  for (ByteView read; !take_varint(read, header_bytes); read = first) first.push_back(TRY(record.next(1))[0]);
  if (header_bytes < first.size() || header_bytes > kRecordValuesMax * kVarintBytesMax) return malformed_record();
  const Bytes header = TRY(record.next(header_bytes - first.size()));
  Row row;
  for (ByteView types = header; !types.empty();) {
    if (!take_varint(types, type) || row.size() == kRecordValuesMax) return malformed_record();
    if (size_of_serial_type(type) > value_bytes_max) {
      row.push_back(TRY(omit_value(record, type)));
      continue;
    }
    const Bytes bytes = TRY(record.next(size_of_serial_type(type)));
    row.push_back(value_of_serial_type(type, bytes, encoding));
  }
  return row;
}

Status read_omitted_value(RecordStream& record, const Omission& value, TextEncoding encoding, size_t part_bytes,
                          const TakeText& take) {
  Bytes part;
  for (uint64_t left = value.size_bytes(); left > 0;) {
    const Bytes more = TRY(record.next(std::min<uint64_t>(part_bytes, left)));
    left -= more.size();
    ByteWriter(part).bytes(more);
    const size_t held = left > 0 && value.is_text() ? unfinished_bytes(part, encoding) : 0;
    TRY(take(value_of_serial_type(value.serial_type, ByteView(part).first(part.size() - held), encoding).bytes));
    part.erase(part.begin(), part.end() - static_cast<ptrdiff_t>(held));
  }
  return {};
}

std::string pack_row(const Row& row) {
  std::string packed;
  for (const Value& value : row) {
    packed += static_cast<char>(value.type);
    if (value.is_null()) continue;
    const uint64_t word = value.type < Value::Type::kText ? value.number ^ kSignBit : value.bytes.size();
    for (int shift = 56; shift >= 0; shift -= 8) packed += static_cast<char>(word >> shift);
    packed += value.bytes;
  }
  return packed;
}

Row unpack_row(std::string_view packed) {
  Row row;
  while (!packed.empty()) {
    Value& value = row.emplace_back(Value{static_cast<Value::Type>(packed[0])});
    packed.remove_prefix(1);
    if (value.is_null()) continue;
    const auto word = static_cast<uint64_t>(signed_big_endian(as_bytes(packed.substr(0, 8))));
    if (value.type < Value::Type::kText) value.number = static_cast<int64_t>(word ^ kSignBit);
    if (value.type >= Value::Type::kText) value.bytes = packed.substr(8, word);
    packed.remove_prefix(8 + value.bytes.size());
  }
  return row;
}

}  // namespace litefs::rows
