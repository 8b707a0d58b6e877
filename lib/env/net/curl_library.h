// The functions of libcurl, which is loaded once in a process, when it is first needed. Linked, it and the libraries
// behind it would add several milliseconds to each start of each program. For this folder only.
// Thread rule: any thread.
#pragma once

#include <curl/curl.h>
#include <dlfcn.h>

#include "base/result.h"

namespace litefs {

class CurlLibrary {
  void* const handle_ = dlopen("libcurl.so.4", RTLD_NOW | RTLD_LOCAL);

 public:
// NOLINTNEXTLINE(bugprone-macro-parentheses): the argument is a name that is declared
#define LITEFS_CURL(name) decltype(&curl_##name) name = reinterpret_cast<decltype(&curl_##name)>(find("curl_" #name))
  LITEFS_CURL(easy_cleanup);
  LITEFS_CURL(easy_escape);
  LITEFS_CURL(easy_getinfo);
  LITEFS_CURL(easy_header);
  LITEFS_CURL(easy_init);
  LITEFS_CURL(easy_reset);
  LITEFS_CURL(easy_setopt);
  LITEFS_CURL(easy_strerror);
  LITEFS_CURL(free);
  LITEFS_CURL(global_init);
  LITEFS_CURL(multi_add_handle);
  LITEFS_CURL(multi_cleanup);
  LITEFS_CURL(multi_info_read);
  LITEFS_CURL(multi_init);
  LITEFS_CURL(multi_perform);
  LITEFS_CURL(multi_poll);
  LITEFS_CURL(multi_remove_handle);
  LITEFS_CURL(multi_wakeup);
  LITEFS_CURL(slist_append);
  LITEFS_CURL(slist_free_all);
  LITEFS_CURL(url);
  LITEFS_CURL(url_cleanup);
  LITEFS_CURL(url_get);
  LITEFS_CURL(url_set);
  LITEFS_CURL(version_info);
#undef LITEFS_CURL

  // No function may be called unless this succeeds.
  Status loaded() const {
    if (is_started_) return {};
    return Error(ErrorCode::kUnsupported, "libcurl.so.4 of version 7.87 or later cannot be loaded: install libcurl");
  }

 private:
  void* find(const char* name) const { return handle_ ? dlsym(handle_, name) : nullptr; }

  const bool is_started_ = version_info && version_info(CURLVERSION_NOW)->version_num >= CURL_VERSION_BITS(7, 87, 0) &&
                           global_init(CURL_GLOBAL_DEFAULT) == CURLE_OK;
};

// Never unloaded: a resolver's thread may outlive its client.
const CurlLibrary& curl();

// For CURLOPT_OPENSOCKETFUNCTION and CURLOPT_CLOSESOCKETFUNCTION. Left to itself, libcurl would hand its sockets on to
// the application's children.
curl_socket_t open_curl_socket(void* context, curlsocktype purpose, curl_sockaddr* address);
int close_curl_socket(void* context, curl_socket_t fd);

}  // namespace litefs
