#include "tls/crypto.h"

#include <openssl/hmac.h>

#include "tls/openssl.h"

namespace litefs {
namespace {

constexpr std::string_view kHexDigits = "0123456789abcdef";

}  // namespace

Digest sha256(ByteView data) {
  start_openssl();
  Digest digest;
  CHECK_EQ(EVP_Digest(data.data(), data.size(), digest.data(), nullptr, EVP_sha256(), nullptr), 1);
  return digest;
}

Digest hmac_sha256(ByteView key, ByteView data) {
  start_openssl();
  Digest digest;
  CHECK(HMAC(EVP_sha256(), key.data(), static_cast<int>(key.size()), data.data(), data.size(), digest.data(), nullptr));
  return digest;
}

bool equal_in_constant_time(ByteView a, ByteView b) {
  return a.size() == b.size() && CRYPTO_memcmp(a.data(), b.data(), a.size()) == 0;
}

std::string hex_text(ByteView bytes) {
  std::string text;
  for (const uint8_t byte : bytes) text += {kHexDigits[byte >> 4], kHexDigits[byte & 15]};
  return text;
}

std::optional<Bytes> parse_hex(std::string_view text) {
  if (text.size() % 2 != 0 || text.find_first_not_of(kHexDigits) != std::string_view::npos) return std::nullopt;
  Bytes bytes;
  for (size_t i = 0; i < text.size(); i += 2) {
    bytes.push_back(static_cast<uint8_t>(kHexDigits.find(text[i]) << 4 | kHexDigits.find(text[i + 1])));
  }
  return bytes;
}

}  // namespace litefs
