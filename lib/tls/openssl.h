// Owners of OpenSSL's objects, and questions about certificates. For this layer only.
// Thread rule: any thread. OpenSSL counts references atomically, and objects are not changed once they are shared.
#pragma once

#include <openssl/ssl.h>
#include <openssl/x509v3.h>

#include <memory>
#include <string>
#include <vector>

#include "base/result.h"

namespace litefs {

template <auto release>
struct OpenSslFree {
  template <class T>
  void operator()(T* object) const {
    release(object);
  }
};
template <class T, auto release>
using OpenSslPtr = std::unique_ptr<T, OpenSslFree<release>>;

using KeyPtr = OpenSslPtr<EVP_PKEY, EVP_PKEY_free>;
using CertificatePtr = OpenSslPtr<X509, X509_free>;
using BioPtr = OpenSslPtr<BIO, BIO_free>;

// To be called before OpenSSL is used. Idempotent.
void start_openssl();
// Takes this thread's errors, and returns the reason of the first.
std::string openssl_reason();
Error openssl_error(const std::string& what);

// Its host names and addresses; its common name if it has none.
std::vector<std::string> names_in(const X509* certificate);
// The same for a message, with commas.
std::string names_text(const X509* certificate);
int64_t valid_from_ms(const X509* certificate);
int64_t valid_until_ms(const X509* certificate);
bool is_ip_address(const std::string& host);

}  // namespace litefs
