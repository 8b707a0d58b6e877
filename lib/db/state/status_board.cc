#include "db/state/status_board.h"

#include <utility>

namespace litefs {

const char* database_state_name(DatabaseState state) {
  switch (state) {
    case DatabaseState::kOpening: return "opening";
    case DatabaseState::kFenced: return "fenced";
    case DatabaseState::kReady: return "ready";
    case DatabaseState::kLoading: return "loading";
    case DatabaseState::kStopped: return "stopped";
  }
  return "?";
}

StatusBoard::StatusBoard(const DatabaseEnvironment& environment, const std::string& name)
    : env_(environment), name_(name) {
  info_.name = name;
}

DatabaseInfo StatusBoard::info() {
  MutexLock lock(mutex_);
  return info_;
}

DatabaseState StatusBoard::state() {
  MutexLock lock(mutex_);
  return info_.state;
}

Status StatusBoard::not_stopped() {
  MutexLock lock(mutex_);
  if (info_.state != DatabaseState::kStopped) return {};
  return Error(ErrorCode::kIo, "database " + name_ + " is stopped: " + info_.detail);
}

void StatusBoard::report(DatabaseState state, const std::string& why, bool is_unreplicated) {
  const std::string detail = is_unreplicated ? "not replicated: " + why : why;
  {
    MutexLock lock(mutex_);
    if (info_.state == state && info_.detail == detail) return;
    info_.state = state;
    info_.detail = detail;
    info_.why_unreplicated = is_unreplicated ? why : "";
    if (state != DatabaseState::kStopped) info_.is_missing = false;
  }
  env_.observer.changed(name_);
}

void StatusBoard::set_missing() {
  MutexLock lock(mutex_);
  info_.is_missing = true;
}

void StatusBoard::set_detail(const std::string& text) {
  {
    MutexLock lock(mutex_);
    if (info_.state == DatabaseState::kStopped || info_.detail == text) return;
    info_.detail = text;
  }
  env_.observer.changed(name_);
}

void StatusBoard::set_damage(const std::string& text) {
  {
    MutexLock lock(mutex_);
    if (info_.damage.empty() && !text.empty()) ++info_.times_damaged;
    if (std::exchange(info_.damage, text) == text) return;
  }
  if (!text.empty()) env_.log.error("the database is damaged").kv("database", name_).kv("what", text);
}

void StatusBoard::set_diverged(const std::optional<DivergenceNote>& note) {
  MutexLock lock(mutex_);
  diverged_ = note;
}

void StatusBoard::set_progress(uint64_t bytes, uint64_t total_bytes) {
  MutexLock lock(mutex_);
  if (info_.progress_total_bytes == 0) info_.progress_started_ns = env_.clock.monotonic_ns();
  info_.progress_bytes = bytes;
  info_.progress_total_bytes = total_bytes;
}

void StatusBoard::count_commits(uint64_t commits) {
  MutexLock lock(mutex_);
  info_.commits += commits;
}

bool StatusBoard::set_permissions(const Permissions& permissions) {
  MutexLock lock(mutex_);
  return std::exchange(info_.permissions, permissions) != permissions;
}

void StatusBoard::publish(const ControlState& control, const Position& received, uint64_t log_bytes) {
  MutexLock lock(mutex_);
  if (info_.id != control.id || control.current.size_pages == 0) info_.damage.clear();
  info_.id = control.id;
  info_.received = received;
  info_.page_size = control.page_size;
  info_.size_pages = control.current.size_pages;
  info_.position = control.current.position;
  info_.diverged = diverged_ && diverged_->state == info_.position ? diverged_ : std::nullopt;
  info_.log_bytes = log_bytes;
}

}  // namespace litefs
