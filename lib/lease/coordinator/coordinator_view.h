// What a node has read in a coordinator's keys, from when that lets it take the lease, and what it writes to them.
//
// HEX is 16 hex digits. Readers ignore fields that they do not know.
//
//   KEY               The lock, which ends with the holder's session. The first two fields are LiteFS's:
//                     {"hostname":"…","advertise-url":"…","node":HEX,"epoch":HEX}
//                     A lock without "node" is another program's, and is never taken away.
//   KEY/lease/record  {"epoch":HEX,"node":HEX,"run":HEX,"ttl-ms":N,"write":N}, and after a release "successor":HEX,
//                     which is 0 for any candidate. "run" is drawn at each start of a node. "write" counts the run's
//                     writes, as Consul gives no new version to a value that stays the same. A quiet holder has a long
//                     "ttl-ms", and adds "called-ttl-ms":N, which counts from another node's call.
//   KEY/lease/note    The cluster's id as HEX, a line feed, the note's text.
//
// Times are of Clock::boottime_ms(). Thread rule: one thread.
#pragma once

#include "lease/coordinator/coordinator.h"

namespace litefs {

// How often a quiet holder looks for calls. Over half of its lease is left for a look that fails.
constexpr int64_t quiet_look_ms(int64_t ttl_ms) { return ttl_ms * 9 / 20; }

class CoordinatorView {
 public:
  CoordinatorView(LeasePeer self, uint64_t run, const CoordinatorOptions& options, bool is_in_bucket = false)
      : self_(std::move(self)),
        run_(run),
        ttl_ms_(options.ttl_ms),
        lock_delay_ms_(options.lock_delay_ms),
        is_in_bucket_(is_in_bucket) {}

  // Takes in a read whose answer has come by `now_ms`. kCorrupt: nothing is taken in.
  Status update(const CoordinatorEntries& entries, int64_t now_ms);
  // Takes in a commit of this node's that has succeeded, in case the coordinator is empty at the next read.
  void committed(Epoch epoch, const std::optional<LeaseNote>& note);

  // Epoch and note stay as they were where the coordinator has lost them.
  const LeaseState& state() const { return state_; }
  bool was_read() const { return records_seen_ > 0; }
  // When the record was written, or else first seen.
  int64_t written_ms() const { return record_since_ms_; }
  bool is_held_by_self(Epoch epoch) const;
  bool is_released_to_self() const { return record_.successor == self_.node; }
  bool is_foreign() const { return is_foreign_; }
  // Whether the holder is a quiet one that this node has not called since its last write.
  bool awaits_call() const { return is_quiet() && !called_ms_; }
  // A call has ended at this time. It began after the last update().
  void called(int64_t now_ms) { called_ms_ = called_ms_.value_or(now_ms); }
  // Whether the holder is quiet, and would not have looked for this node's call yet.
  bool is_holder_waking(int64_t now_ms) const;
  // From when this node may take the lease, if the keys stay as they are. `heard` is LeaseListener::highest_epoch().
  int64_t free_at_ms(Epoch heard) const;
  // Whether other nodes are preferred (Lease::prefer), which makes that time later.
  void set_comes_second(bool comes_second) { comes_second_ = comes_second; }
  Epoch next_epoch(Epoch heard) const;

  // Both only after an update().
  CoordinatorChange take(Epoch epoch);
  // A renewal, or with a successor a release. `quiet_ms`: for so long the holder may renew by reading.
  CoordinatorChange write(Epoch epoch, const std::optional<LeaseNote>& note, std::optional<NodeId> successor,
                          int64_t quiet_ms = 0);
  // Names this run for release_for().
  std::string will() const { return hex16(run_); }
  // The release of the lease that a dead run holds. Nothing: it holds none.
  std::optional<CoordinatorChange> release_for(const std::string& will);

 private:
  // How long a released lease is left to those that it is meant for, if half the TTL is not less.
  static constexpr int64_t kStandBackMaxMs = 1000;
  // Likewise for a named successor in a bucket. The store may take one write a second, and the successor has to poll.
  static constexpr int64_t kBucketStandBackMaxMs = 4000;
  // Two nodes' clocks may differ in their rates by one part in this many.
  static constexpr int64_t kClockParts = 100;

  struct Record {
    Epoch epoch{};  // 0: there is no record
    NodeId node{};
    uint64_t run = 0;
    int64_t ttl_ms = 0;
    int64_t quiet_ms = 0;  // not 0: ttl_ms counts from a call, and this from the write
    std::optional<NodeId> successor{};
  };

  static Result<Record> parse_record(const std::string& text);
  void update_holder(const std::string& lock, int64_t now_ms);
  bool is_quiet() const { return record_.quiet_ms != 0 && state_.holder && record_.run != run_; }
  int64_t outlast(int64_t ttl_ms) const { return ttl_ms + ttl_ms / kClockParts + lock_delay_ms_; }
  int64_t wait_ms(Epoch heard) const;

  const LeasePeer self_;
  const uint64_t run_;
  const int64_t ttl_ms_;
  const int64_t lock_delay_ms_;
  const bool is_in_bucket_;
  uint64_t writes_ = 0;

  LeaseState state_;
  Record record_;
  std::optional<CoordinatorEntry> record_entry_;  // nothing: not read since the last commit
  uint64_t lock_version_ = 0;
  uint64_t records_seen_ = 0;
  int64_t record_since_ms_ = 0;
  std::optional<int64_t> called_ms_;  // the first time since this record was seen
  Epoch highest_epoch_;
  int64_t highest_epoch_ttl_ms_ = 0;
  bool comes_second_ = false;
  bool is_foreign_ = false;
  int64_t foreign_until_ms_ = 0;
};

}  // namespace litefs
