#include "tools/daemon/cli_log.h"

#include <poll.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <climits>
#include <cstdio>
#include <cstdlib>
#include <utility>

#include "base/json_writer.h"
#include "base/mutex.h"
#include "base/text_table.h"
#include "base/time_text.h"
#include "tools/client/terminal.h"

namespace litefs {
namespace {

constexpr int kLogReaderWaitMaxMs = 2000;
constexpr int kDroppingLogWaitMaxMs = 50;
constexpr size_t kHeldLogBytesMax = size_t{1} << 20;

bool has_room(int fd, int wait_ms) {
  pollfd room{fd, POLLOUT, 0};
  return poll(&room, 1, wait_ms) != 0;
}

// Takes a value as LogLine has written it, and the space behind it, off the front of `rest`.
std::string take_log_value(std::string_view& rest) {
  const bool is_quoted = rest.starts_with('"');
  std::string value;
  size_t at = is_quoted ? 1 : 0;
  for (; at < rest.size() && rest[at] != (is_quoted ? '"' : ' '); ++at) {
    if (is_quoted && rest[at] == '\\' && at + 1 < rest.size()) ++at;
    value += rest[at];
  }
  rest.remove_prefix(std::min(rest.size(), at + (is_quoted ? 2 : 1)));
  return value;
}

// The fixed message ends before the first word with an equals sign.
void add_log_fields(JsonWriter& json, std::string_view line) {
  const size_t end = line.find('=') == line.npos ? line.npos : line.rfind(' ', line.find('='));
  json.key("msg").value(line.substr(0, end));
  std::string_view rest = end == line.npos ? "" : line.substr(end + 1);
  for (size_t equals; (equals = rest.find('=')) != rest.npos;) {
    json.key(rest.substr(0, equals));
    rest.remove_prefix(equals + 1);
    json.value(take_log_value(rest));
  }
}

class TerminalLogSink final : public LogSink {
 public:
  TerminalLogSink(Clock& clock, const LogSettings& settings)
      : clock_(clock), settings_(settings), colours_(!settings.json && takes_colour(settings.fd)) {
    struct stat info = {};
    is_file_ = fstat(settings.fd, &info) == 0 && S_ISREG(info.st_mode);
  }
  ~TerminalLogSink() override {
    MutexLock lock(mutex_);
    pass_on(kLogReaderWaitMaxMs);
  }

  void write(LogLevel level, std::string_view line) override {
    MutexLock lock(mutex_);
    const int wait_ms = settings_.may_drop ? kDroppingLogWaitMaxMs : held_.empty() ? kLogReaderWaitMaxMs : 0;
    pass_on(0);
    if (held_.size() >= kHeldLogBytesMax) {
      ++dropped_;
      return;
    }
    if (dropped_ != 0) {
      const std::string count = std::to_string(std::exchange(dropped_, 0));
      hold(LogLevel::kWarning, "the log could not be written for a while dropped_lines=" + count);
    }
    hold(level, line);
    pass_on(wait_ms);
    if (settings_.may_drop) held_.clear();
  }

 private:
  void hold(LogLevel level, std::string_view line) REQUIRES(mutex_) {
    held_ += settings_.json ? as_json(level, line) : as_text(level, line);
  }

  void pass_on(int wait_ms) REQUIRES(mutex_) {
    size_t at = 0;
    while (at < held_.size() && (is_file_ || has_room(settings_.fd, wait_ms))) {
      const size_t size = std::min(held_.find('\n', at), held_.size() - 1) + 1 - at;
      const iovec part{&held_[at], is_file_ ? size : std::min<size_t>(size, PIPE_BUF)};
      // Another writer may have taken the room. O_NONBLOCK would apply to that one too, and not each kind of stream
      // knows this flag.
      ssize_t n = is_file_ ? -1 : pwritev2(settings_.fd, &part, 1, -1, RWF_NOWAIT);
      if (n < 0 && (is_file_ || errno != EAGAIN || has_room(settings_.fd, 0)))
        n = ::write(settings_.fd, part.iov_base, part.iov_len);
      if (n > 0)
        at += static_cast<size_t>(n);
      else if (n == 0 || (errno != EINTR && (errno != EAGAIN || is_file_)))
        at = held_.size();
    }
    held_.erase(0, at);
  }

  std::string as_text(LogLevel level, std::string_view line) const {
    std::string text;
    if (settings_.timestamps) text = rfc3339_text(clock_.wall_ms()) + " ";
    text += coloured(level);
    text.push_back(' ');
    return text + printable(std::string(line)) + '\n';
  }

  std::string as_json(LogLevel level, std::string_view line) const {
    JsonWriter json(JsonWriter::Layout::kOneLine);
    json.begin_object();
    if (settings_.timestamps) json.key("time").value(rfc3339_text(clock_.wall_ms()));
    json.key("level").value(coloured(level));
    add_log_fields(json, line);
    return json.end_object().take();
  }

  std::string coloured(LogLevel level) const {
    const char* name = "INFO";
    const char* colour = "";
    switch (level) {
      case LogLevel::kDebug: name = "DEBUG", colour = "\x1b[2m"; break;
      case LogLevel::kInfo: break;
      case LogLevel::kWarning: name = "WARN", colour = "\x1b[33m"; break;
      case LogLevel::kError: name = "ERROR", colour = "\x1b[31m"; break;
    }
    if (!colours_ || *colour == '\0') return name;
    return std::string(colour) + name + "\x1b[0m";
  }

  Clock& clock_;
  const LogSettings settings_;
  const bool colours_;
  bool is_file_ = false;
  Mutex mutex_;  // a leaf. It keeps the lines in order, and so is held during the wait for the reader
  std::string held_ GUARDED_BY(mutex_);
  uint64_t dropped_ GUARDED_BY(mutex_) = 0;
};

}  // namespace

std::shared_ptr<LogSink> terminal_log_sink(Clock& clock, const LogSettings& settings) {
  return std::make_shared<TerminalLogSink>(clock, settings);
}

bool is_log_read(int fd) { return has_room(fd, kLogReaderWaitMaxMs); }

}  // namespace litefs
