#include "tls/rsa_signature.h"

#include <openssl/pem.h>

#include "tls/openssl.h"

namespace litefs {

Result<std::string> rsa_sha256_signature(const std::string& private_key_pem, ByteView data) {
  start_openssl();
  const BioPtr text(BIO_new_mem_buf(private_key_pem.data(), static_cast<int>(private_key_pem.size())));
  // Without this OpenSSL would ask for a password on the terminal.
  const auto gives_no_password = [](char*, int, int, void*) { return -1; };
  const KeyPtr key(text ? PEM_read_bio_PrivateKey(text.get(), nullptr, gives_no_password, nullptr) : nullptr);
  if (!key) return openssl_error("the private key cannot be read");
  if (!EVP_PKEY_is_a(key.get(), "RSA")) return Error(ErrorCode::kInvalid, "the private key is no RSA key");
  const OpenSslPtr<EVP_MD_CTX, EVP_MD_CTX_free> context(EVP_MD_CTX_new());
  Bytes signature(static_cast<size_t>(EVP_PKEY_get_size(key.get())));
  size_t size_bytes = signature.size();
  if (!context || EVP_DigestSignInit(context.get(), nullptr, EVP_sha256(), nullptr, key.get()) != 1 ||
      EVP_DigestSign(context.get(), signature.data(), &size_bytes, data.data(), data.size()) != 1) {
    return openssl_error("the private key cannot sign");
  }
  signature.resize(size_bytes);
  return std::string(signature.begin(), signature.end());
}

}  // namespace litefs
