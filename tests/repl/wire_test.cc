#include "repl/wire.h"

#include <functional>
#include <map>

#include "repl/fixture.h"
#include "repl/wire_cluster.h"
#include "test.h"

using namespace litefs;
using namespace litefs::test;
using wire::FrameReader;

namespace {

constexpr Position kPosition{Epoch{3}, TxId{300}, Checksum{0x1122334455667788}};

// One frame of each kind, as bytes.
std::vector<Bytes> sample_frames() {
  std::vector<Bytes> out;
  auto add = [&out](const auto& frame) { frame.append_to(out.emplace_back()); };
  add(wire::Hello{.cluster_id = 9, .node = NodeId{2}, .epoch = Epoch{300}, .hostname = "b", .url = "u"});
  add(wire::DatabasesHeld{.last = true, .databases = {{.name = "a.db", .id = DatabaseId{5}, .position = kPosition}}});
  add(wire::Welcome{.cluster_id = 9, .node = NodeId{1}, .epoch = Epoch{3}, .hostname = "a", .url = "u", .wall_ms = 77});
  add(wire::Refuse{.code = wire::RefuseCode::kNotPrimary, .text = "no", .primary_url = "http://x:1"});
  add(wire::Database{.stream_id = 1, .name = "a.db", .id = DatabaseId{5}, .from = kPosition});
  add(wire::Database{.stream_id = 2,
                     .name = "b.db",
                     .id = DatabaseId{5},
                     .how = wire::DatabaseHow::kSnapshot,
                     .reason = wire::SnapshotReason::kDiverged});
  add(wire::Database{.stream_id = 3, .name = "c.db", .id = DatabaseId{5}, .how = wire::DatabaseHow::kUnknown});
  static const Bytes piece(10, 0xee);
  for (bool long_record : {false, true}) {
    wire::LogPiece p{.stream_id = 200,
                     .begins = true,
                     .ends = !long_record,
                     .committed = !long_record,
                     .record_bytes = 1000,
                     .bytes = piece};
    if (long_record) p.commit = TxId{299};
    p.append_head_to(out.emplace_back());
    out.back().insert(out.back().end(), piece.begin(), piece.end());
  }
  add(wire::Database{.stream_id = 4,
                     .name = "d.db",
                     .id = DatabaseId{5},
                     .how = wire::DatabaseHow::kDifference,
                     .reason = wire::SnapshotReason::kTooOld});
  add(wire::SnapshotBegin{
      .stream_id = 2, .start = kPosition, .estimated_bytes = 123456, .page_size = 4096, .size_pages = 31});
  add(wire::SumsWanted{.stream_id = 4, .question = {.of_pages = false, .ranges = {0, 1, 700, 70000}}});
  add(wire::SumsWanted{.stream_id = 4, .question = {.of_pages = true, .ranges = {kRangesEnd - 1}}});
  add(wire::Sums{.stream_id = 4, .of_pages = false, .sums = {Checksum{1}, Checksum{UINT64_MAX}}});
  add(wire::Sums{.stream_id = 4, .of_pages = true, .sums = std::vector<Checksum>(kRangePages)});
  wire::SnapshotData{.stream_id = 2, .bytes = piece}.append_head_to(out.emplace_back());
  out.back().insert(out.back().end(), piece.begin(), piece.end());
  add(wire::LogHeld{.stream_id = 2, .txid = TxId{7}, .bytes = 300});
  add(wire::Ahead{.stream_id = 2, .offset_bytes = 70000, .bytes = piece});
  add(wire::LogSplice{.stream_id = 2, .parts = {{0, 70000, 4108}, {2, 0, 300}}, .own = {1, 2, 3}});
  add(wire::SnapshotEnd{.stream_id = 2, .consistent_at = kPosition});
  add(wire::DatabaseEnd{.stream_id = 2, .reason = wire::EndReason::kFailed, .text = "disk"});
  add(wire::DatabasePermissions{.stream_id = 2, .permissions = {.uid = 1000, .gid = 65534, .mode = 0640}});
  add(wire::DatabaseRefused{.stream_id = 2, .text = "disk"});
  add(wire::DatabaseWanted{.held = {.name = "a.db", .id = DatabaseId{5}, .position = kPosition}});
  add(wire::Heartbeat{
      .wall_ms = 5,
      .databases = {{.stream_id = 1, .position = kPosition, .commit = TxId{299}, .left_bytes = 1u << 20}},
      .not_begun = 300});
  add(wire::Ack{.databases = {{.stream_id = 1, .received = TxId{7}, .durable = TxId{6}}}});
  add(wire::Goodbye{.reason = wire::GoodbyeReason::kHandoff, .text = "bye", .new_primary_url = "http://y"});
  add(wire::Commit{.stream_id = 1, .commit = TxId{299}, .sync = TxId{300}});
  add(wire::Handoff{.step = wire::Handoff::Step::kRefused, .text = "busy"});
  add(wire::Synced{});
  add(wire::Software{.version = "0.2.0", .commit = "1a2b3c4"});
  add(wire::SourceState{.ticket = 300, .lag_ms = 2000});
  add(wire::Referral{.relay = NodeId{4}, .url = "http://y", .ticket = 300, .epoch = Epoch{3}});
  add(wire::RelayState{.is_fit = false, .fed = 19});
  add(wire::Ping{.sent_ms = 77});
  return out;
}

// Parses a payload as what its type says. The error, or the frame written again.
Result<Bytes> parse_again(const wire::Frame& frame) {
  Bytes out;
  auto again = [&](auto parsed) -> Result<Bytes> {
    if (!parsed.ok()) return parsed.error();
    parsed.value().append_to(out);
    return out;
  };
  auto again_with_bytes = [&](auto parsed) -> Result<Bytes> {
    if (!parsed.ok()) return parsed.error();
    parsed.value().append_head_to(out);
    out.insert(out.end(), parsed.value().bytes.begin(), parsed.value().bytes.end());
    return out;
  };
  switch (frame.type) {
    case wire::FrameType::kHello: return again(wire::Hello::parse(frame.payload));
    case wire::FrameType::kDatabasesHeld: return again(wire::DatabasesHeld::parse(frame.payload));
    case wire::FrameType::kWelcome: return again(wire::Welcome::parse(frame.payload));
    case wire::FrameType::kRefuse: return again(wire::Refuse::parse(frame.payload));
    case wire::FrameType::kDatabase: return again(wire::Database::parse(frame.payload));
    case wire::FrameType::kPermissions: return again(wire::DatabasePermissions::parse(frame.payload));
    case wire::FrameType::kLog: return again_with_bytes(wire::LogPiece::parse(frame.payload));
    case wire::FrameType::kSnapshotBegin: return again(wire::SnapshotBegin::parse(frame.payload));
    case wire::FrameType::kSnapshotData: return again_with_bytes(wire::SnapshotData::parse(frame.payload));
    case wire::FrameType::kSnapshotEnd: return again(wire::SnapshotEnd::parse(frame.payload));
    case wire::FrameType::kDatabaseEnd: return again(wire::DatabaseEnd::parse(frame.payload));
    case wire::FrameType::kHeartbeat: return again(wire::Heartbeat::parse(frame.payload));
    case wire::FrameType::kAck: return again(wire::Ack::parse(frame.payload));
    case wire::FrameType::kGoodbye: return again(wire::Goodbye::parse(frame.payload));
    case wire::FrameType::kSumsWanted: return again(wire::SumsWanted::parse(frame.payload));
    case wire::FrameType::kSums: return again(wire::Sums::parse(frame.payload));
    case wire::FrameType::kDatabaseRefused: return again(wire::DatabaseRefused::parse(frame.payload));
    case wire::FrameType::kDatabaseWanted: return again(wire::DatabaseWanted::parse(frame.payload));
    case wire::FrameType::kCommit: return again(wire::Commit::parse(frame.payload));
    case wire::FrameType::kHandoff: return again(wire::Handoff::parse(frame.payload));
    case wire::FrameType::kSoftware: return again(wire::Software::parse(frame.payload));
    case wire::FrameType::kLogHeld: return again(wire::LogHeld::parse(frame.payload));
    case wire::FrameType::kAhead: return again(wire::Ahead::parse(frame.payload));
    case wire::FrameType::kLogSplice: return again(wire::LogSplice::parse(frame.payload));
    case wire::FrameType::kTurn: return again(wire::Turn::parse(frame.payload));
    case wire::FrameType::kSourceState: return again(wire::SourceState::parse(frame.payload));
    case wire::FrameType::kReferral: return again(wire::Referral::parse(frame.payload));
    case wire::FrameType::kRelayState: return again(wire::RelayState::parse(frame.payload));
    case wire::FrameType::kPing: return again(wire::Ping::parse(frame.payload));
    case wire::FrameType::kSynced: return again(wire::Synced::parse(frame.payload));
  }
  return Error(ErrorCode::kCorrupt, "unknown type");
}

// Feeds bytes in pieces; how many frames came before the end or an error.
size_t read_all(ByteView bytes, size_t piece, const std::function<void(const wire::Frame&)>& each) {
  FrameReader reader(FrameReader::Preface::kSeen);
  size_t frames = 0;
  for (size_t at = 0; at < bytes.size(); at += piece) {
    reader.feed(bytes.subspan(at, std::min(piece, bytes.size() - at)));
    for (;;) {
      auto frame = reader.next();
      if (!frame.ok()) return frames;
      if (!frame.value()) break;
      ++frames;
      each(*frame.value());
    }
  }
  return frames;
}

}  // namespace

