// What other nodes ask of a database's past: its change log, and the positions that the log has no longer.
//
// The log is held for those who read it: trim() keeps what a reader has not had yet, up to a bound.
//
// Thread rule: any thread. read_after(), oldest(), was_at(), sync() and trim() wait for the capture mutex; the others
// never do.
#pragma once

#include <memory>
#include <optional>
#include <unordered_map>

#include "db/state/committed_state.h"
#include "db/state/past_positions.h"

namespace litefs {

class History {
 public:
  explicit History(CommittedState& state)
      : state_(state), env_(state.env), paths_(state.paths), past_(env_.files, paths_.past()) {}

  Result<std::unique_ptr<LogCursor>> read_after(const Position& position);
  // The position before the oldest record that the log still has.
  Result<std::optional<Position>> oldest();
  // Whether it is known that this database once stood there, though its log does not reach back any more.
  Result<bool> was_at(const Position& position);
  // Whether the log tells that this database, with this TXID, stood elsewhere. Epochs are not compared. It takes the
  // reading of a segment's envelopes.
  bool contradicts(const Position& position);
  // Whether this database, which is at `now` and not before `wanted`, has never been at `wanted`. A checksum of 0 there
  // stands for any.
  bool went_elsewhere(const Position& now, const Position& wanted);
  // The log's entry that holds a TXID, where it can be read.
  std::optional<LogEntryInfo> find(TxId txid);
  // Brings the log to the device. Commits go on meanwhile.
  Status sync();

  static constexpr uint64_t kBackupHold = ~uint64_t{0};
  // Keeps the log's entries after this TXID through retention, until released by the same key.
  void hold(uint64_t key, TxId after);
  void release(uint64_t key);
  struct LogBytes {
    uint64_t max = 0;
    uint64_t held_max = 0;     // where a replica that reads slowly holds it
    uint64_t settled_max = 0;  // of what no power cut takes from the files any more
  };
  Status trim(int64_t older_than_wall_ms, const LogBytes& bytes);

  // For the database's other parts.
  Result<bool> has_past(const Position& position) REQUIRES(capture_mutex) { return past_.has(position); }
  // What comes next does not continue this history.
  Status clear() REQUIRES(capture_mutex);

 private:
  CommittedState& state_;
  const DatabaseEnvironment& env_;
  const DatabasePaths& paths_;
  PastPositions past_ GUARDED_BY(capture_mutex);
  Mutex holds_mutex_;  // a leaf
  std::unordered_map<uint64_t, TxId> holds_ GUARDED_BY(holds_mutex_);
};

}  // namespace litefs
