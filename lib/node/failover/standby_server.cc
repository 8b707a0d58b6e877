#include "node/failover/standby_server.h"

#include <sys/stat.h>

#include <algorithm>

#include "base/text.h"
#include "node/core/standby_protocol.h"

namespace litefs {
namespace {

constexpr size_t kGuardLineBytesMax = 256;
// A guard that has so much unread is frozen. It keeps its last deadline.
constexpr size_t kGuardQueuedBytesMax = 4096;
constexpr int64_t kGuardStopMaxMs = 3'600'000;
// From a deadline until the guard has hung up.
constexpr int64_t kKillMaxMs = 2000;
// Enough for a restart of the application's unit.
constexpr int64_t kUnguardedMaxMs = 5000;

}  // namespace

Status StandbyServer::listen() {
  const std::string& data_dir = parts_.options.data_dir;
  const std::string path = data_dir + "/" + kStandbySocketName;
  listener_ = TRY(parts_.threads.loop.listen_unix(path, [this](auto stream) { accept(std::move(stream)); }));
  const Result<FileInfo> databases = parts_.env.files.info(data_dir + "/db/."), own = parts_.env.files.info(path);
  if (!databases.ok() || !own.ok()) return {};
  const uint32_t mode = S_IRUSR | S_IWUSR | (databases.value().mode & (S_IWGRP | S_IWOTH));
  // Without privilege the socket stays this user's, and perhaps its group's.
  for (const uint32_t uid : {databases.value().uid, own.value().uid}) {
    if (parts_.env.files.set_owner(path, uid, databases.value().gid, mode).ok()) break;
  }
  return {};
}

void StandbyServer::accept(std::unique_ptr<Stream> stream) {
  if (guards_.size() == kGuardsMax) return;
  const auto guard = guards_.insert(guards_.end(), {std::move(stream)});
  StreamEvents events;
  events.on_data = [this, guard](ByteView data) {
    for (const uint8_t byte : data) {
      if (byte == '\n') take_line(*guard);
      if (byte != '\n' && guard->line.size() < kGuardLineBytesMax) guard->line += static_cast<char>(byte);
    }
  };
  events.on_closed = [this, guard](const Status&) {
    LoopAccess& access = parts_.access;
    if (guard->is_active && is_started_) unguarded_since_ms_ = parts_.env.clock.boottime_ms();
    guards_.erase(guard);
    access.notify();
  };
  guard->stream->start(std::move(events));
}

void StandbyServer::take_line(Guard& guard) {
  const std::string line = std::exchange(guard.line, "");
  if (line == kStandbyFailing && guard.is_active && is_started_) is_failing_ = true;
  uint64_t timeout_ms = 0;
  if (!line.starts_with(kStandbyHello) || !read_number(line.substr(kStandbyHello.size()), 10, timeout_ms)) return;
  guard.stop_timeout_ms = static_cast<int64_t>(std::min<uint64_t>(timeout_ms, kGuardStopMaxMs));
  tell(guard);
}

void StandbyServer::tell(Guard& guard) {
  if (guard.stop_timeout_ms < 0 || (!guard.is_active && !is_started_)) return;
  guard.is_active = true;
  if (!is_started_ && guard.stop_until_ms == 0)
    guard.stop_until_ms = parts_.env.clock.boottime_ms() + guard.stop_timeout_ms;
  if (guard.stream->queued_bytes() > kGuardQueuedBytesMax) return;
  const std::string line = guard.stop_until_ms == 0
                               ? std::string(kStandbyRun) + std::to_string(until_ms_)
                               : std::string(kStandbyStop) + std::to_string(std::min(until_ms_, guard.stop_until_ms));
  guard.stream->write(as_bytes(line + "\n"));
}

void StandbyServer::tell_all() {
  for (Guard& guard : guards_) tell(guard);
}

void StandbyServer::set_deadline(int64_t until_ms) {
  if (std::exchange(until_ms_, until_ms) != until_ms) tell_all();
}

void StandbyServer::start() {
  is_started_ = true;
  is_failing_ = false;
  unguarded_since_ms_ = 0;
  tell_all();
}

bool StandbyServer::take_failing() {
  const int64_t now_ms = parts_.env.clock.boottime_ms();
  if (!guards_.empty() || !is_started_) unguarded_since_ms_ = 0;
  if (unguarded_since_ms_ != 0 && now_ms - unguarded_since_ms_ >= kUnguardedMaxMs) {
    unguarded_since_ms_ = now_ms;
    is_failing_ = parts_.options.proxy.standby;
  }
  return std::exchange(is_failing_, false);
}

void StandbyServer::end_term() {
  is_started_ = false;
  until_ms_ = 0;
  tell_all();
}

Status StandbyServer::stop() {
  int64_t max_ms = -1;
  parts_.access.run([&] {
    is_started_ = false;
    tell_all();
    const int64_t now_ms = parts_.env.clock.boottime_ms();
    for (const Guard& guard : guards_) {
      // A lease that has not run out is renewed during the wait, so the application gets its whole stop-timeout.
      const int64_t left_ms = until_ms_ > now_ms ? guard.stop_until_ms - now_ms : 0;
      if (guard.is_active) max_ms = std::max({max_ms, left_ms, int64_t{0}});
    }
  });
  const auto have_ended = [this] {
    return std::none_of(guards_.begin(), guards_.end(), [](const Guard& guard) { return guard.is_active; });
  };
  if (max_ms < 0 || parts_.access.wait(max_ms + kKillMaxMs, have_ended)) return {};
  return Error(ErrorCode::kBusy, "the application that runs on the primary alone has not ended");
}

}  // namespace litefs
