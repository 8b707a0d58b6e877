// A node is taken over while other processes use its databases: owners die and follow each other, clients go on.
#include "db/capture/capture_gate.h"
#include "db/capture/prepared_commit.h"
#include "db/live/live_story.h"

using namespace litefs;
using namespace litefs::test;

int live_replica_owner(const std::string& directory);  // live_replica_test.cc

int main(int argc, char** argv) {
  if (argc == 3 && std::string(argv[1]) == "--live-replica") return live_replica_owner(argv[2]);
  if (int code = client_main(argc, argv); code >= 0) return code;
  return litefs::test::run_cases(argc, argv);
}

TEST_CASE("commits in a WAL that were made while no owner was there are captured by the next one") {
  LiveStory story;
  auto a = story.client();
  CHECK(a->run("PRAGMA journal_mode=WAL") == "wal");
  CHECK(a->run("CREATE TABLE t(x); INSERT INTO t VALUES(1)") == "");
  auto b = story.client();
  CHECK(b->run("SELECT count(*) FROM t") == "1");
  REQUIRE(story.db->wal().drain(true).ok());
  const Position before = story.db->position();
  story.owner_dies();
  for (int i = 0; i < 5; ++i) CHECK(b->run("INSERT INTO t VALUES(2)") == "");
  CHECK(a->run("BEGIN; INSERT INTO t VALUES(3)") == "");
  story.take_over();
  CHECK(story.txid() == before.txid.value + 5);
  CHECK(story.db->position().epoch == before.epoch);
  CHECK(a->run("COMMIT") == "");
  story.check(*a);
  CHECK(story.txid() == before.txid.value + 6);
  CHECK(story.db->position().epoch.value == 2);
  // A checkpoint goes on as it must.
  CHECK(b->run("PRAGMA wal_checkpoint(TRUNCATE)") == "0|0|0");
  CHECK(a->run("INSERT INTO t VALUES(4)") == "");
  story.check(*b);
  story.owner_changes();
  CHECK(a->run("INSERT INTO t VALUES(5)") == "");
  story.check(*b);
}

TEST_CASE("pages that an owner had not compared when it died are compared by the next one") {
  LiveStory story;
  auto app = story.client();
  CHECK(app->run("PRAGMA journal_mode=WAL") == "wal");
  CHECK(app->run("CREATE TABLE t(x); INSERT INTO t VALUES('moved past the node')") == "");
  CHECK(app->run("PRAGMA wal_checkpoint(TRUNCATE)") == "0|0|0");
  CHECK(app->run("CREATE TABLE u(x)") == "");
  story.check(*app);
  story.owner_dies();
  {
    // What a program that asks nobody leaves in the file, and what an owner notes when it meets such a page.
    auto files = posix_file_system();
    Bytes all = files->read_all(story.dir.path() + "/db/app.db", 1u << 20).value();
    const std::string text = "moved past the node";
    const auto at = std::search(all.begin(), all.end(), text.begin(), text.end());
    REQUIRE(at != all.end());
    auto file = files->open(story.dir.path() + "/db/app.db", OpenMode::kReadWrite).value();
    REQUIRE(file->write_at(static_cast<uint64_t>(at - all.begin()), as_bytes(std::string("MOVED"))).ok());
    auto control = Control::open(*files, story.dir.path() + "/meta/app.db/control").value();
    ControlState state = control->state();
    state.file_suspect = true;
    control->store(state);
  }
  story.take_over();
  story.check(*app);
}

TEST_CASE("a database that was only read since the machine's start is taken over") {
  LiveStory story;
  CHECK(story.client()->run("CREATE TABLE t(x); INSERT INTO t VALUES(1)") == "");
  REQUIRE(story.db->lifecycle().stop().ok());
  story.owner_dies();
  put_on_another_boot(story.dir.path() + "/meta/app.db/control");
  story.node = std::make_unique<TestNode>(story.dir.path());
  story.db = story.node->start_primary("app.db", ++story.epoch);
  auto reader = story.client();
  CHECK(reader->run("SELECT x FROM t") == "1");
  story.owner_changes();
  CHECK(reader->run("INSERT INTO t VALUES(2)") == "");
  story.check(*reader);
}

