#include "node/failover/standby_server.h"

#include <sys/stat.h>

#include <algorithm>
#include <utility>

#include "base/text.h"
#include "config/primary_alone.h"
#include "db/state/last_loss.h"
#include "env/data_layout.h"
#include "node/core/death_witness.h"
#include "node/core/files_control.h"
#include "node/core/standby_protocol.h"

namespace litefs {
namespace {

constexpr size_t kGuardLineBytesMax = 16u << 10;
// A guard that has so much unread is frozen. It keeps its last deadline.
constexpr size_t kGuardQueuedBytesMax = 4096;
constexpr int64_t kGuardStopMaxMs = 3'600'000;
// From a deadline until the guard has hung up.
constexpr int64_t kKillMaxMs = 2000;
// Enough for a restart of the application's unit.
constexpr int64_t kUnguardedMaxMs = 5000;
// A node that has the lease again and does not become the primary may be waiting for a frozen application's lock.
// It waits for the freeze timeout divided by this.
constexpr int64_t kFrozenPromotionDivisor = 3;
// A deadline that has passed. 0 means that there is none yet.
constexpr int64_t kLongAgoMs = 1;

}  // namespace

Status StandbyServer::listen() {
  const std::string& data_dir = parts_.options.data_dir;
  const std::string path = sockets_dir(data_dir) + "/" + kStandbySocketName;
  listener_ = TRY(parts_.threads.loop.listen_unix(path, [this](auto stream) { accept(std::move(stream)); }));
  const Result<FileInfo> databases = parts_.env.files.info(databases_dir(data_dir) + "/."),
                         own = parts_.env.files.info(path);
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
  parts_.pulse.wake();
  if (parts_.env.witness) parts_.env.witness->await_guard(stream->descriptor());
  const auto guard = guards_.insert(guards_.end(), {std::move(stream), ++accepted_});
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
    settings_.guard_reported(guard->number, "");
    guards_.erase(guard);
    if (is_suspended_ && !has_active_guard()) end_streak();
    access.notify();
  };
  guard->stream->start(std::move(events));
}

void StandbyServer::take_line(Guard& guard) {
  const std::string line = std::exchange(guard.line, "");
  if (line.starts_with(kStandbyReport))
    return settings_.guard_reported(guard.number, line.substr(kStandbyReport.size()));
  if (line == kStandbyFailing && guard.is_active && is_started_) is_failing_ = true;
  if (line == kStandbyPreparing || line == kStandbyStarting) guard.is_preparing = line == kStandbyPreparing;
  if (line == kStandbyStarting) ++starts_;
  uint64_t ms = 0;
  const auto is = [&](std::string_view word) {
    return line.starts_with(word) && read_number(line.substr(word.size()), 10, ms);
  };
  if (is(kStandbyClock) && guard.stream->queued_bytes() <= kGuardQueuedBytesMax) {
    guard.stream->write(as_bytes(line + " " + std::to_string(parts_.env.clock.boottime_ms()) + "\n"));
  } else if (is(kStandbyFrozen)) {
    guard.frozen_at_ms = static_cast<int64_t>(ms);
    parts_.access.notify();
  } else if (is(kStandbyHello)) {
    guard.stop_timeout_ms = static_cast<int64_t>(std::min<uint64_t>(ms, kGuardStopMaxMs));
    has_had_guard_ = true;
    tell(guard);
  }
}

