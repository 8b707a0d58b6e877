#include "tools/daemon/output_relay.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <chrono>
#include <climits>
#include <csignal>
#include <cstdlib>
#include <new>
#include <sstream>
#include <string_view>
#include <thread>

#include "env/capabilities.h"
#include "env/child_process.h"

namespace litefs {

// A reader may see bytes that are being overwritten. That garbles a line until its next look.
struct OutputRelay::Tail {
  static constexpr size_t kBytes = 16u << 10;

  void append(std::string_view text) {
    const size_t skipped = text.size() - std::min(text.size(), kBytes), size = text.size();
    const size_t at = (reserved.fetch_add(size) + skipped) % kBytes;
    text.remove_prefix(skipped);
    text.remove_prefix(text.copy(ring + at, kBytes - at));
    text.copy(ring, kBytes);
    written += size;
  }

  std::atomic<uint64_t> reserved{0};
  std::atomic<uint64_t> written{0};
  std::array<std::atomic<bool>, 2> is_busy{};  // the stream's process may hold bytes that it has not passed on
  char ring[kBytes] = {};
};

namespace {

// The pipe's capacity, and that of one read. Node.js drops at its exit what a pipe has not taken, so it is the most
// that any user may ask for.
constexpr size_t kRelayBufferBytes = 1u << 20;

void await_descriptor(int descriptor, short events) {
  pollfd ready{descriptor, events, 0};
  poll(&ready, 1, -1);
}

// In whole lines that a pipe takes at once, so that none of litefs's log gets into their midst. False: the reader has
// gone. After any other error the text is dropped, as the application's own would be.
bool pass_lines_on(std::string_view text) {
  while (!text.empty()) {
    const size_t line_end = text.size() <= PIPE_BUF ? text.npos : text.rfind('\n', PIPE_BUF - 1);
    const ssize_t size = write(STDOUT_FILENO, text.data(), line_end == text.npos ? text.size() : line_end + 1);
    if (size < 0 && errno != EAGAIN && errno != EINTR) return errno != EPIPE;
    size < 0 ? await_descriptor(STDOUT_FILENO, POLLOUT) : text.remove_prefix(static_cast<size_t>(size));
  }
  return true;
}

void be_relay(int stream, OutputRelay::Tail& tail) {
  ChildProcess::detach("litefs-output");
  std::atomic<bool>& is_busy = tail.is_busy[stream == STDOUT_FILENO ? 0 : 1];
  static char buffer[kRelayBufferBytes];  // of this process alone, and in memory only as far as it is used
  for (;;) {
    is_busy = false;
    await_descriptor(STDIN_FILENO, POLLIN);
    is_busy = true;
    const ssize_t size = read(STDIN_FILENO, buffer, sizeof buffer);
    if (size <= 0) return;
    tail.append({buffer, static_cast<size_t>(size)});
    if (!pass_lines_on({buffer, static_cast<size_t>(size)})) return;
  }
}

// Keeps the pipe open while it replaces a relay that was killed. Without a reader the application would get SIGPIPE.
void be_spare(int pipe, int stream, OutputRelay::Tail& tail) {
  ChildProcess::keep_only({pipe, stream});
  for (;;) {
    const Result<ChildProcess> relay = ChildProcess::fork("start the relay", [&] { be_relay(stream, tail); });
    if (!relay.ok()) return be_relay(stream, tail);
    if (relay.value().wait(ChildProcess::kForEver) != 128 + SIGKILL) return;
  }
}

// Answers the pipe's writing end. The process is no child of this one, so nothing takes it for the application's.
Descriptor start_relay(int stream, OutputRelay::Tail& tail) {
  int ends[2];
  if (pipe2(ends, O_CLOEXEC) != 0) return {};
  const Descriptor reader(ends[0]);
  Descriptor writer(ends[1]);
  fchmod(writer.get(), 0622);  // an application may change its user, and then open /dev/stderr
  fcntl(writer.get(), F_SETPIPE_SZ, static_cast<int>(kRelayBufferBytes));
  const Result<ChildProcess> child = ChildProcess::fork("start the relay", [&] {
    ChildProcess::detach("litefs-spare");
    if (!keep_thread_capabilities(0) || chdir("/") != 0) return;
    static_cast<void>(ChildProcess::fork("start the relay", [&] { be_spare(reader.get(), stream, tail); }).ok());
  });
  if (child.ok()) child.value().wait(ChildProcess::kForEver);
  return writer;
}

// They are as cli_log.cc writes them. An error is kept, as the application's own may look the same.
std::string without_routine_log(const std::string& text) {
  std::string rest;
  std::istringstream lines(text);
  for (std::string line; std::getline(lines, line);) {
    constexpr size_t kTimeBytes = sizeof "2026-12-25T09:30:00.250Z";
    const std::string_view words = std::string_view(line).substr(line.find("Z ") == kTimeBytes - 2 ? kTimeBytes : 0);
    const auto has_level = [&](const std::string& level) {
      return (words.starts_with(level + " ") && words.contains('=')) ||
             words.contains(R"("level":")" + level + R"(","msg":)");
    };
    if (!has_level("DEBUG") && !has_level("INFO") && !has_level("WARN")) rest.append(line).append("\n");
  }
  return rest;
}

bool has_reader(const Descriptor& pipe) {
  pollfd state{pipe.get(), 0, 0};
  return pipe.valid() && poll(&state, 1, 0) == 0;
}

}  // namespace

std::unique_ptr<OutputRelay> OutputRelay::start() {
  const char* const wanted = secure_getenv("LITEFS_KEEP_OUTPUT");
  struct stat out = {}, err = {};
  if ((wanted && std::string_view(wanted) == "0") || fstat(STDOUT_FILENO, &out) != 0 || fstat(STDERR_FILENO, &err) != 0)
    return nullptr;
  void* const memory = mmap(nullptr, sizeof(Tail), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
  if (memory == MAP_FAILED) return nullptr;
  std::unique_ptr<OutputRelay> relay(new OutputRelay(*new (memory) Tail()));
  if (S_ISREG(err.st_mode)) {
    relay->log_file_ = Descriptor(open("/proc/self/fd/2", O_RDONLY | O_CLOEXEC));
    return relay->log_file_.valid() ? std::move(relay) : nullptr;
  }
  const auto is_piped = [](const struct stat& stream) { return S_ISFIFO(stream.st_mode) || S_ISSOCK(stream.st_mode); };
  relay->shares_pipe_ = out.st_dev == err.st_dev && out.st_ino == err.st_ino;
  if (is_piped(out) && !relay->shares_pipe_) relay->pipes_[0] = start_relay(STDOUT_FILENO, relay->tail_);
  if (is_piped(err)) relay->pipes_[1] = start_relay(STDERR_FILENO, relay->tail_);
  return std::ranges::any_of(relay->pipes_, &Descriptor::valid) ? std::move(relay) : nullptr;
}

OutputRelay::~OutputRelay() {
  drain(std::chrono::seconds(10));
  munmap(&tail_, sizeof tail_);
}

std::array<int, 2> OutputRelay::streams() const {
  const auto usable = [](const Descriptor& pipe) { return has_reader(pipe) ? pipe.get() : -1; };
  return {usable(pipes_[shares_pipe_ ? 1 : 0]), usable(pipes_[1])};
}

void OutputRelay::drain(std::chrono::seconds time_max) const {
  const auto until = std::chrono::steady_clock::now() + time_max;
  for (size_t i = 0; i < pipes_.size(); ++i) {
    // Nothing tells of a pipe that has become empty.
    for (int unread = 0; has_reader(pipes_[i]) && std::chrono::steady_clock::now() < until;) {
      if (ioctl(pipes_[i].get(), FIONREAD, &unread) != 0 || (unread == 0 && !tail_.is_busy[i])) break;
      std::this_thread::sleep_for(std::chrono::milliseconds(1));
    }
  }
}

uint64_t OutputRelay::position() const {
  return log_file_.valid() ? std::max<off_t>(0, lseek(log_file_.get(), 0, SEEK_END)) : tail_.written.load();
}

std::string OutputRelay::text_since(uint64_t position) const {
  const uint64_t end = this->position();
  if (position > end) position = 0;  // the file was truncated
  const uint64_t begin = end - std::min<uint64_t>(end - position, Tail::kBytes);
  std::string text(end - begin, '\0');
  if (log_file_.valid()) {
    text.resize(std::max<ssize_t>(0, pread(log_file_.get(), text.data(), text.size(), static_cast<off_t>(begin))));
  } else {
    for (size_t i = 0; i < text.size(); ++i) text[i] = tail_.ring[(begin + i) % Tail::kBytes];
  }
  if (begin != position) text.erase(0, text.find('\n'));
  return log_file_.valid() ? without_routine_log(text) : text;
}

}  // namespace litefs
