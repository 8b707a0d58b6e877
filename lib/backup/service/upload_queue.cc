#include "backup/service/upload_queue.h"

#include <algorithm>

namespace litefs {

void UploadQueue::open() {
  MutexLock lock(mutex_);
  is_open_ = true;
}

void UploadQueue::close() {
  MutexLock lock(mutex_);
  is_open_ = has_batch_ = is_winding_up_ = false;
  pack_work_ = {};
  if (snapshot_work_.erasure) snapshot_work_.erasure->is_done = true;
  snapshot_work_ = {};
  for_packs_.notify_all();
  for_snapshots_.notify_all();
}

bool UploadQueue::wait_closed(Runtime::TimePoint deadline) {
  MutexLock lock(mutex_);
  while (is_open_ && runtime_.wait_until(for_snapshots_, mutex_, deadline)) {
  }
  return !is_open_;
}

void UploadQueue::note_commit(const std::string& name, int64_t wall_ms) {
  MutexLock lock(mutex_);
  if (!is_open_) return;
  if (pack_work_.commits.empty()) for_packs_.notify_all();
  pack_work_.commits.try_emplace(name, wall_ms);
}

void UploadQueue::note_prepared(const std::string& name, const Position& position, int64_t wall_ms) {
  MutexLock lock(mutex_);
  if (!is_open_) return;
  pack_work_.prepared[name] = position;
  pack_work_.commits.try_emplace(name, wall_ms);
  for_packs_.notify_all();
}

int64_t UploadQueue::oldest_commit_ms() {
  MutexLock lock(mutex_);
  int64_t oldest_ms = 0;
  for (const auto& [name, wall_ms] : pack_work_.commits)
    oldest_ms = oldest_ms == 0 ? wall_ms : std::min(oldest_ms, wall_ms);
  return oldest_ms;
}

void UploadQueue::hurry(bool begins) {
  MutexLock lock(mutex_);
  hurrying_ = begins ? hurrying_ + 1 : hurrying_ - 1;
  for_packs_.notify_all();
}

uint64_t UploadQueue::ask_audit() {
  MutexLock lock(mutex_);
  wants_audit_ = true;
  for_packs_.notify_all();
  return ++audits_asked_;
}

std::optional<uint64_t> UploadQueue::take_audit() {
  MutexLock lock(mutex_);
  return std::exchange(wants_audit_, false) ? std::optional(audits_asked_) : std::nullopt;
}

std::optional<UploadQueue::PackWork> UploadQueue::wait_for_pack_work(const PackWait& wait) {
  MutexLock lock(mutex_);
  while (is_open_) {
    Runtime::TimePoint until = wait.deadline;
    if (has_batch_ || wait.has_leftovers || !pack_work_.commits.empty()) {
      until = has_batch_ || hurrying_ != 0 ? wait.pause_end : std::max(wait.pause_end, wait.interval_end);
    }
    if (runtime_.now() >= until) return std::exchange(pack_work_, {});
    if (wants_audit_) return PackWork{.commits = {}, .batch = {}, .is_only_audit = true};
    runtime_.wait_until(for_packs_, mutex_, until);
  }
  return std::nullopt;
}

void UploadQueue::batch_done() {
  MutexLock lock(mutex_);
  has_batch_ = false;
  for_snapshots_.notify_all();
}

void UploadQueue::note_pack(const std::vector<std::string>& names) {
  MutexLock lock(mutex_);
  if (!is_open_) return;
  snapshot_work_.has_packs = true;
  snapshot_work_.names.insert(names.begin(), names.end());
  for_snapshots_.notify_all();
}

void UploadQueue::note_damage() {
  MutexLock lock(mutex_);
  snapshot_work_.has_damage = is_open_;
  for_snapshots_.notify_all();
}

void UploadQueue::ask_erasure(std::shared_ptr<BackupErasure> erasure) {
  MutexLock lock(mutex_);
  if (is_open_) snapshot_work_.erasure.swap(erasure);
  if (erasure) erasure->is_done = true;
  for_snapshots_.notify_all();
}

void UploadQueue::wind_up(Runtime::TimePoint deadline) {
  MutexLock lock(mutex_);
  snapshot_work_.winds_up = is_winding_up_ = is_open_;
  for_snapshots_.notify_all();
  while (is_winding_up_ && runtime_.wait_until(for_snapshots_, mutex_, deadline)) {
  }
}

void UploadQueue::wound_up() {
  MutexLock lock(mutex_);
  is_winding_up_ = false;
  for_snapshots_.notify_all();
}

std::optional<UploadQueue::SnapshotWork> UploadQueue::wait_for_snapshot_work(Runtime::TimePoint deadline) {
  MutexLock lock(mutex_);
  while (is_open_ && !snapshot_work_.has_packs && !snapshot_work_.has_damage && !snapshot_work_.winds_up &&
         !snapshot_work_.erasure && runtime_.wait_until(for_snapshots_, mutex_, deadline)) {
  }
  if (!is_open_) return std::nullopt;
  return std::exchange(snapshot_work_, {});
}

Status UploadQueue::hand_over(SnapshotBatch batch) {
  MutexLock lock(mutex_);
  if (is_open_) {
    pack_work_.batch = std::move(batch);
    has_batch_ = true;
    for_packs_.notify_all();
  }
  while (has_batch_) for_snapshots_.wait(mutex_);
  return is_open_ ? Status() : Error(ErrorCode::kCancelled, "the upload has ended");
}

}  // namespace litefs
