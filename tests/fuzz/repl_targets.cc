// The replication protocol: its frames, both sides of a connection, and the short exchanges on the same port.
//
// An input has frames as their type and payload, without the length. Type 0 stands for bytes as they are.
#include "fuzz/memory_network.h"
#include "repl/introduction.h"
#include "repl/page_exchange.h"
#include "repl/primary_session.h"
#include "repl/replica_session.h"

namespace litefs::fuzz {
namespace {

constexpr Position kAt{Epoch{3}, TxId{5}, Checksum{6}};
constexpr uint8_t kPayload[] = {1, 2, 3, 4};

Bytes framed(ByteView part) {
  if (part.empty() || part[0] == 0) return copy_of(part.subspan(part.empty() ? 0 : 1));
  Bytes frame;
  ByteWriter(frame).le32(static_cast<uint32_t>(part.size() - 1));
  append(frame, part);
  return frame;
}

// The frame's type and payload.
template <class Frame>
Bytes part_of(const Frame& frame) {
  Bytes bytes;
  if constexpr (requires { frame.append_head_to(bytes); }) {
    frame.append_head_to(bytes);
    append(bytes, frame.bytes);
  } else {
    frame.append_to(bytes);
  }
  return copy_of(ByteView(bytes).subspan(wire::kFrameHeaderBytes - 1));
}

// Parses a payload, and answers the frame's part.
template <class Frame>
Result<Bytes> transcribe_as(ByteView payload) {
  return part_of(TRY(Frame::parse(payload)));
}

// No default: the compiler then asks for each new frame.
Result<Bytes> transcribe_frame(const wire::Frame& frame) {
  using namespace wire;
  switch (frame.type) {
    case FrameType::kHello: return transcribe_as<Hello>(frame.payload);
    case FrameType::kDatabasesHeld: return transcribe_as<DatabasesHeld>(frame.payload);
    case FrameType::kWelcome: return transcribe_as<Welcome>(frame.payload);
    case FrameType::kRefuse: return transcribe_as<Refuse>(frame.payload);
    case FrameType::kDatabase: return transcribe_as<wire::Database>(frame.payload);
    case FrameType::kLog: return transcribe_as<LogPiece>(frame.payload);
    case FrameType::kSnapshotBegin: return transcribe_as<SnapshotBegin>(frame.payload);
    case FrameType::kSnapshotData: return transcribe_as<SnapshotData>(frame.payload);
    case FrameType::kSnapshotEnd: return transcribe_as<SnapshotEnd>(frame.payload);
    case FrameType::kDatabaseEnd: return transcribe_as<DatabaseEnd>(frame.payload);
    case FrameType::kHeartbeat: return transcribe_as<Heartbeat>(frame.payload);
    case FrameType::kAck: return transcribe_as<Ack>(frame.payload);
    case FrameType::kGoodbye: return transcribe_as<Goodbye>(frame.payload);
    case FrameType::kSumsWanted: return transcribe_as<SumsWanted>(frame.payload);
    case FrameType::kSums: return transcribe_as<Sums>(frame.payload);
    case FrameType::kDatabaseRefused: return transcribe_as<DatabaseRefused>(frame.payload);
    case FrameType::kDatabaseWanted: return transcribe_as<DatabaseWanted>(frame.payload);
    case FrameType::kSoftware: return transcribe_as<Software>(frame.payload);
    case FrameType::kLogHeld: return transcribe_as<LogHeld>(frame.payload);
    case FrameType::kAhead: return transcribe_as<Ahead>(frame.payload);
    case FrameType::kLogSplice: return transcribe_as<LogSplice>(frame.payload);
    case FrameType::kTurn: return transcribe_as<Turn>(frame.payload);
    case FrameType::kPermissions: return transcribe_as<DatabasePermissions>(frame.payload);
    case FrameType::kCommit: return transcribe_as<Commit>(frame.payload);
    case FrameType::kHandoff: return transcribe_as<Handoff>(frame.payload);
    case FrameType::kSourceState: return transcribe_as<SourceState>(frame.payload);
    case FrameType::kReferral: return transcribe_as<Referral>(frame.payload);
    case FrameType::kRelayState: return transcribe_as<RelayState>(frame.payload);
    case FrameType::kPing: return transcribe_as<Ping>(frame.payload);
    case FrameType::kSynced: break;
  }
  return transcribe_as<Synced>(frame.payload);
}

// The parts that a stream has, up to the first fault.
Status read_frames(ByteView stream, size_t piece_bytes, Inputs& parts) {
  wire::FrameReader reader(wire::FrameReader::Preface::kExpected);
  for (size_t at = 0; at < stream.size(); at += piece_bytes) {
    reader.feed(stream.subspan(at, std::min(piece_bytes, stream.size() - at)));
    while (const std::optional<wire::Frame> frame = TRY(reader.next())) {
      parts.push_back(TRY(transcribe_frame({frame->type, copy_of(frame->payload)})));
    }
  }
  return {};
}

Bytes stream_of(const Inputs& parts) {
  Bytes stream = copy_of(wire::kPreface);
  for (const Bytes& part : parts) append(stream, framed(part));
  return stream;
}

// Whatever a session was told, its peer can read what it answers.
void check_answers(const Connection& connection) {
  Inputs parts;
  const Status read = read_frames(connection.written, connection.written.size(), parts);
  CHECK_EQ(read.ok() ? "" : read.error().message(), "");
}

void fuzz_wire(ByteView input) {
  const Bytes stream = stream_of(split(input));
  Inputs whole, in_pieces, again;
  const bool is_sound = read_frames(stream, stream.size(), whole).ok();
  CHECK_EQ(read_frames(stream, 1 + stream.size() / 7, in_pieces).ok(), is_sound);
  CHECK(in_pieces == whole);
  CHECK(read_frames(stream_of(whole), stream.size(), again).ok());
  CHECK(again == whole);
}

Bytes welcome_part() {
  return part_of(wire::Welcome{.cluster_id = 7, .node = NodeId{1}, .epoch = kAt.epoch, .hostname = "one", .url = ""});
}

Bytes hello_part(uint8_t kind) {
  return part_of(wire::Hello{.kind = kind,
                             .cluster_id = 7,
                             .node = NodeId{2},
                             .epoch = kAt.epoch,
                             .hostname = "two",
                             .url = "http://:2",
                             .filter = {{"[a-c]*"}}});
}

// Of the primary's three databases one is the same, one is behind, and one is another. The primary has no fourth.
Bytes held_part() {
  return part_of(wire::DatabasesHeld{.last = true,
                                     .databases = {{"a", DatabaseId{1}, kAt},
                                                   {"b", DatabaseId{1}, {kAt.epoch, TxId{4}, Checksum{}}},
                                                   {"c", DatabaseId{2}, kAt},
                                                   {"d", DatabaseId{1}, kAt}}});
}

Inputs what_a_primary_says() {
  using namespace wire;
  return {welcome_part(),
          part_of(Software{}),
          held_part(),
          part_of(wire::Database{.stream_id = 1, .name = "a", .id = DatabaseId{1}, .from = kAt}),
          part_of(DatabasePermissions{.stream_id = 1, .permissions = {0, 0, 0644}}),
          part_of(LogPiece{.stream_id = 1, .begins = true, .record_bytes = 8, .bytes = kPayload}),
          part_of(LogPiece{.stream_id = 1, .ends = true, .commit = TxId{5}, .bytes = kPayload}),
          part_of(Commit{.stream_id = 1, .commit = TxId{6}, .sync = TxId{6}}),
          part_of(wire::Database{.stream_id = 2, .name = "b", .id = DatabaseId{1}, .how = DatabaseHow::kDifference}),
          part_of(SnapshotBegin{.stream_id = 2, .start = kAt, .page_size = 512, .size_pages = 3}),
          part_of(SumsWanted{.stream_id = 2, .question = {.of_pages = false, .ranges = {0, 2}}}),
          part_of(SnapshotData{.stream_id = 2, .bytes = kPayload}),
          part_of(SnapshotEnd{.stream_id = 2, .consistent_at = kAt}),
          part_of(Heartbeat{.databases = {{1, kAt, TxId{5}, 9}}, .replicas = std::vector<std::string>{"http://n:3"}}),
          part_of(DatabaseEnd{.stream_id = 2, .text = "why"}),
          part_of(Handoff{.step = Handoff::Step::kGranted}),
          part_of(Goodbye{})};
}

Inputs what_a_replica_says(uint8_t kind) {
  using namespace wire;
  return {hello_part(kind),
          held_part(),
          part_of(Software{}),
          part_of(Ack{{{1, TxId{5}, TxId{4}}}}),
          part_of(Heartbeat{}),
          part_of(Sums{.stream_id = 4, .sums = {Checksum{1}}}),
          part_of(DatabaseRefused{.stream_id = 1, .text = "why"}),
          part_of(DatabaseWanted{{"a", DatabaseId{1}, {}}}),
          part_of(Synced{}),
          part_of(Handoff{}),
          part_of(Goodbye{})};
}

Inputs wire_seeds() {
  Inputs seeds = what_a_primary_says();
  for (const Bytes& part : what_a_replica_says(wire::kKindReplication)) seeds.push_back(part);
  seeds.push_back(join({{0xff, 1}, part_of(wire::Refuse{}), with_first(0, framed(welcome_part()))}));
  return seeds;
}

// A replica that checks the order in which it is told things. It refuses the databases whose names begin with "r".
class CheckingSink final : public ReplicaSink, public DatabaseSink, public ReplicaSession::Owner {
 public:
  size_t open_databases() const { return open_.size(); }

