// What every reader of stored data says of a format version that only a later release knows.
// Thread rule: plain values.
#pragma once

#include <bit>
#include <cstddef>
#include <string>
#include <string_view>

#include "base/bytes.h"
#include "base/result.h"

namespace litefs {

// `what` names the file, and has "format version N" where that is known.
inline Error written_by_later_release(const std::string& what) {
  return {ErrorCode::kUnsupported,
          what + " is of a later release of liblitefs, and is left untouched: run that release or a newer one"};
}

// For formats whose magic ends in their version, as a digit: an error if `bytes` begin with the magic of a later
// version than `magic`. Anything else is for the format's own reader to judge. That includes a digit which differs in
// one bit: DATA/formats has not named such a version, so it is taken for damage.
inline Status check_not_later(ByteView bytes, std::string_view magic, const std::string& path) {
  if (bytes.size() < magic.size()) return {};
  const std::string found(bytes.begin(), bytes.begin() + static_cast<ptrdiff_t>(magic.size()));
  const bool is_same_format = found.starts_with(magic.substr(0, magic.size() - 1));
  if (!is_same_format || found.back() <= magic.back() || found.back() > '9') return {};
  if (std::has_single_bit(static_cast<unsigned>(found.back() ^ magic.back()))) return {};
  return written_by_later_release(path + " (format version " + found.back() + ")");
}

}  // namespace litefs