TEST_CASE("every frame reads back as it was written, whatever the pieces it arrives in") {
  Bytes all;
  std::vector<Bytes> frames = sample_frames();
  for (const Bytes& f : frames) all.insert(all.end(), f.begin(), f.end());
  for (size_t piece : {size_t{1}, size_t{3}, size_t{7}, all.size()}) {
    Bytes again;
    size_t n = read_all(all, piece, [&](const wire::Frame& frame) {
      Bytes b = parse_again(frame).value();
      again.insert(again.end(), b.begin(), b.end());
    });
    CHECK(n == frames.size());
    CHECK(again == all);
  }
}

TEST_CASE("a heartbeat says where other replicas are, or that nothing is new") {
  using Urls = std::optional<std::vector<std::string>>;
  for (const Urls& urls : {Urls(), Urls({}), Urls({"http://a:1", "http://b:2"})}) {
    Bytes bytes;
    wire::Heartbeat{.wall_ms = 5, .databases = {}, .replicas = urls}.append_to(bytes);
    CHECK(wire::Heartbeat::parse(ByteView(bytes).subspan(wire::kFrameHeaderBytes)).value().replicas == urls);
  }
}

TEST_CASE("a heartbeat has one more byte if its sender's disk is in trouble") {
  Bytes sound;
  Bytes troubled;
  wire::Heartbeat{.wall_ms = 5, .databases = {}}.append_to(sound);
  wire::Heartbeat{.wall_ms = 5, .databases = {}, .has_disk_trouble = true}.append_to(troubled);
  CHECK(troubled.size() == sound.size() + 1);
  CHECK_FALSE(wire::Heartbeat::parse(ByteView(sound).subspan(wire::kFrameHeaderBytes)).value().has_disk_trouble);
  CHECK(wire::Heartbeat::parse(ByteView(troubled).subspan(wire::kFrameHeaderBytes)).value().has_disk_trouble);
}

