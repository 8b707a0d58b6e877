#include "db/state/history.h"

#include <algorithm>

namespace litefs {
namespace {
// The kernel writes what nobody syncs to the device after some 35 s. A power cut until then takes it from the files,
// and the log brings it back.
constexpr int64_t kSettlesMs = 60'000;
}  // namespace

Result<std::unique_ptr<LogCursor>> History::read_after(const Position& position) {
  CaptureLock lock(state_.mutex);
  TRY(state_.readable());
  return state_.log().read_after(position);
}

Result<std::optional<Position>> History::oldest() {
  CaptureLock lock(state_.mutex);
  TRY(state_.readable());
  return state_.log().oldest_before();
}

Result<bool> History::was_at(const Position& position) {
  CaptureLock lock(state_.mutex);
  TRY(state_.readable());
  return past_.has(position);
}

std::optional<LogEntryInfo> History::find(TxId txid) {
  const std::shared_ptr<ChangeLog> log = state_.log_to_read();
  if (!log) return std::nullopt;
  // While it is cut or trimmed an entry may be in the way of it.
  const Result<std::optional<LogEntryInfo>> entry = log->find(txid);
  return entry.ok() ? entry.value() : std::nullopt;
}

bool History::contradicts(const Position& position) {
  const std::optional<LogEntryInfo> entry = find(position.txid);
  return entry && entry->position.txid == position.txid && entry->position.checksum != position.checksum;
}

bool History::went_elsewhere(const Position& now, const Position& wanted) {
  if (now.txid < wanted.txid) return true;
  if (wanted.checksum.value == 0) return false;
  return now.txid == wanted.txid ? now.checksum != wanted.checksum : contradicts(wanted);
}

void History::hold(uint64_t key, TxId after) {
  MutexLock lock(holds_mutex_);
  holds_[key] = after;
}

void History::release(uint64_t key) {
  MutexLock lock(holds_mutex_);
  holds_.erase(key);
}

Status History::trim(int64_t older_than_wall_ms, const LogBytes& bytes) {
  CaptureLock lock(state_.mutex);
  // It is no use of the database, which could never rest while its log is looked at each second.
  TRY(state_.life.is_open() ? state_.status.not_stopped() : state_.readable());
  ChangeLog::Retention retention;
  retention.older_than_wall_ms = older_than_wall_ms;
  retention.bytes_max = bytes.max;
  retention.bytes_hard_max = bytes.held_max;
  retention.bytes_settled_max = bytes.settled_max;
  retention.settled_wall_ms = env_.clock.wall_ms() - kSettlesMs;
  TxId keep = state_.current().position.txid;
  {
    MutexLock holds(holds_mutex_);
    for (const auto& [key, after] : holds_) keep = std::min(keep, after);
    if (env_.has_backup && state_.captures() && !holds_.contains(kBackupHold)) keep = {};
  }
  retention.keep_after = keep;
  retention.retiring = [this](const std::vector<Position>& positions)
                           NO_THREAD_SAFETY_ANALYSIS { return past_.add(positions); };
  size_t removed = TRY(state_.log().trim(retention));
  if (removed > 0) {
    env_.log.info("log segments retired").kv("database", paths_.name()).kv("segments", removed);
    state_.publish_status();
  }
  return {};
}

Status History::sync() {
  std::shared_ptr<LogSync> log_sync;
  {
    CaptureLock lock(state_.mutex);
    TRY(state_.usable());
    log_sync = TRY(state_.begin_log_sync());
  }
  Status synced = log_sync ? log_sync->finish() : Status();
  if (!synced.ok()) state_.stop_for(synced.error());
  return synced;
}

Status History::clear() {
  TRY(past_.clear());
  return state_.log().clear();
}

}  // namespace litefs
