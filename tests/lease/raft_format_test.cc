// Raft's file and messages, with bytes that no node has written.
#include <xxhash.h>

#include "raft_simulation.h"
#include "share.h"
#include "test.h"

namespace litefs::test {
namespace {

// A message of `type` that `from` might send to `to`.
RaftMessage raft_sample(RaftType type, const RaftSimulation::Node& from, const RaftSimulation::Node& to) {
  const RaftImage &image = from.raft->core().image(), &other = to.raft->core().image();
  const RaftState& state = from.raft->core().committed();
  RaftMessage message{.type = type, .to_id = other.id, .to_token = other.token, .term = image.term};
  message.from = {state.cluster, state.seed, state.generation, image.token, image.id, image.term, 0, from.self};
  message.index = message.other_index = image.first_index;
  message.index_term = image.log[0].term;
  message.entries = {image.log[0]};
  return message;
}

TEST_CASE("a raft message that is cut short or has a wrong bit is refused") {
  RaftSimulation world(1, 3);
  world.start_all();
  const Bytes bytes = encode_raft_message(raft_sample(RaftType::kAppend, world.agreed_holder(3), world.nodes[0]));
  CHECK((encode_raft_message(decode_raft_message(bytes).value()) == bytes));
  for (size_t bit = 0; bit < bytes.size() * 8; ++bit) {
    Bytes wrong = bytes;
    wrong[bit / 8] ^= static_cast<uint8_t>(1 << bit % 8);
    CHECK_FALSE(decode_raft_message(wrong).ok());
    CHECK_FALSE(decode_raft_message(ByteView(bytes).first(bit / 8)).ok());
  }
}

TEST_CASE("nonsense with a right checksum crashes no raft node") {
  for (uint64_t round = 0; round < times_told("LITEFS_RAFT_SEEDS", 1000); ++round) {
    RaftSimulation world(test_seed() + round, 3);
    world.start_all();
    world.agreed_holder(3);
    for (int count = 0; count < 100; ++count) {
      RaftSimulation::Node &from = world.any(), &to = world.any();
      RaftMessage message = raft_sample(static_cast<RaftType>(world.below(16)), from, to);
      for (uint64_t* number : {&message.term, &message.index, &message.index_term, &message.other_index}) {
        if (world.below(4) == 0) *number = static_cast<uint64_t>(world.below(static_cast<int64_t>(*number) + 4));
      }
      Bytes bytes = encode_raft_message(message);
      bytes[world.below(std::ssize(bytes))] ^= static_cast<uint8_t>(1 << world.below(8));
      store_le64(&bytes[bytes.size() - 8], XXH3_64bits(bytes.data(), bytes.size() - 8));
      static_cast<void>(to.raft->receive(bytes));
      try {
        world.pass(world.below(60));
      } catch (const RaftViolation&) {
        // Raft keeps no promise against a member that lies.
      }
    }
  }
}

TEST_CASE("a damaged raft file is refused and never taken for an older one") {
  RaftDisk disk(1);
  RaftFile file(disk, "data");
  RaftImage image = file.read().value();
  for (image.term = 1; image.term <= 2; ++image.term) REQUIRE(file.write(image).ok());
  for (auto& [offset, range] : disk.ranges) {
    for (size_t bit = 0; bit < range.cached.size() * 8; ++bit) {
      range.cached[bit / 8] ^= static_cast<uint8_t>(1 << bit % 8);
      const Result<RaftImage> read = RaftFile(disk, "data").read();
      REQUIRE(read.ok() == (offset != RaftFile::kFirstSlotOffsetBytes));
      if (read.ok()) CHECK(read.value().term == 2);
      range.cached[bit / 8] ^= static_cast<uint8_t>(1 << bit % 8);
    }
  }
}

}  // namespace
}  // namespace litefs::test