  DatabaseSink& database_sink() override { return *this; }
  NodeIdentity identity() override {
    return {.cluster_id = 7, .node = NodeId{2}, .epoch = Epoch{2}, .hostname = "two", .url = ""};
  }
  std::vector<wire::DatabaseHeld> databases() override { return {}; }
  Status session_welcomed(ReplicaSession& session, const wire::Welcome&) override {
    session_ = &session;
    return {};
  }
  void database_started(const DatabaseStart& start) override {
    if (start.how == wire::DatabaseHow::kUnknown) return;
    CHECK(open_.emplace(start.name, Open{.stream_id = start.stream_id}).second);
    if (start.name[0] == 'r') session_->refuse_database(start.stream_id, start.name + " is not wanted");
  }
  void log_piece(const std::string& name, const IncomingPiece& piece) override {
    Open& open = open_.at(name);
    CHECK(!open.copies && piece.begins == (open.missing_bytes == 0));
    if (piece.begins) open.missing_bytes = piece.record_bytes;
    const uint64_t bytes = piece.splice ? piece.splice->piece_bytes() : piece.bytes.size() + piece.held_bytes;
    CHECK_LE(bytes, open.missing_bytes);
    open.missing_bytes -= bytes;
    CHECK_EQ(piece.ends, open.missing_bytes == 0);
    if (piece.ends) session_->applied(name, TxId{6}, TxId{5});
  }
  void snapshot_begin(const std::string& name, const IncomingSnapshot&) override {
    CHECK(!std::exchange(open_.at(name).copies, true));
  }
  void sums_wanted(const std::string& name, const ChecksumRequest& question) override {
    CHECK(open_.at(name).copies && !question.ranges.empty());
    session_->answer_sums(open_.at(name).stream_id, std::vector<Checksum>(question.answer_sums()));
  }
  void snapshot_piece(const std::string& name, ByteView) override {
    CHECK(open_.at(name).copies);
    session_->pause();
  }
  void snapshot_end(const std::string& name, const Position&) override {
    CHECK(std::exchange(open_.at(name).copies, false));
  }
  void database_ended(const std::string& name, wire::EndReason, const std::string&) override {
    CHECK(open_.erase(name) == 1);
  }
  void primary_position(const std::string& name, const Position&, TxId) override { CHECK(session_->lag(name)); }
  void end_of_read() override {}
  void refused(const wire::Refuse&) override {}
  void goodbye(const wire::Goodbye&) override {}
  void session_ended(const Status&) override {}
  void welcomed() override {}
  void ended(const Status&) override {}

