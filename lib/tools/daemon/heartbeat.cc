#include "tools/daemon/heartbeat.h"

#include <algorithm>

#include "backup/store/aws_settings.h"
#include "node/core/backup_control.h"

namespace litefs {
namespace {

constexpr std::chrono::milliseconds kHeartbeatLookEvery{1000};
constexpr std::chrono::milliseconds kHeartbeatRetryMax{15'000};
// The log never has the URL, which is a secret.
constexpr const char* kHeartbeatFails = "the request for backup.heartbeat-url fails";

}  // namespace

Heartbeat::~Heartbeat() {
  if (http_) http_->cancel();
  MutexLock lock(mutex_);
  is_ending_ = true;
  ended_.notify_all();
}

void Heartbeat::add(Node& node) {
  const NodeEnvironment& env = node.environment();
  if (options_.heartbeat_url.empty() || !env.backup) return;
  {
    MutexLock lock(mutex_);
    nodes_.push_back(&node);
  }
  if (thread_) return;
  const BackupEnvironment environment{env.files, env.clock, env.random, env.runtime, log_, ""};
  Result<std::unique_ptr<HttpPool>> pool = curl_http_pool(first_variable(environment, {"SSL_CERT_FILE"}));
  if (!pool.ok()) {
    log_.warning(kHeartbeatFails).error(pool.error());
    return;
  }
  http_ = std::move(pool).value();
  HttpPool::Request request{.url = options_.heartbeat_url};
  choose_proxy(environment, request);
  thread_ = system_runtime().start_thread("heartbeat", [this, request] { run(request); });
}

void Heartbeat::remove(Node& node) {
  MutexLock lock(mutex_);
  std::erase(nodes_, &node);
}

bool Heartbeat::is_backup_working() {
  bool uploads = false;
  for (Node* node : nodes_) {
    const BackupStatus status = node->environment().backup->status();
    if (status.state == BackupStatus::State::kStandby && node->reaches_primary()) continue;
    // Else a node that is restarted again and again would report a backup to which it never gets anything.
    const int64_t lag_max_ms =
        status.uploaded_at_ms == 0 ? 0 : node->options().backup.interval_ms + options_.heartbeat_ms;
    if (status.state != BackupStatus::State::kRunning || !status.damage.empty() || status.lag_ms > lag_max_ms)
      return false;
    uploads = true;
  }
  return uploads;
}

bool Heartbeat::wait(std::chrono::milliseconds pause) {
  MutexLock lock(mutex_);
  for (;; pause = kHeartbeatLookEvery) {
    const Runtime::TimePoint until = system_runtime().now() + pause;
    while (!is_ending_ && system_runtime().wait_until(ended_, mutex_, until)) continue;
    if (is_ending_ || is_backup_working()) return !is_ending_;
  }
}

void Heartbeat::run(const HttpPool::Request& request) {
  const std::chrono::milliseconds interval(options_.heartbeat_ms);
  bool fails = false;
  for (auto pause = kHeartbeatLookEvery; wait(pause);
       pause = fails ? std::min(interval, kHeartbeatRetryMax) : interval) {
    const Result<HttpPool::Answer> answer = http_->send(request);
    if (!answer.ok() && answer.error().code() == ErrorCode::kCancelled) return;
    const bool has_failed = std::exchange(fails, !answer.ok() || answer.value().status / 100 != 2);
    if (fails == has_failed) continue;
    if (!fails) {
      log_.info("the request for backup.heartbeat-url succeeds again");
    } else if (answer.ok()) {
      log_.warning(kHeartbeatFails).kv("status", answer.value().status);
    } else {
      log_.warning(kHeartbeatFails).error(answer.error());
    }
  }
}

}  // namespace litefs
