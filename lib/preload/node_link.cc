#include "preload/node_link.h"

#include <poll.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/un.h>

#include <atomic>

#include "preload/file_paths.h"
#include "preload/node_place.h"
#include "preload/system.h"
#include "preload/write_turn.h"

namespace litefs {
namespace {

// For so long a writer waits for a node that is away, or that tells it to ask again.
constexpr int64_t kPatienceMs = 30'000;
// Then the process's next requests do not wait again, unless it has made none for so long.
constexpr int64_t kImpatientMs = 1000;
constexpr long kAskAgainNs = 5'000'000;
// For so long a close or a pragma waits for the node. After that those of the process do not wait for as long.
constexpr int64_t kCloseMaxMs = 10'000;
// The same for a writer that only tells of itself, and whose busy timeout does not count this time.
constexpr int64_t kWriterMaxMs = 250;
// For so long after that pause, a close waits only as long as a writer does, unless the node has read its request.
constexpr int64_t kStallRememberedMs = 60'000;

std::atomic<int64_t> impatient_until_ms{0};
std::atomic<int64_t> closes_wait_from_ms{0};
std::atomic<int64_t> writers_wait_from_ms{0};
std::atomic<bool> has_explained{false};
std::atomic<bool> has_told_of_refusal{false};

enum class Asked {
  kAnswered,
  kNodeAway,
  kUnreachable,  // whether or not the node runs. errno says why
};

const char* reason_of(int error) {
  if (error == EXDEV) return "its socket lies outside this process's root directory";
  if (error == EACCES) return "this process's user may not reach its socket";
  return error == EMFILE || error == ENFILE ? "too many files are open" : "this process cannot connect to its socket";
}

// A path that is too long for an address is named by a descriptor of its directory.
bool connect_to(int socket, const char* real) {
  const char* path = reachable_path(real);
  errno = EXDEV;
  if (!path) return false;
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  PathText shorter;
  int directory = -1;
  if (strlen(path) >= sizeof address.sun_path) {
    const char* const last_slash = strrchr(path, '/');
    shorter.add(path, static_cast<size_t>(last_slash - path));
    directory = static_cast<int>(syscall(SYS_openat, AT_FDCWD, shorter.text(), O_PATH | O_DIRECTORY | O_CLOEXEC));
    if (directory < 0) return false;
    name_descriptor(directory, shorter);
    path = shorter.add(last_slash).text();
  }
  memcpy(address.sun_path, path, strlen(path));
  long connected = 0;
  do connected = syscall(SYS_connect, socket, &address, sizeof address);
  while (connected != 0 && errno == EINTR);
  const KeptErrno kept;
  if (directory >= 0) syscall(SYS_close, directory);
  return connected == 0;
}

// `fd`: -1 sends none.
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
  if (fd < 0) message.msg_controllen = 0;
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
  end_write_turn(fd);
  return false;
}

bool is_answered_within(int socket, int64_t max_ms) {
  const int64_t until_ms = boottime_ms() + max_ms;
  for (int64_t left_ms = max_ms; left_ms > 0; left_ms = until_ms - boottime_ms()) {
    pollfd answer{.fd = socket, .events = POLLIN, .revents = 0};
    timespec left{.tv_sec = left_ms / 1000, .tv_nsec = left_ms % 1000 * 1'000'000};
    const long ready = syscall(SYS_ppoll, &answer, 1L, &left, nullptr, 0L);
    if (ready > 0 || (ready < 0 && errno != EINTR)) return true;
  }
  return false;
}

bool is_request_unread(int socket) {
  int unread_bytes = 0;
  return syscall(SYS_ioctl, socket, TIOCOUTQ, &unread_bytes) == 0 && unread_bytes > 0;
}

bool is_answered_in_time(int socket, bool is_writer) {
  if (is_answered_within(socket, kWriterMaxMs)) return true;
  const bool has_stalled = closes_wait_from_ms != 0 && boottime_ms() < closes_wait_from_ms + kStallRememberedMs;
  const bool gives_up = is_writer || (has_stalled && is_request_unread(socket));
  if (!gives_up && is_answered_within(socket, kCloseMaxMs - kWriterMaxMs)) return true;
  (is_writer ? writers_wait_from_ms : closes_wait_from_ms) = boottime_ms() + kCloseMaxMs;
  return false;
}

Asked ask_once(int fd, const ServedFile& place, const CommitRequest& request, CommitAnswer& answer) {
  // A stalled node's queue of connections fills up, and connect() would then wait without a limit.
  const int flags = SOCK_CLOEXEC | (request.is_optional() ? SOCK_NONBLOCK : 0);
  const auto socket = static_cast<int>(syscall(SYS_socket, AF_UNIX, SOCK_SEQPACKET | flags, 0));
  if (socket < 0) return Asked::kUnreachable;
  if (!connect_to(socket, place.socket.text())) {
    const KeptErrno kept;
    const bool is_away = errno == ECONNREFUSED || errno == ENOENT;
    syscall(SYS_close, socket);
    return is_away ? Asked::kNodeAway : Asked::kUnreachable;
  }
  if (request.is_optional()) syscall(SYS_fcntl, socket, F_SETFL, 0);
  long received = 0;
  const bool is_sent = send_request(socket, fd, request, place.name);
  if (is_sent &&
      (!request.is_optional() || is_answered_in_time(socket, request.kind == CommitRequest::Kind::kWriter))) {
    do received = syscall(SYS_recvfrom, socket, &answer, sizeof answer, 0, nullptr, nullptr);
    while (received < 0 && errno == EINTR);
  }
  if (received != sizeof answer) answer = {};
  // The node takes its lock back from a writer that is late. SQLite would not try again in a transaction that has read.
  if (answer.is_accepted == CommitAnswer::kBorrow && !borrow_write_lock(fd, socket))
    answer = {.free_until_ms = request.kind == CommitRequest::Kind::kBegin ? CommitAnswer::kAskAgain : 0};
  const bool is_lent =
      (request.kind == CommitRequest::Kind::kExclusive || request.kind == CommitRequest::Kind::kJournal) &&
      answer.is_accepted != 0;
  if (is_lent && !set_lock(fd, F_SETLK, F_WRLCK, kSharedLockFirstByte, kSharedLockBytes)) {
    // The node had no lock to give up, and has taken the file in since.
    const bool is_nodes = is_locked_by_node(fd, kSharedLockFirstByte, kSharedLockBytes);
    answer = {.free_until_ms = is_nodes ? CommitAnswer::kAskAgain : 0};
  }
  if (request.kind != CommitRequest::Kind::kHalt || answer.is_accepted == 0) syscall(SYS_close, socket);
  // A commit that the node has got may be in its log, so it is not sent twice.
  const bool is_final = received == sizeof answer || (is_sent && request.kind == CommitRequest::Kind::kFrame);
  return is_final ? Asked::kAnswered : Asked::kNodeAway;
}

// For a question that the program can do without. False: there is no answer.
bool ask_if_node_is_there(int fd, CommitRequest::Kind kind, CommitAnswer& answer) {
  ServedFile place;
  return boottime_ms() >= closes_wait_from_ms && find_node_for_close(fd, "", place) &&
         ask_once(fd, place, {.kind = kind}, answer) == Asked::kAnswered;
}

}  // namespace

