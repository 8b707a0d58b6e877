// What a primary and a replica do with peers that are wrong, silent or broken.
#include <numeric>

#include "repl/fixture.h"
#include "test.h"

using namespace litefs;
using namespace litefs::test;

namespace {

SessionTimes quick_times() {
  // Long for a thread of a loaded machine that has a heartbeat to send, and a test can wait for them.
  return {.hello_deadline_ms = test_wait_ms(),
          .dead_peer_ms = 6000,
          .heartbeat_ms = 20,
          .database_retry_ms = 20,
          .tick_ms = 5};
}

// A connection of its own that says what the test wants and keeps what it hears.
class RawPeer {
 public:
  explicit RawPeer(const std::string& address) {
    thread_.call([&] {
      dial_ = thread_.loop().connect(address, 5000, [this](Result<std::unique_ptr<Stream>> s) {
        stream_ = std::move(s).value();
        stream_->start(
            {.on_data =
                 [this](ByteView v) { signal_.change([&] { heard_.insert(heard_.end(), v.begin(), v.end()); }); },
             .on_closed = [this](const Status&) { signal_.change([&] { closed_ = true; }); }});
        signal_.change([&] { connected_ = true; });
      });
    });
    REQUIRE(signal_.wait([&] { return connected_; }));
  }
  ~RawPeer() {
    thread_.call([this] {
      dial_.reset();
      stream_.reset();
    });
  }

  void say(ByteView bytes) {
    thread_.call([&] { stream_->write(bytes); });
  }
  void stop_reading() {
    thread_.call([this] { stream_->pause_reading(); });
  }
  void say_hello(const wire::Hello& hello) {
    Bytes bytes(wire::kPreface, wire::kPreface + sizeof wire::kPreface);
    hello.append_to(bytes);
    wire::append_databases_held({}, bytes);
    say(bytes);
  }
  bool wait_closed() {
    return signal_.wait([&] { return closed_; });
  }
  bool wait_frame(wire::FrameType type) {
    return signal_.wait([&] { return payload_of(heard_, type).has_value(); });
  }
  bool wait_heard(size_t bytes) {
    return signal_.wait([&] { return heard_.size() >= bytes; });
  }
  bool closed() {
    bool out = false;
    signal_.change([&] { out = closed_; });
    return out;
  }
  std::string text() {
    std::string out;
    signal_.change([&] { out.assign(heard_.begin(), heard_.end()); });
    return out;
  }
  // The first frame of a type, once the connection is closed.
  std::optional<Bytes> payload(wire::FrameType type) {
    std::string all = text();
    return payload_of(as_bytes(all), type);
  }
  static std::optional<Bytes> payload_of(ByteView all, wire::FrameType type) {
    wire::FrameReader reader(wire::FrameReader::Preface::kExpected);
    reader.feed(all);
    for (;;) {
      auto frame = reader.next();
      if (!frame.ok() || !frame.value()) return std::nullopt;
      ByteView payload = frame.value()->payload;
      if (frame.value()->type == type) return Bytes(payload.begin(), payload.end());
    }
  }
  wire::Refuse refuse() {
    REQUIRE(wait_closed());
    auto found = payload(wire::FrameType::kRefuse);
    REQUIRE(found);
    return wire::Refuse::parse(*found).value();
  }

 private:
  Signal signal_;
  bool connected_ = false;
  bool closed_ = false;
  Bytes heard_;
  LoopThread thread_;
  std::unique_ptr<Dial> dial_;
  std::unique_ptr<Stream> stream_;
};

// Welcomes each peer, says these frames, and nothing else.
class RawPrimary {
 public:
  explicit RawPrimary(const Bytes& frames = {}) {
    const auto greet = [this, frames](std::unique_ptr<Stream> stream) {
      Bytes bytes(wire::kPreface, wire::kPreface + sizeof wire::kPreface);
      wire::Welcome{.cluster_id = 7, .node = NodeId{1}, .epoch = Epoch{1}, .hostname = "", .url = ""}.append_to(bytes);
      bytes.insert(bytes.end(), frames.begin(), frames.end());
      stream->write(std::move(bytes));
      stream->start({});
      streams_.push_back(std::move(stream));
    };
    address_ = thread_.call([&] {
      listener_ = thread_.loop().listen("127.0.0.1:0", greet).value();
      return listener_->address();
    });
  }
  ~RawPrimary() {
    thread_.call([this] {
      listener_.reset();
      streams_.clear();
    });
  }

