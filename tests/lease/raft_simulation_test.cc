// Random histories of five raft nodes, and stories whose times matter. All times here are simulated.
#include "raft_simulation.h"

#include "share.h"
#include "test.h"

namespace litefs::test {
namespace {

using Simulated = RaftSimulation::Node;

// One seed's faults, and the healing after them.
class RaftHistory {
 public:
  RaftHistory(uint64_t seed, RaftBug bug) : world(seed, 5, bug), kind_(static_cast<Kind>(seed % 4)) {}

  void run() {
    if (world.below(4) == 0) {
      const int64_t spread_ms = world.below(2) ? 500 : 5000;
      for (Simulated& node : world.nodes) node.options.election_timeout_ms = 300 + world.below(spread_ms);
    }
    world.start_all();
    if (kind_ != Kind::kRoughStart) world.agreed_holder(5);
    for (int round = 0; round < 100; ++round) {
      Simulated& node = world.holder_now() && world.below(3) == 0 ? *world.holder_now() : world.any();
      world.below(5) < 2 ? disturb(node) : use(node);
      if (world.below(2) == 0) heal(world.any());
      world.pass(world.below(world.below(2) ? 12 : 700));
    }
    check_that_all_comes_back();
  }

  RaftSimulation world;
  uint64_t changes = 0;

 private:
  enum class Kind { kRoughStart, kPlain, kWipe, kMoves };

  void disturb(Simulated& node) {
    switch (world.below(11)) {
      case 0: return world.below(2) ? world.kill(node) : world.kill_with_witness(node, world.below(50));
      case 1:
        for (Simulated& each : world.nodes) {
          if (world.below(2)) continue;
          world.kill(each);
          world.start(each);
        }
        return;
      case 2:
      case 3: node.disk.dies_in = 1 + static_cast<int>(world.below(9)); return;
      case 4: return world.pause(node, world.below(2000));
      case 5: node.cut_from = static_cast<unsigned>(world.below(32)); return;
      case 6: return partition(1u << node.index | 1u << world.any().index);
      case 7: node.disk.failing_percent = world.below(2) ? 100 : 30; return;
      case 8: node.write_ms_max = 1 + world.below(600); return;
      case 9:
        world.loss_percent = static_cast<unsigned>(world.below(20));
        world.late_percent = static_cast<unsigned>(world.below(5));
        world.delay_ms_max = 1 + world.below(world.below(2) ? 4 : 60);
        return;
      default: return replace(node);
    }
  }

  void partition(unsigned side) {
    for (Simulated& node : world.nodes) node.cut_from = side >> node.index & 1 ? ~side : side;
  }

  void replace(Simulated& node) {
    if (kind_ == Kind::kWipe && replacements_++ == 0) world.wipe(node);
    if (kind_ != Kind::kMoves) return;
    world.kill(node);
    node.self.url = "http://m" + std::to_string(++replacements_) + ":1";
    node.options.peers = world.urls();
  }

  void use(Simulated& node) {
    Simulated* holder = world.holder_now();
    const int64_t choice = world.below(12);
    if (choice < 4 && holder) world.store(*holder);
    if (choice >= 3 && choice < 7 && holder) world.release(*holder, world.below(3) ? &node : nullptr);
    if (choice == 7) world.set_candidate(node, false);
    if (choice < 8 || !node.runs() || !node.seen.holder) return;
    // With fewer than three voters a wipe would take the majority for good.
    const Simulated& other = kind_ == Kind::kWipe ? world.nodes[3 + world.below(2)] : world.any();
    const LeaseDone count = [this](const Status& status) { changes += status.ok(); };
    if (choice == 8) return node.raft->membership().remove(other.self.url, count);
    node.raft->membership().add(other.self.url, choice > 9, count);
  }

  void heal(Simulated& node) {
    node.cut_from = node.disk.failing_percent = 0;
    node.write_ms_max = 3;
    world.set_candidate(node, true);
    world.start(node);
  }

