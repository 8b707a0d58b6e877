// The raft lease on real sockets and files: the fixture for the contract, membership, and bad connections.
#include <fstream>
#include <list>

#include "contract.h"
#include "lease/raft/raft_lease.h"
#include "lease/raft/raft_links.h"

namespace litefs::test {
namespace {

// Stands at the nodes' URLs, and relays each connection to the node's lease. A connection that has met a cut stays
// open and silent for ever, so the nodes have to notice that and dial again.
class RaftFixture final : public LeaseFixture {
 public:
  explicit RaftFixture(EventLoop& in) : loop(in) {
    options.raft.election_timeout_ms = 300;
    for (size_t node = 0; node < kLeaseNodes; ++node) {
      ports_[node].inner = listen([this, node](std::unique_ptr<Stream> stream) {
        if (ports_[node].lease) ports_[node].lease->accept(std::move(stream), {});
      });
      move(node);
      options.raft.peers.push_back(url(node));
    }
  }

  EventLoop& loop;
  LeaseOptions options{.type = LeaseType::kRaft};

  // Gives the node another URL.
  void move(size_t node) {
    ports_[node].outer = listen([this, node](std::unique_ptr<Stream> stream) { relay(node, std::move(stream)); });
  }
  // Where the node's lease takes connections, without a preface.
  const std::string& inner_address(size_t node) { return ports_[node].inner->address(); }

  std::string url(size_t node) override { return "http://" + ports_[node].outer->address(); }
  std::unique_ptr<Lease> make(size_t node, const LeaseEnvironment& environment) override {
    std::unique_ptr<Lease> lease = raft_lease(environment, options).value();
    ports_[node].lease = lease.get();
    return lease;
  }
  void kill(size_t node) override { ports_[node].lease = nullptr; }
  void cut_off(size_t node) override { ports_[node].is_cut = true; }
  void heal(size_t node) override { ports_[node].is_cut = false; }

 private:
  struct Port {
    std::unique_ptr<Listener> outer, inner;
    Lease* lease = nullptr;
    bool is_cut = false;
  };
  struct Relay {
    std::unique_ptr<Stream> outer, inner;
    std::unique_ptr<Dial> dial;
    Bytes partial;
    bool has_preface = false, is_silent = false;
  };

  std::unique_ptr<Listener> listen(EventLoop::OnAccept on_accept) {
    return loop.listen("127.0.0.1:0", std::move(on_accept)).value();
  }

  void relay(size_t node, std::unique_ptr<Stream> stream) {
    const auto relay = relays_.emplace(relays_.end());
    relay->outer = std::move(stream);
    relay->dial =
        loop.connect(inner_address(node), wait_max().count(), [=, this](Result<std::unique_ptr<Stream>> made) {
          relay->inner = std::move(made).value();
          relay->outer->start({.on_data = [=, this](ByteView bytes) { forward(node, *relay, bytes); },
                               .on_closed = [=, this](const Status&) { relays_.erase(relay); }});
          const auto answer = [=](ByteView bytes) {
            if (!relay->is_silent) relay->outer->write(bytes);
          };
          const auto close = [=, this](const Status&) {
            if (!relay->is_silent) relays_.erase(relay);
          };
          relay->inner->start({.on_data = answer, .on_closed = close});
        });
  }

  void forward(size_t node, Relay& relay, ByteView bytes) {
    Bytes& rest = relay.partial;
    rest.insert(rest.end(), bytes.begin(), bytes.end());
    if (!relay.has_preface) {
      if (rest.size() < sizeof kLeasePreface) return;
      CHECK(std::memcmp(rest.data(), kLeasePreface, sizeof kLeasePreface) == 0);
      rest.erase(rest.begin(), rest.begin() + sizeof kLeasePreface);
      relay.has_preface = true;
    }
    while (rest.size() >= 4 && rest.size() >= 4 + load_le32(rest.data())) {
      const ByteView frame(rest.data(), 4 + load_le32(rest.data()));
      if (frame.size() > 4) {
        const size_t from = decode_raft_message(frame.subspan(4)).value().from.peer.node.value - 1;
        if (ports_[node].is_cut || ports_[from % kLeaseNodes].is_cut) relay.is_silent = true;
      }
      if (!relay.is_silent) relay.inner->write(frame);
      rest.erase(rest.begin(), rest.begin() + std::ssize(frame));
    }
  }

  std::array<Port, kLeaseNodes> ports_;
  std::list<Relay> relays_;
};

struct RaftCluster : LeaseCluster {
  RaftFixture& network() { return static_cast<RaftFixture&>(fixture()); }
  std::string url(size_t node) { return network().url(node); }

  // Answers nothing for success. Asks again where a slow machine has let the time run out.
  template <class Change, class... Arguments>
  std::optional<ErrorCode> error_of(size_t node, Change change, Arguments... arguments) {
    for (bool is_again = false;; is_again = true) {
      std::optional<Status> outcome;
      ((*this)[node].lease->membership()->*change)(arguments..., [&](const Status& status) { outcome = status; });
      until("a change ends", [&] { return outcome.has_value(); });
      if (outcome->ok()) return std::nullopt;
      const ErrorCode code = outcome->error().code();
      // The attempt before has had its effect.
      if (is_again && (code == ErrorCode::kExists || code == ErrorCode::kNotFound)) return std::nullopt;
      if (code != ErrorCode::kTimedOut) return code;
    }
  }