  const std::string& address() const { return address_; }

 private:
  LoopThread thread_;
  std::unique_ptr<Listener> listener_;
  std::vector<std::unique_ptr<Stream>> streams_;
  std::string address_;
};

wire::Hello stranger() { return {.cluster_id = 7, .node = NodeId{9}, .epoch = Epoch{1}, .hostname = "raw", .url = ""}; }

}  // namespace

TEST_CASE("a primary refuses who does not belong to it, and says why") {
  TempDir dir;
  TestPrimary primary(dir.path());
  wire::Hello hello = stranger();
  wire::RefuseCode expected = wire::RefuseCode::kOther;
  SUBCASE("another cluster") {
    hello.cluster_id = 8;
    expected = wire::RefuseCode::kWrongCluster;
  }
  SUBCASE("itself") {
    hello.node = NodeId{1};
    expected = wire::RefuseCode::kOwnNode;
  }
  SUBCASE("a newer protocol") {
    hello.version_min = hello.version_max = wire::kVersionMax + 1;
    expected = wire::RefuseCode::kVersion;
  }
  SUBCASE("another kind of stream") { hello.kind = 77; }
  SUBCASE("one that has seen a newer primary") {
    hello.epoch = Epoch{4};
    expected = wire::RefuseCode::kHigherEpoch;
  }
  RawPeer peer(primary.address());
  peer.say_hello(hello);
  wire::Refuse refuse = peer.refuse();
  CHECK(refuse.code == expected);
  CHECK_FALSE(refuse.text.empty());
  if (expected == wire::RefuseCode::kWrongCluster) {
    // The replica may have the last copy: its removal is not what is advised first.
    CHECK(
        refuse.text.starts_with("the data of replica 'raw' is of cluster 0000000000000008, that of the primary 'one' "
                                "of cluster 0000000000000007, which has no databases: the replica may have the last "
                                "copy. To go on from"));
  }
  if (expected == wire::RefuseCode::kHigherEpoch) CHECK(primary.epoch_seen == 4);
}

TEST_CASE("a primary speaks its own version to a replica that also knows earlier or later ones") {
  TempDir dir;
  TestPrimary primary(dir.path());
  wire::Hello hello = stranger();
  hello.version_min = 1;
  hello.version_max = wire::kVersionMax + 5;
  RawPeer peer(primary.address());
  peer.say_hello(hello);
  REQUIRE(peer.wait_frame(wire::FrameType::kHeartbeat));
  CHECK(wire::Welcome::parse(*peer.payload(wire::FrameType::kWelcome)).value().version == wire::kVersionMax);
  CHECK(peer.payload(wire::FrameType::kSoftware));
}

TEST_CASE("a replica of release 0.4.0 is told to upgrade") {
  TempDir dir;
  TestPrimary primary(dir.path());
  wire::Hello old = stranger();
  old.version_min = 1;
  old.version_max = 3;
  RawPeer peer(primary.address());
  peer.say_hello(old);
  const wire::Refuse refuse = peer.refuse();
  CHECK(refuse.code == wire::RefuseCode::kVersion);
  CHECK(refuse.text.starts_with("the liblitefs of node 'raw' is too old to talk to that of node 'one': stop 'raw'"));
}

TEST_CASE("a node hears of another primary of its cluster, and where that is") {
  TempDir dir;
  TestPrimary primary(dir.path());
  primary.commit("a.db");
  for (const bool ours : {false, true}) {
    CAPTURE(ours);
    RawPeer peer(primary.address());
    peer.say_hello({.kind = wire::kKindPrimary,
                    .cluster_id = ours ? 7u : 8u,
                    .node = NodeId{99},
                    .epoch = Epoch{4},
                    .hostname = "raw",
                    .url = "http://:77"});
    CHECK(peer.wait_frame(ours ? wire::FrameType::kWelcome : wire::FrameType::kRefuse));
    std::string heard;
    primary.thread().call([&] { heard = primary.other_primary; });
    CHECK(heard == (ours ? "http://127.0.0.1:77" : ""));
  }
}