TEST_CASE("a large transaction that has spilled into the WAL is taken over in flight") {
  for (const char* end : {"COMMIT", "ROLLBACK"}) {
    CAPTURE(end);
    LiveStory story;
    auto a = story.client();
    a->run("PRAGMA journal_mode=WAL");
    a->run("PRAGMA cache_size=5; CREATE TABLE t(x); INSERT INTO t VALUES(randomblob(100))");
    auto b = story.client();
    CHECK(b->run("SELECT count(*) FROM t") == "1");
    CHECK(a->run("BEGIN; INSERT INTO t WITH c(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM c WHERE i < 500) "
                 "SELECT randomblob(900) FROM c") == "");
    story.owner_changes();
    const uint64_t before = story.txid();
    CHECK(a->run("UPDATE t SET x = randomblob(800) WHERE rowid % 3 = 0") == "");
    story.owner_changes();
    CHECK(a->run(end) == "");
    story.check(*b);
    CHECK(story.txid() == before + (std::string(end) == "COMMIT" ? 1 : 0));
    CHECK(b->run("SELECT count(*) FROM t") == (std::string(end) == "COMMIT" ? "501" : "1"));
  }
}

namespace {

const char kBig[] =
    "BEGIN; UPDATE t SET x = randomblob(700) WHERE rowid % 2 = 0; DELETE FROM t WHERE rowid % 5 = 0 OR rowid > 26; "
    "INSERT INTO t SELECT randomblob(600) FROM t LIMIT 5; UPDATE n SET n = n + 1; COMMIT";

void fill(ClientProcess& client, const std::string& mode) {
  client.run("PRAGMA page_size=1024");
  CHECK(client.run("PRAGMA journal_mode=" + mode) == mode);
  client.run("PRAGMA cache_size=5");
  CHECK(client.run("CREATE TABLE t(x); CREATE TABLE n(n); INSERT INTO n VALUES(0); INSERT INTO t WITH c(i) AS (SELECT "
                   "1 UNION ALL SELECT i + 1 FROM c WHERE i < 25) SELECT randomblob(500) FROM c; DELETE FROM t WHERE "
                   "rowid % 11 = 0") == "");
}

}  // namespace

// At each of a writer's steps: the owner dies before it, or where it asks: behind its answer's work, so that the
// transaction is captured already.
TEST_CASE("a writer in a rollback mode goes on over a change of the owner at each of its steps") {
  for (const std::string mode : {"delete", "truncate", "persist"}) {
    for (const bool exclusive : {false, true}) {
      CAPTURE(mode);
      CAPTURE(exclusive);
      LiveStory story;
      auto a = story.client();
      fill(*a, mode);
      if (exclusive) a->run("PRAGMA locking_mode=EXCLUSIVE");
      CHECK(a->run("UPDATE n SET n = 0") == "");
      int64_t committed = 0;
      for (int step = first_step();; step += test_share()) {
        CAPTURE(step);
        if (!a->run_until(kBig, step)) break;
        const bool asks = a->waits_with().rfind("ask journal ", 0) == 0;
        if (asks) REQUIRE(serve_client(*story.db, "journal").ok());
        const uint64_t captured = story.txid();
        story.owner_changes();
        CHECK(story.txid() == captured);
        CHECK(a->go_on() == "");
        if (asks) CHECK(story.txid() == captured);
        ++committed;
        REQUIRE(story.replay.follow(*story.db) == "");
        REQUIRE(story.replay.difference(story.node->file("app.db")) == "");
      }
      ++committed;
      CHECK(a->run("SELECT n FROM n") == std::to_string(committed));
      if (exclusive) a->run("PRAGMA locking_mode=NORMAL; SELECT * FROM n");
      story.check(*a);
    }
  }
}

// What the log has, a replica may have shown: to roll that back would let its readers go back in time.
TEST_CASE("a writer is killed with the owner at any of its steps: its transaction stays if the log has it") {
  for (const std::string mode : {"delete", "truncate", "persist"}) {
    for (int step = first_step();; step += test_share()) {
      CAPTURE(mode);
      CAPTURE(step);
      LiveStory story;
      auto a = story.client();
      fill(*a, mode);
      auto b = story.client();
      CHECK(b->run("SELECT n FROM n") == "0");
      const uint64_t before = story.txid();
      const Checksum content = story.db->position().checksum;
      if (!a->run_until(kBig, step)) break;
      const bool asks = a->waits_with().rfind("ask journal ", 0) == 0;
      if (asks) REQUIRE(serve_client(*story.db, "journal").ok());
      const uint64_t captured = story.txid();
      const bool final = captured != before;
      story.owner_dies();
      a->kill_now();
      story.take_over();
      CHECK(story.txid() == captured);
      // Nobody's transaction is captured before it has been played back.
      Result<bool> unjournaled = story.db->foreign_writes().capture();
      CHECK((!unjournaled.ok() || !unjournaled.value()));
      CHECK(b->run("SELECT n FROM n") == (final ? "1" : "0"));
      story.check(*b);
      if (asks) CHECK(captured == before + 1);
      if (final) CHECK(story.txid() == captured);
      if (!final) CHECK((story.db->position().checksum == content || story.txid() > captured));
      CHECK(b->run("UPDATE n SET n = 7") == "");
      story.check(*b);
    }
  }
}

