#include "tools/daemon/service_manager.h"

#include <sys/socket.h>
#include <sys/un.h>

#include <cerrno>
#include <cstddef>
#include <cstdlib>

#include "env/descriptor.h"
#include "env/file.h"

namespace litefs {
namespace {

constexpr timeval kNotifyMax = {.tv_sec = 1, .tv_usec = 0};

Status send_datagram(const std::string& path, const std::string& text) {
  sockaddr_un address = {};
  address.sun_family = AF_UNIX;
  if (path.size() >= sizeof address.sun_path) return errno_error(ENAMETOOLONG, "send to " + path);
  path.copy(address.sun_path, path.size());
  if (path[0] == '@') address.sun_path[0] = '\0';  // a name that is in no file system
  const auto size = static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + path.size());
  const Descriptor fd(socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0));
  if (!fd.valid() || setsockopt(fd.get(), SOL_SOCKET, SO_SNDTIMEO, &kNotifyMax, sizeof kNotifyMax) != 0 ||
      sendto(fd.get(), text.data(), text.size(), MSG_NOSIGNAL, reinterpret_cast<sockaddr*>(&address), size) < 0) {
    return errno_error(errno, "send to " + path);
  }
  return {};
}

}  // namespace

void notify_service_manager(const std::string& state, const Log& log) {
  const char* path = std::getenv("NOTIFY_SOCKET");
  if (!path || *path == '\0') return;
  const Status sent = send_datagram(path, state);
  if (!sent.ok()) log.warning("the service manager was not told").kv("state", state).error(sent.error());
}

}  // namespace litefs
