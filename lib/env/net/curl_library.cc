#include "env/net/curl_library.h"

#include <dlfcn.h>
#include <link.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>

#include "env/owned_descriptor.h"

namespace litefs {
namespace {

// A static program names no dynamic linker. There dlopen() brings the machine's C library into the process as a
// second one, which may crash unless it is the very one that the program was linked with.
bool is_static_program() {
  const auto has_interpreter = [](dl_phdr_info* object, size_t, void*) {
    const auto is_interpreter = [](const ElfW(Phdr) & header) { return header.p_type == PT_INTERP; };
    // The program is the first object, and any answer but 0 ends the search.
    return std::any_of(object->dlpi_phdr, object->dlpi_phdr + object->dlpi_phnum, is_interpreter) ? 1 : -1;
  };
  return dl_iterate_phdr(has_interpreter, nullptr) < 0;
}

}  // namespace

[[gnu::weak]] void* find_curl_function(const char* name) {
  static void* const handle = is_static_program() ? nullptr : dlopen("libcurl.so.4", RTLD_NOW | RTLD_LOCAL);
  return handle ? dlsym(handle, name) : nullptr;
}

Status CurlLibrary::loaded() const {
  if (is_started_) return {};
  if (is_static_program()) {
    return Error(ErrorCode::kUnsupported, "a static program cannot load libcurl: link the program without -static");
  }
  return Error(ErrorCode::kUnsupported, "libcurl.so.4 of version 7.87 or later cannot be loaded: install libcurl");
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
