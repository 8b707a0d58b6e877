// Raft's messages, connections and file, a node that gets messages from its peers, and the roster in the lease's note.
#include <xxhash.h>

#include "fuzz/memory_files.h"
#include "fuzz/memory_network.h"
#include "lease/raft/raft_file.h"
#include "lease/raft/raft_links.h"
#include "lease/raft/raft_node.h"
#include "node/authority/roster.h"

namespace litefs::fuzz {
namespace {

// Inputs have messages without their checksums.
Bytes sealed_message(ByteView bytes) {
  Bytes message = copy_of(bytes);
  ByteWriter(message).le64(XXH3_64bits(bytes.data(), bytes.size()));
  return message;
}

Bytes unsealed_message(const RaftMessage& message) {
  Bytes bytes = encode_raft_message(message);
  bytes.resize(bytes.size() - 8);
  return bytes;
}

LeasePeer raft_peer(uint64_t id) { return {NodeId{id}, "n", "http://n:" + std::to_string(id)}; }

// Three voters, each with its id as its token.
RaftEntry founded_entry(uint64_t term) {
  RaftState state{.cluster = 9, .seed = 8, .next_id = 4, .removals = {{7, 7}}};
  for (uint64_t id = 1; id <= 3; ++id) state.members.push_back({id, id, raft_peer(id), true, true});
  return {term, std::make_shared<const RaftState>(std::move(state))};
}

RaftImage founded_image() { return {.token = 1, .id = 1, .promise_ms = 500, .log = {founded_entry(1)}}; }

Bytes from_second_voter(RaftMessage message) {
  message.from = {.cluster = 9, .seed = 8, .token = 2, .id = 2, .term = 1, .commit = 2, .peer = raft_peer(2)};
  message.from.is_candidate = message.from.can_write = true;
  message.to_id = message.to_token = 1;
  return unsealed_message(message);
}

Inputs raft_message_seeds() {
  Inputs seeds;
  for (uint8_t number = 0; number <= static_cast<uint8_t>(RaftType::kAnswer); ++number) {
    const auto type = static_cast<RaftType>(number);
    RaftMessage message{.type = type, .term = 2, .index = 2, .index_term = 1, .text = raft_peer(3).url};
    if (type == RaftType::kAppend) message.entries = {founded_entry(1), founded_entry(2)};
    if (type == RaftType::kSnapshot || type == RaftType::kWelcome) message.entries = {founded_entry(2)};
    if (type == RaftType::kSnapshot) message.index = 9;
    seeds.push_back(from_second_voter(message));
  }
  return seeds;
}

// Input: a message. It is also taken as all the bytes of a connection, and sent through one in a frame.
void fuzz_raft_message(ByteView input) {
  const Bytes message = sealed_message(input);
  check_round_trip(message, decode_raft_message, encode_raft_message);
  Connection raw, framed;
  MemoryLoop loop;
  Bytes last;
  RaftLinks links(loop, 100, [&](ByteView bytes) {
    last = copy_of(bytes);
    return Status();
  });
  links.accept(raw.stream(), input);
  Bytes frame;
  ByteWriter(frame).le32(static_cast<uint32_t>(message.size()));
  append(frame, message);
  links.accept(framed.stream(), {});
  framed.deliver_in_pieces(frame, 1 + frame.size() / 3);
  CHECK(last == message);
}

// Input: the mark, the even slot and the odd slot. The slots get their sizes, unless these are odd, and checksums.
void fuzz_raft_file(ByteView input) {
  Inputs parts = split(input);
  parts.resize(3);
  MemoryFiles files;
  const std::unique_ptr<File> file = files.put("data/raft", parts[0]);
  for (const size_t parity : {0, 1}) {
    Bytes& slot = parts[1 + parity];
    if (slot.size() < 16) continue;
    if (slot[12] % 2 == 0) store_le32(&slot[12], static_cast<uint32_t>(slot.size()));
    store_le64(slot.data(), XXH3_64bits(&slot[8], slot.size() - 8));
    file->write_at(RaftFile::kFirstSlotOffsetBytes + parity * RaftFile::kSlotBytes, slot).value();
  }
  const Result<RaftImage> image = RaftFile(files, "data").read();
  if (!image.ok()) return;
  RaftFile(files, "other").write(image.value()).value();
  const auto bytes_of = [](const RaftImage& of) {
    return encode_raft_message({.to_id = of.id,
                                .to_token = of.token,
                                .term = of.term,
                                .index = of.first_index,
                                .value = of.vote,
                                .entries = of.log});
  };
  CHECK(bytes_of(RaftFile(files, "other").read().value()) == bytes_of(image.value()));
  const RaftCore core(image.value());  // libraft takes it
}

Inputs raft_file_seeds() {
  MemoryFiles files;
  RaftFile file(files, "data");
  RaftImage image = founded_image();
  file.write(image).value();
  image.log.push_back(founded_entry(++image.term));
  file.write(image).value();
  const Bytes bytes = files.get("data/raft");
  Inputs parts{copy_of(ByteView(bytes).first(16))};
  for (const size_t parity : {0, 1}) {
    const ByteView slot = ByteView(bytes).subspan(RaftFile::kFirstSlotOffsetBytes + parity * RaftFile::kSlotBytes);
    parts.push_back(copy_of(slot.first(load_le32(&slot[12]))));
    parts.back()[12] = 0;
  }
  return {join(parts)};
}

struct CountingRandom final : Random {
  void fill(MutableByteView out) override { std::fill(out.begin(), out.end(), ++count); }

