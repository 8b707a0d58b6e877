#include "config/hostname.h"

#include <bit>
#include <cstdint>

namespace litefs {
namespace {

constexpr size_t kHostnameBytesMax = 255;

// Removes the first character of `text`, which is not empty. Nothing: it is not UTF-8 (RFC 3629).
std::optional<uint32_t> take_code_point(std::string_view& text) {
  constexpr uint32_t kLeastOfLength[] = {0, 0, 0x80, 0x800, 0x10000};
  const auto first = static_cast<uint8_t>(text.front());
  const int length = std::countl_one(first);
  text.remove_prefix(1);
  if (length == 0) return first;
  if (length == 1 || length > 4) return std::nullopt;
  uint32_t point = first & (0x7fU >> length);
  for (int i = 1; i < length; ++i, text.remove_prefix(1)) {
    if (text.empty() || (text.front() & 0xc0) != 0x80) return std::nullopt;
    point = (point << 6) | static_cast<uint32_t>(text.front() & 0x3f);
  }
  const bool is_surrogate = point >= 0xd800 && point <= 0xdfff;
  if (point < kLeastOfLength[length] || is_surrogate || point > 0x10ffff) return std::nullopt;
  return point;
}

}  // namespace

Status check_hostname(std::string_view name) {
  if (name.size() > kHostnameBytesMax) return Error(ErrorCode::kInvalid, "is longer than 255 bytes");
  while (!name.empty()) {
    const std::optional<uint32_t> point = take_code_point(name);
    if (!point) return Error(ErrorCode::kInvalid, "is not UTF-8");
    // DEL, the C1 controls and the no-break space follow each other.
    if (*point <= ' ' || (*point >= 0x7f && *point <= 0xa0)) {
      return Error(ErrorCode::kInvalid, "has a space or a control character");
    }
  }
  return {};
}

}  // namespace litefs