void StandbyServer::tell(Guard& guard) {
  if (guard.stop_timeout_ms < 0 || (!guard.is_active && (!is_started_ || is_suspended_ || is_held_))) return;
  if (!guard.is_active && parts_.env.keeper && !parts_.env.keeper->check_placed().ok()) return;
  if (!std::exchange(guard.is_active, true)) {
    ++starts_;
    const int64_t max_ms = may_suspend() ? parts_.options.application.freeze_timeout_ms : 0;
    guard.stream->write(as_bytes(std::string(kStandbyFreeze) + std::to_string(max_ms) + " " +
                                 std::to_string(parts_.node.cluster()) + "\n"));
  }
  if ((!is_started_ || is_held_) && !is_suspended_ && guard.stop_until_ms == 0)
    guard.stop_until_ms = parts_.env.clock.boottime_ms() + guard.stop_timeout_ms;
  if (guard.stream->queued_bytes() > kGuardQueuedBytesMax) return;
  const int64_t until_ms = is_suspended_ ? suspended_at_ms_ : until_ms_;
  const std::string line = guard.stop_until_ms == 0
                               ? std::string(kStandbyRun) + std::to_string(until_ms)
                               : std::string(kStandbyStop) + std::to_string(std::min(until_ms, guard.stop_until_ms));
  guard.stream->write(as_bytes(line + "\n"));
}

void StandbyServer::tell_all() {
  for (Guard& guard : guards_) tell(guard);
}

void StandbyServer::start_waiting_guards() {
  for (Guard& guard : guards_) {
    if (!guard.is_active) tell(guard);
  }
}

bool StandbyServer::has_active_guard() const {
  return std::any_of(guards_.begin(), guards_.end(), [](const Guard& guard) { return guard.is_active; });
}

bool StandbyServer::is_guarded() const { return has_had_guard_ || runs_on_primary_alone(parts_.options); }

bool StandbyServer::is_serving() const {
  const auto is_busy = [](const Guard& guard) { return guard.is_preparing || guard.stop_until_ms != 0; };
  return is_started_ && !is_suspended_ && has_active_guard() && std::none_of(guards_.begin(), guards_.end(), is_busy);
}

void StandbyServer::begin_term(Epoch epoch) {
  const Epoch last = std::exchange(epoch_, epoch);  // check_suspension() may have seen this acquisition already
  if (epoch != last && epoch.value != last.value + 1) abandon("another node may have held the lease");
  if (!reacquired_at_ms_) reacquired_at_ms_ = parts_.env.clock.boottime_ms();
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
  if (!guards_.empty() || !is_started_ || is_held_) unguarded_since_ms_ = 0;
  if (unguarded_since_ms_ != 0 && now_ms - unguarded_since_ms_ >= kUnguardedMaxMs) {
    unguarded_since_ms_ = now_ms;
    is_failing_ = parts_.options.proxy.standby;
  }
  return std::exchange(is_failing_, false);
}

void StandbyServer::set_held(bool is_held) {
  is_held_ = is_held;
  is_failing_ = false;
  tell_all();
}

void StandbyServer::restart() {
  ++stops_;
  for (Guard& guard : guards_) {
    if (guard.is_active && guard.stop_until_ms == 0)
      guard.stop_until_ms = parts_.env.clock.boottime_ms() + guard.stop_timeout_ms;
  }
  tell_all();
}

// A connection that a replica's mount has opened read-only would stay so after the thaw.
bool StandbyServer::may_suspend() const {
  const Options& options = parts_.options;
  return parts_.elects() && options.application.freeze_timeout_ms > 0 &&
         options.fuse_replica_open != ReplicaOpen::kReadOnly;
}

void StandbyServer::end_term() {
  if (std::exchange(is_started_, false) && !is_suspended_ && may_suspend() && has_active_guard()) {
    suspended_at_ms_ = std::min(until_ms_, parts_.env.clock.boottime_ms());
    reacquired_at_ms_.reset();
    is_suspended_ = true;
  }
  until_ms_ = 0;
  is_suspended_ ? tell_all() : end_streak();
}

void StandbyServer::end_streak() {
  ++streak_;
  ++stops_;
  is_suspended_ = false;
  for (Guard& guard : guards_) {
    if (guard.is_active) guard.stop_until_ms = kLongAgoMs;
  }
  tell_all();
}

void StandbyServer::abandon(const std::string& why) {
  if (!is_suspended_) return;
  parts_.env.log.warning("the frozen application cannot go on").kv("why", why);
  end_streak();
}