  void check_that_all_comes_back() {
    world.loss_percent = world.late_percent = 0;
    for (Simulated& node : world.nodes) {
      node.disk.dies_in = 0;
      if (std::exchange(node.options.peers, world.urls()) != world.urls()) world.kill(node);
      heal(node);
    }
    world.until("a note is stored",
                [&] { return world.await([&](LeaseDone done) { world.store(world.holder(), done); }).ok(); });
    // The restart ends the requests that are still under way.
    for (Simulated& node : world.nodes) world.kill(node);
    world.start_all();
    Membership& membership = world.holder().raft->membership();
    for (Simulated& node : world.nodes) membership.add(node.self.url, true, nullptr);
    world.agreed_holder(5);
  }

  Kind kind_;
  int replacements_ = 0;
};

// Answers the first violation in 300 plain histories.
std::string raft_violation_by(RaftBug bug) {
  for (uint64_t seed = 1; seed < 1200; seed += 4) {
    try {
      RaftHistory(seed, bug).run();
    } catch (const RaftViolation& violation) {
      return violation.what();
    }
  }
  return "none";
}

Simulated& raft_after(Simulated& node) { return node.world.nodes[(node.index + 1) % node.world.nodes.size()]; }

Status raft_recover(Simulated& node) {
  return node.world.await([&](LeaseDone done) { node.raft->membership().recover(done); });
}

Status raft_store(Simulated& node) {
  return node.world.await([&](LeaseDone done) { node.world.store(node, done); });
}

TEST_CASE("random histories keep every promise and end well") {
  const uint64_t seeds = times_told("LITEFS_RAFT_SEEDS", 1400);
  uint64_t acquisitions = 0, deaths_in_writes = 0, changes = 0;
  for (uint64_t seed = test_seed(); seed != test_seed() + seeds; ++seed) {
    INFO("LITEFS_RAFT_SEEDS=1 LITEFS_TEST_SEED=" << seed);
    RaftHistory history(seed, RaftBug::kNone);
    CHECK_NOTHROW(history.run());
    acquisitions += history.world.acquisitions;
    deaths_in_writes += history.world.deaths_in_writes;
    changes += history.changes;
  }
  MESSAGE(seeds << " seeds: " << acquisitions << " acquisitions, " << deaths_in_writes << " deaths in file operations, "
                << changes << " requests for members done");
}

TEST_CASE("the histories find planted bugs") {
  CHECK(raft_violation_by(RaftBug::kNoSync).substr(0, 18) == "a decision is lost");
  CHECK(raft_violation_by(RaftBug::kClockStopsInPause).substr(0, 14) == "leases overlap");
  CHECK(raft_violation_by(RaftBug::kVotersIgnorePromises).substr(0, 14) == "leases overlap");
}

TEST_CASE("a node may die at each file operation of a founding and of handoffs") {
  for (size_t victim = 0; victim < 5; ++victim) {
    for (int operation = 1;; ++operation) {
      RaftSimulation world(test_seed(), 5);
      world.nodes[victim].disk.dies_in = operation;
      for (Simulated& successor : world.nodes) {
        world.start_all();
        world.store(world.holder());
        world.pass(50);
        world.release(world.holder(), &successor);
      }
      if (world.deaths_in_writes == 0) break;
      world.start_all();
      world.agreed_holder(5);
    }
  }
}

TEST_CASE("a dead holder is replaced in about 0.7 s and a handoff waits for no timer") {
  RaftSimulation world(1, 3);
  std::vector<int64_t> failovers_ms;
  while (failovers_ms.size() < 200) {
    world.start_all();
    world.pass(500);
    Simulated& successor = raft_after(world.agreed_holder(3));
    world.release(world.holder(), &successor);
    world.pass(25);
    REQUIRE(successor.holds);
    world.pass(world.below(500));
    world.kill(successor);
    const int64_t killed_ms = world.now_ms();
    world.holder();
    failovers_ms.push_back(world.now_ms() - killed_ms);
  }
  std::sort(failovers_ms.begin(), failovers_ms.end());
  MESSAGE("failover: median " << failovers_ms[100] << " ms, worst " << failovers_ms.back() << " ms");
  CHECK(failovers_ms[100] < 750);
  CHECK(failovers_ms.back() < 3000);
}

TEST_CASE("a leader that dies while it takes the other voter's vote is elected again") {
  for (uint64_t seed = 0; seed < 20; ++seed) {
    RaftSimulation world(seed, 2);
    world.start_all();
    Simulated& leader = world.agreed_holder(2);
    world.pass(500);
    leader.disk.dies_in = 1;
    leader.raft->membership().add(raft_after(leader).self.url, false, nullptr);
    world.until("the leader dies", [&] { return !leader.raft; });
    world.pass(100);
    world.start_all();
    CHECK_NOTHROW(world.holder());
  }
}

TEST_CASE("a holder keeps the lease through short stalls and full disks") {
  RaftSimulation world(test_seed(), 3);
  world.start_all();
  Simulated& holder = world.agreed_holder(3);
  for (Simulated& node : world.nodes) node.disk.failing_percent = 100;
  CHECK_FALSE(raft_store(holder).ok());
  CHECK(holder.raft->trouble().ends_with("the disk is full"));
  for (int round = 0; round < 30; ++round) {
    world.pause(world.any(), 330);
    world.pass(400 + world.below(50));
  }
  for (Simulated& node : world.nodes) node.disk.failing_percent = 0;
  CHECK(raft_store(holder).ok());
  world.pass(500);
  CHECK(holder.raft->trouble() == "");
  CHECK(world.acquisitions == 1);
}

TEST_CASE("a voter keeps its promise across a restart with a shorter timeout") {
  for (uint64_t seed = 0; seed < 20; ++seed) {
    RaftSimulation world(seed, 3);
    world.start_all();
    Simulated& holder = world.agreed_holder(3);
    world.pause(holder, 2000);
    for (Simulated* voter : {&raft_after(holder), &raft_after(raft_after(holder))}) {
      world.kill(*voter);
      voter->options.election_timeout_ms = 100;
    }
    world.start_all();
    CHECK(world.holder().index != holder.index);
  }
}

// Three nodes with the default timeout, whose first holder has had the lease for a while.
struct PatientCluster : RaftSimulation {
  explicit PatientCluster(uint64_t seed) : RaftSimulation(seed, 3) {
    for (Simulated& node : nodes) node.options.election_timeout_ms = RaftOptions().election_timeout_ms;
    start_all();
    CHECK(ms_until_held() < 2500);
    first = &agreed_holder(3);
    pass(1000 + below(100));
  }
  int64_t ms_until_held() {
    const int64_t began_ms = now_ms();
    holder();
    return now_ms() - began_ms;
  }

