// Watches whether the disks of the data directory and of the databases take writes. It only reports:
// node/failover/lease_fitness.h draws the consequences.
//
// A thread of its own probes each file system once a second (env/disk_probe.h). The probe reaches the device only while
// something on the machine waits for a disk, so an idle disk is not worn or woken. The loop measures how long a probe
// takes, so the verdict needs no thread that the disk can block. Time counts only while the loop runs and the device
// completes no write: a paused machine and an overloaded disk are not hung.
//
// On an idle node the probe is a chore (pulse.h). One that fails or takes long wakes the node.
//
// Thread rule: start() before the loop runs, stop() after it; the rest by any thread, without waiting for a disk.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/mutex.h"
#include "config/options.h"
#include "env/disk_probe.h"
#include "node/core/node_environment.h"
#include "node/core/pulse.h"

namespace litefs {

struct DiskTrouble {
  enum class Kind { kHung, kFull, kReadOnly, kFailing };
  Kind kind = Kind::kHung;
  std::string detail{};  // names the directory

  // "hung", "full", "read-only" or "failing".
  const char* name() const;
  // For health checks, which anybody may read.
  std::string summary() const { return std::string("this node's disk is ") + name(); }
  std::string text() const { return summary() + ": " + detail; }
};

class DiskMonitor {
 public:
  // A probe that takes so long is no longer explained by a slow disk.
  static constexpr int64_t kStalledMs = 3000;
  // So many probes in a row have to fail. A disk may be full for a moment, until a large transaction is rolled back.
  static constexpr int kFailuresMin = 3;

  DiskMonitor(const NodeEnvironment& environment, const Options& options, EventLoop& loop, Pulse& pulse)
      : env_(environment), options_(options), loop_(loop), pulse_(pulse) {}

  void start();
  void stop() { timer_.reset(); }

  // Nothing: the disks work, or their trouble may still pass.
  std::optional<DiskTrouble> trouble();
  // Whether a probe has stood still for kStalledMs, or for data.disk-timeout.
  bool is_stalled();
  // Whether the node has trouble, or may have it soon.
  bool is_in_doubt();

 private:
  struct Disk {
    DiskProbe probe;
    uint64_t device = 0;
    bool is_full = false;
  };

  bool is_at_rest();
  void tick();
  void measure_stall(int64_t step_ms);
  void log_change();

  // On the probe's thread.
  void probe_all();
  void find_disks();
  std::optional<DiskTrouble> probe(Disk& disk, bool reaches_device) const;

  const NodeEnvironment env_;
  const Options& options_;
  EventLoop& loop_;
  Pulse& pulse_;

  Mutex mutex_;  // a leaf
  bool is_probing_ GUARDED_BY(mutex_) = false;
  std::string probed_directory_ GUARDED_BY(mutex_) = options_.data_dir;
  uint64_t probed_device_ GUARDED_BY(mutex_) = 0;
  int64_t stalled_ms_ GUARDED_BY(mutex_) = 0;
  std::optional<DiskTrouble> failure_ GUARDED_BY(mutex_);  // of the last probe
  int failures_ GUARDED_BY(mutex_) = 0;                    // in a row

  // On the loop's thread.
  // The pulse's first timer, so that the time of no other chore counts as the probe's.
  std::unique_ptr<Timer> timer_ = pulse_.timer([this] { tick(); });
  int64_t ticked_ms_ = 0;
  int64_t probed_ms_ = 0;
  uint64_t completed_writes_ = 0;
  std::optional<DiskTrouble::Kind> logged_;

  // On the probe's thread.
  std::vector<Disk> disks_;
  bool counts_reserved_ = false;
  bool was_awaited_ = false;

  WorkerPool thread_{env_.runtime, "disk", pool_size(options_, 0, 1)};  // the last, so that it ends first
};

}  // namespace litefs