TEST_CASE("a frame cut at any byte is an error, unless later versions may append to it") {
  for (const Bytes& bytes : sample_frames()) {
    auto type = static_cast<wire::FrameType>(bytes[4]);
    ByteView payload = ByteView(bytes).subspan(wire::kFrameHeaderBytes);
    // The bytes of a piece have no structure; what is cut there shows when pieces are put together.
    bool ends_in_bytes =
        type == wire::FrameType::kLog || type == wire::FrameType::kSnapshotData || type == wire::FrameType::kAhead;
    const bool has_grown = type == wire::FrameType::kHeartbeat;  // its last byte is optional
    const size_t end = payload.size() - (ends_in_bytes ? 10 : has_grown ? 1 : 0);
    for (size_t n = 0; n < end; ++n) CHECK_FALSE(parse_again({.type = type, .payload = payload.first(n)}).ok());
    if (has_grown) CHECK(parse_again({.type = type, .payload = payload.first(end)}).ok());
    Bytes longer(payload.begin(), payload.end());
    longer.push_back(0);
    bool may_grow = type == wire::FrameType::kHello || type == wire::FrameType::kWelcome ||
                    type == wire::FrameType::kRefuse || type == wire::FrameType::kHeartbeat ||
                    type == wire::FrameType::kGoodbye || type == wire::FrameType::kPermissions ||
                    type == wire::FrameType::kSoftware || type >= wire::FrameType::kCommit || ends_in_bytes;
    CHECK(parse_again({.type = type, .payload = longer}).ok() == may_grow);
  }
}

