// Checkpoints a primary's plain file, whose applications cannot: the node has pinned its WAL (sqlite/wal_pin.h).
//
// Only frames that the log has, on the device, are copied. That happens beside the writers, and without the capture
// mutex. Transactions wait only if the WAL nears its limit because writers never pause (docs/internals/serve.md section
// 2).
//
// Thread rule: any thread that may do disk I/O, under the capture mutex where REQUIRES asks for it. Lock order: mutex_,
// the capture mutex. Who has the capture mutex only tries mutex_.
#pragma once

#include <chrono>
#include <memory>
#include <optional>

#include "base/backoff.h"
#include "db/apply/applier.h"
#include "db/capture/wal_capture.h"
#include "serve/database/wal_brake.h"

namespace litefs {

class Checkpointer {
 public:
  Checkpointer(CommittedState& state, OpenFiles& files, WalCapture& wal, Applier& applier, uint64_t wal_bytes_max)
      : state_(state), env_(state.env), files_(files), wal_(wal), applier_(applier), wal_bytes_max_(wal_bytes_max) {}

  // When the next step is due. Nothing: after the next commit.
  using Pause = std::optional<std::chrono::milliseconds>;
  // Does what is due now.
  Result<Pause> step();
  // Returns when a step that is under way has ended.
  void wait_for_step() { const MutexLock lock(mutex_); }
  // For another thread than that of step(). Does not wait for the capture mutex.
  Result<Pause> step_brake(bool is_checkpointed);

  // Raise and lower the write bar of a database that has none by its configuration (sqlite/write_bar.h). Neither waits.
  // False: the bar is not up yet, for example as a transaction is open. Call again.
  bool raise_bar();
  void lower_bar();

  // Whether a connection is known to be open. Waits for no step and no capture.
  bool has_connections();
  // A program has closed the file, perhaps without telling the node. If that was the last connection and the file lacks
  // commits, the next open() waits for a step. True: a step is due at once. Waits for no step and no capture.
  bool block_opens_after_close();
  // Does what SQLite's last close would have done, unless a connection is open: the file gets all commits, and the WAL
  // is emptied. False: the file or its WAL has changed meanwhile, and the caller is to try again.
  Result<bool> finish_close();

  // Brings all that is committed into the file, and notes that; on a replica too. False: a reader, a writer or a
  // step is in the way. `lets_go`: the node's locks end soon.
  Result<bool> finish(bool lets_go) REQUIRES(capture_mutex);
  // Ends the pin of a file that another program has changed (orphaned_wal.h). kBusy: a step is under way.
  Status let_go() REQUIRES(capture_mutex);
  // The same for a pin that was taken since the capture mutex was locked. A step may be waiting, but does not have it.
  void let_go_unshared() REQUIRES(capture_mutex);

 private:
  static constexpr std::chrono::milliseconds kBusyPause{10};
  static constexpr std::chrono::milliseconds kBackOffMax{250};

  std::shared_ptr<WalPin> find_pin() REQUIRES(mutex_);
  std::shared_ptr<WalPin> known_pin();
  std::shared_ptr<WalPin> note_pin() REQUIRES(capture_mutex);
  Result<bool> finish_close_with(const std::shared_ptr<WalPin>& pin, bool is_told) REQUIRES(mutex_);
  bool is_current(const WalPin& pin) REQUIRES(capture_mutex);
  Result<Pause> step_with(WalPin& pin) REQUIRES(mutex_);
  bool is_hot(const WalIndexHeader& header) REQUIRES(mutex_);
  void note_file(WalPin& pin) REQUIRES(mutex_);
  Result<bool> copy_captured(WalPin& pin, bool drains) REQUIRES(mutex_);
  Result<bool> catch_up_with_writers(WalPin& pin) REQUIRES(mutex_);
  Status make_restart_possible(WalPin& pin) REQUIRES(mutex_);
  Status restart_early(WalPin& pin) REQUIRES(mutex_);
  Status copy_in_pause(WalPin& pin, std::chrono::milliseconds write_max, std::chrono::milliseconds pass_max)
      REQUIRES(mutex_);
  Result<bool> needs_long_pass(WalPin& pin, std::chrono::milliseconds pass_max) const REQUIRES(mutex_);
  bool is_nearly_full(const WalIndexHeader& header) const REQUIRES(mutex_);
  bool is_about_to_grow(const WalIndexHeader& header) const REQUIRES(mutex_);
  Status begin_yield(WalPin& pin, uint32_t frame) REQUIRES(mutex_);
  Status end_yield(WalPin& pin, const WalProgress& progress) REQUIRES(mutex_);
  Result<Pause> settle(WalPin& pin, int64_t quiet_ms) REQUIRES(mutex_);
  Status shrink_wal(WalPin& pin, const WalIndexHeader& header) REQUIRES(mutex_);
  Result<bool> finish_primary(WalPin& pin) REQUIRES(capture_mutex);
  Result<bool> finish_replica() REQUIRES(capture_mutex);
  Result<bool> has_all_in_file(WalPin& pin) REQUIRES(capture_mutex);
  Status empty_wal_if_alone(WalPin& pin) REQUIRES(capture_mutex);
  void note_complete() REQUIRES(capture_mutex);

  CommittedState& state_;
  const DatabaseEnvironment& env_;
  OpenFiles& files_;
  WalCapture& wal_;
  Applier& applier_;
  const uint64_t wal_bytes_max_;
  WalBrake brake_{env_.clock, wal_bytes_max_};

  // The WAL was last emptied for a close. So the applications have the library, and none closes without asking.
  bool are_closes_told_ GUARDED_BY(capture_mutex) = false;

  Mutex pin_mutex_;                                   // a leaf
  std::weak_ptr<WalPin> pin_ GUARDED_BY(pin_mutex_);  // known without the capture mutex, which may be held for long

  Mutex mutex_;
  WalIndexHeader seen_ GUARDED_BY(mutex_);  // at the last step
  int64_t seen_ns_ GUARDED_BY(mutex_) = 0;
  int64_t changed_ns_ GUARDED_BY(mutex_) = 0;
  int64_t no_pause_until_ns_ GUARDED_BY(mutex_) = 0;              // the last one was in vain
  uint64_t pass_growth_bytes_ GUARDED_BY(mutex_) = 0;             // what writers add to the WAL during one pass
  Backoff back_off_ GUARDED_BY(mutex_){kBusyPause, kBackOffMax};  // after a reader was in the way
  int64_t last_pass_ms_ GUARDED_BY(mutex_) = 0;
  int64_t noted_mtime_ns_ GUARDED_BY(mutex_) = 0;
  WalSalts sized_generation_ GUARDED_BY(mutex_);    // the WAL's file is not too large for it
  uint64_t wal_file_bytes_ GUARDED_BY(mutex_) = 0;  // at the beginning of that generation
  int64_t next_restart_ns_ GUARDED_BY(mutex_) = 0;  // of one that is only for speed
  uint32_t yielded_frame_ GUARDED_BY(mutex_) = 0;
};

// For how long a write to this file could leave its time as it is: the kernel takes that from a coarse clock.
std::chrono::milliseconds time_until_writes_show(Clock& clock, const FileInfo& file);

}  // namespace litefs