void StandbyServer::check_suspension(const LeaseState& lease) {
  if (!is_suspended_) return;
  // An acquisition may have succeeded too late for a term.
  if (lease.holder && lease.holder->node == parts_.node.node() && lease.epoch.value == epoch_.value + 1)
    epoch_ = lease.epoch;
  const EpochsSeen own = parts_.node.epochs();
  const bool is_contested = own.seen == epoch_ && own.seen_of != parts_.node.node();
  if (std::max(lease.epoch, own.seen) > epoch_ || is_contested) return abandon("another node has got the lease");
  const int64_t max_ms = parts_.options.application.freeze_timeout_ms / kFrozenPromotionDivisor;
  if (!is_started_ && reacquired_at_ms_ && parts_.env.clock.boottime_ms() - *reacquired_at_ms_ > max_ms)
    abandon("this node does not become the primary again");
}

// A replica removes or sets aside a file without a commit, and the application would go on writing that file.
std::string StandbyServer::find_unwritten_database() const {
  for (const std::shared_ptr<Database>& database : parts_.store.open_ones()) {
    if (database->exists()) continue;
    const Result<bool> has_file = parts_.env.files.exists(database->paths().database());
    if (!has_file.ok() || has_file.value()) return "'" + database->name() + "' was just being created";
  }
  return "";
}

std::string StandbyServer::find_loss(int64_t since_ms) const {
  const Result<std::optional<LastLoss>> loss =
      read_last_loss(parts_.env.files, parts_.env.clock, parts_.options.data_dir);
  if (!loss.ok()) return loss.error().message();
  const bool is_new = loss.value() && loss.value()->age_ms <= parts_.env.clock.boottime_ms() - since_ms;
  return is_new ? "the node has replaced '" + loss.value()->database + "' meanwhile" : find_unwritten_database();
}

void StandbyServer::prepare_demotion() {
  const std::string why = is_suspended_ ? find_unwritten_database() : "";
  if (!why.empty()) parts_.access.run([&] { abandon(why); });
}

void StandbyServer::resume() {
  int64_t since_ms = 0;
  Epoch epoch;
  parts_.access.run([&] {
    since_ms = suspended_at_ms_;
    epoch = epoch_;
  });
  const std::string why = find_loss(since_ms);
  parts_.access.run([&] {
    if (!why.empty()) return abandon(why);
    if (!is_started_ || epoch != epoch_) return;
    is_suspended_ = false;
    tell_all();
  });
}

bool StandbyServer::are_halted() const {
  return std::all_of(guards_.begin(), guards_.end(), [this](const Guard& guard) {
    return !guard.is_active || (is_suspended_ && guard.frozen_at_ms == suspended_at_ms_);
  });
}

void StandbyServer::wait_halted() {
  parts_.access.wait(kKillMaxMs, [this] { return are_halted(); });
}

Status StandbyServer::stop() {
  return end_applications([this] {
    is_started_ = false;
    abandon("the node stops or hands off");
  });
}

Status StandbyServer::hold() {
  return end_applications([this] {
    is_held_ = true;
    abandon("an operator stops it");
  });
}

Status StandbyServer::end_applications(const std::function<void()>& change) {
  int64_t max_ms = -1;
  parts_.access.run([&] {
    ++stops_;
    change();
    tell_all();
    const int64_t now_ms = parts_.env.clock.boottime_ms();
    for (const Guard& guard : guards_) {
      // A lease that has not run out is renewed during the wait, so the application gets its whole stop-timeout.
      const int64_t left_ms = until_ms_ > now_ms ? guard.stop_until_ms - now_ms : 0;
      if (guard.is_active) max_ms = std::max({max_ms, left_ms, int64_t{0}});
    }
  });
  if (max_ms < 0 || parts_.access.wait(max_ms + kKillMaxMs, [this] { return !has_active_guard(); })) return {};
  return Error(ErrorCode::kBusy, "the application that runs on the primary alone has not ended");
}

}  // namespace litefs
