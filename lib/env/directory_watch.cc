#include "env/directory_watch.h"

#include <poll.h>
#include <sys/eventfd.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include <cerrno>

#include "env/file.h"

namespace litefs {

Result<std::unique_ptr<DirectoryWatch>> DirectoryWatch::create() {
  OwnedDescriptor inotify_fd = OwnedDescriptor::from(open_inotify);
  if (inotify_fd.get() < 0) return errno_error(errno, "inotify_init (fs.inotify.max_user_instances may be too low)");
  OwnedDescriptor wake_fd = OwnedDescriptor::from([] { return eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK); });
  if (wake_fd.get() < 0) return errno_error(errno, "eventfd");
  return std::unique_ptr<DirectoryWatch>(new DirectoryWatch(std::move(inotify_fd), std::move(wake_fd)));
}

void DirectoryWatch::wait(int timeout_ms) {
  pollfd ready[2] = {{inotify_fd_.get(), POLLIN, 0}, {wake_fd_.get(), POLLIN, 0}};
  eventfd_t count = 0;
  if (poll(ready, 2, timeout_ms) > 0 && ready[1].revents != 0) eventfd_read(wake_fd_.get(), &count);
}

bool DirectoryWatch::has_events() const {
  int queued_bytes = 0;
  return ioctl(inotify_fd_.get(), FIONREAD, &queued_bytes) != 0 || queued_bytes != 0;
}

bool DirectoryWatch::take(const std::function<void(const inotify_event&)>& visit) {
  // More than the kernel's queue holds: an application that never stops cannot keep the caller here.
  constexpr size_t kEventsMax = 20'000;
  size_t count = 0;
  alignas(inotify_event) char buffer[16'384];
  for (ssize_t size = 0; count < kEventsMax && (size = read(inotify_fd_.get(), buffer, sizeof buffer)) > 0;) {
    each_inotify_event(buffer, static_cast<size_t>(size), [&](const inotify_event& event) {
      ++count;
      visit(event);
    });
  }
  return count != 0;
}

void DirectoryWatch::wake() { eventfd_write(wake_fd_.get(), 1); }

}  // namespace litefs
