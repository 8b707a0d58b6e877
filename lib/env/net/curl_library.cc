#include "env/net/curl_library.h"

#include <dlfcn.h>
#include <sys/socket.h>
#include <unistd.h>

#include "env/owned_descriptor.h"

namespace litefs {

[[gnu::weak]] void* find_curl_function(const char* name) {
  static void* const handle = dlopen("libcurl.so.4", RTLD_NOW | RTLD_LOCAL);
  return handle ? dlsym(handle, name) : nullptr;
}

const CurlLibrary& curl() {
  static const CurlLibrary library;
  return library;
}

curl_socket_t open_curl_socket(void*, curlsocktype, curl_sockaddr* address) {
  ForkHold hold;
  const int fd = socket(address->family, address->socktype | SOCK_CLOEXEC, address->protocol);
  note_descriptor(fd);
  return fd;
}

int close_curl_socket(void*, curl_socket_t fd) {
  ForkHold hold;
  forget_descriptor(fd);
  return close(fd);
}

}  // namespace litefs