TEST_CASE("a node that is not primary names the one that is, and a replica hears it") {
  TempDir dir;
  TestPrimary primary(dir.path(), {.primary = false, .primary_url = "http://elsewhere:20202"});
  TestReplica replica;
  replica.follow("http://" + primary.address() + "/");
  CHECK(replica.wait([&] { return replica.refuse.code == wire::RefuseCode::kNotPrimary; }));
  CHECK(replica.refuse.primary_url == "http://elsewhere:20202");
  CHECK(replica.refuse.text == "node 'one' is not the primary, and looks for it at http://elsewhere:20202");
}

TEST_CASE("a primary that is starting says so, and no warning is given of it") {
  TempDir dir;
  TestPrimary primary(dir.path(), {.primary = false, .starting = true});
  TestReplica replica;
  replica.follow("http://" + primary.address() + "/");
  CHECK(replica.wait([&] { return replica.refuse.code == wire::RefuseCode::kStarting; }));
  CHECK(replica.refuse.text == "node 'one' is starting");
}

TEST_CASE("a replica does not follow a primary whose epoch is over, or of another cluster") {
  TempDir dir;
  TestPrimary primary(dir.path());
  auto sink = std::make_shared<LineSink>();
  TestReplicaOptions options;
  SUBCASE("cluster") { options.identity.cluster_id = 8; }
  SUBCASE("epoch") { options.identity.epoch = Epoch{9}; }
  TestReplica replica(options, sink);
  replica.follow(primary.address());
  CHECK(replica.wait([&] { return replica.refuse.code != wire::RefuseCode::kOther; }));
  CHECK(replica.sessions == 0);
}

TEST_CASE("HTTP and TLS on the port are answered, anything else is closed with a log line") {
  TempDir dir;
  auto sink = std::make_shared<LineSink>();
  TestPrimary primary(dir.path(), {}, sink);
  {
    RawPeer peer(primary.address());
    peer.say(as_bytes("GE"));
    peer.say(as_bytes("T / HTTP/1.1\r\nHost: x\r\n\r\n"));
    REQUIRE(peer.wait_closed());
    CHECK(peer.text().substr(0, 12) == "HTTP/1.1 503");
  }
  {
    RawPeer peer(primary.address());
    peer.say(as_bytes("\x16\x03\x01 TLS"));
    REQUIRE(peer.wait_closed());
    CHECK(peer.text().ends_with("this node has no TLS\n"));
    CHECK(sink->comes("the peer speaks TLS"));
  }
  {
    RawPeer peer(primary.address());
    peer.say(as_bytes("\x01 other bytes"));
    REQUIRE(peer.wait_closed());
    CHECK(peer.text().empty());
    CHECK(sink->comes("not our protocol"));
  }
}

TEST_CASE("peers that do not introduce themselves in time are closed") {
  TempDir dir;
  SessionTimes times = quick_times();
  times.hello_deadline_ms = 500;
  TestPrimary primary(dir.path(), {.session = {.times = times}});
  RawPeer silent(primary.address());
  RawPeer half(primary.address());
  half.say(ByteView(wire::kPreface));
  CHECK(silent.wait_closed());
  CHECK(half.wait_closed());
}

