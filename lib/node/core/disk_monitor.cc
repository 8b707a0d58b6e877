#include "node/core/disk_monitor.h"

#include <algorithm>
#include <cerrno>
#include <utility>

#include "env/process.h"

namespace litefs {
namespace {

constexpr int64_t kDiskTickMs = 250;
constexpr int64_t kDiskProbeMs = 1000;
// A disk is full below the first size, and until it has the second again, so that the little which a trimmed log frees
// does not end the trouble. Small file systems need only a share of their capacity.
constexpr uint64_t kFullBelowBytes = uint64_t{128} << 10;
constexpr uint64_t kRoomAgainBytes = uint64_t{4} << 20;
constexpr uint64_t kFullBelowShare = 64;
constexpr uint64_t kRoomAgainShare = 16;

// Nothing: the error says nothing about the disk, as a lack of descriptors does.
std::optional<DiskTrouble> disk_trouble_of(const Error& error) {
  switch (error.system_error()) {
    case ENOSPC:
    case EDQUOT: return DiskTrouble{DiskTrouble::Kind::kFull, error.message()};
    case EROFS: return DiskTrouble{DiskTrouble::Kind::kReadOnly, error.message()};
    case EIO:
    case ESTALE:
    case ENOTCONN:
    case EUCLEAN: return DiskTrouble{DiskTrouble::Kind::kFailing, error.message()};
    default: return std::nullopt;
  }
}

}  // namespace

const char* DiskTrouble::name() const {
  switch (kind) {
    case Kind::kHung: return "hung";
    case Kind::kFull: return "full";
    case Kind::kReadOnly: return "read-only";
    case Kind::kFailing: break;
  }
  return "failing";
}

void DiskMonitor::start() {
  if (options_.disk_timeout_ms == 0) return;
  ticked_ms_ = probed_ms_ = loop_.now_ms();
  timer_->start(kDiskTickMs, kDiskTickMs);
}

std::optional<DiskTrouble> DiskMonitor::trouble() {
  MutexLock lock(mutex_);
  if (stalled_ms_ != 0 && stalled_ms_ >= options_.disk_timeout_ms)
    return DiskTrouble{DiskTrouble::Kind::kHung, "a write in " + probed_directory_ + " does not end"};
  return failures_ >= kFailuresMin ? failure_ : std::nullopt;
}

bool DiskMonitor::is_stalled() {
  MutexLock lock(mutex_);
  return stalled_ms_ != 0 && stalled_ms_ >= std::min(kStalledMs, options_.disk_timeout_ms);
}

bool DiskMonitor::is_in_doubt() {
  if (is_stalled()) return true;
  MutexLock lock(mutex_);
  return failure_.has_value();
}

bool DiskMonitor::is_at_rest() {
  MutexLock lock(mutex_);
  return !is_probing_ && !failure_;
}

void DiskMonitor::tick() {
  const int64_t now_ms = loop_.now_ms();
  // After a pause of the machine, the probe has not had that time either.
  measure_stall(std::min(now_ms - std::exchange(ticked_ms_, now_ms), 2 * kDiskTickMs));
  log_change();
  if (!is_at_rest()) pulse_.wake();
  if (pulse_.defers_chores() || now_ms - probed_ms_ < kDiskProbeMs - kDiskTickMs / 2) return;
  {
    MutexLock lock(mutex_);
    if (std::exchange(is_probing_, true)) return;
  }
  probed_ms_ = now_ms;
  std::function<void()> job = [this] { probe_all(); };
  if (pulse_.is_slow() || !thread_.try_post(job)) pulse_.post_chore(std::move(job));
}

void DiskMonitor::measure_stall(int64_t step_ms) {
  uint64_t device = 0;
  {
    MutexLock lock(mutex_);
    if (!is_probing_) return;
    device = probed_device_;
  }
  const uint64_t completed = completed_writes_of(device);
  const bool has_moved = std::exchange(completed_writes_, completed) != completed;
  MutexLock lock(mutex_);
  // Only the probe's end shows that a hung disk works again.
  const bool is_merely_slow = has_moved && stalled_ms_ < options_.disk_timeout_ms;
  stalled_ms_ = is_probing_ && !is_merely_slow ? stalled_ms_ + step_ms : 0;
}

void DiskMonitor::log_change() {
  const std::optional<DiskTrouble> now = trouble();
  if (!now && std::exchange(logged_, std::nullopt)) env_.log.info("the disk takes writes again");
  if (now && std::exchange(logged_, now->kind) != now->kind)
    env_.log.error("the disk takes no writes").kv("state", now->name()).kv("why", now->detail);
}

void DiskMonitor::probe_all() {
  if (disks_.empty()) find_disks();
  // A device that hangs is awaited at every look. One that is merely in use seldom is at two in a row.
  const bool is_awaited = is_any_disk_awaited();
  const bool reaches_device = std::exchange(was_awaited_, is_awaited) && is_awaited;
  std::optional<DiskTrouble> failure;
  bool has_failed = false;
  for (Disk& disk : disks_) {
    {
      MutexLock lock(mutex_);
      probed_directory_ = disk.probe.directory();
      probed_device_ = disk.device;
      has_failed = failure_ && failure_->kind == DiskTrouble::Kind::kFailing;
    }
    failure = probe(disk, reaches_device || has_failed);
    if (failure) break;
  }
  MutexLock lock(mutex_);
  failures_ = failure ? std::min(failures_ + 1, kFailuresMin) : 0;
  failure_ = std::move(failure);
  is_probing_ = false;
  stalled_ms_ = 0;
}

void DiskMonitor::find_disks() {
  const std::string& chosen = options_.program.serve.dir;
  const std::string databases_dir = chosen.empty() ? options_.data_dir + "/db" : chosen;
  const Result<FileInfo> data = env_.files.info(options_.data_dir + "/.");
  const Result<FileInfo> databases = env_.files.info(databases_dir + "/.");
  disks_.push_back({DiskProbe(options_.data_dir), data.ok() ? data.value().device : 0});
  if (!databases.ok()) return;
  if (databases.value().device != disks_[0].device)
    disks_.push_back({DiskProbe(databases_dir), databases.value().device});
  // An application that writes plain files as another user does not get the blocks that are kept for root.
  counts_reserved_ = runs_as_root() && (!options_.fuse_dir.empty() || databases.value().uid == 0);
}

std::optional<DiskTrouble> DiskMonitor::probe(Disk& disk, bool reaches_device) const {
  Status written = disk.probe.check_permission();
  if (written.ok()) written = reaches_device ? disk.probe.write_through() : disk.probe.touch();
  if (std::optional<DiskTrouble> trouble = written.ok() ? std::nullopt : disk_trouble_of(written.error()))
    return trouble;
  const Result<DiskProbe::Room> room = disk.probe.room(counts_reserved_);
  if (!room.ok()) return disk_trouble_of(room.error());
  const uint64_t capacity = room.value().capacity_bytes;
  const uint64_t needed = disk.is_full ? std::min(kRoomAgainBytes, capacity / kRoomAgainShare)
                                       : std::min(kFullBelowBytes, capacity / kFullBelowShare);
  disk.is_full = room.value().free_bytes < needed;
  if (!disk.is_full) return std::nullopt;
  return DiskTrouble{DiskTrouble::Kind::kFull, "no space is left in " + disk.probe.directory()};
}

}  // namespace litefs
