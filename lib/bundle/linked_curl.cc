// The libcurl that is linked into a self-contained file. It was built for one distribution and runs on all, so it is
// told where this machine keeps the certificate authorities.
#include <unistd.h>

#include <initializer_list>
#include <string_view>

#include "env/net/curl_library.h"

namespace litefs {
namespace {

const char* find_authorities() {
  const char* const usual = "/etc/ssl/certs/ca-certificates.crt";  // Debian, Alpine, Arch
  for (const char* path : {usual, "/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/ca-bundle.pem", "/etc/ssl/cert.pem"}) {
    if (access(path, R_OK) == 0) return path;
  }
  return usual;
}

void use_authorities(CURL* easy) {
  static const char* const path = find_authorities();
  curl_easy_setopt(easy, CURLOPT_CAINFO, path);
}

CURL* easy_init_with_authorities() {
  CURL* easy = curl_easy_init();
  if (easy) use_authorities(easy);
  return easy;
}

void easy_reset_with_authorities(CURL* easy) {
  curl_easy_reset(easy);
  use_authorities(easy);
}

}  // namespace

void* find_curl_function(const char* name) {
  const std::string_view wanted = name;
  if (wanted == "curl_easy_init") return reinterpret_cast<void*>(&easy_init_with_authorities);
  if (wanted == "curl_easy_reset") return reinterpret_cast<void*>(&easy_reset_with_authorities);
#define LITEFS_LINKED(each) \
  if (wanted == "curl_" #each) return reinterpret_cast<void*>(&curl_##each);
  LITEFS_CURL_FUNCTIONS(LITEFS_LINKED)
#undef LITEFS_LINKED
  return nullptr;
}

}  // namespace litefs
