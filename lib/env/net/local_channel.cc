#include "env/net/local_channel.h"

#include <fcntl.h>
#include <poll.h>
#include <sched.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <charconv>
#include <cstddef>
#include <cstring>
#include <string_view>

#include "env/file.h"
#include "env/net/unix_address.h"
#include "env/sockets_directory.h"

namespace litefs {
namespace {

constexpr int kLocalBacklog = 64;
constexpr size_t kLengthBytes = 4;
constexpr size_t kReceiveBytes = 16u << 10;

Error timed_out() { return Error(ErrorCode::kTimedOut, "the other process does not answer"); }

Error gone() { return Error(ErrorCode::kUnavailable, "the other process has gone"); }

// Older releases of gVisor answer SO_PEERCRED with the process that asks. There a client gives its socket an abstract
// name that begins with this and its process id.
constexpr std::string_view kClientNamePrefix{"\0litefs-client-", 15};

pid_t process_by_credentials(int fd) {
  struct ucred peer = {};
  socklen_t size = sizeof peer;
  return getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer, &size) == 0 ? peer.pid : 0;
}

Status name_after_process(int fd) {
  struct stat info = {};
  if (fstat(fd, &info) != 0) return errno_error(errno, "stat a socket");
  const std::string name =
      std::string(kClientNamePrefix) + std::to_string(getpid()) + "-" + std::to_string(info.st_ino);
  struct sockaddr_un address = {.sun_family = AF_UNIX, .sun_path = {}};
  name.copy(address.sun_path, sizeof address.sun_path);
  const auto size = static_cast<socklen_t>(offsetof(struct sockaddr_un, sun_path) + name.size());
  if (bind(fd, reinterpret_cast<struct sockaddr*>(&address), size) != 0) return errno_error(errno, "name a socket");
  return {};
}

// 0: the peer has no such name.
pid_t process_by_name(int fd) {
  struct sockaddr_un address = {};
  socklen_t size = sizeof address;
  if (getpeername(fd, reinterpret_cast<struct sockaddr*>(&address), &size) != 0) return 0;
  const std::string_view name(address.sun_path, sizeof address.sun_path);
  pid_t process = 0;
  if (name.starts_with(kClientNamePrefix)) {
    std::from_chars(name.data() + kClientNamePrefix.size(), name.data() + name.size(), process);
  }
  return process;
}

Result<OwnedDescriptor> listen_privately(const std::string& path) {
  const UnixAddress address = TRY(UnixAddress::of(path, "listen on " + path));
  OwnedDescriptor owned =
      OwnedDescriptor::from([] { return socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0); });
  const int fd = owned.get();
  if (fd < 0) return errno_error(errno, "create a socket");
  if (unlink(path.c_str()) != 0 && errno != ENOENT) return errno_error(errno, "replace " + path);
  // Before it has its name, so that nobody else can use it in between.
  if (fchmod(fd, S_IRUSR | S_IWUSR) != 0) return errno_error(errno, "set the mode of " + path);
  if (bind(fd, address.get(), UnixAddress::size()) != 0) return errno_error(errno, "listen on " + path);
  if (::listen(fd, kLocalBacklog) != 0) return errno_error(errno, "listen on " + path);
  return owned;
}

}  // namespace

Result<std::unique_ptr<LocalChannel>> LocalChannel::connect(const std::string& path,
                                                            std::chrono::milliseconds send_max) {
  const UnixAddress address = TRY(UnixAddress::of(path, "connect to " + path));
  OwnedDescriptor owned = OwnedDescriptor::from([] { return socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0); });
  const int fd = owned.get();
  if (fd < 0) return errno_error(errno, "create a socket");
  auto channel = std::unique_ptr<LocalChannel>(new LocalChannel(std::move(owned)));
  const auto seconds = std::chrono::duration_cast<std::chrono::seconds>(send_max);
  const struct timeval wait = {seconds.count(), std::chrono::microseconds(send_max - seconds).count()};
  if (setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &wait, sizeof wait) != 0) return errno_error(errno, "set up a socket");
  while (::connect(fd, address.get(), UnixAddress::size()) != 0) {
    if (errno == EINTR) continue;
    if (errno == EAGAIN) return timed_out();
    const std::string what = "connect to " + path;
    if (errno == ECONNREFUSED) return Error(ErrorCode::kNotFound, what + ": nobody listens");
    return errno_error(errno, what);
  }
  if (process_by_credentials(fd) == getpid()) TRY(name_after_process(fd));
  return channel;
}

Status LocalChannel::send(ByteView message) {
  Bytes whole;
  whole.reserve(kLengthBytes + message.size());
  ByteWriter writer(whole);
  writer.le32(static_cast<uint32_t>(message.size()));
  writer.bytes(message);
  ByteView rest(whole);
  while (!rest.empty()) {
    const ssize_t n = ::send(fd_.get(), rest.data(), rest.size(), MSG_NOSIGNAL);
    if (n >= 0) {
      rest = rest.subspan(static_cast<size_t>(n));
    } else if (errno == EAGAIN) {
      return timed_out();
    } else if (errno != EINTR) {
      return gone();
    }
  }
  return {};
}

