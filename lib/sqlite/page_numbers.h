// Reads the numbers in a b-tree page that may be damaged. Bytes beyond the page's end count as zero.
// Thread rule: plain functions.
#pragma once

#include <cstddef>
#include <cstdint>

#include "base/bytes.h"

namespace litefs::page_numbers {

inline constexpr size_t kReservedBytesOffset = 20;  // in page 1
inline constexpr uint8_t kInteriorIndex = 0x02;
inline constexpr uint8_t kInteriorTable = 0x05;
inline constexpr uint8_t kLeafIndex = 0x0a;
inline constexpr uint8_t kLeafTable = 0x0d;

// Big-endian.
inline uint32_t number_at(ByteView page, size_t at, size_t bytes) {
  uint32_t value = 0;
  for (const size_t end = at + bytes; at < end; ++at) value = value << 8 | (at < page.size() ? page[at] : 0U);
  return value;
}

inline uint64_t take_varint(ByteView page, size_t& at) {
  uint64_t value = 0;
  for (int i = 0; i < 8; ++i) {
    const uint32_t byte = number_at(page, at++, 1);
    value = value << 7 | (byte & 0x7f);
    if (byte < 0x80) return value;
  }
  return value << 8 | number_at(page, at++, 1);
}

// How much of a cell's payload is on its own page. `page` is without its reserved bytes.
inline size_t local_bytes(ByteView page, bool is_table, uint64_t payload_bytes) {
  const size_t most = is_table ? page.size() - 35 : (page.size() - 12) * 64 / 255 - 23;
  if (payload_bytes <= most) return payload_bytes;
  const size_t least = (page.size() - 12) * 32 / 255 - 23;
  const size_t local = least + (payload_bytes - least) % (page.size() - 4);
  return local <= most ? local : least;
}

}  // namespace litefs::page_numbers
