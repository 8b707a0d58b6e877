#include "tools/daemon/trace_file.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>

#include "base/mutex.h"
#include "env/descriptor.h"
#include "env/file.h"
#include "tools/daemon/cli_log.h"

namespace litefs {
namespace {

class TraceFileSink final : public LogSink {
 public:
  TraceFileSink(Clock& clock, const ProgramOptions& options) : clock_(clock), options_(options) {}

  Status start() {
    if (waits_for_user()) return {};
    TRY(posix_file_system()->make_directories(directory_of(options_.trace_path)));
    MutexLock lock(mutex_);
    return open_file();
  }

  void write(LogLevel level, std::string_view line) override {
    MutexLock lock(mutex_);
    if (!file_.valid() && (waits_for_user() || !open_file().ok())) return;
    lines_->write(level, line);
    if (!is_full()) return;
    for (uint32_t age = options_.trace_files_max; age > 0; --age)
      std::rename(path_of(age - 1).c_str(), path_of(age).c_str());
    file_.reset();
  }

 private:
  // The file is to be the user's, and root must follow no link that the user has put there.
  bool waits_for_user() const { return !options_.user.name.empty() && getuid() == 0; }

  std::string path_of(uint32_t age) const { return options_.trace_path + (age == 0 ? "" : "." + std::to_string(age)); }

  // Never a link such as /dev/stdout, which must keep its name.
  bool is_full() const {
    struct stat info;
    return lstat(options_.trace_path.c_str(), &info) == 0 &&
           static_cast<uint64_t>(info.st_size) >= options_.trace_bytes_max;
  }

  Status open_file() REQUIRES(mutex_) {
    // A pipe that nobody reads must not hold a commit.
    file_ = Descriptor(open(options_.trace_path.c_str(), O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC | O_NONBLOCK, 0600));
    if (!file_.valid()) return errno_error(errno, "open " + options_.trace_path);
    lines_ = terminal_log_sink(clock_, {.fd = file_.get()});
    return {};
  }

  Clock& clock_;
  const ProgramOptions options_;
  Mutex mutex_;  // a leaf
  Descriptor file_ GUARDED_BY(mutex_);
  std::shared_ptr<LogSink> lines_ GUARDED_BY(mutex_);
};

class TraceOutputSink final : public LogSink {
 public:
  TraceOutputSink(Clock& clock, std::shared_ptr<LogSink> next)
      : lines_(terminal_log_sink(clock, {.fd = STDOUT_FILENO})), next_(std::move(next)) {}

  void write(LogLevel level, std::string_view line) override {
    next_->write(level, line);
    // A pipe that nobody reads must not hold a commit. O_NONBLOCK would also apply to the application's output.
    MutexLock lock(mutex_);
    pollfd output{.fd = STDOUT_FILENO, .events = POLLOUT, .revents = 0};
    if (poll(&output, 1, 0) == 1 && output.revents == POLLOUT) lines_->write(level, line);
  }

 private:
  const std::shared_ptr<LogSink> lines_;
  const std::shared_ptr<LogSink> next_;
  Mutex mutex_;  // a leaf
};

}  // namespace

std::shared_ptr<LogSink> trace_output_sink(Clock& clock, std::shared_ptr<LogSink> next) {
  return std::make_shared<TraceOutputSink>(clock, std::move(next));
}

Result<std::shared_ptr<LogSink>> trace_file_sink(Clock& clock, const ProgramOptions& options) {
  auto sink = std::make_shared<TraceFileSink>(clock, options);
  TRY(sink->start());
  return std::shared_ptr<LogSink>(sink);
}

void TransactionTrace::position_moved(const std::string& name, std::span<const TransactionInfo> transactions) {
  for (const TransactionInfo& each : transactions) {
    trace_.debug("transaction")
        .kv("database", name)
        .kv("position", position_text(each.position))
        .kv("pages", each.size_pages);
  }
}

}  // namespace litefs