  Simulated* first = nullptr;
};

TEST_CASE("by default a pause of four seconds costs nothing and a silence ends within eight") {
  for (uint64_t seed = 0; seed < 50; ++seed) {
    PatientCluster world(seed);
    for (Simulated& node : world.nodes) {
      world.pause(node, 4000);
      world.pass(4500);
    }
    CHECK(world.first->holds);
    CHECK(world.acquisitions == 1);
    world.kill(*world.first);
    CHECK(world.ms_until_held() < 7500);
  }
}

TEST_CASE("a holder that was cut off goes on in the next epoch") {
  for (uint64_t seed = 0; seed < 50; ++seed) {
    PatientCluster world(seed);
    const Epoch before = raft_after(*world.first).seen.epoch;
    for (Simulated& node : world.nodes) {
      world.set_candidate(node, &node == world.first);
      node.cut_from = ~0u;
    }
    world.pass(7000);
    for (Simulated& node : world.nodes) node.cut_from = 0;
    CHECK(raft_after(world.agreed_holder(3)).seen.epoch.value == before.value + 1);
  }
}

TEST_CASE("a will passes the lease on at once and prefers a voter that answers") {
  for (uint64_t seed = 0; seed < 50; ++seed) {
    PatientCluster world(seed);
    // The voter that stands still is needed for the majority, but must not be the one to stand.
    Simulated& slow = raft_after(*world.first);
    world.pause(slow, 700);
    world.pass(690);
    world.kill_with_witness(*world.first, 100);
    CHECK(raft_after(slow).holds);
  }
}

TEST_CASE("the will of a lost cluster keeps no majority of empty nodes from beginning") {
  for (uint64_t seed = 0; seed < 10; ++seed) {
    const PatientCluster lost(seed);
    RaftSimulation world(seed + 100, 3);
    for (const RaftPacket& packet : lost.first->raft->will()) {
      Simulated& node = *std::ranges::find(world.nodes, packet.url, [](const Simulated& at) { return at.self.url; });
      world.start(node);
      REQUIRE(node.raft->receive(packet.bytes).ok());
    }
    CHECK(world.holder().holds);
  }
}

TEST_CASE("a restart of the holder or of all nodes does not cost the timeout") {
  for (uint64_t seed = 0; seed < 50; ++seed) {
    PatientCluster world(seed);
    for (Simulated& node : world.nodes) {
      if (&node == world.first || seed % 2 == 0) world.kill(node);
    }
    world.start_all();
    CHECK(world.ms_until_held() < 2500);
  }
}

TEST_CASE("restarted voters wait for a holder that they cannot ask") {
  for (uint64_t seed = 0; seed < 50; ++seed) {
    PatientCluster world(seed);
    world.pause(*world.first, 20'000);
    for (Simulated& node : world.nodes) {
      if (&node != world.first) world.kill(node);
    }
    world.start_all();
    CHECK(world.ms_until_held() > 4000);
  }
}

TEST_CASE("a holder keeps its lease among voters with a shorter or a longer timeout") {
  for (uint64_t seed = 0; seed < 30; ++seed) {
    RaftSimulation world(seed, 3);
    for (Simulated& node : world.nodes) node.options.election_timeout_ms = (seed + 1) >> node.index & 1 ? 5000 : 500;
    world.start_all();
    Simulated& holder = world.agreed_holder(3);
    world.pass(10'000);
    CHECK(holder.holds);
    CHECK(world.acquisitions == 1);
    world.pause(holder, 20'000);
    CHECK(world.holder().index != holder.index);
  }
}

TEST_CASE("disks that take longer than the election timeout still elect") {
  RaftSimulation world(1, 3);
  for (Simulated& node : world.nodes) node.write_ms_max = 3000;
  world.start_all();
  world.agreed_holder(3);
}

TEST_CASE("witnesses keep quiet and say that there is no candidate") {
  RaftSimulation world(1, 3);
  for (Simulated& node : world.nodes) node.is_candidate = false;
  world.start_all();
  world.pass(10'000);
  CHECK(world.packets < 1000);
  for (Simulated& node : world.nodes) CHECK(node.raft->trouble().ends_with("is a candidate"));
  for (Simulated& node : world.nodes) {
    world.set_candidate(node, true);
    CHECK(world.holder().index == node.index);
    world.set_candidate(node, false);
    world.release(node, nullptr);
  }
}

TEST_CASE("a single voter acquires again and its followers join by themselves") {
  RaftSimulation world(test_seed(), 3);
  for (Simulated& node : world.nodes) node.options.peers.resize(1);
  world.start_all();
  world.release(world.agreed_holder(1), nullptr);
  world.pause(world.holder(), 1000);
  world.pass(1100);
  world.kill(world.holder());
  world.start_all();
  CHECK(world.agreed_holder(1).seen.epoch == Epoch{4});
}

TEST_CASE("a majority founds the cluster and the rest comes later") {
  RaftSimulation world(test_seed(), 3);
  world.start(world.nodes[0]);
  world.pass(5000);
  CHECK(world.nodes[0].raft->trouble().ends_with("missing: http://n1:1, http://n2:1"));
  world.start(world.nodes[1]);
  world.agreed_holder(3);
  world.start_all();
  world.kill(world.agreed_holder(3));
  world.agreed_holder(3);
}

TEST_CASE("a wiped node does not vote as its former self and comes back by itself") {
  RaftSimulation world(test_seed(), 3);
  world.start_all();
  Simulated &holder = world.agreed_holder(3), &wiped = raft_after(holder), &stale = raft_after(wiped);
  world.pass(100);
  world.kill(stale);
  REQUIRE(raft_store(holder).ok());
  world.kill(holder);
  world.wipe(wiped);
  world.start(wiped);
  world.start(stale);
  world.pass(10'000);
  CHECK(world.acquisitions == 1);
  world.start(holder);
  CHECK(world.agreed_holder(3).raft->membership().members().size() == 3);
}

TEST_CASE("members find each other again when all have other URLs") {
  RaftSimulation world(test_seed(), 3);
  world.start_all();
  world.agreed_holder(3);
  for (Simulated& node : world.nodes) world.kill(node);
  std::swap(world.nodes[0].self.url, world.nodes[1].self.url);
  world.nodes[2].self.url = "http://new:1";
  SUBCASE("with the peers as they were") {}
  SUBCASE("with edited peers") {
    for (Simulated& node : world.nodes) node.self.url += "0";
    for (Simulated& node : world.nodes) node.options.peers = world.urls();
  }
  world.start_all();
  CHECK(world.agreed_holder(3).raft->membership().members().size() == 3);
}

TEST_CASE("a silent member keeps its place only if it votes, and any other one comes back by itself") {
  RaftSimulation world(test_seed(), 5);
  for (Simulated& node : world.nodes) node.options.peers.resize(3);
  world.start_all();
  Simulated& holder = world.agreed_holder(3);
  const auto places = [&] { return holder.raft->membership().members().size(); };
  world.kill(world.nodes[(holder.index + 1) % 3]);
  world.kill(world.nodes[4]);
  world.pass(50'000);
  CHECK(places() == 5);
  world.pass(20'000);
  CHECK(places() == 4);
  world.start_all();
  world.agreed_holder(3);
  CHECK(places() == 5);
  CHECK(world.acquisitions == 1);
}

TEST_CASE("a preferred voter gets a free lease, and is not waited for if it is dead") {
  for (uint64_t round = 0; round < 24; ++round) {
    RaftSimulation world(test_seed() + round, 5);
    world.start_all();
    Simulated& first = world.agreed_holder(5);
    Simulated& preferred = world.nodes[(first.index + 1 + round % 4) % 5];
    for (Simulated& node : world.nodes) node.raft->prefer({preferred.self.node});
    const bool is_dead = round % 3 == 2;
    if (is_dead) world.kill(preferred);
    world.pass(1000);
    round % 3 == 0 ? world.kill_with_witness(first, 1000) : world.kill(first);
    CHECK((&world.agreed_holder(5) == &preferred) == !is_dead);
  }
}

TEST_CASE("a removed holder stays out until it is added") {
  RaftSimulation world(test_seed(), 3);
  world.start_all();
  Simulated& gone = world.agreed_holder(3);
  Membership& membership = raft_after(gone).raft->membership();
  REQUIRE(world.await([&](LeaseDone done) { gone.raft->membership().remove(gone.self.url, done); }).ok());
  world.pass(5000);
  CHECK(membership.members().size() == 2);
  CHECK(gone.raft->trouble().starts_with("this node was removed"));
  CHECK(world.await([&](LeaseDone done) { membership.remove(gone.self.url, done); }).error().code() ==
        ErrorCode::kNotFound);
  CHECK(world.await([&](LeaseDone done) { membership.add("http://no:1", true, done); }).error().code() ==
        ErrorCode::kTimedOut);
  CHECK(world.await([&](LeaseDone done) { membership.add(gone.self.url, true, done); }).ok());
  world.agreed_holder(3);
  CHECK(world.acquisitions == 2);
}

TEST_CASE("after a recovery the others come back without a vote and disturb nothing") {
  RaftSimulation world(test_seed(), 5);
  world.start_all();
  Simulated& survivor = world.nodes[0];
  REQUIRE(raft_store(world.agreed_holder(5)).ok());
  CHECK(raft_recover(survivor).error().code() == ErrorCode::kBusy);
  world.pass(100);
  for (size_t index : {2, 3, 4}) world.kill(world.nodes[index]);
  SUBCASE("with their files") {}
  SUBCASE("wiped") {
    for (size_t index : {2, 3, 4}) world.wipe(world.nodes[index]);
    world.start_all();
  }
  world.pass(5000);
  REQUIRE(raft_recover(survivor).ok());
  world.start_all();
  world.agreed_holder(1);
  for (Simulated& node : world.nodes) survivor.raft->membership().add(node.self.url, true, nullptr);
  world.kill(world.agreed_holder(5));
  CHECK(world.acquisitions == 2);
  world.agreed_holder(5);
}

}  // namespace
}  // namespace litefs::test
