#include "env/net/curl_library.h"

#include <sys/socket.h>
#include <unistd.h>

#include "env/owned_descriptor.h"

namespace litefs {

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
