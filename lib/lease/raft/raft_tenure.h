// One term of a node as the leader, in which it may hold the lease, more than once.
//
// 1. The leader probes all members at each tick. A member in its term promises to elect nobody for a timeout.
// 2. The leader commits an entry with a new epoch.
// 3. It holds the lease for nine tenths of a timeout from when it sent a probe that a majority has answered. The rest
//    is for clocks that run at different speeds. Renewing needs no disk.
// 4. Once it has released the lease, or the last deadline has passed, it may step down for a voter that has its whole
//    log. That voter's election is free of the promises, as nobody can hold the lease in this term any more.
// 5. If it dies, another process may step down for it, with the packets of will().
//
// Each voter says how long its promise is, and the shorter of the two timeouts counts. So the nodes' timeouts may
// differ.
//
// Thread rule: one thread at a time.
#pragma once

#include "lease/raft/raft_context.h"

namespace litefs {

class RaftTenure {
 public:
  // The leader steps down after this many probes in a row at which it had no majority. They are counted, not timed, so
  // that a leader that was paused first asks again. A new leader has the timeout to get its first majority.
  static constexpr int kProbesInVainMax = 8;
  // A leader whose own disk is this many entries behind stores no note.
  static constexpr size_t kLogEntriesMax = 8;
  static constexpr int64_t kStoreMs = 10'000;

  // `is_named`: the lease was released to this node.
  RaftTenure(RaftContext& context, bool is_named);

  uint64_t term() const { return term_; }
  bool holds() const { return held_.value != 0; }
  bool is_acquiring() const { return proposed_.value != 0; }
  // When a holder gives up unless it has renewed: a little before its deadline, as timers are late.
  int64_t gives_up_ms() const { return until_ms_ - margin_ms(); }
  // Whether a released lease still looks for the next holder.
  bool is_passing_on() const { return release_.has_value(); }

  void tick();
  // Acquires, renews, loses or passes on the lease. The node may be a follower afterwards.
  void advance(Epoch highest);
  void receive_promise(const RaftMessage& promise);
  // Both only while it holds the lease.
  void store(const LeaseNote& note, LeaseDone done);
  void release(const std::optional<LeasePeer>& successor);
  std::vector<RaftPacket> will() const;
  // Tells the listener and a waiting store() that the node leads no more.
  void end();

 private:
  struct Promise {
    int64_t sent_ms = 0;
    int64_t until_ms = 0;
  };
  struct Store {
    uint64_t index;
    int64_t deadline_ms;
    LeaseDone done;
  };
  struct Release {
    std::optional<LeasePeer> successor;
    int64_t at_ms;
  };

  int64_t margin_ms() const { return context_.round_ms() / 50; }
  // A voter that has not answered for so long is passed over as a successor.
  int64_t answer_ms() const { return std::min(context_.timeout_ms() / 2, context_.round_ms()); }
  void probe();
  void note_promise(uint64_t id, int64_t sent_ms, uint64_t length_ms);
  int64_t majority_until_ms() const;
  void acquire(Epoch highest);
  void renew();
  void lose(const std::string& why);
  void finish_store(Status status);
  bool pass_on();
  bool is_ready_to_lead(const RaftMember& member) const;
  void step_down_for(const RaftMember& member, bool is_named);

  RaftContext& context_;
  RaftCore& core_;
  const uint64_t term_;
  bool is_named_;
  bool has_submitted_ = false;
  int64_t probes_in_vain_;
  std::map<uint64_t, Promise> promises_;  // by member
  Epoch proposed_{};
  Epoch held_{};
  int64_t until_ms_ = 0;  // the last deadline that the listener may rely on
  std::optional<Store> store_;
  std::optional<Release> release_;
};

}  // namespace litefs
