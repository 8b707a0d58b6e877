#include "backup/service/backup_progress.h"

#include <algorithm>

namespace litefs {

void BackupProgress::changed() {
  ++changes_;
  changed_.notify_all();
}

void BackupProgress::reset(BackupStatus::State state, const std::string& error) {
  MutexLock lock(mutex_);
  if (state == BackupStatus::State::kStandby) {
    status_ = {};
    databases_.clear();
  }
  for (auto& [name, entry] : databases_) entry.stored.reset();
  errors_.clear();
  unsound_.clear();
  audited_ = 0;
  status_.state = state;
  status_.error = error;
  changed();
}

void BackupProgress::update(const std::function<void(BackupStatus&)>& change) {
  MutexLock lock(mutex_);
  change(status_);
  changed();
}

void BackupProgress::lacks(const std::string& name, int64_t wall_ms) {
  MutexLock lock(mutex_);
  int64_t& lacking_ms = databases_[name].lacking_ms;
  lacking_ms = lacking_ms == 0 ? wall_ms : std::min(lacking_ms, wall_ms);
}

void BackupProgress::has_stored(const std::string& name, const Position& position, int64_t next_ms) {
  MutexLock lock(mutex_);
  databases_[name] = {position, next_ms};
  changed();
}

void BackupProgress::has_lost(const std::string& name) {
  MutexLock lock(mutex_);
  databases_[name].stored.reset();
}

void BackupProgress::set_unsound(const std::set<std::string>& names) {
  MutexLock lock(mutex_);
  unsound_ = names;
  changed();
}

void BackupProgress::has_audited(uint64_t request) {
  MutexLock lock(mutex_);
  audited_ = request;
  changed();
}

bool BackupProgress::is_audited(uint64_t request) {
  MutexLock lock(mutex_);
  return audited_ >= request;
}

bool BackupProgress::set_error(const std::string& subject, const std::string& text) {
  MutexLock lock(mutex_);
  if (text.empty()) return errors_.erase(subject) != 0;
  return std::exchange(errors_[subject], text) != text;
}

std::optional<Position> BackupProgress::stored(const std::string& name) {
  MutexLock lock(mutex_);
  const auto found = databases_.find(name);
  return found == databases_.end() || unsound_.contains(name) ? std::nullopt : found->second.stored;
}

std::map<std::string, Position> BackupProgress::all_stored() {
  MutexLock lock(mutex_);
  std::map<std::string, Position> positions;
  for (const auto& [name, entry] : databases_) {
    if (entry.stored && !unsound_.contains(name)) positions[name] = *entry.stored;
  }
  return positions;
}

void BackupProgress::keep_lacking(Positions& positions) {
  std::erase_if(positions, [&](const auto& database) {
    return stored(database.first).value_or(Position()).txid >= database.second.txid;
  });
}

BackupStatus BackupProgress::status(Positions positions, int64_t now_ms) {
  keep_lacking(positions);
  MutexLock lock(mutex_);
  BackupStatus status = status_;
  if (status.state == BackupStatus::State::kStandby) return status;
  for (const auto& [name, position] : positions) {
    Entry& entry = databases_[name];
    if (entry.stored && entry.stored->txid >= position.txid && !unsound_.contains(name)) continue;
    if (entry.lacking_ms == 0) entry.lacking_ms = now_ms;
    ++status.databases_behind;
    status.lag_ms = std::max({status.lag_ms, now_ms - entry.lacking_ms, int64_t{1}});
  }
  if (status.error.empty() && !errors_.empty()) {
    status.error = errors_.begin()->second;
    if (errors_.size() > 1) status.error += " (and " + std::to_string(errors_.size() - 1) + " more)";
  }
  return status;
}

void BackupProgress::wait(uint64_t& seen, Runtime::TimePoint deadline) {
  MutexLock lock(mutex_);
  while (changes_ == seen && runtime_.wait_until(changed_, mutex_, deadline)) {
  }
  seen = changes_;
}

}  // namespace litefs