TEST_CASE("nonsense behind a good beginning ends the connection with a reason") {
  TempDir dir;
  TestPrimary primary(dir.path());
  RawPeer peer(primary.address());
  peer.say_hello(stranger());
  REQUIRE(primary.wait_replicas(1));
  Bytes bytes;
  SUBCASE("an ACK for what was never sent") {
    wire::Ack{.databases = {{.stream_id = 50, .received = TxId{1}, .durable = TxId{1}}}}.append_to(bytes);
  }
  SUBCASE("sums under a stream id that was never given") {
    wire::Sums{.stream_id = 50, .of_pages = false, .sums = {Checksum{1}}}.append_to(bytes);
  }
  SUBCASE("a second HELLO") { stranger().append_to(bytes); }
  SUBCASE("an unknown type") { bytes = {0, 0, 0, 0, 0x44}; }
  SUBCASE("a frame too long") { bytes = {0xff, 0xff, 0xff, 0xff, 0x0c}; }
  peer.say(bytes);
  REQUIRE(peer.wait_closed());
  auto goodbye = peer.payload(wire::FrameType::kGoodbye);
  REQUIRE(goodbye);
  CHECK(wire::Goodbye::parse(*goodbye).value().reason == wire::GoodbyeReason::kFailed);
  CHECK(primary.wait_replicas(0));
}

TEST_CASE("sums that are no answer to what the primary asked end the connection") {
  TempDir dir;
  TestPrimary primary(dir.path());
  primary.commit("a.db");
  primary.questions = {{.of_pages = false, .ranges = {0, 1, 2, 3}}};
  RawPeer peer(primary.address());
  Bytes bytes(wire::kPreface, wire::kPreface + sizeof wire::kPreface);
  stranger().append_to(bytes);
  wire::append_databases_held(
      {{.name = "a.db", .id = primary.databases()[0].id, .position = {Epoch{1}, TxId{9}, Checksum{9}}}}, bytes);
  wire::Sums sums{.stream_id = 1, .of_pages = false, .sums = {}};
  SUBCASE("too few") { sums.sums.resize(3); }
  SUBCASE("too many") { sums.sums.resize(5); }
  SUBCASE("of the other level") {
    sums.of_pages = true;
    sums.sums.resize(4);
  }
  SUBCASE("twice") { sums.sums.resize(4); }
  peer.say(bytes);
  REQUIRE(peer.wait_frame(wire::FrameType::kSumsWanted));
  bytes.clear();
  sums.append_to(bytes);
  sums.append_to(bytes);
  peer.say(bytes);
  REQUIRE(peer.wait_closed());
  auto goodbye = peer.payload(wire::FrameType::kGoodbye);
  REQUIRE(goodbye);
  CHECK(wire::Goodbye::parse(*goodbye).value().text.find("SUMS") != std::string::npos);
}

TEST_CASE("a replica that falls silent is dropped, one that sends heartbeats stays") {
  TempDir dir;
  auto sink = std::make_shared<LineSink>();
  TestPrimary primary(dir.path(), {.session = {.times = quick_times()}}, sink);
  TestReplica alive({.connector = {.times = quick_times(), .backoff_min_ms = 10, .backoff_max_ms = 50}});
  alive.follow(primary.address());
  REQUIRE(primary.wait_replicas(1));
  RawPeer silent(primary.address());
  silent.say_hello(stranger());
  CHECK(silent.wait_closed());
  CHECK(sink->comes("nothing heard from the replica"));
  CHECK(primary.wait_replicas(1));
  CHECK(alive.sessions == 1);
}

TEST_CASE("a replica leaves a primary that falls silent, and tries again") {
  RawPrimary primary;  // it stands still, as a stopped process would
  TestReplica replica({.connector = {.times = quick_times(), .backoff_min_ms = 10, .backoff_max_ms = 50}});
  replica.follow(primary.address());
  CHECK(replica.wait([&] { return replica.ended >= 1 && replica.sessions >= 2; }));
  CHECK(replica.wait([&] { return replica.error.find("nothing heard") != std::string::npos; }));
}

