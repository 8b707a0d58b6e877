#include "env/net/unix_address.h"

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>

#include "env/file.h"

namespace litefs {

Result<UnixAddress> UnixAddress::of(const std::string& path, const std::string& what) {
  constexpr size_t kPathBytesMax = sizeof address_.sun_path - 1;
  if (path.size() <= kPathBytesMax) return UnixAddress(path, {});
  const std::string directory_path = directory_of(path);
  OwnedDescriptor directory =
      OwnedDescriptor::from([&] { return open(directory_path.c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC); });
  if (directory.get() < 0) return errno_error(errno, what);
  const std::string link = "/proc/self/fd/" + std::to_string(directory.get());
  // Not ENOENT, which a client takes to mean that no server runs.
  if (access(link.c_str(), F_OK) != 0) return errno_error(ENAMETOOLONG, what + " without /proc");
  const std::string shorter = link + "/" + path.substr(path.rfind('/') + 1);
  if (shorter.size() > kPathBytesMax) return errno_error(ENAMETOOLONG, what);
  return UnixAddress(shorter, std::move(directory));
}

}  // namespace litefs
