// The contract of lib/lease/lease.h as tests, for every backend.
//
// A backend's test program compiles contract.cc and defines make_lease_fixture(). LeaseCluster checks the promises at
// each call of a listener, so a backend's own stories can use it too. A slow machine may cost a holder its lease at any
// moment: a story then tries again, and only a broken promise fails it.
//
// Thread rule: the test's thread. All nodes share one loop, which runs while the test waits.
#pragma once

#include <array>

#include "lease/lease.h"
#include "test.h"

namespace litefs::test {

inline constexpr size_t kLeaseNodes = 3;

// What lies between the three nodes of a backend: a coordinator, or a network.
class LeaseFixture {
 public:
  virtual ~LeaseFixture() = default;
  // False: the lease never expires. One node has it from its start, and it passes by release(successor) alone.
  virtual bool elects() const { return true; }
  virtual bool keeps_notes() const { return true; }
  // For LeaseEnvironment::self; asked before each make().
  virtual std::string url(size_t node) { return "http://node" + std::to_string(node) + ":20202"; }
  // A lease that is not started yet. A node keeps its NodeId and its data directory over restarts.
  virtual std::unique_ptr<Lease> make(size_t node, const LeaseEnvironment& environment) = 0;
  // Called before the node's lease is destroyed.
  virtual void kill(size_t /*node*/) {}
  // Nothing reaches the node or leaves it until heal(). Only called where the backend elects.
  virtual void cut_off(size_t node) = 0;
  virtual void heal(size_t node) = 0;
};

// Defined by the backend's test program. Each fixture is a new cluster, whose lease nobody has held.
std::unique_ptr<LeaseFixture> make_lease_fixture(EventLoop& loop);

class LeaseCluster {
 public:
  // One node, and what its lease has told it.
  struct Node final : LeaseListener {
    Epoch highest_epoch() override { return heard; }
    void lease_acquired(const LeaseState& acquired, int64_t deadline_ms) override;
    void lease_renewed(int64_t deadline_ms) override;
    void lease_lost(const Error& why) override;
    void lease_observed(const LeaseState& observed) override;

    LeaseCluster* cluster = nullptr;
    TempDir directory;
    LeasePeer self;
    std::unique_ptr<LeaseEnvironment> environment;
    std::unique_ptr<Lease> lease;  // null: the node is dead
    LeaseState state;
    Epoch heard;
    bool holds = false;
    int64_t until_ms = 0;  // binds the others after a loss or a death too; 0 after a release or a restart
    int acquisitions = 0;
    int renewals = 0;  // since the last acquisition
    int losses = 0;
    int ticks_overdue = 0;
  };
  using MakeFixture = std::function<std::unique_ptr<LeaseFixture>(EventLoop&)>;

  // No node runs yet.
  explicit LeaseCluster(const MakeFixture& make = make_lease_fixture);
  ~LeaseCluster();

  Node& operator[](size_t node) { return nodes_[node]; }
  LeaseFixture& fixture() { return *fixture_; }
  int64_t now_ms() { return clock_->boottime_ms(); }

  void start(size_t node, bool is_candidate = true);
  void start_all(bool are_candidates = true);
  // As SIGKILL does.
  void kill(size_t node);
  void set_candidate(size_t node, bool is_candidate);
  // These three wait for the call's end.
  Status execute_will(size_t dead_node, const std::string& will);
  Status store(size_t node, const LeaseNote& note);
  Status release(size_t node, std::optional<size_t> successor);
  // Stores by whichever node holds the lease, until that succeeds.
  void leave_note(const LeaseNote& note);

  // Runs the loop until the condition holds.
  void until(const std::string& what, const std::function<bool()>& condition);
  // Runs the loop for a while, to give what must not happen its chance.
  void pass(int64_t ms);
  // Waits for a holder, and answers which node it is.
  size_t holder();
  // Waits for a holder that every living node knows of.
  size_t agreed_holder();

 private:
  std::optional<size_t> holder_now() const;
  Status await(const std::string& what, const std::function<void(LeaseDone)>& call);
  // Checks that a lease may call back now, and lets until() look at its condition.
  void called_back();
  void tick();

  Log log_;
  std::unique_ptr<EventLoop> loop_ = uv_event_loop(log_);
  std::unique_ptr<FileSystem> files_ = posix_file_system();
  std::unique_ptr<Clock> clock_ = system_clock();
  std::unique_ptr<Random> random_ = system_random();
  std::unique_ptr<Timer> ticker_;
  std::unique_ptr<LeaseFixture> fixture_;
  std::array<Node, kLeaseNodes> nodes_;
  Epoch last_epoch_;
  std::vector<LeaseNote> possible_notes_{LeaseNote{}};  // the last that was stored, and those tried since
  bool loop_runs_ = false;
};

}  // namespace litefs::test
