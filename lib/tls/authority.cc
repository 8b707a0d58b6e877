#include "tls/authority.h"

#include <openssl/core_names.h>
#include <openssl/ec.h>
#include <openssl/err.h>
#include <openssl/param_build.h>

#include <algorithm>
#include <set>

#include "tls/replica_credential.h"
#include "tls/secret.h"

namespace litefs {
namespace {

using NumberPtr = OpenSslPtr<BIGNUM, BN_clear_free>;
using CurvePtr = OpenSslPtr<EC_GROUP, EC_GROUP_free>;

constexpr std::string_view kAuthorityName = "litefs cluster ";
constexpr int64_t kAuthorityFromMs = 946'684'800'000;     // 2000
constexpr int64_t kAuthorityUntilMs = 4'102'444'800'000;  // 2100
// For clients whose clocks are behind.
constexpr int64_t kBackdateMs = 24LL * 3600 * 1000;
constexpr size_t kKeyIdBytes = 20;

Bytes point_bytes(const EC_GROUP* curve, const EC_POINT* point, point_conversion_form_t form) {
  Bytes bytes(EC_POINT_point2oct(curve, point, form, nullptr, 0, nullptr));
  EC_POINT_point2oct(curve, point, form, bytes.data(), bytes.size(), nullptr);
  return bytes;
}

bool add_extension(X509* certificate, int nid, const std::string& value) {
  X509V3_CTX context;
  X509V3_set_ctx(&context, nullptr, certificate, nullptr, nullptr, 0);
  const OpenSslPtr<X509_EXTENSION, X509_EXTENSION_free> extension(
      X509V3_EXT_conf_nid(nullptr, &context, nid, value.c_str()));
  return extension && X509_add_ext(certificate, extension.get(), -1) == 1;
}

bool set_common_name(X509_NAME* name, const std::string& text) {
  return X509_NAME_add_entry_by_NID(name, NID_commonName, MBSTRING_UTF8, as_bytes(text).data(), -1, -1, 0) == 1;
}

Bytes key_id_of(ByteView public_key) {
  const Digest hash = sha256(public_key);
  return {hash.begin(), hash.begin() + kKeyIdBytes};
}

bool add_issuer_key_id(X509* certificate, ByteView id) {
  const OpenSslPtr<AUTHORITY_KEYID, AUTHORITY_KEYID_free> extension(AUTHORITY_KEYID_new());
  if (!extension) return false;
  extension->keyid = ASN1_OCTET_STRING_new();
  return extension->keyid && ASN1_OCTET_STRING_set(extension->keyid, id.data(), static_cast<int>(id.size())) == 1 &&
         X509_add1_ext_i2d(certificate, NID_authority_key_identifier, extension.get(), 0, X509V3_ADD_DEFAULT) == 1;
}

// Firefox reads no further than the first name that it finds malformed, such as "*.nodes" or "0123".
bool suits_browsers(const std::string& name) {
  if (is_ip_address(name)) return true;
  const bool has_wildcard = name.starts_with("*.");
  const std::string host = name.substr(has_wildcard ? 2 : 0), framed = "." + host + ".";
  for (const char* fault : {"*", "..", ".-", "-."}) {
    if (framed.contains(fault)) return false;
  }
  const size_t last_label = host.rfind('.') + 1;
  return host.find_first_not_of("0123456789", last_label) != std::string::npos && (!has_wildcard || last_label != 0);
}

// In the syntax of OpenSSL's configuration, which is why nothing but host names may pass.
std::string alternative_names(std::vector<std::string> names) {
  constexpr const char* kHostChars = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_*";
  std::stable_partition(names.begin(), names.end(), suits_browsers);
  std::set<std::string> seen;
  std::string text;
  for (const std::string& name : names) {
    const bool is_address = is_ip_address(name);
    if (!is_address && (name.empty() || name.find_first_not_of(kHostChars) != std::string::npos)) continue;
    if (name == "0.0.0.0" || name == "::" || !seen.insert(name).second) continue;
    text.append(text.empty() ? "" : ",").append(is_address ? "IP:" : "DNS:").append(name);
  }
  return text;
}

}  // namespace

Result<KeyPtr> new_key() {
  start_openssl();
  KeyPtr key(EVP_EC_gen("P-256"));
  if (!key) return openssl_error("make a key");
  return key;
}

Result<Authority> Authority::of_secret(const std::string& secret) {
  std::string own = secret;
  if (is_replica_credential(secret)) own = TRY(ReplicaCredential::parse(secret)).seed;
  const Digest seed = derive_key(own, "certificate authority");
  const CurvePtr curve(EC_GROUP_new_by_curve_name(NID_X9_62_prime256v1));
  const NumberPtr scalar(BN_bin2bn(seed.data(), static_cast<int>(seed.size()), nullptr));
  const OpenSslPtr<BN_CTX, BN_CTX_free> scratch(BN_CTX_new());
  if (!curve || !scalar || !scratch ||
      BN_nnmod(scalar.get(), scalar.get(), EC_GROUP_get0_order(curve.get()), scratch.get()) != 1) {
    return openssl_error("derive the cluster's key");
  }
  return make(scalar.get(), {});
}

Result<Authority> Authority::of_public_key(ByteView public_key) {
  start_openssl();
  return make(nullptr, public_key);
}

Result<Authority> Authority::make(const BIGNUM* private_key, ByteView public_key) {
  const CurvePtr curve(EC_GROUP_new_by_curve_name(NID_X9_62_prime256v1));
  const OpenSslPtr<EC_POINT, EC_POINT_free> point(curve ? EC_POINT_new(curve.get()) : nullptr);
  if (!point) return openssl_error("make the cluster's key");
  const int has_point =
      private_key ? EC_POINT_mul(curve.get(), point.get(), private_key, nullptr, nullptr, nullptr)
                  : EC_POINT_oct2point(curve.get(), point.get(), public_key.data(), public_key.size(), nullptr);
  if (has_point != 1) return openssl_error("make the cluster's key");
  const Bytes whole = point_bytes(curve.get(), point.get(), POINT_CONVERSION_UNCOMPRESSED);
  const OpenSslPtr<OSSL_PARAM_BLD, OSSL_PARAM_BLD_free> builder(OSSL_PARAM_BLD_new());
  const bool is_built =
      builder && OSSL_PARAM_BLD_push_utf8_string(builder.get(), OSSL_PKEY_PARAM_GROUP_NAME, "prime256v1", 0) == 1 &&
      OSSL_PARAM_BLD_push_octet_string(builder.get(), OSSL_PKEY_PARAM_PUB_KEY, whole.data(), whole.size()) == 1 &&
      (!private_key || OSSL_PARAM_BLD_push_BN(builder.get(), OSSL_PKEY_PARAM_PRIV_KEY, private_key) == 1);
  const OpenSslPtr<OSSL_PARAM, OSSL_PARAM_free> parameters(is_built ? OSSL_PARAM_BLD_to_param(builder.get()) : nullptr);
  const OpenSslPtr<EVP_PKEY_CTX, EVP_PKEY_CTX_free> context(EVP_PKEY_CTX_new_from_name(nullptr, "EC", nullptr));
  EVP_PKEY* key = nullptr;
  if (!parameters || !context || EVP_PKEY_fromdata_init(context.get()) != 1 ||
      EVP_PKEY_fromdata(context.get(), &key, private_key ? EVP_PKEY_KEYPAIR : EVP_PKEY_PUBLIC_KEY, parameters.get()) !=
          1) {
    return openssl_error("make the cluster's key");
  }
  return Authority(KeyPtr(key), point_bytes(curve.get(), point.get(), POINT_CONVERSION_COMPRESSED),
                   private_key != nullptr);
}

std::string Authority::issuer_id(const X509* certificate) {
  char name[64] = "";
  X509_NAME_get_text_by_NID(X509_get_issuer_name(certificate), NID_commonName, name, sizeof name);
  return std::string_view(name).starts_with(kAuthorityName) ? name + kAuthorityName.size() : "";
}

std::string Authority::id() const { return hex_text(key_id_of(public_key_)).substr(0, 16); }

bool Authority::has_issued(X509* certificate) const {
  ERR_set_mark();
  const bool is_signed = issuer_id(certificate) == id() && X509_verify(certificate, key_.get()) == 1;
  ERR_pop_to_mark();
  return is_signed;
}

std::string Authority::name() const { return std::string(kAuthorityName) + id(); }

Result<CertificatePtr> Authority::begin(EVP_PKEY* key, const std::string& subject, int64_t from_ms,
                                        int64_t until_ms) const {
  CertificatePtr certificate(X509_new());
  X509* made = certificate.get();
  const NumberPtr serial(BN_new());
  const bool is_made =
      made && serial && X509_set_version(made, X509_VERSION_3) == 1 &&
      BN_rand(serial.get(), 127, BN_RAND_TOP_ONE, BN_RAND_BOTTOM_ANY) == 1 &&
      BN_to_ASN1_INTEGER(serial.get(), X509_get_serialNumber(made)) && X509_set_pubkey(made, key) == 1 &&
      set_common_name(X509_get_subject_name(made), subject) && set_common_name(X509_get_issuer_name(made), name()) &&
      ASN1_TIME_set(X509_getm_notBefore(made), from_ms / 1000) &&
      ASN1_TIME_set(X509_getm_notAfter(made), until_ms / 1000) && add_issuer_key_id(made, key_id_of(public_key_));
  if (!is_made) return openssl_error("make a certificate");
  return certificate;
}

// Nobody checks the signature of a trusted root, so any key will do for an authority whose own key is not at hand.
Result<CertificatePtr> Authority::sign(CertificatePtr certificate) const {
  const KeyPtr other = can_sign_ ? KeyPtr() : TRY(new_key());
  if (X509_sign(certificate.get(), can_sign_ ? key_.get() : other.get(), EVP_sha256()) <= 0) {
    return openssl_error("sign a certificate");
  }
  return certificate;
}

Result<CertificatePtr> Authority::root() const {
  CertificatePtr certificate = TRY(begin(key_.get(), name(), kAuthorityFromMs, kAuthorityUntilMs));
  if (!add_extension(certificate.get(), NID_basic_constraints, "critical,CA:TRUE,pathlen:0") ||
      !add_extension(certificate.get(), NID_key_usage, "critical,keyCertSign") ||
      !add_extension(certificate.get(), NID_subject_key_identifier, hex_text(key_id_of(public_key_)))) {
    return openssl_error("make the cluster's certificate");
  }
  return sign(std::move(certificate));
}

Result<CertificatePtr> Authority::issue(EVP_PKEY* key, const std::vector<std::string>& names, int64_t now_ms) const {
  CertificatePtr certificate = TRY(begin(key, "litefs node", now_ms - kBackdateMs, now_ms + kNodeCertificateMs));
  if (!add_extension(certificate.get(), NID_basic_constraints, "critical,CA:FALSE") ||
      !add_extension(certificate.get(), NID_key_usage, "critical,digitalSignature") ||
      !add_extension(certificate.get(), NID_ext_key_usage, "serverAuth,clientAuth") ||
      !add_extension(certificate.get(), NID_subject_key_identifier, "hash") ||
      !add_extension(certificate.get(), NID_subject_alt_name, alternative_names(names))) {
    return openssl_error("make this node's certificate");
  }
  return sign(std::move(certificate));
}

}  // namespace litefs