void explain_refusal(int fd, const char* reason) {
  if (has_explained.exchange(true)) return;
  PathText path, line;
  line.add("litefs: commits to ").add(find_real_path(fd, path) ? path.text() : "a database");
  line.add(" fail, as they cannot wait for the node: ").add(reason).add("\n");
  syscall(SYS_write, STDERR_FILENO, line.text(), line.size());
}

void tell_node_of_close(int fd) {
  CommitAnswer answer;
  ask_if_node_is_there(fd, CommitRequest::Kind::kClosed, answer);
}

bool tell_node_of_writer(int fd) {
  ServedFile place;
  CommitAnswer answer;
  if (boottime_ms() >= writers_wait_from_ms && find_node_for_close(fd, "-shm", place))
    ask_once(fd, place, {.kind = CommitRequest::Kind::kWriter}, answer);
  return answer.is_accepted != 0;
}

bool has_unsettled_commit(int fd) {
  const KeptErrno kept;
  CommitAnswer answer;
  return ask_if_node_is_there(fd, CommitRequest::Kind::kDeadWriter, answer) && answer.is_accepted != 0;
}

int64_t ask_before_read(int fd) {
  ServedFile place;
  if (boottime_ms() < closes_wait_from_ms || find_node(fd, "-shm", place) != Served::kYes) return INT64_MAX;
  for (CommitAnswer answer; ask_once(fd, place, {.kind = CommitRequest::Kind::kRead}, answer) == Asked::kAnswered;) {
    if (answer.free_until_ms != CommitAnswer::kAskAgain) return answer.free_until_ms;
    const timespec pause{.tv_sec = 0, .tv_nsec = kAskAgainNs};
    syscall(SYS_nanosleep, &pause, nullptr);
  }
  return INT64_MAX;
}