TEST_CASE("a journal that a client begins over a dead one's is known though nobody told of the dead one's") {
  LiveStory story;
  auto a = story.client();
  CHECK(a->run("PRAGMA cache_size=5; CREATE TABLE t(x)") == "");
  CHECK(a->run("INSERT INTO t WITH c(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM c WHERE i < 200) "
               "SELECT randomblob(900) FROM c") == "");
  CHECK(a->run("BEGIN; UPDATE t SET x = randomblob(900)") == "");
  a->kill_now();
  REQUIRE(story.journal_is_hot());
  // SQLite 3.40 may let another in EXCLUSIVE mode write over it. He has no page of the first one's in his journal.
  uint8_t header[512] = {};
  header[15] = 1;     // checksum seed
  header[19] = 1;     // original size
  header[22] = 2;     // sector size
  header[26] = 0x10;  // page size
  REQUIRE(story.db->gate().before_journal_write(0, header).ok());
  static constexpr uint8_t kMagic[12] = {0xd9, 0xd5, 0x05, 0xf9, 0x20, 0xa1, 0x63, 0xd7};
  std::copy_n(kMagic, sizeof kMagic, header);
  const std::string journal = story.node->file("app.db-journal");
  REQUIRE(posix_file_system()->open(journal, OpenMode::kReadWrite).value()->truncate(0).ok());
  REQUIRE(posix_file_system()->open(journal, OpenMode::kReadWrite).value()->write_at(0, header).ok());
  REQUIRE(serve_client(*story.db, "journal").ok());
  std::filesystem::remove(journal);
  REQUIRE(serve_client(*story.db, "journal-unlinked").ok());
  auto b = story.client();
  story.check(*b);
}

TEST_CASE("a dead writer's commit that waited for replicas is shown after a takeover only if it was published") {
  for (const bool is_published : {false, true}) {
    CAPTURE(is_published);
    const TempDir directory;
    TestNode node(directory.path());
    std::shared_ptr<Database> db = node.start_primary("app.db", 1);
    Shell(node.file("app.db")).run("PRAGMA journal_mode=wal;");
    REQUIRE(db->gate().finalize_transaction().ok());
    Shell writer(node.file("app.db"));
    CHECK(writer.run("CREATE TABLE t(x); INSERT INTO t VALUES(1);") == "");
    REQUIRE(db->wal().wal_opened().ok());
    REQUIRE(db->wal_index().used().ok());
    REQUIRE(db->wal().drain(true).ok());

    // The shell does not wait, so the header of the wal-index is put back.
    const auto files = posix_file_system();
    const auto shm = files->open(db->paths().shm(), OpenMode::kReadWrite).value();
    uint8_t waiting[2 * kWalIndexHeaderBytes];
    uint8_t published[sizeof waiting];
    REQUIRE(shm->read_exactly(0, waiting).ok());
    const CommitPoint point{.frame_offset = files->info(db->paths().wal()).value().size_bytes};
    CHECK(writer.run("INSERT INTO t VALUES(2);") == "");
    REQUIRE(shm->read_exactly(0, published).ok());
    REQUIRE(shm->write_at(0, waiting).ok());
    REQUIRE(db->commit().begin(point).value());
    const TxId txid = db->commit().prepare(point).value();
    if (is_published) REQUIRE(shm->write_at(0, published).ok());
    writer.kill9();
    db.reset();
    node.restart();

    db = node.take_over_replica("app.db");
    REQUIRE(db->lifecycle().become_replica().ok());
    CHECK(db->info().received.txid == txid);
    CHECK(Shell(node.file("app.db"), true).run("SELECT max(x) FROM t;") == (is_published ? "2" : "1"));
    REQUIRE(db->lifecycle().become_primary(Epoch{2}).ok());
    CHECK(Shell(node.file("app.db"), true).run("SELECT max(x) FROM t;") == "2");
  }
}
