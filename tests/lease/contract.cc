#include "contract.h"

#include <cstdio>
#include <random>
#include <thread>

#include "seed.h"

namespace litefs::test {
namespace {

constexpr int64_t kContractTickMs = 10;
// How late lease_lost() may be. Turns of the loop are counted, not time: a process that does not run is not late.
constexpr int kTicksOverdueMax = 10;

class ContractLogSink final : public LogSink {
  void write(LogLevel, std::string_view line) override {
    if (std::getenv("LITEFS_TEST_LOG")) std::fprintf(stderr, "%s\n", std::string(line).c_str());
  }
};

}  // namespace

void LeaseCluster::Node::lease_acquired(const LeaseState& acquired, int64_t deadline_ms) {
  cluster->called_back();
  CHECK_FALSE(holds);
  for (const Node& other : cluster->nodes_) {
    if (&other != this) CHECK_MESSAGE(other.until_ms <= cluster->now_ms(), "two nodes hold the lease");
  }
  CHECK((acquired.holder == self));
  CHECK(acquired.epoch > cluster->last_epoch_);
  CHECK(acquired.epoch > heard);
  if (cluster->fixture_->keeps_notes()) {
    const std::vector<LeaseNote>& notes = cluster->possible_notes_;
    CHECK_MESSAGE(std::count(notes.begin(), notes.end(), acquired.note) > 0, "a note is lost");
  }
  cluster->last_epoch_ = heard = acquired.epoch;
  state = acquired;
  holds = true;
  until_ms = deadline_ms;
  renewals = 0;
  ++acquisitions;
}

void LeaseCluster::Node::lease_renewed(int64_t deadline_ms) {
  cluster->called_back();
  CHECK(holds);
  CHECK(state.epoch == cluster->last_epoch_);
  CHECK(deadline_ms >= until_ms);
  until_ms = deadline_ms;
  ++renewals;
}

void LeaseCluster::Node::lease_lost(const Error& why) {
  cluster->called_back();
  CHECK(holds);
  CHECK_FALSE(why.message().empty());
  holds = false;
  ++losses;
}

void LeaseCluster::Node::lease_observed(const LeaseState& observed) {
  cluster->called_back();
  CHECK_FALSE(holds);
  state = observed;
  heard = std::max(heard, observed.epoch);
}

LeaseCluster::LeaseCluster(const MakeFixture& make)
    : log_(std::make_shared<ContractLogSink>(), LogLevel::kDebug),
      ticker_(loop_->timer([this] { tick(); })),
      fixture_(make(*loop_)) {
  for (Node& node : nodes_) node.cluster = this;
  ticker_->start(kContractTickMs, kContractTickMs);
}

LeaseCluster::~LeaseCluster() {
  for (size_t node = 0; node < kLeaseNodes; ++node) kill(node);
}

void LeaseCluster::start(size_t index, bool is_candidate) {
  Node& node = nodes_[index];
  REQUIRE((node.lease == nullptr));
  node.self = {NodeId{index + 1}, "node" + std::to_string(index), fixture_->url(index)};
  node.environment = std::make_unique<LeaseEnvironment>(
      LeaseEnvironment{system_runtime(), *loop_, *files_, *clock_, *random_, log_, node.directory.path(), node.self});
  node.lease = fixture_->make(index, *node.environment);
  node.until_ms = 0;
  node.lease->start(node);
  if (is_candidate) set_candidate(index, true);
}

void LeaseCluster::start_all(bool are_candidates) {
  for (size_t node = 0; node < kLeaseNodes; ++node) start(node, are_candidates);
}

void LeaseCluster::kill(size_t node) {
  if (!nodes_[node].lease) return;
  fixture_->kill(node);
  nodes_[node].lease.reset();
  nodes_[node].holds = false;
  nodes_[node].state = {};
}

void LeaseCluster::set_candidate(size_t node, bool is_candidate) { nodes_[node].lease->set_candidate(is_candidate); }

Status LeaseCluster::execute_will(size_t dead_node, const std::string& will) {
  Node& node = nodes_[dead_node];
  node.until_ms = 0;
  node.lease = fixture_->make(dead_node, *node.environment);
  const Status executed =
      await("a will is executed", [&](const LeaseDone& done) { node.lease->execute_will(will, done); });
  kill(dead_node);
  return executed;
}

Status LeaseCluster::store(size_t node, const LeaseNote& note) {
  if (nodes_[node].holds) possible_notes_.push_back(note);
  TRY(await("store() ends", [&](LeaseDone done) { nodes_[node].lease->store(note, std::move(done)); }));
  possible_notes_ = {note};
  return {};
}

Status LeaseCluster::release(size_t node, std::optional<size_t> successor) {
  std::optional<LeasePeer> peer;
  if (successor) peer = nodes_[*successor].self;
  nodes_[node].holds = false;
  nodes_[node].until_ms = 0;
  return await("release() ends", [&](LeaseDone done) { nodes_[node].lease->release(peer, std::move(done)); });
}

void LeaseCluster::leave_note(const LeaseNote& note) {
  while (!store(holder(), note).ok()) pass(kContractTickMs);
}

Status LeaseCluster::await(const std::string& what, const std::function<void(LeaseDone)>& call) {
  auto outcome = std::make_shared<std::optional<Status>>();
  call([this, outcome](const Status& status) {
    called_back();
    CHECK_FALSE(outcome->has_value());
    *outcome = status;
  });
  until(what, [&] { return outcome->has_value(); });
  return **outcome;
}

void LeaseCluster::until(const std::string& what, const std::function<bool()>& condition) {
  while (!condition()) {
    if (std::chrono::steady_clock::now() > case_deadline()) {
      std::string troubles;
      for (Node& node : nodes_) troubles += "\n" + (node.lease ? "trouble: " + node.lease->trouble() : "dead");
      FAIL("waited in vain until " << what << troubles);
    }
    loop_runs_ = true;
    loop_->run();
    loop_runs_ = false;
  }
}

void LeaseCluster::pass(int64_t ms) {
  until("time has passed", [this, end_ms = now_ms() + ms] { return now_ms() >= end_ms; });
}

std::optional<size_t> LeaseCluster::holder_now() const {
  for (size_t node = 0; node < kLeaseNodes; ++node) {
    if (nodes_[node].holds && nodes_[node].state.epoch == last_epoch_) return node;
  }
  return std::nullopt;
}

size_t LeaseCluster::holder() {
  until("a node holds the lease", [&] { return holder_now().has_value(); });
  return *holder_now();
}

size_t LeaseCluster::agreed_holder() {
  if (!fixture_->elects()) return holder();  // others hear of it by replication
  const auto agrees = [&](const Node& node) {
    return !node.lease || (node.state.holder == nodes_[*holder_now()].self && node.state.epoch == last_epoch_);
  };
  until("all know the holder", [&] { return holder_now() && std::all_of(nodes_.begin(), nodes_.end(), agrees); });
  return *holder_now();
}

void LeaseCluster::called_back() {
  // The test calls leases only while the loop stands still.
  CHECK_MESSAGE(loop_runs_, "a lease has called back from inside a call");
  CHECK(loop_->in_loop_thread());
  loop_->stop();
}

void LeaseCluster::tick() {
  for (Node& node : nodes_) {
    node.ticks_overdue = node.holds && now_ms() > node.until_ms ? node.ticks_overdue + 1 : 0;
    if (node.ticks_overdue == kTicksOverdueMax) FAIL_CHECK("a deadline has passed without lease_lost()");
  }
  loop_->stop();
}

namespace {

size_t node_after(size_t node) { return (node + 1) % kLeaseNodes; }

TEST_CASE("contract: one of three candidates gets the lease and renews it") {
  LeaseCluster cluster;
  cluster.start_all();
  size_t holder = cluster.agreed_holder();
  while (cluster.fixture().elects() && cluster[holder].renewals < 4) {
    cluster.pass(kContractTickMs);
    holder = cluster.holder();
  }
  cluster.until("nothing is wrong", [&] { return cluster[holder].lease->trouble().empty(); });
}

TEST_CASE("contract: an epoch is above the highest that its node has heard of") {
  LeaseCluster cluster;
  if (!cluster.fixture().elects()) return;
  for (size_t node = 0; node < kLeaseNodes; ++node) cluster[node].heard = Epoch{1000};
  cluster.start_all();
  CHECK(cluster[cluster.holder()].state.epoch > Epoch{1000});
}

TEST_CASE("contract: only a candidate gets a free lease") {
  LeaseCluster cluster;
  if (!cluster.fixture().elects()) return;
  cluster.start_all(false);
  cluster.pass(500);
  cluster.set_candidate(2, true);
  CHECK(cluster.agreed_holder() == 2);
  CHECK(cluster[0].acquisitions + cluster[1].acquisitions == 0);
}

TEST_CASE("contract: a successor gets the lease before its deadline without being a candidate") {
  LeaseCluster cluster;
  cluster.start_all();
  for (int in_a_row = 0; in_a_row < 4;) {
    const size_t holder = cluster.agreed_holder(), successor = node_after(holder);
    const int64_t deadline_ms = cluster[holder].until_ms;
    cluster.set_candidate(successor, false);
    const bool passed = cluster.release(holder, successor).ok() && cluster.holder() == successor;
    in_a_row = passed && cluster.now_ms() < deadline_ms ? in_a_row + 1 : 0;
    cluster.set_candidate(successor, true);
  }
}

TEST_CASE("contract: a lease that is released to nobody goes to a candidate") {
  LeaseCluster cluster;
  if (!cluster.fixture().elects()) return;
  cluster.start_all();
  const size_t first = cluster.agreed_holder();
  cluster.set_candidate(first, false);
  static_cast<void>(cluster.release(first, std::nullopt));
  SUBCASE("while the former holder lives") {}
  SUBCASE("when the former holder ends") { cluster.kill(first); }
  CHECK(cluster.agreed_holder() != first);
}

TEST_CASE("contract: a lease that is released to a dead node goes to a candidate") {
  LeaseCluster cluster;
  if (!cluster.fixture().elects()) return;
  cluster.start_all();
  const size_t first = cluster.agreed_holder();
  cluster.kill(node_after(first));
  static_cast<void>(cluster.release(first, node_after(first)));
  cluster.agreed_holder();
}

TEST_CASE("contract: the lease and the longest note outlive their holder") {
  LeaseCluster cluster;
  if (!cluster.fixture().elects() || !cluster.fixture().keeps_notes()) return;
  cluster.start_all();
  LeaseNote note{UINT64_MAX, "\"größe\" \\ <1>\n"};
  note.text.resize(kLeaseNoteBytesMax, '"');
  cluster.leave_note({UINT64_MAX, "an earlier one\n"});
  cluster.leave_note(note);
  cluster.kill(cluster.holder());
  CHECK((cluster[cluster.agreed_holder()].state.note == note));
}

TEST_CASE("contract: a dead holder's will frees the lease and does nothing to the next holder") {
  LeaseCluster cluster;
  if (!cluster.fixture().elects()) return;
  cluster.start_all();
  size_t dead = 0;
  std::string will;
  cluster.until("a holder has a will", [&] {
    dead = (dead + 1) % kLeaseNodes;
    will = cluster[dead].lease->will();
    return !will.empty();
  });
  cluster.kill(dead);
  while (!cluster.execute_will(dead, will).ok()) cluster.pass(kContractTickMs);
  CHECK(cluster.holder() != dead);
  // The cluster checks that no lease begins before the new holder's has ended.
  while (!cluster.execute_will(dead, will).ok()) cluster.pass(kContractTickMs);
  cluster.agreed_holder();
}

TEST_CASE("contract: other nodes see the note and cannot store one") {
  LeaseCluster cluster;
  if (!cluster.fixture().keeps_notes()) return;
  cluster.start_all();
  const LeaseNote note{7, "of the holder\n"};
  cluster.leave_note(note);
  const size_t other = node_after(cluster.holder());
  CHECK_FALSE(cluster.store(other, {7, "of another node\n"}).ok());
  cluster.until("the note is seen", [&] { return cluster[other].state.note == note; });
}

TEST_CASE("contract: a holder that is cut off loses the lease in time and follows afterwards") {
  LeaseCluster cluster;
  if (!cluster.fixture().elects()) return;
  cluster.start_all();
  const size_t first = cluster.agreed_holder();
  cluster.fixture().cut_off(first);
  CHECK_FALSE(cluster.store(first, {7, "from behind the cut\n"}).ok());
  cluster.until("the lease is lost", [&] { return !cluster[first].holds; });
  cluster.until("the node says why", [&] { return !cluster[first].lease->trouble().empty(); });
  CHECK(cluster.holder() != first);
  cluster.leave_note({7, "of the next holder\n"});
  cluster.fixture().heal(first);
  static_cast<void>(cluster.release(cluster.agreed_holder(), first));
  cluster.agreed_holder();
}

TEST_CASE("contract: a release ends though nobody answers") {
  LeaseCluster cluster;
  if (!cluster.fixture().elects()) return;
  cluster.start_all();
  const size_t first = cluster.agreed_holder();
  cluster.fixture().cut_off(first);
  static_cast<void>(cluster.release(first, node_after(first)));
  CHECK(cluster.holder() != first);
}

TEST_CASE("contract: nobody holds the lease while all are cut off") {
  LeaseCluster cluster;
  if (!cluster.fixture().elects()) return;
  cluster.start_all();
  cluster.agreed_holder();
  for (size_t node = 0; node < kLeaseNodes; ++node) cluster.fixture().cut_off(node);
  cluster.until("the lease is lost", [&] { return !cluster[0].holds && !cluster[1].holds && !cluster[2].holds; });
  for (size_t node = 0; node < kLeaseNodes; ++node) cluster.fixture().heal(node);
  cluster.agreed_holder();
}

TEST_CASE("contract: a holder that stood still past its deadline does not renew") {
  LeaseCluster cluster;
  if (!cluster.fixture().elects()) return;
  cluster.start_all();
  LeaseCluster::Node& node = cluster[cluster.holder()];
  const int losses = node.losses, renewals = node.renewals;
  std::this_thread::sleep_for(std::chrono::milliseconds(node.until_ms - cluster.now_ms() + 1));
  cluster.until("the holder is told", [&] { return node.losses != losses || node.renewals != renewals; });
  CHECK(node.losses > losses);
  cluster.agreed_holder();
}

TEST_CASE("contract: epoch and note outlive all nodes") {
  LeaseCluster cluster;
  cluster.start_all();
  if (cluster.fixture().keeps_notes()) cluster.leave_note({7, "before the end\n"});
  cluster.agreed_holder();
  for (size_t node = 0; node < kLeaseNodes; ++node) {
    cluster.kill(node);
    if (cluster.fixture().elects()) cluster[node].heard = {};
  }
  cluster.start_all();
  cluster.agreed_holder();
}

TEST_CASE("contract: twenty restarts in random order need no hand") {
  std::mt19937_64 random(test_seed());
  LeaseCluster cluster;
  cluster.start_all();
  for (int round = 0; round < 20; ++round) {
    if (cluster.fixture().keeps_notes() && random() % 2 == 0) cluster.leave_note({7, std::to_string(round) + "\n"});
    const size_t node = random() % kLeaseNodes;
    cluster.kill(node);
    cluster.pass(static_cast<int64_t>(random() % 30));
    cluster.start(node);
    cluster.pass(static_cast<int64_t>(random() % 30));
  }
  cluster.agreed_holder();
}

}  // namespace
}  // namespace litefs::test