void tell_node_of_removal(int fd) {
  CommitAnswer answer;
  ask_if_node_is_there(fd, CommitRequest::Kind::kRemoval, answer);
}

void tell_node_of_refusal(int fd) {
  CommitAnswer answer;
  if (!has_told_of_refusal) has_told_of_refusal = ask_if_node_is_there(fd, CommitRequest::Kind::kLockedOut, answer);
}

NodeLock ask_about_lock(int fd, const CommitRequest& question) {
  ServedFile place;
  if (!find_node_for_close(fd, "", place)) return NodeLock::kNone;
  CommitAnswer answer;
  if (boottime_ms() < closes_wait_from_ms || ask_once(fd, place, question, answer) != Asked::kAnswered)
    return is_left_out(place.name) ? NodeLock::kNone : NodeLock::kKept;
  if (answer.is_accepted == 0) return NodeLock::kKept;
  return answer.free_until_ms == INT64_MAX ? NodeLock::kNone : NodeLock::kLent;
}

void tell_node_of_write(const char* socket_path, const char* path) {
  const auto socket = static_cast<int>(syscall(SYS_socket, AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
  if (socket < 0) return;
  if (connect_to(socket, socket_path)) send_request(socket, -1, {.kind = CommitRequest::Kind::kOtherFile}, path);
  syscall(SYS_close, socket);
}

CommitAnswer ask_node(int fd, const char* suffix, const CommitRequest& request, const std::atomic<bool>* gives_up) {
  ServedFile place;
  const Served served = find_node(fd, suffix, place);
  if (served == Served::kUnknown)
    explain_refusal(fd, "this process cannot see the file's path, or the directories above it");
  // An asynchronous node has stopped in order. Its successor finds the commit.
  const bool is_for_lock = request.kind >= CommitRequest::Kind::kHalt && request.kind != CommitRequest::Kind::kAhead;
  const CommitAnswer alone{.is_accepted = is_for_lock ? 0u : 1u, .free_until_ms = boottime_ms()};
  if (served == Served::kNo && has_met_asynchronous_node()) return alone;
  if (served != Served::kYes) return {};
  const int64_t began_ms = boottime_ms();
  for (const int64_t until_ms = began_ms + (began_ms < impatient_until_ms ? 0 : kPatienceMs);;) {
    CommitAnswer answer;
    const Asked asked = ask_once(fd, place, request, answer);
    const int error = errno;
    if (asked == Asked::kAnswered && answer.free_until_ms != CommitAnswer::kAskAgain) return answer;
    if (asked != Asked::kAnswered && place.is_linked && is_left_out(place.name)) return alone;
    if (asked == Asked::kNodeAway && has_met_asynchronous_node()) {
      if (find_node(fd, suffix, place) == Served::kNo) return alone;
    }
    if (asked == Asked::kUnreachable) explain_refusal(fd, reason_of(error));
    // The own node is waited for while it is away, as in a deploy on a shared volume.
    if (asked == Asked::kUnreachable || (asked == Asked::kNodeAway && !place.is_linked)) return {};
    if (gives_up && *gives_up) return {};
    if (boottime_ms() >= until_ms) break;
    const timespec pause{.tv_sec = 0, .tv_nsec = kAskAgainNs};
    syscall(SYS_nanosleep, &pause, nullptr);
  }
  impatient_until_ms = boottime_ms() + kImpatientMs;
  return {};
}

}  // namespace litefs
