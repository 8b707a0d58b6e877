#include "tools/daemon/witness_process.h"

#include <poll.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <climits>
#include <csignal>
#include <cstring>
#include <new>
#include <utility>
#include <vector>

#include "env/capabilities.h"
#include "env/file.h"
#include "tools/daemon/cli_log.h"
#include "tools/daemon/will_executor.h"

namespace litefs {
namespace {

// A message is this byte, and then either a will or, as ancillary data, a guard's connection.
constexpr char kWitnessMark = 'w';
constexpr size_t kWitnessMessageBytesMax = 32u << 10;
// For a dismissed witness to end.
constexpr int kWitnessEndMaxMs = 1000;
// By then most leases have run out.
constexpr int kGuardsEndMaxMs = 30'000;

// The header of one message, with room for one descriptor.
struct WitnessMessage {
  explicit WitnessMessage(std::string& text) : bytes{text.data(), text.size()} {
    header.msg_iov = &bytes;
    header.msg_iovlen = 1;
    header.msg_control = control;
    header.msg_controllen = sizeof control;
  }

  iovec bytes;
  alignas(cmsghdr) char control[CMSG_SPACE(sizeof(int))] = {};
  msghdr header{};
};

// The child's side. Its standard input is the channel.
class WitnessWatch {
 public:
  // Answers the last will once the node is gone. Empty: there is none, or a message was lost.
  std::string await_end() {
    for (;;) {
      if (!wait(-1)) continue;
      std::string text(kWitnessMessageBytesMax, '\0');
      WitnessMessage message(text);
      const ssize_t size = recvmsg(STDIN_FILENO, &message.header, 0);
      if (size == 0) return will_;
      if (size < 0 || (message.header.msg_flags & (MSG_TRUNC | MSG_CTRUNC)) != 0) return "";
      if (const cmsghdr* rights = CMSG_FIRSTHDR(&message.header)) {
        std::memcpy(&sockets_.emplace_back().fd, CMSG_DATA(rights), sizeof(int));
      } else {
        will_ = text.substr(1, static_cast<size_t>(size) - 1);
      }
    }
  }

  // Answers whether all guards have hung up.
  bool end_guards() {
    sockets_.front().fd = -1;
    for (const pollfd& socket : sockets_) shutdown(socket.fd, SHUT_WR);
    for (size_t before = 0; sockets_.size() > 1;) {
      if (std::exchange(before, sockets_.size()) == sockets_.size()) return false;
      wait(kGuardsEndMaxMs);
    }
    return true;
  }

 private:
  // Forgets the guards that have hung up, and answers whether the channel can be read. What a guard sends is the
  // node's.
  bool wait(int timeout_ms) {
    while (poll(sockets_.data(), sockets_.size(), timeout_ms) < 0) {
      if (errno != EINTR) _exit(1);
    }
    const bool is_readable = std::exchange(sockets_.front().revents, 0) != 0;
    std::erase_if(sockets_, [](const pollfd& guard) { return guard.revents != 0 && close(guard.fd) == 0; });
    return is_readable;
  }

  std::vector<pollfd> sockets_{{STDIN_FILENO, POLLIN, 0}};  // the channel, then the guards
  std::string will_;
};

[[noreturn]] void be_witness(int channel, const std::atomic<bool>& is_dismissed, const Options& options) {
  // A signal to the node's process group must not end both.
  setpgid(0, 0);
  sigset_t all;
  sigfillset(&all);
  pthread_sigmask(SIG_SETMASK, &all, nullptr);
  prctl(PR_SET_NAME, "litefs-witness");
  // The node's secrets may be root's files.
  if (!keep_thread_capabilities(capability_bit(CAP_DAC_READ_SEARCH) | (geteuid() == 0 ? ~uint64_t{0} : 0))) _exit(1);
  if (dup2(channel, STDIN_FILENO) != STDIN_FILENO) _exit(1);
  if (close_range(STDERR_FILENO + 1, INT_MAX, 0) != 0) {
    for (int descriptor = STDERR_FILENO + 1; descriptor <= channel; ++descriptor) close(descriptor);
  }
  WitnessWatch watch;
  const std::string will = watch.await_end();
  if (will.empty() || is_dismissed) _exit(0);
  const std::unique_ptr<Clock> clock = system_clock();
  const Log log(terminal_log_sink(
      *clock, {.timestamps = options.log_timestamps, .json = options.program.log_json, .may_drop = true}));
  log.warning("the primary's process has died, and its witness gives the lease up");
  const Status given = watch.end_guards() ? execute_will(options, will, *clock)
                                          : Error(ErrorCode::kBusy, "the application has not ended");
  if (!given.ok()) log.warning("the lease is left to run out").error(given.error());
  _exit(given.ok() ? 0 : 1);
}

}  // namespace

std::unique_ptr<WitnessProcess> WitnessProcess::start(const Options& options, const Log& log) {
  if (!options.lease.elects() || !options.takes_peers) return nullptr;
  std::unique_ptr<WitnessProcess> witness(new WitnessProcess(log));
  const Status started = witness->fork_witness(options);
  if (started.ok()) return witness;
  log.warning("if this node dies, its lease has to run out").error(started.error());
  return nullptr;
}

Status WitnessProcess::fork_witness(const Options& options) {
  void* const page = mmap(nullptr, sizeof *is_dismissed_, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
  if (page == MAP_FAILED) return errno_error(errno, "start the node's witness");
  is_dismissed_ = new (page) std::atomic<bool>(false);
  int ends[2];
  if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) != 0)
    return errno_error(errno, "start the node's witness");
  Descriptor own(ends[0]);
  const Descriptor other(ends[1]);
  pid_ = fork();
  if (pid_ < 0) return errno_error(errno, "start the node's witness");
  if (pid_ == 0) {
    own.reset();
    be_witness(other.get(), *is_dismissed_, options);
  }
  channel_ = std::move(own);
  return {};
}

WitnessProcess::~WitnessProcess() {
  if (channel_.valid()) {
    dismiss();
    pollfd end{channel_.get(), 0, 0};
    if (poll(&end, 1, kWitnessEndMaxMs) > 0) waitpid(pid_, nullptr, 0);
  }
  if (is_dismissed_) munmap(is_dismissed_, sizeof *is_dismissed_);
}

void WitnessProcess::leave(const std::string& will) {
  if (std::exchange(will_, will) != will) send(will, nullptr);
}

void WitnessProcess::await_guard(int socket) { send("", &socket); }

void WitnessProcess::send(const std::string& text, const int* socket) {
  if (*is_dismissed_) return;
  std::string bytes = kWitnessMark + text;
  WitnessMessage message(bytes);
  if (socket) {
    cmsghdr* const rights = CMSG_FIRSTHDR(&message.header);
    rights->cmsg_level = SOL_SOCKET;
    rights->cmsg_type = SCM_RIGHTS;
    rights->cmsg_len = CMSG_LEN(sizeof *socket);
    std::memcpy(CMSG_DATA(rights), socket, sizeof *socket);
  } else {
    message.header.msg_controllen = 0;
  }
  if (sendmsg(channel_.get(), &message.header, MSG_DONTWAIT | MSG_NOSIGNAL) > 0) return;
  log_.warning("if this node dies, its lease has to run out").error(errno_error(errno, "write to the node's witness"));
  dismiss();
}

void WitnessProcess::dismiss() {
  *is_dismissed_ = true;
  shutdown(channel_.get(), SHUT_WR);
}

}  // namespace litefs
