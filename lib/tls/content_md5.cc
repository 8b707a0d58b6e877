#include "tls/content_md5.h"

#include <openssl/err.h>

#include "tls/openssl.h"

namespace litefs {

std::string content_md5(ByteView body) {
  start_openssl();
  unsigned char digest[EVP_MAX_MD_SIZE], text[2 * EVP_MAX_MD_SIZE];
  unsigned int digest_bytes = 0;
  if (EVP_Digest(body.data(), body.size(), digest, &digest_bytes, EVP_md5(), nullptr) != 1) {
    ERR_clear_error();
    return "";
  }
  return std::string(text, text + EVP_EncodeBlock(text, digest, static_cast<int>(digest_bytes)));
}

}  // namespace litefs