  uint8_t count = 10;
};

// Does what the lease's driver does. The node must be able to start from all that it stores.
void drive_raft_node(RaftNode& node) {
  for (int round = 0; round < 4; ++round) {
    node.advance(Epoch{});
    for (const RaftPacket& packet : node.take_packets()) CHECK_LE(packet.bytes.size(), kRaftMessageBytesMax);
    while (node.take_call()) continue;
    const std::optional<RaftImage> image = node.take_write();
    if (!image) return;
    MemoryFiles files;
    RaftFile(files, "data").write(*image).value();
    const Result<RaftImage> stored = RaftFile(files, "data").read();
    CHECK_EQ(stored.ok() ? "" : stored.error().message(), "");
    node.written(Status());
  }
}

// Input: a byte that is odd if the node has no file yet, then messages. A part of one byte lets that many times 10 ms
// pass.
void fuzz_raft_node(ByteView input) {
  ManualClock clock;
  CountingRandom random;
  const RaftOptions options{.peers = {raft_peer(1).url, raft_peer(2).url, raft_peer(3).url}};
  RaftNode node({clock, random, Log(null_log_sink()), raft_peer(1), options},
                take_byte(input) & 1 ? RaftImage() : founded_image());
  node.set_candidate(true);
  drive_raft_node(node);
  for (const Bytes& part : split(input)) {
    if (part.size() == 1) {
      clock.now_ms += int64_t{10} * part[0];
    } else if (!node.receive(sealed_message(part)).ok()) {
      continue;
    }
    drive_raft_node(node);
  }
  (void)node.trouble();
  (void)node.membership().members();
}

Inputs raft_node_seeds() {
  const Bytes elected = join({{200},
                              from_second_voter({.type = RaftType::kVote, .term = 2, .yes = true, .is_trial = true}),
                              from_second_voter({.type = RaftType::kVote, .term = 2, .yes = true}),
                              from_second_voter({.type = RaftType::kPromise, .term = 2, .sent_ms = 3000, .value = 500}),
                              from_second_voter({.type = RaftType::kAppended, .term = 2, .index = 3})});
  Inputs seeds;
  for (const Bytes& message : raft_message_seeds()) {
    seeds.push_back(with_first(0, join({message, {20}})));
    seeds.push_back(with_first(1, join({message, {200}})));
    seeds.push_back(with_first(0, join({elected, message, {6}})));
  }
  return seeds;
}

// Input: the text.
void fuzz_roster(ByteView input) {
  check_round_trip(
      input, [](ByteView text) { return Roster::parse(text_of(text)); },
      [](const Roster& roster) { return copy_of(roster.text()); });
}

Inputs roster_seeds() {
  const Roster roster{.epoch = Epoch{3},
                      .primary = NodeId{1},
                      .has_quorum_commits = true,
                      .voters = {NodeId{0}, NodeId{1}},
                      .nodes = {{raft_peer(1), true}, {raft_peer(2), false}}};
  return {copy_of(roster.text())};
}

}  // namespace

Targets raft_targets() {
  return {{"raft-message", raft_message_seeds, fuzz_raft_message},
          {"raft-file", raft_file_seeds, fuzz_raft_file},
          {"raft-node", raft_node_seeds, fuzz_raft_node},
          {"roster", roster_seeds, fuzz_roster}};
}

}  // namespace litefs::fuzz
