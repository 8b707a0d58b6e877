#include "preload/node_link.h"

#include <sys/socket.h>
#include <sys/un.h>

#include <atomic>
#include <cerrno>
#include <cstdlib>
#include <cstring>

#include "preload/system.h"

namespace litefs {
namespace {

// For so long a writer waits for a node that is away, or that tells it to ask again.
constexpr int64_t kPatienceMs = 30'000;
// Then the process's next requests do not wait again, unless it has made none for so long.
constexpr int64_t kImpatientMs = 1000;
constexpr long kAskAgainNs = 5'000'000;

// One for the process, as its environment is. A longer one would leave no room for the node's sockets.
char data_dir[sizeof sockaddr_un::sun_path];
std::atomic<int64_t> impatient_until_ms{0};

// A database, and the directory that has its node's socket.
struct Place {
  char path[PATH_MAX] = {};
  const char* directory = nullptr;
  const char* name = nullptr;
};

bool is_there(const char* path) { return syscall(SYS_faccessat, AT_FDCWD, path, F_OK) == 0; }

Served find_by_variable(Place& place, const char* link_name) {
  char link[sizeof data_dir + sizeof kCommitSocketName];
  char root[PATH_MAX];
  static_cast<void>(snprintf(link, sizeof link, "%s/%s", data_dir, link_name));
  long size = has_data_dir() ? syscall(SYS_readlinkat, AT_FDCWD, link, root, sizeof root - 1) : -1;
  if (size == 1) size = 0;  // "/"
  if (size < 0 || memcmp(place.path, root, static_cast<size_t>(size)) != 0 || place.path[size] != '/')
    return Served::kNo;
  static_cast<void>(snprintf(link, sizeof link, "%s/%s", data_dir, kCommitSocketName));
  place.directory = data_dir;
  place.name = place.path + size + 1;
  return is_there(link) ? Served::kYes : Served::kNo;
}

// Whether no node has ever taken in a database of this name (db/state/paths.h).
bool is_unknown(const char* name) {
  char meta[sizeof data_dir + sizeof "/meta/" + NAME_MAX + 3];
  auto size = static_cast<size_t>(snprintf(meta, sizeof meta, "%s/meta/", data_dir));
  for (; *name != '\0' && size + 4 < sizeof meta; ++name) {
    const char own[] = {*name, '\0'};
    size += static_cast<size_t>(snprintf(meta + size, 4, "%s", *name == '/' ? "%2F" : *name == '%' ? "%25" : own));
  }
  return !is_there(meta) && errno != EACCES;
}

bool cut_suffix(char* path, size_t& size, const char* suffix) {
  const size_t length = strlen(suffix);
  if (size < length || strcmp(path + size - length, suffix) != 0) return false;
  size -= length;
  path[size] = '\0';
  return true;
}

Served find_place(int fd, const char* suffix, Place& place) {
  size_t size = read_path(fd, place.path);
  cut_suffix(place.path, size, " (deleted)");
  if (place.path[0] != '/' || !cut_suffix(place.path, size, suffix)) return Served::kOtherFile;
  while (--size > 0) {
    if (place.path[size] != '/') continue;
    char socket[PATH_MAX + sizeof kCommitSocketName];
    static_cast<void>(
        snprintf(socket, sizeof socket, "%.*s/%s", static_cast<int>(size), place.path, kCommitSocketName));
    struct stat there {};
    if (syscall(SYS_newfstatat, AT_FDCWD, socket, &there, AT_SYMLINK_NOFOLLOW) != 0 || !S_ISSOCK(there.st_mode))
      continue;
    // Anybody could put a socket into a directory such as /tmp, and would get the files below it.
    struct stat directory {};
    socket[size] = '\0';
    if (syscall(SYS_newfstatat, AT_FDCWD, socket, &directory, 0) != 0) continue;
    if ((directory.st_mode & S_IWOTH) != 0 && there.st_uid != directory.st_uid && there.st_uid != 0) continue;
    place.path[size] = '\0';
    place.directory = place.path;
    place.name = place.path + size + 1;
    return Served::kYes;
  }
  return find_by_variable(place, "db") == Served::kYes ? Served::kYes : find_by_variable(place, kMountLinkName);
}

// By a descriptor of the directory, whose path may be too long for an address.
bool connect_to(int socket, const Place& place) {
  const long directory = syscall(SYS_openat, AT_FDCWD, place.directory, O_PATH | O_DIRECTORY | O_CLOEXEC);
  if (directory < 0) return false;
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  static_cast<void>(
      snprintf(address.sun_path, sizeof address.sun_path, "/proc/self/fd/%ld/%s", directory, kCommitSocketName));
  long connected = 0;
  do connected = syscall(SYS_connect, socket, &address, sizeof address);
  while (connected != 0 && errno == EINTR);
  syscall(SYS_close, directory);
  return connected == 0;
}

bool send_request(int socket, int fd, CommitRequest request, const char* name) {
  iovec parts[] = {{&request, sizeof request}, {const_cast<char*>(name), strlen(name)}};
  alignas(cmsghdr) char control[CMSG_SPACE(sizeof fd)] = {};
  msghdr message{};
  message.msg_iov = parts;
  message.msg_iovlen = 2;
  message.msg_control = control;
  message.msg_controllen = sizeof control;
  cmsghdr* const rights = CMSG_FIRSTHDR(&message);
  rights->cmsg_level = SOL_SOCKET;
  rights->cmsg_type = SCM_RIGHTS;
  rights->cmsg_len = CMSG_LEN(sizeof fd);
  memcpy(CMSG_DATA(rights), &fd, sizeof fd);
  long sent = 0;
  do sent = syscall(SYS_sendmsg, socket, &message, MSG_NOSIGNAL);
  while (sent < 0 && errno == EINTR);
  return sent > 0;
}

// The node hangs up before it takes the lock back, so it has not lent it to another process meanwhile.
bool borrow_write_lock(int fd, int socket) {
  if (!set_lock(fd, F_SETLK, F_RDLCK, kWriteLockByte, 1)) return false;
  char byte = 0;
  if (syscall(SYS_recvfrom, socket, &byte, 1, MSG_DONTWAIT, nullptr, nullptr) < 0 && errno == EAGAIN) return true;
  set_lock(fd, F_SETLK, F_UNLCK, kWriteLockByte, 1);
  return false;
}

// False: the node is away.
bool ask_once(int fd, const Place& place, const CommitRequest& request, CommitAnswer& answer) {
  const auto socket = static_cast<int>(syscall(SYS_socket, AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0));
  answer = {};
  if (socket < 0) return true;
  long received = 0;
  const bool is_sent = connect_to(socket, place) && send_request(socket, fd, request, place.name);
  if (is_sent) {
    do received = syscall(SYS_recvfrom, socket, &answer, sizeof answer, 0, nullptr, nullptr);
    while (received < 0 && errno == EINTR);
  }
  if (received != sizeof answer) answer = {};
  if (answer.is_accepted == CommitAnswer::kBorrow && !borrow_write_lock(fd, socket)) answer = {};
  if (request.kind == CommitRequest::Kind::kHalt && answer.is_accepted != 0) {
    syscall(SYS_fcntl, socket, F_SETFD, 0);
  } else {
    syscall(SYS_close, socket);
  }
  // A commit that the node has got may be in its log, so it is not sent twice.
  return received == sizeof answer || (is_sent && request.kind == CommitRequest::Kind::kFrame);
}

}  // namespace

void note_data_dir() {
  const char* const value = getenv(kDataDirVariable);  // NOLINT(concurrency-mt-unsafe): see the thread rule
  if (value && value[0] == '/' && strlen(value) < sizeof data_dir) memcpy(data_dir, value, strlen(value) + 1);
}

bool has_data_dir() { return data_dir[0] != '\0'; }

Served find_node(int fd, const char* suffix) {
  Place place;
  return find_place(fd, suffix, place);
}

CommitAnswer ask_node(int fd, const char* suffix, const CommitRequest& request) {
  Place place;
  if (find_place(fd, suffix, place) != Served::kYes) return {};
  const int64_t began_ms = boottime_ms();
  for (const int64_t until_ms = began_ms + (began_ms < impatient_until_ms ? 0 : kPatienceMs);;) {
    CommitAnswer answer;
    if (ask_once(fd, place, request, answer)) {
      if (answer.free_until_ms != CommitAnswer::kAskAgain) return answer;
    } else if (place.directory != data_dir) {
      return {};
    } else if (is_unknown(place.name)) {
      return {.is_accepted = 1, .free_until_ms = boottime_ms()};
    }
    if (boottime_ms() >= until_ms) break;
    const timespec pause{.tv_sec = 0, .tv_nsec = kAskAgainNs};
    syscall(SYS_nanosleep, &pause, nullptr);
  }
  impatient_until_ms = boottime_ms() + kImpatientMs;
  return {};
}

}  // namespace litefs
