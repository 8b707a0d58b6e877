// The bytes that nodes of release 0.5.0 send to each other. A node of that release cannot talk to one that writes or
// reads them otherwise, so no line of these tables may change: a later wire version adds frames and lines of its own.
#include <string>
#include <string_view>
#include <vector>

#include "lease/raft/raft_message.h"
#include "repl/page_exchange.h"
#include "repl/wire_cluster.h"
#include "repl/wire_relay.h"
#include "repl/wire_turn.h"
#include "repl/wire_version.h"
#include "test.h"

namespace litefs::test {
namespace {

// Neighbouring fields have different values, so that two which change places are noticed.
constexpr Position kGoldenPosition{Epoch{3}, TxId{300}, Checksum{0x1122334455667788}};
constexpr DatabaseId kGoldenId{0xa1a2a3a4a5a6a7a8};
constexpr uint8_t kGoldenPiece[] = {0xe1, 0xe2, 0xe3};

std::string hex_of(ByteView bytes) {
  std::string text;
  for (const uint8_t byte : bytes) text += {"0123456789abcdef"[byte >> 4], "0123456789abcdef"[byte & 15]};
  return text;
}

Bytes bytes_of_hex(const std::string& text) {
  Bytes bytes;
  for (size_t at = 0; at < text.size(); at += 2) bytes.push_back(std::stoi(text.substr(at, 2), nullptr, 16));
  return bytes;
}

template <class Frame>
std::string frame_hex(const Frame& frame) {
  Bytes bytes;
  if constexpr (requires { frame.append_to(bytes); }) {
    frame.append_to(bytes);
    return hex_of(bytes);
  } else {
    frame.append_head_to(bytes);
    return hex_of(bytes) + hex_of(frame.bytes);
  }
}

// Checks that `frame` is written as `golden`, and that `golden` is read as `frame`.
template <class Frame>
void check_frame(const Frame& frame, const std::string& golden) {
  CHECK(frame_hex(frame) == golden);
  wire::FrameReader reader(wire::FrameReader::Preface::kSeen);
  reader.feed(bytes_of_hex(golden));
  const Result<std::optional<wire::Frame>> read = reader.next();
  REQUIRE_MESSAGE((read.ok() && read.value()), golden);
  if constexpr (requires { Frame::parse(ByteView()); }) {
    const Result<Frame> parsed = Frame::parse(read.value()->payload);
    REQUIRE_MESSAGE(parsed.ok(), golden);
    CHECK(frame_hex(parsed.value()) == golden);
  }
}

// Checks that the enumerators have the numbers 0, 1, 2 and so on.
template <class Enum>
void check_numbers(std::initializer_list<Enum> enumerators) {
  int number = 0;
  for (const Enum enumerator : enumerators) CHECK(static_cast<int>(enumerator) == number++);
}

TEST_CASE("connections begin with the prefaces of the release") {
  CHECK(hex_of(wire::kPreface) == "f16c69746566730a");
  CHECK(hex_of(kPagesPreface) == "f17061676573310a");
  CHECK(hex_of(kLeasePreface) == "f16c65617365310a");
}

TEST_CASE("codes on the wire have the numbers of the release") {
  {
    using enum wire::RefuseCode;
    check_numbers({kOther, kVersion, kWrongCluster, kOwnNode, kNotPrimary, kHigherEpoch, kTooMany, kStarting});
  }
  {
    using enum wire::SnapshotReason;
    check_numbers({kNew, kTooOld, kDiverged, kAnotherDatabase});
  }
  {
    using enum wire::EndReason;
    check_numbers({kOther, kDropped, kReplaced, kFailed, kResync});
  }
  {
    using enum wire::GoodbyeReason;
    check_numbers({kOther, kStopping, kHandoff, kFailed, kReplaced});
  }
  {
    using enum wire::Handoff::Step;
    check_numbers({kWanted, kRefused, kGranted});
  }
  {
    // Raft's answers carry these.
    using enum ErrorCode;
    check_numbers({kIo, kCorrupt, kNotFound, kExists, kInvalid, kBusy, kNoSpace, kReadOnly, kUnsupported, kUnavailable,
                   kDiverged, kTimedOut, kCancelled, kOutcomeUnknown});
  }
  check_numbers<uint8_t>(
      {0, wire::kKindReplication, wire::kKindWhoIsThere, wire::kKindPrimary, wire::kKindSurvey, wire::kKindFetch});
}

TEST_CASE("the introductions have the bytes of the release") {
  const wire::Hello hello{1, 4, wire::kKindSurvey, 0xc1c2, NodeId{0xd1d2}, Epoch{300}, "a", "u", true, false, {{"x*"}}};
  check_frame(hello, "1e00000001010404c2c1000000000000d2d1000000000000ac0201610175010102782a");
  const wire::Welcome welcome{4, 0xc1c2, NodeId{0xd1d2}, Epoch{3}, "a", "u", 77, Epoch{5}, NodeId{0xe1e2}, Epoch{4}};
  check_frame(welcome, "210000000304c2c1000000000000d2d100000000000003016101754d05e2e100000000000004");
}

TEST_CASE("a disk's stamp has the bytes of the release") {
  const wire::Welcome welcome{4, 0xc1c2, NodeId{0xd1d2}, Epoch{3}, "a", "u", 77, Epoch{5}, NodeId{0xe1e2}, Epoch{4}, 9};
  check_frame(welcome, "290000000304c2c1000000000000d2d100000000000003016101754d05e2e1000000000000040900000000000000");
  check_frame(wire::Synced{9}, "08000000830900000000000000");
}

TEST_CASE("the frame SOFTWARE keeps its bytes") {
  check_frame(wire::Software{"0.2.0", "1a2b3c4"}, "0e0000001205302e322e300731613262336334");
}

TEST_CASE("the frames of relays keep their bytes") {
  check_frame(wire::SourceState{.ticket = 300, .lag_ms = 7}, "0300000084ac0208");
  check_frame(wire::Referral{NodeId{4}, "u", 300, Epoch{3}}, "0d0000008504000000000000000175ac0203");
  check_frame(wire::RelayState{.is_fit = true, .fed = 19}, "02000000860113");
  check_frame(wire::Ping{300}, "0200000087ac02");
}

TEST_CASE("the frames of forwarded writes keep their bytes") {
  using enum wire::Turn::Step;
  check_numbers({kWanted, kWantedNew, kKept, kPiece, kProposed, kReturned, kGranted, kRecalled, kEnded, kCommitted,
                 kRefused, kUnknown, kForbidden, kAsked});
  check_frame(wire::Turn{.step = kProposed,
                         .database = "a.db",
                         .id = 0xb1b2b3b4b5b6b7b8,
                         .position = kGoldenPosition,
                         .text = "why",
                         .bytes = {0xe1, 0xe2, 0xe3}},
              "20000000130404612e6462b8b7b6b5b4b3b2b103ac02887766554433221103776879e1e2e3");
  check_frame(wire::Turn{.step = kWantedNew, .database = "a.db", .id = 7},
              "19000000130104612e646207000000000000000000000000000000000000");
}

TEST_CASE("the frames of a connection have the bytes of the release") {
  check_frame(wire::DatabasesHeld{.last = true, .databases = {{"a.db", kGoldenId, kGoldenPosition}}},
              "1a00000002010104612e6462a8a7a6a5a4a3a2a103ac028877665544332211");
  check_frame(wire::DatabasesHeld{.last = false, .databases = {}}, "02000000020000");
  check_frame(wire::Refuse{.code = wire::RefuseCode::kNotPrimary, .text = "no", .primary_url = "http://x:1"},
              "0f0000000404026e6f0a687474703a2f2f783a31");
  check_frame(wire::Heartbeat{.wall_ms = 1'700'000'000'000, .databases = {}}, "090000000b80d095ffbc31000000");
  check_frame(wire::Heartbeat{.wall_ms = 5,
                              .databases = {{1, kGoldenPosition, TxId{299}, 1u << 20}},
                              .not_begun = 7,
                              .replicas = std::vector<std::string>{"http://y:2"}},
              "200000000b05010103ac028877665544332211ab0280804007020a687474703a2f2f793a32");
  check_frame(wire::Ack{.databases = {{.stream_id = 1, .received = TxId{300}, .durable = TxId{6}}}},
              "050000000c0101ac0206");
  check_frame(wire::Goodbye{.reason = wire::GoodbyeReason::kHandoff, .text = "bye", .new_primary_url = "http://y:2"},
              "100000000d02036279650a687474703a2f2f793a32");
  check_frame(wire::Handoff{.step = wire::Handoff::Step::kRefused, .text = "busy"}, "0600000082010462757379");
  check_frame(wire::Synced{}, "0000000083");
}

TEST_CASE("the frames of a database's stream have the bytes of the release") {
  using enum wire::DatabaseHow;
  check_frame(wire::Database{1, "a.db", kGoldenId, kContinue, kGoldenPosition},
              "1a000000050104612e6462a8a7a6a5a4a3a2a10003ac028877665544332211");
  check_frame(wire::Database{200, "a.db", kGoldenId, kSnapshot, {}, wire::SnapshotReason::kDiverged},
              "1100000005c80104612e6462a8a7a6a5a4a3a2a10102");
  check_frame(wire::Database{3, "a.db", kGoldenId, kUnknown}, "0f000000050304612e6462a8a7a6a5a4a3a2a102");
  check_frame(wire::Database{4, "a.db", kGoldenId, kDifference, {}, wire::SnapshotReason::kTooOld},
              "10000000050404612e6462a8a7a6a5a4a3a2a10301");
  check_frame(wire::DatabasePermissions{2, {.uid = 1000, .gid = 65534, .mode = 0640}},
              "0d0000008002e8030000feff0000a0010000");
  check_frame(
      wire::LogPiece{
          .stream_id = 2, .begins = true, .ends = true, .committed = true, .record_bytes = 3, .bytes = kGoldenPiece},
      "05000000060207e1e2e3");
  check_frame(
      wire::LogPiece{.stream_id = 2, .begins = true, .commit = TxId{299}, .record_bytes = 1000, .bytes = kGoldenPiece},
      "09000000060209e807ab02e1e2e3");
  check_frame(wire::LogPiece{.stream_id = 2, .bytes = kGoldenPiece}, "05000000060200e1e2e3");
  check_frame(wire::LogPiece{.stream_id = 2, .ends = true, .bytes = kGoldenPiece}, "05000000060202e1e2e3");
  check_frame(wire::Commit{.stream_id = 1, .commit = TxId{299}, .sync = TxId{300}}, "050000008101ab02ac02");
  check_frame(wire::DatabaseEnd{.stream_id = 2, .reason = wire::EndReason::kFailed, .text = "disk"},
              "070000000a0203046469736b");
  check_frame(wire::DatabaseRefused{.stream_id = 2, .text = "disk"}, "060000001002046469736b");
  check_frame(wire::DatabaseWanted{.held = {"a.db", kGoldenId, kGoldenPosition}},
              "180000001104612e6462a8a7a6a5a4a3a2a103ac028877665544332211");
}

TEST_CASE("the frames of a snapshot have the bytes of the release") {
  check_frame(
      wire::SnapshotBegin{
          .stream_id = 2, .start = kGoldenPosition, .estimated_bytes = 123456, .page_size = 4096, .size_pages = 31},
      "12000000070203ac028877665544332211c0c40780201f");
  check_frame(wire::SnapshotData{.stream_id = 2, .bytes = kGoldenPiece}, "040000000802e1e2e3");
  check_frame(wire::SnapshotEnd{.stream_id = 2, .consistent_at = kGoldenPosition},
              "0c000000090203ac028877665544332211");
  check_frame(wire::LogHeld{.stream_id = 2, .txid = TxId{7}, .bytes = 300}, "04000000160207ac02");
  check_frame(wire::Ahead{.stream_id = 2, .offset_bytes = 300, .bytes = kGoldenPiece}, "060000001702ac02e1e2e3");
  check_frame(wire::LogSplice{.stream_id = 2, .parts = {{1, 300, 7}}, .own = {0xe1, 0xe2}},
              "0900000018020101ac020702e1e2");
  check_frame(wire::SumsWanted{.stream_id = 4, .question = {.of_pages = false, .ranges = {0, 1, 700, 70000}}},
              "0a0000000e0400040001bb05b49d04");
  check_frame(wire::SumsWanted{.stream_id = 4, .question = {.of_pages = true, .ranges = {9}}}, "040000000e04010109");
  check_frame(wire::Sums{.stream_id = 4, .of_pages = false, .sums = {Checksum{1}, kGoldenPosition.checksum}},
              "130000000f04000201000000000000008877665544332211");
  check_frame(wire::Sums{.stream_id = 4, .of_pages = true, .sums = std::vector<Checksum>(256)},
              "040800000f04018002" + std::string(size_t{256} * 16, '0'));
}

RaftMessage golden_raft_message(RaftType type) {
  RaftMessage message{.type = type,
                      .to_id = 14,
                      .to_token = 0x15,
                      .term = 300,
                      .index = 17,
                      .index_term = 18,
                      .other_index = 19,
                      .sent_ms = 70000,
                      .request = 0x16,
                      .value = 5,
                      .text = "text"};
  message.from = {.cluster = 0x11,
                  .seed = 0x12,
                  .generation = 0x13,
                  .token = 0x14,
                  .id = 11,
                  .term = 12,
                  .commit = 13,
                  .peer = {NodeId{0x21}, "a", "http://a:1"}};
  return message;
}

// Two entries: the first has a note of its own, and the second has the first one's.
std::vector<RaftEntry> golden_raft_entries() {
  RaftState state{.cluster = 0x31, .seed = 0x32, .generation = 0x33, .epoch = Epoch{400}, .next_id = 9};
  state.members = {{.id = 1, .token = 0x41, .peer = {NodeId{0x42}, "b", "http://b:2"}, .is_voter = true},
                   {.id = 2, .token = 0x43, .peer = {NodeId{0x44}, "c", "http://c:3"}, .wants_vote = true}};
  state.removals = {{.token = 0x51, .request = 0x52}};
  state.note = std::make_shared<const LeaseNote>(LeaseNote{.cluster_id = 0x61, .text = "note"});
  RaftState later{.note = state.note};
  return {{20, std::make_shared<const RaftState>(state)}, {21, std::make_shared<const RaftState>(later)}};
}

void check_raft_message(const RaftMessage& message, const std::string& golden) {
  CHECK(hex_of(encode_raft_message(message)) == golden);
  const Result<RaftMessage> decoded = decode_raft_message(bytes_of_hex(golden));
  REQUIRE_MESSAGE(decoded.ok(), golden);
  CHECK(hex_of(encode_raft_message(decoded.value())) == golden);
}

// What golden_raft_message() has between its flags and its entries, and the two entries.
constexpr std::string_view kGoldenRaftFields =
    "110000000000000012000000000000001300000000000000140000000000000015000000000000001600000000000000050000000000"
    "00000b0c0d0eac02111213f0a204210000000000000001610a687474703a2f2f613a310474657874";
constexpr std::string_view kGoldenRaftEntries[] = {
    "1431000000000000003200000000000000330000000000000090030902014100000000000000420000000000000001620a687474703a"
    "2f2f623a3201024300000000000000440000000000000001630a687474703a2f2f633a33020151000000000000005200000000000000"
    "016100000000000000046e6f7465",
    "150000000000000000000000000000000000000000000000000001000000"};

TEST_CASE("raft's messages have the bytes of the release") {
  struct Golden {
    RaftType type;
    size_t entries;
    const char* head;  // type and flags
    const char* checksum;
  };
  using enum RaftType;
  const Golden goldens[] = {
      {kAppend, 2, "0001", "394ff7e57c544dd7"},   {kAppended, 0, "0102", "3217cce4a3c4e3d8"},
      {kSnapshot, 1, "0204", "41676663cf9c51b6"}, {kAskVote, 0, "0308", "e64379d4cc44b14d"},
      {kVote, 0, "0410", "0fa294b47e79645c"},     {kProbe, 0, "0520", "a7fed93b57a9982e"},
      {kPromise, 0, "0601", "12d666ccbe6a7927"},  {kTakeOver, 0, "0702", "ce321e1bc6b71c92"},
      {kHello, 0, "0804", "2820f97dc6b64a36"},    {kHere, 0, "0908", "aaf696bcbd06dd9e"},
      {kWelcome, 1, "0a10", "8e3ddb43a689a207"},  {kJoin, 0, "0b20", "4a1928ce071abeee"},
      {kAdd, 0, "0c01", "cb778d4f62c9faee"},      {kRemove, 0, "0d02", "98d059839029f815"},
      {kAnswer, 0, "0e04", "a9d25f63785ac6ac"},
  };
  size_t flag = 0;
  for (const Golden& golden : goldens) {
    RaftMessage message = golden_raft_message(golden.type);
    RaftSender& from = message.from;
    bool* const flags[] = {&from.is_candidate, &from.can_write, &from.seeks,
                           &from.wants_vote,   &message.yes,    &message.is_trial};
    *flags[flag++ % std::size(flags)] = true;
    message.entries = golden_raft_entries();
    message.entries.resize(golden.entries);
    std::string hex = golden.head + std::string(kGoldenRaftFields) + "0" + std::to_string(golden.entries);
    for (size_t entry = 0; entry < golden.entries; ++entry) hex += kGoldenRaftEntries[entry];
    check_raft_message(message, hex + golden.checksum);
  }
}

}  // namespace
}  // namespace litefs::test