TEST_CASE("a splice makes one piece, of bytes that it has or that may have come ahead") {
  const auto is_taken = [](const auto& frame) {
    Bytes bytes;
    frame.append_to(bytes);
    return frame.parse(ByteView(bytes).subspan(wire::kFrameHeaderBytes)).ok();
  };
  const auto splice = [](std::vector<wire::LogSplice::Part> parts) {
    return wire::LogSplice{.stream_id = 1, .parts = std::move(parts), .own = {1, 2}};
  };
  CHECK(is_taken(splice({{2, wire::kAheadBytesMax - 1, 1}})));
  CHECK(is_taken(splice({{0, 0, wire::kLogPieceMax - 2}})));
  CHECK_FALSE(is_taken(splice({})));
  CHECK_FALSE(is_taken(splice({{0, 0, 0}})));
  CHECK_FALSE(is_taken(splice({{2, 0, 1}, {1, 0, 1}})));
  CHECK_FALSE(is_taken(splice({{UINT64_MAX, 0, 1}, {1, 0, 1}})));
  CHECK_FALSE(is_taken(splice({{0, 0, wire::kLogPieceMax - 1}})));
  CHECK_FALSE(is_taken(splice({{0, 0, UINT64_MAX}})));
  CHECK_FALSE(is_taken(splice({{0, wire::kAheadBytesMax, 1}})));
  CHECK_FALSE(is_taken(wire::Ahead{.stream_id = 1, .offset_bytes = wire::kAheadBytesMax, .bytes = as_bytes("x")}));
}

TEST_CASE("flipped bits and random bytes never harm a decoder") {
  auto parse = [](const wire::Frame& frame) { (void)parse_again(frame).ok(); };
  for (const Bytes& bytes : sample_frames()) {
    for (size_t bit = 0; bit < bytes.size() * 8; ++bit) {
      Bytes flipped = bytes;
      flipped[bit / 8] ^= static_cast<uint8_t>(1 << bit % 8);
      read_all(flipped, flipped.size(), parse);
    }
  }
  std::mt19937_64 random(test_seed());
  std::vector<Bytes> samples = sample_frames();
  for (int round = 0; round < 20000; ++round) {
    Bytes bytes = samples[random() % samples.size()];
    if (round % 3 == 0) {
      bytes.resize(random() % 200);
      for (uint8_t& b : bytes) b = static_cast<uint8_t>(random());
      if (bytes.size() > 5) {
        store_le32(bytes.data(), static_cast<uint32_t>(bytes.size() - 5));
        bytes[4] = static_cast<uint8_t>(1 + random() % 16);
      }
    } else {
      for (uint64_t n = random() % 4 + 1; n > 0; --n) {
        bytes[random() % bytes.size()] = static_cast<uint8_t>(random());
      }
    }
    read_all(bytes, random() % 50 + 1, parse);
  }
}

