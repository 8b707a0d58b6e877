// Thread rule: a pure function.
#pragma once

#include <string>

#include "base/bytes.h"
#include "base/result.h"

namespace litefs {

// RSASSA-PKCS1-v1_5 with SHA-256, which is RS256 of RFC 7518. kInvalid: the text is no RSA private key in PEM, or it
// needs a password. No message repeats the key.
Result<std::string> rsa_sha256_signature(const std::string& private_key_pem, ByteView data);

}  // namespace litefs