 private:
  struct Open {
    uint32_t stream_id = 0;
    uint64_t missing_bytes = 0;
    bool copies = false;
  };
  ReplicaSession* session_ = nullptr;
  std::map<std::string, Open> open_;
};

// Input: what a primary says.
void fuzz_replica_session(ByteView input) {
  Connection connection;
  ManualClock clock;
  CheckingSink sink;
  ReplicaSession session(sink, sink, clock, Log(null_log_sink()), {}, connection.stream());
  session.start(clock.now_ms);
  connection.deliver(wire::kPreface);
  for (const Bytes& part : split(input)) {
    connection.deliver(framed(part));
    connection.end_turn();
    session.tick(clock.now_ms += 200);
    session.resume();
  }
  connection.hang_up();
  CHECK(session.is_ended() && sink.open_databases() == 0);
  check_answers(connection);
}

Inputs replica_session_seeds() { return {join(what_a_primary_says()), part_of(wire::Refuse{})}; }

// A log that ends with the transaction at kAt.
class OneRecordFeed final : public LogFeed {
 public:
  explicit OneRecordFeed(EventLoop& loop) : loop_(loop) {}
  void read(size_t, ReadDone done) override {
    FeedChunk chunk;
    const RecordPlace place{.txid_first = kAt.txid, .before = {}, .after = kAt, .record_bytes = sizeof kPayload};
    if (!std::exchange(is_read_, true)) chunk.pieces.push_back({.place = place, .bytes = kPayload});
    loop_.post([done = std::move(done), chunk] { done(chunk); });
  }

