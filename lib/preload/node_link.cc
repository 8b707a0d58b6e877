#include "preload/node_link.h"

#include <sys/socket.h>
#include <sys/un.h>

#include <cerrno>
#include <cstring>

#include "preload/system.h"

namespace litefs {
namespace {

// A database, and the directory above it that has the socket.
struct Place {
  char path[PATH_MAX] = {};  // the directory, a zero byte, and the name
  const char* name = nullptr;
};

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
    place.name = place.path + size + 1;
    return Served::kYes;
  }
  return Served::kNo;
}

// By a descriptor of the directory, whose path may be too long for an address.
bool connect_to(int socket, const Place& place) {
  const long directory = syscall(SYS_openat, AT_FDCWD, place.path, O_PATH | O_DIRECTORY | O_CLOEXEC);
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

}  // namespace

Served find_node(int fd, const char* suffix) {
  Place place;
  return find_place(fd, suffix, place);
}

CommitAnswer ask_node(int fd, const char* suffix, const CommitRequest& request) {
  Place place;
  if (find_place(fd, suffix, place) != Served::kYes) return {};
  const auto socket = static_cast<int>(syscall(SYS_socket, AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0));
  if (socket < 0) return {};
  CommitAnswer answer;
  long received = 0;
  if (connect_to(socket, place) && send_request(socket, fd, request, place.name)) {
    do received = syscall(SYS_recvfrom, socket, &answer, sizeof answer, 0, nullptr, nullptr);
    while (received < 0 && errno == EINTR);
  }
  syscall(SYS_close, socket);
  return received == sizeof answer ? answer : CommitAnswer();
}

}  // namespace litefs
