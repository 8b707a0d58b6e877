// Keeps a primary's plain file from outgrowing its WAL's limit while the checkpointer waits for the disk, or serves
// another database.
//
// If writers go on beyond the limit, all transactions wait (sqlite/wal_pause.h) until the checkpointer has restarted
// the WAL. What one large transaction has added does not count, nor what was added while a long reader was in the way:
// plain SQLite's WAL grows then, too.
//
// Thread rule: one thread at a time. It never waits for the disk or for the capture mutex.
#pragma once

#include <chrono>
#include <memory>
#include <optional>

#include "base/backoff.h"
#include "db/files/open_files.h"
#include "db/state/committed_state.h"
#include "sqlite/wal_pin.h"

namespace litefs {

class WalBrake {
 public:
  WalBrake(CommittedState& state, OpenFiles& files) : state_(state), files_(files) {}

  // When the next step is due. Nothing: after the next commit.
  using Pause = std::optional<std::chrono::milliseconds>;
  // Applies or releases the brake. `known`: the checkpointer's pin, if any. `is_checkpointed`: it gets steps, too.
  Result<Pause> step(const std::shared_ptr<WalPin>& known, bool is_checkpointed);

 private:
  static constexpr std::chrono::milliseconds kBusyPause{10};
  static constexpr std::chrono::milliseconds kQuietPause{250};

  bool find_pin();
  Result<Pause> brake_if_due(WalPin& pin, const WalIndexHeader& header);

  CommittedState& state_;
  OpenFiles& files_;
  std::weak_ptr<WalPin> pin_;
  WalIndexHeader seen_;
  int64_t changed_ns_ = 0;
  uint64_t brake_at_bytes_ = 0;  // 0: this generation of the WAL has not been seen beyond the limit
  Backoff back_off_{kBusyPause, kQuietPause};
};

}  // namespace litefs
