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
#include <optional>

#include "base/backoff.h"
#include "env/clock.h"
#include "sqlite/wal_pin.h"

namespace litefs {

class WalBrake {
 public:
  WalBrake(Clock& clock, uint64_t wal_bytes_max) : clock_(clock), wal_bytes_max_(wal_bytes_max) {}

  // When the next step is due. Nothing: after the next commit.
  using Pause = std::optional<std::chrono::milliseconds>;
  // Applies or releases the brake. `is_checkpointed`: the checkpointer gets steps, too.
  Result<Pause> step(WalPin& pin, bool is_checkpointed);

 private:
  static constexpr std::chrono::milliseconds kBusyPause{10};
  static constexpr std::chrono::milliseconds kQuietPause{250};

  Result<Pause> brake_if_due(WalPin& pin, const WalIndexHeader& header);

  Clock& clock_;
  const uint64_t wal_bytes_max_;
  WalIndexHeader seen_;
  int64_t changed_ns_ = 0;
  uint64_t brake_at_bytes_ = 0;  // 0: this generation of the WAL has not been seen beyond the limit
  Backoff back_off_{kBusyPause, kQuietPause};
};

}  // namespace litefs
