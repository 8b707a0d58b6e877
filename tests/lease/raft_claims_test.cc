// Raft files that are copied, restored or moved. A node on such a file has another NodeId
// (lib/node/cluster/identity.h).
#include "raft_simulation.h"
#include "share.h"
#include "test.h"

namespace litefs::test {
namespace {

// Three voters, and two machines that do not run yet.
struct ClaimsStory {
  using Node = RaftSimulation::Node;

  explicit ClaimsStory(uint64_t seed, size_t voters = 3) : world(seed, 5) {
    for (Node& node : world.nodes) node.options.peers.resize(voters);
    for (size_t index = 0; index < voters; ++index) world.start(world.nodes[index]);
    first = world.agreed_holder(voters).index;
    world.pass(500);
  }

  // The first holder is number 0.
  Node& voter(size_t number) { return world.nodes[(first + number) % 3]; }
  Node& spare(size_t number) { return world.nodes[3 + number]; }
  size_t members() { return world.holder().raft->membership().members().size(); }

  void start_copy(const Node& original, Node& copy) {
    copy.disk = original.disk;
    world.start(copy);
  }
  void move(Node& node) {
    world.kill(node);
    node.self.node.value += 100;
    node.self.url += "0";
  }
  void split(unsigned side) {
    for (Node& node : world.nodes) node.cut_from = (side >> node.index & 1) != 0 ? ~side : side;
  }
  void store() {
    REQUIRE(world.await([&](const LeaseDone& done) { world.store(world.holder(), done); }).ok());
  }

  RaftSimulation world;
  size_t first = 0;
};

TEST_CASE("a copy of a running voter joins without a vote") {
  for (size_t voters : {1, 2, 3}) {
    ClaimsStory story(test_seed(), voters);
    story.start_copy(story.world.nodes[0], story.spare(0));
    story.world.agreed_holder(voters);
    CHECK(story.members() == voters + 1);
    CHECK(story.world.acquisitions == 1);
  }
}

TEST_CASE("a copy that has never reached its original makes no majority with another voter") {
  ClaimsStory story(test_seed());
  story.split(1U << story.voter(2).index | 1U << story.spare(0).index);
  story.start_copy(story.voter(1), story.spare(0));
  story.world.pass(20'000);
  CHECK(story.world.acquisitions == 1);
  CHECK(story.spare(0).raft->trouble().contains("cluster recover"));
}

TEST_CASE("a voter that has moved gets its vote back and its original may still return") {
  ClaimsStory story(test_seed());
  story.world.kill(story.voter(1));
  story.start_copy(story.voter(1), story.spare(0));
  story.world.agreed_holder(3);
  story.world.until("the original is gone", [&] { return story.members() == 3; });
  story.world.start(story.voter(1));
  story.world.agreed_holder(4);
  CHECK(story.world.acquisitions == 1);
}

TEST_CASE("voters that move at the same time need no hand") {
  for (size_t voters : {1, 2, 3}) {
    for (size_t moved = 1; moved <= voters; ++moved) {
      INFO(moved << " of " << voters);
      ClaimsStory story(test_seed(), voters);
      story.store();
      for (size_t index = 0; index < moved; ++index) story.move(story.world.nodes[index]);
      for (size_t index = 0; index < moved; ++index) {
        // While one has stayed the others find it by their old peers.
        if (moved == voters) story.world.nodes[index].options.peers = story.world.urls();
        story.world.start(story.world.nodes[index]);
      }
      story.world.agreed_holder(voters);
    }
  }
}

TEST_CASE("a restored voter elects nobody who lacks what it had stored") {
  ClaimsStory story(test_seed());
  const RaftDisk snapshot = story.voter(1).disk;
  story.world.kill(story.voter(2));
  story.store();
  story.world.kill(story.voter(0));
  story.world.kill(story.voter(1));
  story.voter(1).disk = snapshot;
  story.voter(1).self.node.value += 100;
  story.world.start(story.voter(1));
  story.world.start(story.voter(2));
  story.world.pass(20'000);
  CHECK(story.world.acquisitions == 1);
  story.world.start(story.voter(0));
  story.world.agreed_holder(3);
}

TEST_CASE("a voter whose disk has gone back unnoticed gets the log again within a second") {
  ClaimsStory story(test_seed());
  const RaftDisk snapshot = story.voter(1).disk;
  story.store();
  story.store();
  story.world.pass(100);
  story.world.kill(story.voter(1));
  story.voter(1).disk = snapshot;
  story.world.start(story.voter(1));
  story.world.pass(1000);
  CHECK(story.voter(1).seen.note.text == "2");
}

TEST_CASE("a claimant alone can be recovered") {
  ClaimsStory story(test_seed());
  for (size_t number : {0, 1, 2}) story.world.kill(story.voter(number));
  story.start_copy(story.voter(0), story.spare(0));
  REQUIRE(story.world.await([&](const LeaseDone& done) { story.spare(0).raft->membership().recover(done); }).ok());
  story.world.agreed_holder(1);
}

TEST_CASE("a copy of any age that starts amid partitions and restarts breaks no promise") {
  const uint64_t seeds = 1 + times_told("LITEFS_RAFT_SEEDS", 1400) / 35;
  for (uint64_t seed = test_seed(); seed != test_seed() + seeds; ++seed) {
    INFO("LITEFS_RAFT_SEEDS=1 LITEFS_TEST_SEED=" << seed);
    ClaimsStory story(seed);
    RaftSimulation& world = story.world;
    const int64_t copied_in = world.below(10), started_in = copied_in + world.below(10);
    for (int64_t round = 0; round < 30; ++round) {
      if (round == copied_in) story.spare(0).disk = story.voter(world.below(3)).disk;
      if (round == started_in) world.start(story.spare(0));
      if (world.holder_now()) world.store(*world.holder_now());
      story.split(static_cast<unsigned>(world.below(16)));
      RaftSimulation::Node& node = world.nodes[world.below(round < started_in ? 3 : 4)];
      if (world.below(3) == 0) world.kill(node);
      world.pass(world.below(3000));
      world.start(node);
    }
    story.split(0);
    world.until("a note is stored",
                [&] { return world.await([&](const LeaseDone& done) { world.store(world.holder(), done); }).ok(); });
  }
}

}  // namespace
}  // namespace litefs::test
