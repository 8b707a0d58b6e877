#include "env/host_descriptors.h"

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <vector>

#include "env/descriptor.h"
#include "env/file.h"

namespace litefs {

Status prepare_descriptors() {
  constexpr size_t kFreeDescriptorsMin = 16;
  std::vector<Descriptor> taken;
  while (taken.size() < kFreeDescriptorsMin) {
    const int fd = open("/dev/null", O_RDWR | O_CLOEXEC);
    if (fd < 0 && errno != EMFILE && errno != ENFILE) break;  // a chroot may have no such file
    if (fd < 0) return errno_error(errno, "open a node");
    fd > STDERR_FILENO ? void(taken.emplace_back(fd)) : void(fcntl(fd, F_SETFD, 0));
  }
  return {};
}

}  // namespace litefs
