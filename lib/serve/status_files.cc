#include "serve/status_files.h"

#include <sys/stat.h>

#include <utility>

#include "node/status/status.h"

namespace litefs {
namespace {

// The lag, and whether the primary is reached, change without a call.
constexpr std::chrono::milliseconds kStatusFilesEvery{250};

}  // namespace

StatusFiles::StatusFiles(Node& node)
    : node_(node), env_(node.environment()), root_(serve_files_dir(node.options()) + "/"), repeats_(env_.log) {
  thread_ = env_.runtime.start_thread("status files", [this] { run(); });
}

void StatusFiles::role_changed() {
  MutexLock lock(mutex_);
  is_due_ = true;
  changed_.notify_one();
}

void StatusFiles::stop() {
  {
    MutexLock lock(mutex_);
    if (std::exchange(is_stopping_, true)) return;
    changed_.notify_one();
  }
  thread_.reset();
  MutexLock lock(files_mutex_);
  write(".lag", lag_file_text(std::nullopt));
}

void StatusFiles::run() {
  for (;;) {
    {
      MutexLock lock(mutex_);
      if (!is_due_ && !is_stopping_) env_.runtime.wait_until(changed_, mutex_, env_.runtime.now() + kStatusFilesEvery);
      if (is_stopping_) return;
      is_due_ = false;
    }
    update();
  }
}

void StatusFiles::update() {
  MutexLock lock(files_mutex_);
  const NodeRole role = node_.role();
  const std::string primary = node_.primary_hostname();
  if (!primary.empty() && node_.reaches_primary()) {
    write(".primary", primary + "\n");
  } else if (role == NodeRole::kPrimary || (role != NodeRole::kStarting && !node_.is_stopping())) {
    write(".primary", std::nullopt);
  }
  write(".lag", lag_file_text(node_.lag_ms()));
  write(".role", std::string(node_role_name(role)) + "\n");
}

void StatusFiles::write(const std::string& name, const std::optional<std::string>& text) {
  const std::string path = root_ + name;
  const auto known = written_.find(name);
  const Result<FileInfo> there = env_.files.info(path);
  const bool is_as_left = text ? there.ok() && S_ISREG(there.value().mode) : !there.ok();
  if (known != written_.end() && known->second == text && is_as_left) return;
  const Status done = text ? replace(path, *text) : env_.files.remove_if_there(path);
  if (done.ok()) {
    written_[name] = text;
    return;
  }
  // A role that is out of date would mislead.
  static_cast<void>(env_.files.remove_if_there(path).ok());
  repeats_
      .line(LogLevel::kWarning, "cannot write a status file", name, error_code_name(done.error().code()),
            env_.clock.monotonic_ns() / 1'000'000)
      .error(done.error());
}

// Without a sync: the next start writes them anew.
Status StatusFiles::replace(const std::string& path, const std::string& text) {
  const std::string next = root_ + ".status-pos";  // no database's name, as a crash may leave the file
  // What has the name may be another user's file, or a link to one.
  TRY(env_.files.remove_if_there(next));
  const std::unique_ptr<File> file = TRY(env_.files.open(next, OpenMode::kCreateNew));
  TRY(file->write_at(0, as_bytes(text)));
  return env_.files.rename(next, path);
}

}  // namespace litefs
