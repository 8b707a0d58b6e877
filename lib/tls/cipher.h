// Authenticated encryption with AES-256-GCM, by OpenSSL. Thread rule: any thread.
#pragma once

#include "env/clock.h"
#include "tls/crypto.h"

namespace litefs {

// Answers a random nonce of 12 bytes, the ciphertext, and a tag of 16 bytes. The tag covers `context` too.
Bytes encrypt(const Digest& key, std::string_view context, ByteView plain, Random& random);
// Nothing: the key, the context or a byte is not what encrypt() had.
std::optional<Bytes> decrypt(const Digest& key, std::string_view context, ByteView sealed);

}  // namespace litefs
