// Raft nodes in simulated time: RaftNode, its messages' bytes and RaftFile as they are, on a simulated network, disk
// (raft_simulation_disk.h) and clock. A run depends on its seed alone.
//
// Messages are lost, late, doubled and out of order; links are cut one way or both. Clocks differ in their speed by up
// to 8 %. Processes stand still and die. After each step the promises of lib/lease/lease.h are checked in true time,
// and that nothing committed is lost. Thread rule: one thread.
#pragma once

#include "lease/raft/raft_file.h"
#include "lease/raft/raft_node.h"
#include "raft_simulation_disk.h"

namespace litefs::test {

enum class RaftBug { kNone, kNoSync, kClockStopsInPause, kVotersIgnorePromises };

// Thrown where a check fails.
struct RaftViolation : std::runtime_error {
  using std::runtime_error::runtime_error;
};

class RaftSimulation : private Random {
 public:
  struct Node final : Clock, LeaseListener {
    Node(RaftSimulation& in, size_t number);

    int64_t boottime_ms() override { return clock_offset_ms + world.now_ms_ * clock_percent / 100; }
    int64_t monotonic_ns() override { return 0; }
    int64_t wall_ms() override { return 0; }
    std::string boot_id() override { return ""; }
    Epoch highest_epoch() override { return heard; }
    void lease_acquired(const LeaseState& state, int64_t deadline_ms) override;
    void lease_renewed(int64_t deadline_ms) override;
    void lease_lost(const Error& why) override;
    void lease_observed(const LeaseState& state) override;
    // The true time at which the node's clock shows `ms`.
    int64_t true_ms(int64_t ms) const { return ((ms - clock_offset_ms) * 100 + clock_percent - 1) / clock_percent; }
    bool runs() const { return raft && paused_until_ms <= world.now_ms_; }

    RaftSimulation& world;
    const size_t index;
    LeasePeer self;
    RaftOptions options;
    bool is_candidate = true;
    RaftDisk disk;
    int64_t write_ms_max = 3;
    int64_t clock_percent;
    int64_t clock_offset_ms;
    unsigned cut_from = 0;  // a bit for each node whose messages do not arrive

    std::unique_ptr<RaftFile> file;
    std::unique_ptr<RaftNode> raft;  // null: dead
    std::multimap<int64_t, Bytes> inbox;
    std::optional<RaftImage> writing;
    int64_t written_ms = 0, wake_ms = 0, paused_until_ms = 0;
    uint64_t checked_index = 0;

    bool holds = false;
    int64_t until_ms = 0;  // by its own clock; binds the others after a loss or a death too, until that is known
    Epoch heard;
    LeaseState seen;
  };

  // All nodes have all as their peers. None runs yet.
  RaftSimulation(uint64_t seed, size_t count, RaftBug bug = RaftBug::kNone);

  std::deque<Node> nodes;
  unsigned loss_percent = 0;
  unsigned late_percent = 0;  // of messages come again, up to seconds later
  int64_t delay_ms_max = 1;
  uint64_t acquisitions = 0, deaths_in_writes = 0, packets = 0;

  int64_t now_ms() const { return now_ms_; }
  int64_t below(int64_t limit) { return static_cast<int64_t>(random_() % static_cast<uint64_t>(limit)); }
  Node& any() { return nodes[random_() % nodes.size()]; }
  std::vector<std::string> urls() const;

  // Starts the node if it is dead.
  void start(Node& node);
  void start_all();
  void kill(Node& node);
  // Kills the node, whose witness then sends the packets of its will, `pause_ms` apart.
  void kill_with_witness(Node& node, int64_t pause_ms);
  // Kills the node, and gives it an empty disk and another NodeId.
  void wipe(Node& node);
  void pause(Node& node, int64_t ms);
  void set_candidate(Node& node, bool is_candidate);
  // Stores a new note.
  void store(Node& node, LeaseDone done = nullptr);
  void release(Node& node, const Node* successor);

  void pass(int64_t ms);
  // A violation where the condition does not come to hold within a simulated minute.
  void until(const std::string& what, const std::function<bool()>& condition);
  Status await(const std::function<void(LeaseDone)>& call);
  Node* holder_now();
  Node& holder();
  // Waits until all living nodes know the holder, and the same members, of which `voters` vote.
  Node& agreed_holder(size_t voters);

 private:
  void fill(MutableByteView out) override;
  bool step(int64_t end_ms);
  void advance(Node& node);
  void send(const Node& from, RaftPacket packet);
  void check_log(Node& node);
  void require(bool condition, const char* violation) const;

  std::mt19937_64 random_;
  const RaftBug bug_;
  int64_t now_ms_ = 0;
  Epoch last_epoch_;
  uint64_t notes_tried_ = 0, note_stored_ = 0;
  // By generation and index, and by generation and term.
  std::map<std::pair<uint64_t, uint64_t>, Bytes> committed_;
  std::map<std::pair<uint64_t, uint64_t>, size_t> leaders_;
};

}  // namespace litefs::test
