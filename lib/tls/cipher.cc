#include "tls/cipher.h"

#include <climits>

#include "tls/openssl.h"

namespace litefs {
namespace {

constexpr size_t kGcmNonceBytes = 12;
constexpr size_t kGcmTagBytes = 16;

using CipherPtr = OpenSslPtr<EVP_CIPHER_CTX, EVP_CIPHER_CTX_free>;

// Takes `in` through the cipher, up to the point at which the tag is read or set.
CipherPtr run_gcm(const Digest& key, const uint8_t* nonce, std::string_view context, ByteView in, uint8_t* out,
                  bool encrypts) {
  start_openssl();
  CipherPtr cipher(EVP_CIPHER_CTX_new());
  CHECK(cipher != nullptr);
  CHECK(in.size() < INT_MAX);
  CHECK_EQ(EVP_CipherInit_ex(cipher.get(), EVP_aes_256_gcm(), nullptr, key.data(), nonce, encrypts), 1);
  int written = 0;
  CHECK_EQ(
      EVP_CipherUpdate(cipher.get(), nullptr, &written, as_bytes(context).data(), static_cast<int>(context.size())), 1);
  if (!in.empty()) CHECK_EQ(EVP_CipherUpdate(cipher.get(), out, &written, in.data(), static_cast<int>(in.size())), 1);
  return cipher;
}

}  // namespace

Bytes encrypt(const Digest& key, std::string_view context, ByteView plain, Random& random) {
  Bytes sealed(kGcmNonceBytes + plain.size() + kGcmTagBytes);
  random.fill(MutableByteView(sealed).first(kGcmNonceBytes));
  const CipherPtr cipher = run_gcm(key, sealed.data(), context, plain, &sealed[kGcmNonceBytes], true);
  uint8_t* const tag = &sealed[kGcmNonceBytes + plain.size()];
  int written = 0;
  CHECK_EQ(EVP_CipherFinal_ex(cipher.get(), tag, &written), 1);
  CHECK_EQ(EVP_CIPHER_CTX_ctrl(cipher.get(), EVP_CTRL_GCM_GET_TAG, kGcmTagBytes, tag), 1);
  return sealed;
}

std::optional<Bytes> decrypt(const Digest& key, std::string_view context, ByteView sealed) {
  if (sealed.size() < kGcmNonceBytes + kGcmTagBytes) return std::nullopt;
  Bytes plain(sealed.size() - kGcmNonceBytes - kGcmTagBytes);
  const CipherPtr cipher =
      run_gcm(key, sealed.data(), context, sealed.subspan(kGcmNonceBytes, plain.size()), plain.data(), false);
  std::array<uint8_t, kGcmTagBytes> tag;
  std::memcpy(tag.data(), sealed.last(kGcmTagBytes).data(), kGcmTagBytes);
  CHECK_EQ(EVP_CIPHER_CTX_ctrl(cipher.get(), EVP_CTRL_GCM_SET_TAG, kGcmTagBytes, tag.data()), 1);
  int written = 0;
  if (EVP_CipherFinal_ex(cipher.get(), tag.data(), &written) != 1) return std::nullopt;
  return plain;
}

}  // namespace litefs