 private:
  EventLoop& loop_;
  bool is_read_ = false;
};

class OnePieceCopy final : public SnapshotFeed {
 public:
  OnePieceCopy(EventLoop& loop, bool asks) : loop_(loop), asks_(asks) {}
  void read(size_t, ReadDone done) override {
    SnapshotChunk chunk{.bytes = copy_of(kPayload), .last = true, .consistent_at = kAt};
    if (asks_) chunk.question = ChecksumRequest{.of_pages = false, .ranges = {0}};
    loop_.post([done = std::move(done), chunk] { done(chunk); });
  }
  void answer(std::vector<Checksum> sums) override { CHECK(std::exchange(asks_, false) && sums.size() == 1); }

 private:
  EventLoop& loop_;
  bool asks_;
};

// A node with the databases a, b and c. Its flags: 1 it is no primary, 2 it starts, 4 it catches up.
class SmallSource final : public PrimarySource, public PrimarySession::Owner {
 public:
  SmallSource(EventLoop& loop, uint8_t flags) : loop_(loop), flags_(flags) {}

  NodeIdentity identity() override {
    return {.cluster_id = 7, .node = NodeId{1}, .epoch = kAt.epoch, .hostname = "one", .url = ""};
  }
  bool is_primary(std::string*) override { return !(flags_ & 1); }
  bool is_starting() override { return flags_ & 2; }
  bool is_catching_up() override { return flags_ & 4; }
  Result<NodeIdentity> feeds_as(const NodeIdentity&) override { return identity(); }
  void promise(const NodeIdentity&, std::function<void(const Status&)> done) override {
    loop_.post([done = std::move(done)] { done(Status()); });
  }
  std::vector<PrimaryDatabase> databases() override { return {*database("a"), *database("b"), *database("c")}; }
  std::optional<PrimaryDatabase> database(const std::string& name) override {
    if (name != "a" && name != "b" && name != "c") return std::nullopt;
    return PrimaryDatabase{.name = name, .id = DatabaseId{1}, .position = kAt, .permissions = Permissions()};
  }
  std::unique_ptr<LogHold> hold_log(const std::string&, DatabaseId, TxId) override { return nullptr; }
  void open_feed(const std::string&, DatabaseId, const Position& position, FeedDone done) override {
    loop_.post([this, txid = position.txid, done = std::move(done)] {
      if (txid.value + 1 != kAt.txid.value && txid != kAt.txid) return done(Error(ErrorCode::kNotFound, "too old"));
      done(std::unique_ptr<LogFeed>(std::make_unique<OneRecordFeed>(loop_)));
    });
  }
  void start_snapshot(const std::string&, bool compares, SnapshotDone done) override {
    loop_.post([this, compares, done = std::move(done)] {
      done(SnapshotStart{.id = DatabaseId{1}, .start = kAt, .feed = std::make_unique<OnePieceCopy>(loop_, compares)});
    });
  }
  void replica_joined(const NodeIdentity&) override {}
  void replica_left(const NodeIdentity&, const Status&) override {}
  void replica_acked(NodeId, const std::string&, TxId received, TxId durable) override { CHECK(durable <= received); }
  void higher_epoch_seen(Epoch, NodeId) override {}
  // As the other replicas would hear of this one.
  void joined(PrimarySession& session) override { session.tell_replicas({session.url()}); }
  void ended(PrimarySession&) override {}
  RepeatLog& repeats() override { return repeats_; }

