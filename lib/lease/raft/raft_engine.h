// One run of libraft's event core (cowsql's, 0.22), with our types and without its rules of who frees what.
//
// libraft counts votes, matches logs and decides what is committed. It sees the terms of entries, never their content.
// Its clock stands still: when to stand, to vote, to send again and to step down follows from the lease. An engine
// lives for one role, as a follower or as a candidate that may come to lead; RaftCore then starts another from its log.
// That also avoids these faults of 0.22.1:
//
// - A follower refuses votes until its own random timeout, and a candidate's second attempt skips the pre-vote.
// - A member that has not yet heard that it is a voter refuses its vote, though a majority may need it.
// - A follower notes a configuration at the index of the first entry of its batch.
//
// Thread rule: one thread at a time.
#pragma once

#include "lease/raft/raft_message.h"

struct raft;
struct raft_event;

namespace litefs {

class RaftEngine {
 public:
  enum class Start { kFollow, kStand, kStandWithoutTrial };

  // What the calls since the last take_output() ask for.
  struct Output {
    uint64_t append_index = 0;  // not 0: the log is replaced from here on
    bool installs_snapshot = false;
    // Without entries: `value` says how many an append takes.
    std::vector<RaftMessage> messages{};
  };

  // libraft takes all of `image` for durable. A single voter that stands leads at once, in the image's term.
  RaftEngine(const RaftImage& image, Start start);
  ~RaftEngine();

  bool is_leader() const;
  bool is_candidate() const;
  uint64_t term() const;
  uint64_t vote() const;
  uint64_t commit_index() const;
  // How much of the leader's log a member has made durable; 0 where that is not known.
  uint64_t match_index(uint64_t id) const;

  // Takes one of raft's own five messages. One that contradicts what is committed has no effect on the log.
  void receive(const RaftMessage& message);
  // Appends an entry as the leader. `changed` is its state where that has other members or voters, else null.
  void submit(const RaftState* changed);
  // Sends each member what it lacks, and the commit index.
  void replicate();
  void persisted(uint64_t index);
  // Tells the leader that a change of members is committed.
  void committed_members(uint64_t index, const RaftState& state);
  // Forgets the entries before `index`, which is committed and persisted.
  void compact(uint64_t index);
  Output take_output() { return std::exchange(output_, {}); }

 private:
  bool step(raft_event& event);

  std::unique_ptr<raft> raft_;
  uint64_t time_ms_ = 0;
  Output output_;
};

}  // namespace litefs