  // Waits until `node` lists each node as `roles` says, and no other: 'v' a voter, 'n' none, '-' no member.
  void until_members(size_t node, const std::string& roles) {
    until("the members are " + roles, [&] {
      std::string seen(kLeaseNodes, '-');
      for (const Membership::Member& member : (*this)[node].lease->membership()->members()) {
        const size_t index = member.peer.node.value - 1;
        if (index >= kLeaseNodes || member.peer != (*this)[index].self) return false;
        seen[index] = member.is_voter ? 'v' : 'n';
      }
      return seen == roles;
    });
  }
};

TEST_CASE("a raft cluster is built, changed and recovered by hand") {
  RaftCluster cluster;
  cluster.network().options.raft.peers.clear();
  cluster.start_all();
  cluster.until_members(0, "---");
  CHECK_FALSE(cluster.error_of(0, &Membership::init));
  CHECK((cluster.error_of(0, &Membership::init) == ErrorCode::kExists));
  CHECK((cluster.error_of(0, &Membership::remove, cluster.url(0)) == ErrorCode::kInvalid));
  cluster.leave_note({7, "first\n"});
  CHECK((cluster.error_of(1, &Membership::join, cluster.url(0), 8, true) == ErrorCode::kInvalid));
  CHECK_FALSE(cluster.error_of(1, &Membership::join, cluster.url(0), 7, false));
  CHECK_FALSE(cluster.error_of(2, &Membership::join, cluster.url(1), 7, true));
  cluster.until_members(2, "vnv");
  CHECK_FALSE(cluster.error_of(2, &Membership::add, cluster.url(1), true));
  CHECK_FALSE(cluster.error_of(1, &Membership::remove, cluster.url(0)));
  cluster.until_members(1, "-vv");
  cluster.kill(2);
  while (cluster.error_of(1, &Membership::recover)) cluster.pass(10);
  CHECK(cluster.holder() == 1);
  cluster.start(2);
  CHECK_FALSE(cluster.error_of(1, &Membership::add, cluster.url(0), true));
  cluster.until_members(2, "vvn");
  cluster.agreed_holder();
}

TEST_CASE("a raft voter that has moved or lost its file needs no hand") {
  RaftCluster cluster;
  cluster.start_all();
  const size_t node = cluster.agreed_holder();
  cluster.kill(node);
  SUBCASE("moved") { cluster.network().move(node); }
  SUBCASE("wiped") { std::filesystem::remove(cluster[node].directory.file("raft")); }
  cluster.agreed_holder();
  cluster.start(node);
  cluster.agreed_holder();
  cluster.until_members(node, "vvv");
}

TEST_CASE("a node of another raft cluster is refused") {
  RaftCluster cluster;
  const std::vector<std::string> peers = std::exchange(cluster.network().options.raft.peers, {});
  cluster.start(2, false);
  CHECK_FALSE(cluster.error_of(2, &Membership::init));
  cluster.kill(2);
  cluster.network().options.raft.peers = peers;
  cluster.start(0);
  cluster.start(1);
  cluster.agreed_holder();
  cluster.start(2, false);
  cluster.until("it says so",
                [&] { return cluster[2].lease->trouble().find("is of another raft cluster") != std::string::npos; });
  cluster.until("add() refuses it",
                [&] { return cluster.error_of(0, &Membership::add, cluster.url(2), true) == ErrorCode::kExists; });
  cluster.until_members(2, "--v");
}

TEST_CASE("a raft node closes a connection with bad bytes or none") {
  RaftCluster cluster;
  cluster.start_all();
  for (const Bytes& bytes : {Bytes(), Bytes(100, 0xff), Bytes{3, 0, 0, 0, 1, 2, 3}, Bytes{200, 0, 0, 0, 1}}) {
    std::unique_ptr<Stream> stream;
    const auto dial =
        cluster.network().loop.connect(cluster.network().inner_address(cluster.holder()), wait_max().count(),
                                       [&](Result<std::unique_ptr<Stream>> made) { stream = std::move(made).value(); });
    cluster.until("it is connected", [&] { return stream != nullptr; });
    stream->start({.on_data = [](ByteView) {}, .on_closed = [&](const Status&) { stream.reset(); }});
    stream->write(ByteView(bytes));
    cluster.until("it is closed", [&] { return stream == nullptr; });
  }
  cluster.agreed_holder();
}

TEST_CASE("a raft lease refuses a damaged file and a bad URL") {
  RaftCluster cluster;
  cluster.start(0);
  cluster.kill(0);
  LeaseOptions options = cluster.network().options;
  std::ofstream(cluster[0].directory.file("raft")) << "something else";
  CHECK(raft_lease(*cluster[0].environment, options).error().code() == ErrorCode::kCorrupt);
  options.raft.peers.push_back("http://:1");
  CHECK(raft_lease(*cluster[0].environment, options).error().code() == ErrorCode::kInvalid);
}

}  // namespace

std::unique_ptr<LeaseFixture> make_lease_fixture(EventLoop& loop) { return std::make_unique<RaftFixture>(loop); }

}  // namespace litefs::test