 private:
  EventLoop& loop_;
  const uint8_t flags_;
  RepeatLog repeats_{Log(null_log_sink())};
};

// Input: a byte of SmallSource's flags, then what a replica says.
void fuzz_primary_session(ByteView input) {
  Connection connection;
  ManualClock clock;
  MemoryLoop loop;
  SmallSource source(loop, take_byte(input));
  PrimarySession session(source, source, clock, Log(null_log_sink()), {}, connection.stream());
  session.start({}, clock.now_ms);
  for (const Bytes& part : split(input)) {
    if (!connection.is_paused) connection.deliver(framed(part));
    session.admit_waiting();
    connection.end_turn();
    loop.run();
    session.tick(clock.now_ms += 1000);
  }
  (void)session.status();
  connection.hang_up();
  loop.run();
  CHECK(session.is_ended());
  check_answers(connection);
}

Inputs primary_session_seeds() {
  Inputs seeds;
  for (uint8_t kind = wire::kKindReplication; kind <= wire::kKindFetch; ++kind) {
    seeds.push_back(with_first(0, join(what_a_replica_says(kind))));
  }
  seeds.push_back(with_first(4, join({hello_part(wire::kKindReplication), held_part()})));
  return seeds;
}

const PagesWanted& wanted_pages() {
  static const PagesWanted wanted{.cluster_id = 7, .database = "a", .pages = {{1, Checksum{2}}, {9, Checksum{3}}}};
  return wanted;
}

// What a node sends behind its preface to ask for these pages.
Bytes question_for(const PagesWanted& wanted) {
  Connection connection;
  MemoryLoop loop;
  const PageRequest request(loop, "http://n:1", wanted, [](const PageImages&) {});
  loop.accept_dial(connection);
  return copy_of(ByteView(connection.written).subspan(sizeof kPagesPreface));
}

std::optional<PagesWanted> serve_pages(ByteView question, Connection& connection) {
  MemoryLoop loop;
  std::optional<PagesWanted> asked;
  PageServer server(loop, [&](const PagesWanted& wanted, const std::function<void(const PageImages&)>& done) {
    CHECK(!std::exchange(asked, wanted) && wanted.pages.size() <= PagesWanted::kPagesMax);
    loop.post([done] { done({{1, copy_of(kPayload)}}); });
  });
  server.accept(connection.stream(), {});
  connection.deliver_in_pieces(question, 1 + question.size() / 3);
  loop.run();
  return asked;
}

// Input: a byte that says what follows. 0: a question for pages; 1: the answer to one; 2: the answer to a survey.
void fuzz_exchange(ByteView input) {
  Connection connection, second;
  MemoryLoop loop;
  int answers = 0;
  const int kind = take_byte(input) % 3;
  if (kind == 0) {
    const std::optional<PagesWanted> asked = serve_pages(input, connection);
    if (asked) CHECK(serve_pages(question_for(*asked), second)->pages == asked->pages);
    return;
  }
  std::optional<PageRequest> request;
  std::optional<Introduction> survey;
  if (kind == 1) {
    request.emplace(loop, "http://n:1", wanted_pages(), [&](const PageImages& images) {
      for (const auto& [pgno, image] : images) CHECK(wanted_pages().pages.contains(pgno));
      ++answers;
    });
  } else {
    const wire::Hello hello{.kind = wire::kKindSurvey, .node = NodeId{2}, .epoch = {}, .hostname = "two", .url = ""};
    survey.emplace(loop, "http://n:1", hello, [&](const Result<wire::Welcome>&, const std::string&) { ++answers; });
  }
  loop.accept_dial(connection);
  connection.deliver_in_pieces(kind == 1 ? copy_of(input) : stream_of(split(input)), 1 + input.size() / 3);
  connection.hang_up();
  CHECK_EQ(answers, 1);
}

Inputs exchange_seeds() {
  const Bytes question = question_for(wanted_pages());
  Connection connection;
  serve_pages(question, connection);
  return {with_first(0, question), with_first(1, connection.written),
          with_first(2, join({welcome_part(), held_part()})), with_first(2, part_of(wire::Refuse{}))};
}

}  // namespace

Targets repl_targets() {
  return {{"wire", wire_seeds, fuzz_wire},
          {"replica-session", replica_session_seeds, fuzz_replica_session},
          {"primary-session", primary_session_seeds, fuzz_primary_session},
          {"exchange", exchange_seeds, fuzz_exchange}};
}

}  // namespace litefs::fuzz
