// A node's term, vote and log: what libraft decides, kept in memory and ordered against the disk.
//
// A change counts in memory at once, and the messages behind it are held until it is durable. Only a leader's own
// entries leave while they are written, unless they change the members; libraft counts the leader for them afterwards.
// So a node whose disk fails still learns what is committed, but neither votes nor acknowledges. Entries are dropped as
// soon as a later one is committed. Every state in the log of a member has that member.
//
// Knows nothing of time, addresses or the lease. Thread rule: one thread at a time.
#pragma once

#include <deque>

#include "lease/raft/raft_engine.h"

namespace litefs {

class RaftCore {
 public:
  // Beyond this the oldest message that waits for the disk is dropped.
  static constexpr size_t kHeldMessagesMax = 4 * kRaftMembersMax;

  explicit RaftCore(RaftImage image) { reset(std::move(image)); }

  const RaftImage& image() const { return image_; }
  // The references hold until the next call that is not constant.
  const RaftState& latest() const { return *image_.log.back().state; }
  const RaftState& committed() const { return *entry(commit_index_).state; }
  const RaftEntry& entry(uint64_t index) const { return image_.log.at(index - image_.first_index); }
  uint64_t last_index() const { return image_.first_index + image_.log.size() - 1; }
  uint64_t commit_index() const { return commit_index_; }
  bool waits_for_disk() const { return durable_version_ < needed_version_; }
  bool leads() const { return engine_ && engine_->is_leader() && !waits_for_disk(); }
  // Whether this node leads, has an entry of its own term, and has committed all.
  bool is_settled() const { return leads() && commit_index_ == last_index() && image_.log.back().term == image_.term; }
  // Whether the leader knows that the member has its whole log.
  bool has_caught_up(uint64_t id) const { return engine_->match_index(id) == last_index(); }

  // Forgets all, and follows with `image`.
  void reset(RaftImage image);
  void set_promise_ms(int64_t promise_ms);
  // Becomes a follower in `term`, which is not below the present one.
  void follow(uint64_t term);
  // Stands for election, as a voter. Without a pre-vote where the leader has stepped down for this node.
  void stand(bool is_taking_over);
  // Takes one of raft's own five messages.
  void receive(RaftMessage message);
  // Appends as the leader. Only a settled leader may add or remove a member, or change a vote: one, and not itself.
  void submit(RaftState state);
  // Sends each member what it lacks, as the leader.
  void replicate();

  // Answers a message that may leave now.
  std::optional<RaftMessage> take_message();
  // Answers the image where it is not durable. One write at a time; after one that has failed, call this again.
  std::optional<RaftImage> begin_write();
  void write_succeeded();

 private:
  struct Held {
    uint64_t version;
    RaftMessage message;
  };

  void start_engine(RaftEngine::Start start);
  bool fit_to_log(RaftMessage& message) const;
  void take_output(const RaftMessage* received = nullptr);
  void hold(RaftMessage message);
  void send_whole_log(uint64_t id);
  void commit();
  void drop_entries_before(uint64_t index);

  RaftImage image_;
  std::optional<RaftEngine> engine_;  // nothing: of no cluster
  RaftEngine::Start started_as_ = RaftEngine::Start::kFollow;
  uint64_t commit_index_ = 0;
  uint64_t stored_index_ = 0;   // as the engine was told
  uint64_t members_index_ = 0;  // of this leader's change of members that is not committed yet
  std::deque<Held> held_;

  // Each change of the image has a version.
  uint64_t version_ = 0;
  uint64_t needed_version_ = 0;  // by the next message
  uint64_t members_version_ = 0;  // needed as well, but the node goes on leading meanwhile
  uint64_t durable_version_ = 0;
  uint64_t writing_version_ = 0;
  uint64_t writing_index_ = 0;
};

}  // namespace litefs