Result<bool> LocalChannel::try_send(ByteView message) {
  Bytes whole;
  ByteWriter writer(whole);
  writer.le32(static_cast<uint32_t>(message.size()));
  writer.bytes(message);
  const ssize_t n = ::send(fd_.get(), whole.data(), whole.size(), MSG_NOSIGNAL | MSG_DONTWAIT);
  // Few bytes go as a whole or not at all: they share one buffer of the socket.
  if (n == static_cast<ssize_t>(whole.size())) return true;
  if (n < 0 && (errno == EAGAIN || errno == EINTR)) return false;
  return gone();
}

Status LocalChannel::receive_more(Deadline until, std::chrono::steady_clock::time_point awake_until) {
  uint8_t bytes[kReceiveBytes];
  for (;;) {
    const bool awake = std::chrono::steady_clock::now() < awake_until;
    if (until && !awake) {
      const auto left = std::chrono::ceil<std::chrono::milliseconds>(*until - std::chrono::steady_clock::now());
      struct pollfd waits = {fd_.get(), POLLIN, 0};
      const int ready = poll(&waits, 1, static_cast<int>(std::max<int64_t>(0, left.count())));
      if (ready == 0) return timed_out();
      if (ready < 0) {
        if (errno != EINTR) return gone();
        continue;
      }
    }
    const ssize_t n = recv(fd_.get(), bytes, sizeof bytes, awake ? MSG_DONTWAIT : 0);
    if (n > 0) {
      received_.insert(received_.end(), bytes, bytes + n);
      return {};
    }
    if (n < 0 && awake && errno == EAGAIN) {
      sched_yield();
    } else if (n == 0 || errno != EINTR) {
      return gone();
    }
  }
}

Result<Bytes> LocalChannel::receive(size_t bytes_max, Deadline until, std::chrono::microseconds awake) {
  const auto awake_until = std::chrono::steady_clock::now() + awake;
  while (received_.size() < kLengthBytes) TRY(receive_more(until, awake_until));
  const uint32_t size = load_le32(received_.data());
  if (size > bytes_max) return Error(ErrorCode::kCorrupt, "a local message of " + std::to_string(size) + " bytes");
  while (received_.size() < kLengthBytes + size) TRY(receive_more(until, awake_until));
  const auto begin = received_.begin() + kLengthBytes;
  Bytes message(begin, begin + size);
  received_.erase(received_.begin(), begin + size);
  return message;
}

pid_t LocalChannel::peer_process() const {
  const pid_t told = process_by_credentials(fd_.get());
  const pid_t named = told == getpid() ? process_by_name(fd_.get()) : 0;
  return named != 0 ? named : told;
}

void LocalChannel::shut() { shutdown(fd_.get(), SHUT_RDWR); }

Result<std::unique_ptr<LocalListener>> LocalListener::listen(const std::string& path) {
  OwnedDescriptor shut = OwnedDescriptor::from([] { return eventfd(0, EFD_CLOEXEC); });
  if (shut.get() < 0) return errno_error(errno, "create an eventfd");
  OwnedDescriptor owned = TRY(listen_privately(path));
  return std::unique_ptr<LocalListener>(new LocalListener(std::move(owned), std::move(shut), path));
}

LocalListener::~LocalListener() {
  if (fd_.get() >= 0) unlink(path_.c_str());
}

Result<std::unique_ptr<LocalChannel>> LocalListener::accept() {
  for (;;) {
    // Waited for outside: a fork waits for what is being opened.
    struct pollfd waits[] = {{fd_.get(), POLLIN, 0}, {shut_.get(), POLLIN, 0}};
    if (poll(waits, 2, socket_may_vanish(path_) ? kSocketLookEveryMs : -1) == 0 && socket_needs_renewal(path_)) {
      const Result<OwnedDescriptor> renewed = listen_privately(path_);
      if (renewed.ok()) dup3(renewed.value().get(), fd_.get(), O_CLOEXEC);
    }
    // accept4 on a socket that does not block says EAGAIN of one that was shut down.
    if ((waits[0].revents & POLLHUP) || waits[1].revents) {
      return Error(ErrorCode::kCancelled, path_ + " listens no more");
    }
    OwnedDescriptor accepted =
        OwnedDescriptor::from([&] { return accept4(fd_.get(), nullptr, nullptr, SOCK_CLOEXEC); });
    if (accepted.get() >= 0) return std::unique_ptr<LocalChannel>(new LocalChannel(std::move(accepted)));
    if (errno == EINTR || errno == ECONNABORTED || errno == EAGAIN || errno == ENOTSOCK) continue;
    return errno_error(errno, "accept a connection on " + path_);
  }
}

void LocalListener::shut() {
  eventfd_write(shut_.get(), 1);  // also ends an accept() that is just renewing the socket
  if (shutdown(fd_.get(), SHUT_RDWR) == 0 || fd_.get() < 0) return;
  // gVisor cannot shut down a socket that listens. So close it, and leave its number taken for a thread in accept().
  dup3(shut_.get(), fd_.get(), O_CLOEXEC);
}

}  // namespace litefs
