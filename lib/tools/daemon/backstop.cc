#include "tools/daemon/backstop.h"

#include <fcntl.h>
#include <poll.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <string>
#include <utility>

#include "env/file.h"
#include "tools/daemon/watchdog.h"

namespace litefs {
namespace {

Descriptor open_pipe_writer(int pipe) {
  return Descriptor(open(("/proc/self/fd/" + std::to_string(pipe)).c_str(), O_WRONLY | O_NONBLOCK | O_CLOEXEC));
}

// In the child of fork(). It keeps no descriptor of the guard's, as other processes wait for those to close.
void be_backstop(int deadlines, int writer, int64_t until_ms) {
  ChildProcess::keep_only({deadlines, writer});
  const Result<SignalTimer> killer = SignalTimer::create(SIGKILL);
  while (killer.ok() && read_last_deadline(STDIN_FILENO, until_ms)) {
    killer.value().set_behind(until_ms, 0);
    pollfd ready{STDIN_FILENO, POLLIN, 0};
    poll(&ready, 1, -1);
  }
}

}  // namespace

std::optional<Backstop> Backstop::create() {
  int ends[2];
  if (pipe2(ends, O_CLOEXEC) != 0) return std::nullopt;
  Backstop backstop;
  backstop.pipe_ = Descriptor(ends[0]);
  backstop.writer_ = Descriptor(ends[1]);
  return open_pipe_writer(ends[0]).valid() ? std::optional(std::move(backstop)) : std::nullopt;
}

Status Backstop::set_deadline(int64_t until_ms) {
  if (pid() != 0) {
    // If the process has just died or does not read, it fires, and the guard starts another.
    [[maybe_unused]] const ssize_t size = write(deadlines_.get(), &until_ms, sizeof until_ms);
    return {};
  }
  const Descriptor writer = open_pipe_writer(pipe_.get());
  int ends[2];
  if (!writer.valid() || pipe2(ends, O_CLOEXEC | O_NONBLOCK) != 0) return errno_error(errno, "make the guard's pipe");
  const Descriptor from_guard(ends[0]);
  deadlines_ = Descriptor(ends[1]);
  const auto stand_by = [&] { be_backstop(from_guard.get(), writer.get(), until_ms); };
  process_ = TRY(ChildProcess::fork("start the guard's backstop", stand_by));
  writer_.reset();
  return {};
}

}  // namespace litefs
