// Raft leases on threads of their own, under nodes whose loops stand still.
#include "lease/lease_thread.h"

#include <future>
#include <list>

#include "lease/raft/raft_lease.h"
#include "test.h"

namespace litefs::test {
namespace {

constexpr int64_t kNeverStuckMs = 3'600'000;

// A node's loop, port and lease. The test's thread reads the atomic fields.
class ThreadedNode final : private LeaseListener {
 public:
  ThreadedNode() : port_(loop_->listen("127.0.0.1:0", [this](auto stream) { accept(std::move(stream)); }).value()) {}
  ~ThreadedNode() override {
    resume();
    loop_->stop();
    thread_.reset();
    lease_.reset();
  }

  std::string url() const { return "http://" + port_->address(); }
  int64_t now_ms() const { return clock_->boottime_ms(); }

  void start(uint64_t id, const LeaseOptions& options, int64_t stuck_ms) {
    const LeaseEnvironment environment{system_runtime(), *loop_, *files_,           *clock_,
                                       *random_,         log_,   directory_.path(), {NodeId{id}, "node", url()}};
    const auto make = [&](const LeaseEnvironment& own) { return raft_lease(own, options); };
    lease_ = LeaseThread::open(environment, make, stuck_ms).value();
    lease_->start(*this);
    lease_->set_candidate(true);
    thread_ = system_runtime().start_thread("loop", [this] { loop_->run(); });
  }

  // Blocks the loop until resume(). Then it runs `first`, before it hears what has happened meanwhile.
  void block(const std::function<void(Lease&)>& first = [](Lease&) {}) {
    const auto blocked = std::make_shared<std::promise<void>>();
    resumed_.emplace();
    loop_->post([this, first, blocked, resumed = resumed_->get_future().share()] {
      blocked->set_value();
      resumed.wait();
      first(*lease_);
    });
    blocked->get_future().wait();
  }
  void resume() {
    if (resumed_) resumed_->set_value();
    resumed_.reset();
  }

  std::atomic<bool> holds{false};
  std::atomic<uint64_t> epoch{0};  // of its last acquisition
  std::atomic<int64_t> acquired_ms{0};
  std::atomic<int64_t> until_ms{0};

 private:
  struct Caller {
    std::unique_ptr<Stream> stream;
    Bytes first{};
  };

  void accept(std::unique_ptr<Stream> stream) {
    Caller& caller = callers_.emplace_back(Caller{std::move(stream)});
    caller.stream->start({.on_data = [this, &caller](ByteView data) {
      caller.first.insert(caller.first.end(), data.begin(), data.end());
      if (caller.first.size() < sizeof kLeasePreface) return;
      lease_->accept(std::move(caller.stream), ByteView(caller.first).subspan(sizeof kLeasePreface));
    }});
  }

  Epoch highest_epoch() override { return {}; }
  void lease_acquired(const LeaseState& state, int64_t deadline_ms) override {
    acquired_ms = now_ms();
    until_ms = deadline_ms;
    epoch = state.epoch.value;
    holds = true;
  }
  void lease_renewed(int64_t deadline_ms) override { until_ms = deadline_ms; }
  void lease_lost(const Error&) override { holds = false; }
  void lease_observed(const LeaseState&) override {}

  const TempDir directory_;
  const Log log_{null_log_sink()};
  const std::unique_ptr<FileSystem> files_ = posix_file_system();
  const std::unique_ptr<Clock> clock_ = system_clock();
  const std::unique_ptr<Random> random_ = system_random();
  const std::unique_ptr<EventLoop> loop_ = uv_event_loop(log_);
  const std::unique_ptr<Listener> port_;
  std::list<Caller> callers_;
  std::unique_ptr<LeaseThread> lease_;
  std::optional<std::promise<void>> resumed_;
  std::unique_ptr<Thread> thread_;
};

void wait_on_threads(const char* what, const std::function<bool()>& condition) {
  while (!condition()) {
    REQUIRE_MESSAGE(std::chrono::steady_clock::now() < case_deadline(), "waited in vain until " << what);
    system_runtime().sleep_for(std::chrono::milliseconds(5));
  }
}

struct ThreadedCluster {
  static constexpr int64_t kTimeoutMs = 300;

  explicit ThreadedCluster(int64_t stuck_ms) {
    LeaseOptions options{.type = LeaseType::kRaft};
    options.raft.election_timeout_ms = kTimeoutMs;
    for (const ThreadedNode& node : nodes) options.raft.peers.push_back(node.url());
    for (size_t i = 0; i < std::size(nodes); ++i) nodes[i].start(i + 1, options, stuck_ms);
  }

  // Waits for a holder of an epoch above `after`.
  ThreadedNode& holder(uint64_t after = 0) {
    ThreadedNode* found = nullptr;
    wait_on_threads("a node holds the lease", [&] {
      found = std::ranges::find_if(nodes, [&](const ThreadedNode& node) { return node.holds && node.epoch > after; });
      return found != std::end(nodes);
    });
    return *found;
  }

  ThreadedNode nodes[3];
};

TEST_CASE("the lease is renewed while the loops of all nodes are blocked") {
  ThreadedCluster cluster(kNeverStuckMs);
  // A machine that pauses may cost the holder its lease. Then the story begins again.
  wait_on_threads("a blocked holder is renewed for three timeouts", [&] {
    ThreadedNode& holder = cluster.holder();
    for (ThreadedNode& node : cluster.nodes) node.block();
    const int64_t wanted_ms = holder.until_ms + 3 * ThreadedCluster::kTimeoutMs;
    const auto is_renewed = [&] { return holder.until_ms > wanted_ms; };
    wait_on_threads("the lease is renewed or over", [&] { return is_renewed() || holder.now_ms() > holder.until_ms; });
    const bool was_renewed = is_renewed();
    for (ThreadedNode& node : cluster.nodes) node.resume();
    return was_renewed;
  });
}

TEST_CASE("a node whose loop is stuck loses the lease after its last deadline, and cannot store a note any more") {
  std::atomic<int> stored{-1};
  ThreadedCluster cluster(5 * LeaseThread::kLookMs);
  ThreadedNode& stuck = cluster.holder();
  stuck.block([&](Lease& lease) { lease.store({7, "late\n"}, [&](const Status& status) { stored = status.ok(); }); });
  const uint64_t epoch = stuck.epoch;
  const ThreadedNode& next = cluster.holder(epoch);
  CHECK(next.acquired_ms >= stuck.until_ms);
  stuck.resume();
  wait_on_threads("it hears of the loss", [&] { return (!stuck.holds || stuck.epoch > epoch) && stored != -1; });
  CHECK(stored == 0);
}

}  // namespace
}  // namespace litefs::test
