// A replica's database becomes a primary's while applications read it, and then write it.
#include "db/apply/incoming_records.h"
#include "db/live/live_story.h"
#include "db/state/history.h"
#include "faulty_file_system.h"

using namespace litefs;
using namespace litefs::test;

namespace {

std::vector<Bytes> records_of(Database& db) {
  std::vector<Bytes> out;
  auto cursor = db.history().read_after(Position()).value();
  while (cursor->next().value()) {
    out.emplace_back(cursor->record().size_bytes());
    REQUIRE(cursor->record().read(0, out.back()).ok());
  }
  return out;
}

// What a primary committed in epoch 1: n counts its transactions, but for the first.
const std::vector<Bytes>& primary_records() {
  static const std::vector<Bytes> records = [] {
    LiveStory primary;
    auto app = primary.client();
    app->run("PRAGMA page_size=1024");
    REQUIRE(app->run("PRAGMA journal_mode=WAL") == "wal");
    REQUIRE(app->run("CREATE TABLE t(x); CREATE TABLE n(n); INSERT INTO n VALUES(0)") == "");
    for (int i = 1; i <= 20; ++i) {
      REQUIRE(
          app->run("BEGIN; UPDATE n SET n = n + 1; INSERT INTO t WITH c(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM "
                   "c WHERE i < 20) SELECT randomblob(300) FROM c; COMMIT") == "");
    }
    REQUIRE(primary.db->wal().drain(true).ok());
    return records_of(*primary.db);
  }();
  return records;
}

// A replica that has got the history, and applications that use its database.
struct Follower {
  explicit Follower(FileSystem* files = nullptr) : node(std::make_unique<TestNode>(dir.path(), files)) {
    db = node->start_replica("app.db");
    REQUIRE(db->records().apply(primary_records()).ok());
  }
  std::unique_ptr<ClientProcess> client() {
    return std::make_unique<ClientProcess>(
        node->file("app.db"), [this](const std::string& what, const std::string&) { return serve_client(*db, what); });
  }
  void promote() {
    const Status promoted = db->lifecycle().become_primary(Epoch{2});
    INFO((promoted.ok() ? "" : promoted.error().message()));
    REQUIRE(promoted.ok());
    look_after_promotion();
  }
  // As a front end does.
  void look_after_promotion() {
    db->journal().set_writes_unseen(true);  // as for clients
    const uint64_t opens = db->wal_index().opens();
    auto shm = posix_file_system()->open_if_there(node->file("app.db-shm"), OpenMode::kReadOnly).value();
    if (!shm || !shm->is_locked(kDmsByte, 1).value()) db->wal_index().unused(opens);
  }
  std::string difference(ClientProcess& reader) { return test::difference(*node, *db, replay, reader); }

  TempDir dir;
  std::unique_ptr<TestNode> node;
  std::shared_ptr<Database> db;
  LogReplay replay;
};

}  // namespace

TEST_CASE("a replica becomes the primary under connections that stay open, and they write") {
  Follower story;
  auto old = story.client(), writer = story.client(), idle = story.client();
  CHECK(old->run("BEGIN; SELECT n FROM n") == "20");
  CHECK(writer->run("SELECT n FROM n") == "20");
  CHECK(writer->run("UPDATE n SET n = 99") == "database is locked");
  const Position before = story.db->position();

  story.promote();
  CHECK(story.db->position() == before);
  CHECK(writer->run("UPDATE n SET n = n + 1") == "");
  CHECK(idle->run("UPDATE n SET n = n + 1") == "");
  REQUIRE(story.difference(*writer) == "");
  CHECK(story.db->position().txid.value == before.txid.value + 2);
  CHECK(story.db->position().epoch == Epoch{2});
  CHECK(old->run("SELECT n FROM n") == "20");
  CHECK(old->run("COMMIT; SELECT n FROM n") == "22");

  // And all that a primary's applications do.
  CHECK(idle->run("PRAGMA wal_checkpoint(TRUNCATE)") == "0|0|0");
  CHECK(old->run("UPDATE n SET n = n + 1") == "");
  REQUIRE(story.difference(*writer) == "");
  old->close();
  idle->close();
  CHECK(writer->run("PRAGMA journal_mode=DELETE") == "delete");
  CHECK(writer->run("UPDATE n SET n = n + 1; VACUUM") == "");
  REQUIRE(story.difference(*writer) == "");
  CHECK(writer->run("SELECT n FROM n") == "24");
}

TEST_CASE("a database that nobody has open is captured from its first opening after a promotion") {
  for (const std::string mode : {"NORMAL", "EXCLUSIVE"}) {
    CAPTURE(mode);
    Follower story;
    story.promote();
    auto app = story.client();
    CHECK(app->run("PRAGMA locking_mode=" + mode) == (mode == "NORMAL" ? "normal" : "exclusive"));
    CHECK(app->run("UPDATE n SET n = n + 1") == "");
    CHECK(app->run("UPDATE n SET n = n + 1") == "");
    app->close();
    app = story.client();
    REQUIRE(story.difference(*app) == "");
    CHECK(story.db->position().txid.value == primary_records().size() + 2);
    CHECK(app->run("SELECT n FROM n") == "22");
  }
}

TEST_CASE("a node that dies while it promotes a database loses nothing, in whichever role it starts next") {
  auto real = posix_file_system();
  for (const bool primary_next : {true, false}) {
    for (const FaultAction action : {FaultAction::kKillBefore, FaultAction::kKillAfter}) {
      for (uint64_t at = 1;; ++at) {
        CAPTURE(primary_next);
        CAPTURE(static_cast<int>(action));
        CAPTURE(at);
        FaultyFileSystem files(*real);
        Follower story(&files);
        const Position before = story.db->position();
        files.plan({.at = at, .action = action});
        bool killed = false;
        try {
          static_cast<void>(story.db->lifecycle().become_primary(Epoch{2}).ok());
        } catch (const Killed&) {
          killed = true;
        }
        story.db.reset();
        story.node = std::make_unique<TestNode>(story.dir.path());
        story.db = primary_next ? story.node->start_primary("app.db", 3) : story.node->start_replica("app.db");
        CHECK(story.db->position() == before);
        auto app = story.client();
        CHECK(app->run("SELECT n FROM n") == "20");
        if (primary_next) CHECK(app->run("UPDATE n SET n = n + 1") == "");
        REQUIRE(story.difference(*app) == "");
        if (!killed) break;
      }
    }
  }
}

TEST_CASE("a process that takes over from a replica becomes the primary under connections that stay open") {
  Follower story;
  auto app = story.client();
  CHECK(app->run("SELECT n FROM n") == "20");
  story.db.reset();
  story.node.reset();
  story.node = std::make_unique<TestNode>(story.dir.path(), nullptr, NodeId{7}, true);
  story.db = story.node->take_over("app.db", 2);
  story.look_after_promotion();
  CHECK(app->run("UPDATE n SET n = n + 1; SELECT n FROM n") == "21");
  REQUIRE(story.difference(*app) == "");
  CHECK(story.db->position().epoch == Epoch{2});
}

TEST_CASE("records that come late are refused once the node is the primary") {
  Follower story;
  story.promote();
  CHECK(story.db->lifecycle().ensure_replica().error().code() == ErrorCode::kBusy);
  CHECK(story.db->lifecycle().become_primary(Epoch{3}).ok());
  auto app = story.client();
  CHECK(app->run("UPDATE n SET n = n + 1") == "");
  REQUIRE(story.difference(*app) == "");
  CHECK(story.db->position().epoch == Epoch{3});  // it was elected again before it could step down
}