TEST_CASE("a replica takes as many databases as a node can have, and no more") {
  for (const bool are_begun : {false, true}) {
    for (const uint32_t count : {wire::kDatabasesMax, wire::kDatabasesMax + 1}) {
      std::vector<wire::DatabaseHeld> listed;
      Bytes bytes;
      for (uint32_t i = 1; i <= count; ++i) {
        const std::string name = std::to_string(i);
        if (are_begun) wire::Database{.stream_id = i, .name = name, .id = DatabaseId{i}}.append_to(bytes);
        if (!are_begun) listed.push_back({name, DatabaseId{i}, {}});
      }
      wire::append_databases_held(listed, bytes);
      wire::Goodbye{.reason = wire::GoodbyeReason::kFailed, .text = "all is said", .new_primary_url = ""}.append_to(
          bytes);
      RawPrimary primary(bytes);
      const int64_t never_ms = test_wait_ms();
      TestReplica replica(
          {.connector = {.times = {.dead_peer_ms = never_ms}, .backoff_min_ms = never_ms, .backoff_max_ms = never_ms}});
      replica.follow(primary.address());
      const char* const why = count == wire::kDatabasesMax ? "all is said" : "more than 100000 databases";
      CHECK(replica.wait([&] { return replica.error.contains(why); }));
    }
  }
}

TEST_CASE("a node that connects again replaces its first connection") {
  TempDir dir;
  TestPrimary primary(dir.path());
  RawPeer first(primary.address());
  first.say_hello(stranger());
  REQUIRE(primary.wait_replicas(1));
  RawPeer second(primary.address());
  second.say_hello(stranger());
  REQUIRE(first.wait_closed());
  auto goodbye = first.payload(wire::FrameType::kGoodbye);
  REQUIRE(goodbye);
  CHECK(wire::Goodbye::parse(*goodbye).value().reason == wire::GoodbyeReason::kReplaced);
  CHECK(primary.wait_replicas(1));
  CHECK_FALSE(second.closed());
}

TEST_CASE("a connection whose list of databases ends late does not replace a later one") {
  TempDir dir;
  TestPrimary primary(dir.path());
  RawPeer first(primary.address());
  Bytes hello(wire::kPreface, wire::kPreface + sizeof wire::kPreface);
  stranger().append_to(hello);
  first.say(hello);
  REQUIRE(first.wait_frame(wire::FrameType::kWelcome));
  RawPeer second(primary.address());
  second.say_hello(stranger());
  REQUIRE(primary.wait_replicas(1));
  Bytes list;
  wire::append_databases_held({}, list);
  first.say(list);
  REQUIRE(first.wait_closed());
  CHECK(primary.wait_replicas(1));
  CHECK_FALSE(second.closed());
}

TEST_CASE("a replica whose id another node has, too, says so") {
  TempDir dir;
  TestPrimary primary(dir.path());
  TestReplica replica(
      {.identity = {.cluster_id = 7, .node = stranger().node, .epoch = Epoch{1}, .hostname = "two", .url = ""}});
  replica.follow(primary.address());
  REQUIRE(primary.wait_replicas(1));
  RawPeer other(primary.address());
  other.say_hello(stranger());
  CHECK(replica.wait([&] { return replica.error.find("with this node's id") != std::string::npos; }));
}

TEST_CASE("urls and addresses of a primary") {
  CHECK(address_of_url("http://host:20202").value() == "host:20202");
  CHECK(address_of_url("https://[::1]:1/x").value() == "[::1]:1");
  CHECK(address_of_url("host:5").value() == "host:5");
  CHECK_FALSE(address_of_url("http://host").ok());
  CHECK_FALSE(address_of_url(":5").ok());
  CHECK_FALSE(address_of_url("").ok());
}

TEST_CASE("a replica that goes on asking and reads no answers is dropped") {
  TempDir dir;
  const auto lines = std::make_shared<LineSink>();
  TestPrimary primary(dir.path(), {.session = {.times = {.dead_peer_ms = test_wait_ms()}}}, lines);
  RawPeer peer(primary.address());
  peer.stop_reading();
  peer.say_hello(stranger());
  // The long names are far more than the sockets and the queue hold.
  Bytes questions;
  const wire::DatabaseWanted of_long_name{{std::string(wire::kNameBytesMax, 'a'), DatabaseId{1}, {}}};
  while (questions.size() < (48u << 20)) of_long_name.append_to(questions);
  const wire::DatabaseWanted of_short_name{{"a", DatabaseId{1}, {}}};
  for (size_t i = 0; i < wire::kDatabasesMax; ++i) of_short_name.append_to(questions);
  peer.say(questions);
  CHECK(lines->comes("reads no answers"));
}