TEST_CASE("unknown frames that may be ignored are, others and too long ones end the stream") {
  Bytes known = sample_frames()[0];
  Bytes stream = {3, 0, 0, 0, 0xf1, 1, 2, 3};
  stream.insert(stream.end(), known.begin(), known.end());
  CHECK(read_all(stream, 2, [](const wire::Frame& f) { CHECK(f.type == wire::FrameType::kHello); }) == 1);

  auto error_of = [](Bytes bytes) {
    FrameReader reader(FrameReader::Preface::kSeen);
    reader.feed(bytes);
    return reader.next();
  };
  CHECK_FALSE(error_of({0, 0, 0, 0, 0x7f}).ok());
  CHECK_FALSE(error_of({0, 0, 0, 0, 0}).ok());
  CHECK_FALSE(error_of({0xff, 0xff, 0xff, 0x7f, 0x06}).ok());
  CHECK_FALSE(error_of({0, 0x40, 0, 0, 0x01}).ok());  // a HELLO of 16 KiB
  CHECK_FALSE(error_of({0, 0, 0x20, 0, 0xff}).ok());  // 2 MiB, even to be skipped
  CHECK(error_of({0, 0, 0x10, 0, 0xff}).ok());
}

TEST_CASE("a reader that expects the preface refuses anything else at its first wrong byte") {
  FrameReader good(FrameReader::Preface::kExpected);
  for (uint8_t b : wire::kPreface) {
    CHECK_FALSE(good.next().value());
    good.feed(ByteView(&b, 1));
  }
  good.feed(sample_frames()[0]);
  CHECK(good.next().value());
  FrameReader bad(FrameReader::Preface::kExpected);
  bad.feed(as_bytes("HTTP"));
  CHECK_FALSE(bad.next().ok());
}

TEST_CASE("ten thousand databases travel in pages") {
  std::vector<wire::DatabaseHeld> held;
  for (int i = 0; i < 10000; ++i) {
    held.push_back({.name = "directory/" + std::string(static_cast<size_t>(i % 240), 'x') + std::to_string(i),
                    .id = DatabaseId{static_cast<uint64_t>(i) + 1},
                    .position = kPosition});
  }
  Bytes bytes;
  wire::append_databases_held(held, bytes);
  size_t seen = 0;
  bool last = false;
  read_all(bytes, 65536, [&](const wire::Frame& frame) {
    auto page = wire::DatabasesHeld::parse(frame.payload).value();
    CHECK_FALSE(last);
    last = page.last;
    for (const auto& d : page.databases) CHECK(d.name == held[seen++].name);
  });
  CHECK(seen == held.size());
  CHECK(last);
}

TEST_CASE("no name is longer, and no epoch is higher, than a node can have") {
  const auto is_taken = []<class F>(const F& frame) {
    Bytes bytes;
    frame.append_to(bytes);
    return F::parse(ByteView(bytes).subspan(wire::kFrameHeaderBytes)).ok();
  };
  for (const size_t size : {255, 256}) {
    const std::string name(size, 'a');
    CHECK(is_taken(wire::DatabasesHeld{.databases = {{name, DatabaseId{1}, kPosition}}}) == (size == 255));
  }
  for (const Epoch epoch : {Epoch{kEpochMax}, Epoch{kEpochMax + 1}, Epoch{UINT64_MAX}}) {
    const bool is_real = epoch.value == kEpochMax;
    CHECK(is_taken(wire::Hello{.node = NodeId{2}, .epoch = epoch, .hostname = "", .url = ""}) == is_real);
    for (const auto field : {&wire::Welcome::epoch, &wire::Welcome::seen, &wire::Welcome::synced}) {
      wire::Welcome welcome{.cluster_id = 7, .node = NodeId{1}, .epoch = Epoch{1}, .hostname = "", .url = ""};
      welcome.*field = epoch;
      CHECK(is_taken(welcome) == is_real);
    }
    CHECK(is_taken(wire::DatabaseWanted{{"a", DatabaseId{1}, {epoch, TxId{1}, Checksum{1}}}}) == is_real);
  }
}

TEST_CASE("a small record costs seven bytes on the wire") {
  Bytes head;
  Bytes record(500);
  wire::LogPiece{
      .stream_id = 100, .begins = true, .ends = true, .committed = true, .record_bytes = 500, .bytes = record}
      .append_head_to(head);
  CHECK(head.size() == 7);
}
