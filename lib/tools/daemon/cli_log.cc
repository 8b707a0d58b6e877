#include "tools/daemon/cli_log.h"

#include <poll.h>
#include <time.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <climits>
#include <cstdio>
#include <cstdlib>

#include "base/json_writer.h"
#include "base/text_table.h"
#include "base/time_text.h"
#include "tools/client/terminal.h"

namespace litefs {
namespace {

constexpr int kLogReaderWaitMaxMs = 50;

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
      : clock_(clock), settings_(settings), colours_(!settings.json && takes_colour(settings.fd)) {}

  void write(LogLevel level, std::string_view line) override {
    const std::string text = settings_.json ? as_json(level, line) : as_text(level, line);
    std::string_view rest = text;
    while (!rest.empty()) {
      pollfd room{settings_.fd, POLLOUT, 0};
      if (settings_.may_drop && poll(&room, 1, kLogReaderWaitMaxMs) == 0) return;
      const size_t size = settings_.may_drop ? std::min<size_t>(rest.size(), PIPE_BUF) : rest.size();
      ssize_t n = ::write(settings_.fd, rest.data(), size);
      if (n > 0)
        rest.remove_prefix(static_cast<size_t>(n));
      else if (errno != EINTR)
        return;
    }
  }

 private:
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
};

}  // namespace

std::shared_ptr<LogSink> terminal_log_sink(Clock& clock, const LogSettings& settings) {
  return std::make_shared<TerminalLogSink>(clock, settings);
}

}  // namespace litefs
