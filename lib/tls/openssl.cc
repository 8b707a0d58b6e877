#include "tls/openssl.h"

#include <arpa/inet.h>
#include <openssl/err.h>

#include <ctime>

#include "base/text_table.h"

namespace litefs {
namespace {

constexpr size_t kNamesShownMax = 4;

std::string asn1_text(const ASN1_STRING* text) {
  return {reinterpret_cast<const char*>(ASN1_STRING_get0_data(text)), static_cast<size_t>(ASN1_STRING_length(text))};
}

std::string ip_address_text(const ASN1_STRING* address) {
  const int size = ASN1_STRING_length(address);
  char text[INET6_ADDRSTRLEN] = "";
  if (size == 4 || size == 16)
    inet_ntop(size == 4 ? AF_INET : AF_INET6, ASN1_STRING_get0_data(address), text, sizeof text);
  return text;
}

int64_t asn1_time_ms(const ASN1_TIME* time) {
  std::tm utc = {};
  return ASN1_TIME_to_tm(time, &utc) == 1 ? int64_t{timegm(&utc)} * 1000 : 0;
}

}  // namespace

// A node inside an application may still run while the process exits, so OpenSSL must not clean up then.
void start_openssl() { OPENSSL_init_ssl(OPENSSL_INIT_NO_ATEXIT, nullptr); }

std::string openssl_reason() {
  const char* reason = ERR_reason_error_string(ERR_get_error());
  ERR_clear_error();
  return reason ? reason : "OpenSSL gives no reason";
}

Error openssl_error(const std::string& what) { return {ErrorCode::kInvalid, what + ": " + openssl_reason()}; }

std::vector<std::string> names_in(const X509* certificate) {
  std::vector<std::string> names;
  const OpenSslPtr<GENERAL_NAMES, GENERAL_NAMES_free> listed(
      static_cast<GENERAL_NAMES*>(X509_get_ext_d2i(certificate, NID_subject_alt_name, nullptr, nullptr)));
  for (int i = 0; i < sk_GENERAL_NAME_num(listed.get()); ++i) {
    const GENERAL_NAME* name = sk_GENERAL_NAME_value(listed.get(), i);
    if (name->type == GEN_DNS) names.push_back(asn1_text(name->d.dNSName));
    if (name->type == GEN_IPADD) names.push_back(ip_address_text(name->d.iPAddress));
  }
  const X509_NAME* subject = X509_get_subject_name(certificate);
  if (const int at = X509_NAME_get_index_by_NID(subject, NID_commonName, -1); names.empty() && at >= 0) {
    names.push_back(asn1_text(X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, at))));
  }
  // A pattern would be matched against the part before the zero.
  std::erase_if(names, [](const std::string& name) { return name.empty() || name.contains('\0'); });
  return names;
}

std::string names_text(const X509* certificate) {
  const std::vector<std::string> names = names_in(certificate);
  std::string text;
  for (size_t i = 0; i < std::min(names.size(), kNamesShownMax); ++i) {
    text += (i == 0 ? "" : ", ") + printable(names[i].substr(0, 255));
  }
  return names.empty() ? "no name" : names.size() > kNamesShownMax ? text + " and more" : text;
}

int64_t valid_from_ms(const X509* certificate) { return asn1_time_ms(X509_get0_notBefore(certificate)); }

int64_t valid_until_ms(const X509* certificate) { return asn1_time_ms(X509_get0_notAfter(certificate)); }

bool is_ip_address(const std::string& host) {
  in6_addr address;
  return inet_pton(AF_INET, host.c_str(), &address) == 1 || inet_pton(AF_INET6, host.c_str(), &address) == 1;
}

}  // namespace litefs
