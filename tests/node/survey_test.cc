// What a candidate makes of the answers of other nodes, and what a commit makes of their acknowledgements.
#include <locale>

#include "node/authority/decide.h"
#include "node/authority/ranking.h"
#include "node/primary/followers.h"
#include "node/replica/catch_up.h"
#include "test.h"

namespace litefs {
namespace {

wire::DatabaseHeld held_at(const std::string& name, uint64_t epoch, uint64_t txid, bool is_readable = true) {
  wire::DatabaseHeld held;
  held.name = name;
  held.id.value = is_readable;
  held.position = {Epoch{epoch}, TxId{txid}, Checksum{epoch * 1000 + txid}};
  return held;
}

// A node that has promised the candidate's epoch.
Witness answer_of(uint64_t node, uint64_t synced, const std::vector<wire::DatabaseHeld>& databases) {
  wire::Welcome said;
  said.cluster_id = 1;
  said.node = NodeId{node};
  said.seen = Epoch{9};
  said.synced = Epoch{synced};
  return {"http://n" + std::to_string(node), said, holdings_of(databases), databases};
}

// The first answer is the candidate's. Raft needs a majority also where no commit has waited for one.
bool leads(const Roster& roster, const std::vector<Witness>& answers, LeaseType type) {
  Options options;
  options.lease.type = type;
  Evidence evidence{Occasion::kElection, options, answers[0]};
  evidence.epoch = Epoch{9};
  evidence.peers.assign(answers.begin() + 1, answers.end());
  for (Witness& peer : evidence.peers) peer.answer->seen_of = answers[0].answer->node;
  evidence.has_asked = true;
  evidence.lease = {.cluster = 1, .roster = roster};
  return decide(evidence).verb == Decision::Verb::kLead;
}

std::map<std::string, Positions> fetches(const Roster& roster, const std::vector<Witness>& answers) {
  std::vector<const Witness*> witnesses;
  for (const Witness& answer : answers) witnesses.push_back(&answer);
  return rank_copies(roster, witnesses, nullptr).fetches;
}

// Node 1 was the primary, and node 3 was behind.
Roster three_voters(bool has_quorum_commits) {
  Roster roster{.epoch = Epoch{1}, .primary = NodeId{1}, .has_quorum_commits = has_quorum_commits};
  for (uint64_t id = 1; id <= 3; ++id) {
    roster.voters.push_back(NodeId{id});
    roster.nodes.push_back({{NodeId{id}, "n" + std::to_string(id), "http://n" + std::to_string(id)}, id != 3});
  }
  return roster;
}

TEST_CASE("a roster is read as it was written, and a damaged line is named") {
  Roster roster = three_voters(true);
  roster.latecomers = {{"http://n4", true}};
  roster.first_data = Checksum{0xabc};
  roster.stamps = {{NodeId{0x1a}, 1234}};
  CHECK((Roster::parse(roster.text() + "later 1\n").value() == roster));
  CHECK(Roster::parse("epoch 2 1\n").value().epoch == Epoch{2});
  CHECK(Roster::parse("litefs-roster 2\nepoch 2 1\n").error().code() == ErrorCode::kUnsupported);
  CHECK(Roster::parse("voter xyz\n").error().message().find("voter_xyz") != std::string::npos);
  CHECK(Roster::parse("no list at all\n").error().code() == ErrorCode::kCorrupt);
}

TEST_CASE("a roster is read alike if the application's locale separates thousands by a space") {
  struct French : std::numpunct<char> {
    char do_thousands_sep() const override { return ' '; }
    std::string do_grouping() const override { return "\3"; }
  };
  const Roster roster = three_voters(true);
  const std::locale before = std::locale::global(std::locale(std::locale::classic(), new French));
  const Result<Roster> read = Roster::parse(roster.text());
  std::locale::global(before);
  CHECK((read.ok() && read.value() == roster));
}

TEST_CASE("each database is fetched from the node that has come furthest with it") {
  const auto found = fetches(three_voters(true), {answer_of(3, 1, {held_at("a", 1, 9), held_at("c", 1, 5)}),
                                                  answer_of(2, 1, {held_at("a", 2, 4), held_at("c", 1, 4)}),
                                                  answer_of(1, 1, {held_at("a", 1, 20), held_at("b", 1, 1)})});
  const std::map<std::string, Positions> wanted = {{"http://n2", {{"a", held_at("a", 2, 4).position}}},
                                                   {"http://n1", {{"b", held_at("b", 1, 1).position}}}};
  CHECK((found == wanted));
}

TEST_CASE("what a later primary has shown comes before a record that no majority had") {
  const std::vector<Witness> answers = {answer_of(2, 3, {held_at("a", 1, 5)}), answer_of(3, 2, {held_at("a", 2, 5)})};
  CHECK(fetches(three_voters(true), answers).empty());
  CHECK_FALSE(fetches(three_voters(false), answers).empty());
}

TEST_CASE("a candidate needs a majority with quorum commits, and else a node that was in sync") {
  const Witness in_sync = answer_of(2, 1, {held_at("a", 1, 5)}), behind = answer_of(3, 1, {held_at("a", 1, 1)});
  CHECK_FALSE(leads(three_voters(true), {in_sync}, LeaseType::kEtcd));
  CHECK(leads(three_voters(true), {behind, in_sync}, LeaseType::kEtcd));
  CHECK(leads(three_voters(false), {in_sync}, LeaseType::kEtcd));
  CHECK_FALSE(leads(three_voters(false), {in_sync}, LeaseType::kRaft));
  CHECK_FALSE(leads(three_voters(false), {behind}, LeaseType::kEtcd));
  const Witness unreadable = answer_of(2, 1, {held_at("a", 1, 5, false)});
  CHECK_FALSE(leads(three_voters(true), {behind, unreadable}, LeaseType::kEtcd));
}

TEST_CASE("a voter that has lost a database is no part of a majority") {
  const Witness behind = answer_of(3, 1, {held_at("a", 1, 1)}), damaged = answer_of(2, 1, {held_at("a", 0, 1)});
  CHECK_FALSE(leads(three_voters(true), {behind, damaged}, LeaseType::kRaft));
  const Witness fenced = answer_of(1, 1, {held_at("a", 1, 5, false)});
  CHECK_FALSE(leads(three_voters(true), {behind, damaged, fenced}, LeaseType::kRaft));
  CHECK(leads(three_voters(true), {behind, damaged, answer_of(1, 1, {held_at("a", 0, 1)})}, LeaseType::kRaft));
}

// What a node says of the database "a", which has stray writes on top of this transaction.
std::vector<wire::DatabaseHeld> strayed_from(uint64_t txid) {
  return {held_at("a", 1, txid, false), held_at("a", 0, txid + 1)};
}

TEST_CASE("stray writes are given up for the same commits, and kept rather than lose one") {
  const Witness behind = answer_of(3, 1, {held_at("a", 1, 1)}), strayed = answer_of(2, 2, strayed_from(5));
  const Witness clean = answer_of(1, 1, {held_at("a", 1, 5)});
  for (const bool has_quorum_commits : {false, true}) {
    const Roster roster = three_voters(has_quorum_commits);
    CHECK(fetches(roster, {behind, strayed}).at("http://n2").at("a") == held_at("a", 0, 6).position);
    CHECK(fetches(roster, {strayed, behind}).empty());
    CHECK(fetches(roster, {strayed, clean}).contains("http://n1"));
    CHECK(leads(roster, {strayed, clean}, LeaseType::kRaft));
    CHECK(fetches(roster, {clean, strayed}).empty());
    CHECK(leads(roster, {behind, strayed}, LeaseType::kRaft) == !has_quorum_commits);
    CHECK(leads(roster, {behind, strayed, answer_of(1, 1, strayed_from(5))}, LeaseType::kRaft));
  }
}

TEST_CASE("a node whose stray writes came before the end of its log cannot vouch for that end") {
  const Witness strayed = answer_of(2, 1, {held_at("a", 1, 5, false), held_at("a", 0, 9)});
  CHECK_FALSE(leads(three_voters(false), {answer_of(3, 1, {held_at("a", 1, 5)}), strayed}, LeaseType::kRaft));
}

TEST_CASE("a replica that has caught up without one database knows that") {
  for (const DatabaseState state : {DatabaseState::kReady, DatabaseState::kStopped}) {
    CatchUp catch_up;
    wire::DatabasesHeld page;
    page.databases = {held_at("a", 1, 5)};
    page.last = true;
    catch_up.listed(page);
    CHECK_FALSE(catch_up.is_done());
    DatabaseInfo info;
    info.name = "a";
    info.state = state;
    info.received.txid.value = state == DatabaseState::kReady ? 5 : 4;
    catch_up.look(info, true);
    CHECK(catch_up.is_done());
    CHECK(catch_up.has_skipped() == (state == DatabaseState::kStopped));
  }
}

TEST_CASE("the list alone lets a replica catch up only if a settled database is equal in it") {
  const auto is_done = [](const wire::DatabaseHeld& here, bool is_settled) {
    CatchUp catch_up;
    catch_up.told(here, is_settled);
    wire::DatabasesHeld page;
    page.databases = {held_at("a", 1, 5)};
    page.last = true;
    catch_up.listed(page);
    return catch_up.is_done();
  };
  CHECK(is_done(held_at("a", 1, 5), true));
  CHECK_FALSE(is_done(held_at("a", 1, 5), false));
  CHECK_FALSE(is_done(held_at("a", 1, 6), true));
  CHECK_FALSE(is_done(held_at("a", 2, 5), true));
  wire::DatabaseHeld another = held_at("a", 1, 5);
  ++another.id.value;
  CHECK_FALSE(is_done(another, true));
}

TEST_CASE("a replica that says SYNCED without a database is not in sync") {
  Followers followers(NodeId{1});
  const Positions fenced = {{"a", held_at("a", 1, 5).position}};
  for (const uint64_t id : {2U, 3U}) {
    NodeIdentity replica;
    replica.node = NodeId{id};
    followers.joined(replica);
    id == 2 ? followers.compared(replica.node, fenced, {}) : followers.compared(replica.node, {}, fenced);
    followers.synced(replica.node);
  }
  CHECK_FALSE(followers.has_all(NodeId{2}, {}));
  CHECK(followers.has_all(NodeId{3}, fenced));
  // What a replica has not acknowledged counts for no commit.
  CHECK_FALSE(followers.is_met({"a", TxId{5}, {.level = Durability::Level::kReplicas, .replicas = 1}}));
  followers.acknowledged(NodeId{2}, "a", TxId{4}, TxId{4});
  CHECK_FALSE(followers.has_all(NodeId{2}, {}));
  followers.acknowledged(NodeId{2}, "a", TxId{5}, TxId{4});
  CHECK(followers.has_all(NodeId{2}, fenced));
}

TEST_CASE("a commit does not time out while its record is on its way") {
  Followers followers(NodeId{1});
  std::optional<Status> ended;
  Followers::Need need{"a", TxId{5}, {.level = Durability::Level::kReplicas, .replicas = 1}};
  need.durability.timeout_ms = 1000;
  followers.wait(need, 1000, [&](const Status& status) { ended = status; });
  constexpr uint64_t kRecordBytes = 500 * Followers::kLoggedBytesPerMs;
  for (int64_t now_ms = 900; now_ms <= 9000; now_ms += 900) {
    followers.progressed("a", kRecordBytes);
    followers.expire(now_ms);
  }
  followers.progressed("b", kRecordBytes);
  followers.expire(10'499);
  REQUIRE_FALSE(ended);
  followers.expire(10'500);
  REQUIRE(ended);
  CHECK(ended->error().code() == ErrorCode::kTimedOut);
}

TEST_CASE("while the voters change a commit needs a majority of the old and of the new") {
  Followers followers(NodeId{1});
  followers.set_voters({{NodeId{1}, NodeId{2}, NodeId{3}}, {NodeId{1}, NodeId{3}, NodeId{4}}});
  Followers::Need need{"a", TxId{5}, {.level = Durability::Level::kQuorum}};
  for (const uint64_t id : {2u, 4u}) {
    CHECK_FALSE(followers.is_met(need));
    NodeIdentity replica;
    replica.node = NodeId{id};
    followers.joined(replica);
    followers.synced(replica.node);
    followers.acknowledged(replica.node, "a", TxId{5}, TxId{4});
  }
  CHECK(followers.is_met(need));
  Followers::Need more = need;
  const Durability both = need.durability.and_also({.level = Durability::Level::kReplicas, .replicas = 3});
  REQUIRE(more.durability.set_words(both.words()).ok());
  CHECK(more.durability.level == Durability::Level::kQuorum);
  CHECK_FALSE(followers.is_met(more));
  need.durability.durable = true;
  CHECK_FALSE(followers.is_met(need));
}

}  // namespace
}  // namespace litefs
