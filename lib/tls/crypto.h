// Cryptographic hashes, by OpenSSL. Thread rule: pure functions.
#pragma once

#include <array>
#include <optional>

#include "base/bytes.h"

namespace litefs {

using Digest = std::array<uint8_t, 32>;

Digest sha256(ByteView data);
Digest hmac_sha256(ByteView key, ByteView data);
// Takes the same time wherever the two differ.
bool equal_in_constant_time(ByteView a, ByteView b);

// Two lower-case digits a byte.
std::string hex_text(ByteView bytes);
// Takes only what hex_text() makes.
std::optional<Bytes> parse_hex(std::string_view text);

}  // namespace litefs
