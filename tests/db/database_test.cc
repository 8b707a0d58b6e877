#include <filesystem>

#include "db/apply/incoming_records.h"
#include "db/capture/capture_gate.h"
#include "db/lifecycle/removal.h"
#include "db/page_copier.h"
#include "faulty_file_system.h"
#include "node_fixture.h"

using namespace litefs;
using namespace litefs::test;

namespace {

// A primary and a replica on plain files, and the application on the primary.
struct Pair {
  TempDir primary_dir, replica_dir;
  TestNode primary{primary_dir.path()};
  TestNode replica{replica_dir.path()};
  std::shared_ptr<Database> source = primary.start_primary("app.db", 1);
  std::shared_ptr<Database> copy = replica.start_replica("app.db");

  // Creates the database in WAL mode with one table, checkpoints by hand only.
  std::unique_ptr<Shell> create(const std::string& page_size = "4096") {
    {
      Shell shell(primary.file("app.db"));
      shell.run("PRAGMA page_size=" + page_size + ";");
      CHECK(shell.run("PRAGMA journal_mode=wal;") == "wal");
    }
    REQUIRE(source->gate().finalize_transaction().ok());
    auto shell = std::make_unique<Shell>(primary.file("app.db"));
    shell->run("PRAGMA wal_autocheckpoint=0;");
    CHECK(shell->run("CREATE TABLE t(id INTEGER PRIMARY KEY, a, b);") == "");
    REQUIRE(source->wal().wal_opened().ok());
    REQUIRE(source->wal_index().used().ok());
    return shell;
  }
  // Sends what the primary captured.
  void replicate() {
    Status drained = source->wal().drain(true);
    INFO((drained.ok() ? "" : drained.error().message()));
    REQUIRE(drained.ok());
    std::vector<Bytes> records;
    while (!primary.batches().empty()) {
      for (CommitBatch::Record& item : primary.batches().front().records) records.push_back(std::move(item.bytes));
      primary.batches().pop_front();
    }
    Status applied = copy->records().apply(records);
    INFO((applied.ok() ? "" : applied.error().message()));
    REQUIRE(applied.ok());
  }
  void check_equal() {
    CHECK(source->position() == copy->position());
    Shell original(primary.file("app.db"));
    Shell reader(replica.file("app.db"), true);
    CHECK(original.run("PRAGMA integrity_check;") == "ok");
    CHECK(reader.run("PRAGMA integrity_check;") == "ok");
    CHECK(original.run(".sha3sum") == reader.run(".sha3sum"));
    for (auto [shell, dir] : {std::pair(&original, &primary_dir), std::pair(&reader, &replica_dir)}) {
      std::string to = dir->file("copy.db");
      CHECK(shell->run(".backup " + to) == "");
      uint32_t schema_version = static_cast<uint32_t>(std::stoul(shell->run("PRAGMA schema_version;")));
      CHECK(TestNode::content_checksum(to, schema_version) == source->position().checksum);
      std::remove(to.c_str());
    }
  }
};

}  // namespace

TEST_CASE("transactions of a WAL database are applied to a replica, pages equal") {
  for (std::string page_size : {"512", "4096", "65536"}) {
    CAPTURE(page_size);
    Pair pair;
    auto shell = pair.create(page_size);
    pair.replicate();
    pair.check_equal();
    shell->run("INSERT INTO t VALUES(1, 'one', zeroblob(100)), (2, 'two', randomblob(9000));");
    shell->run("UPDATE t SET a = 'changed' WHERE id = 1;");
    pair.replicate();
    pair.check_equal();
    shell->run(
        "WITH RECURSIVE c(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM c WHERE n < 2000) "
        "INSERT INTO t(a, b) SELECT hex(randomblob(20)), randomblob(n % 500) FROM c;");
    shell->run("CREATE INDEX i ON t(a);");
    pair.replicate();
    pair.check_equal();
    shell->run("DELETE FROM t WHERE id % 3 = 0;");
    shell->run("VACUUM;");
    pair.replicate();
    pair.check_equal();
  }
}

TEST_CASE("a checkpoint between two drains loses nothing, and the WAL begins anew") {
  Pair pair;
  auto shell = pair.create();
  for (int i = 0; i < 20; ++i) {
    shell->run("INSERT INTO t(a) VALUES(randomblob(300));");
    REQUIRE(pair.source->wal().drain(true).ok());
    CHECK(shell->run("PRAGMA wal_checkpoint(" + std::string(i % 2 ? "TRUNCATE" : "RESTART") + ");").starts_with("0|"));
  }
  pair.replicate();
  pair.check_equal();
  CHECK(pair.source->position().txid.value == 22);
}

TEST_CASE("where a checkpoint was faster a drain reads no more than some times for each frame") {
  constexpr uint64_t kPages = 200;
  constexpr uint64_t kUpdates = 8;
  TempDir dir;
  auto real = posix_file_system();
  FaultyFileSystem files(*real);
  TestNode node(dir.path(), &files);
  auto db = node.start_primary("app.db", 1);
  Shell shell(node.file("app.db"));
  CHECK(shell.run("PRAGMA journal_mode=wal;") == "wal");
  REQUIRE(db->gate().finalize_transaction().ok());
  shell.run("PRAGMA wal_autocheckpoint=0; CREATE TABLE t(id INTEGER PRIMARY KEY, n, b);");
  REQUIRE(db->wal().wal_opened().ok());
  REQUIRE(db->wal_index().used().ok());
  shell.run("WITH RECURSIVE c(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM c WHERE n < " + std::to_string(kPages) +
            ") INSERT INTO t SELECT n, 0, randomblob(3000) FROM c;");
  REQUIRE(db->wal().drain(true).ok());
  // The pages' images are in the database file alone, and the WAL begins anew.
  CHECK(shell.run("PRAGMA wal_checkpoint(RESTART);").starts_with("0|"));
  for (uint64_t i = 0; i < kUpdates; ++i) shell.run("UPDATE t SET n = n + 1;");
  CHECK(shell.run("PRAGMA wal_checkpoint;").starts_with("0|"));
  files.plan({.kinds = kFaultRead});
  REQUIRE(db->wal().drain(true).ok());
  CHECK(files.operations() < 4 * kUpdates * kPages);
  CHECK(db->position().txid.value == 3 + kUpdates);
}

TEST_CASE("the sync with which a checkpoint begins captures what is committed") {
  Pair pair;
  pair.create()->kill9();
  // Its successor recovers the index, which then speaks of a checkpoint that is not complete.
  Shell shell(pair.primary.file("app.db"));
  shell.run("PRAGMA wal_autocheckpoint=0; INSERT INTO t(a) VALUES(1);");
  REQUIRE(pair.source->wal().wal_opened().ok());
  REQUIRE(pair.source->wal_index().used().ok());
  pair.replicate();
  shell.run("INSERT INTO t(a) VALUES(2);");
  const Position before = pair.source->position();
  pair.source->wal().sync_begins();
  pair.source->wal().sync_ended(Status());
  CHECK(pair.source->position().txid.value == before.txid.value + 1);
}

TEST_CASE("what was committed while the node was dead is captured at its next start, under the same TXIDs") {
  Pair pair;
  auto shell = pair.create();
  pair.replicate();
  Position before = pair.source->position();
  for (int i = 0; i < 5; ++i) shell->run("INSERT INTO t(a) VALUES(" + std::to_string(i) + ");");
  shell->kill9();
  pair.source.reset();
  pair.primary.restart();
  pair.source = pair.primary.start_primary("app.db", 2);
  CHECK(pair.source->position().txid.value == before.txid.value + 5);
  CHECK(pair.source->position().epoch.value == 1);
  pair.replicate();
  pair.check_equal();
}

TEST_CASE("a replica that restarts stands where it stood, and goes on") {
  Pair pair;
  auto shell = pair.create();
  for (int i = 0; i < 5; ++i) {
    shell->run("INSERT INTO t(a, b) VALUES(" + std::to_string(i) + ", randomblob(5000));");
    pair.replicate();
    Position before = pair.copy->position();
    pair.copy.reset();
    pair.replica.restart();
    pair.copy = pair.replica.start_replica("app.db");
    CHECK(pair.copy->position() == before);
  }
  pair.check_equal();
}

TEST_CASE("a database is deleted and made anew under its name") {
  Pair pair;
  auto shell = pair.create();
  pair.replicate();
  shell->quit();
  REQUIRE(pair.source->removal().drop().ok());
  std::remove(pair.primary.file("app.db").c_str());
  pair.replicate();
  CHECK_FALSE(pair.copy->exists());
  CHECK(access(pair.replica.file("app.db").c_str(), F_OK) != 0);
  pair.source->wal_index().closed();
  shell = pair.create("1024");
  shell->run("INSERT INTO t(a) VALUES('again');");
  pair.replicate();
  pair.check_equal();
}

TEST_CASE("a replica needs no files for a database that has been deleted, whose name is a directory's now") {
  Pair pair;
  auto shell = pair.create();
  shell->run("INSERT INTO t(a) VALUES('gone');");
  REQUIRE(pair.source->wal().drain(true).ok());
  shell->quit();
  REQUIRE(pair.source->removal().drop().ok());
  std::remove(pair.primary.file("app.db").c_str());
  std::filesystem::create_directories(pair.replica.file("app.db"));
  pair.replicate();
  CHECK(pair.copy->position() == pair.source->position());
  CHECK(pair.copy->id() == pair.source->id());
  CHECK_FALSE(pair.copy->exists());

  std::filesystem::remove(pair.replica.file("app.db"));
  pair.source->wal_index().closed();
  shell = pair.create("1024");
  pair.replicate();
  pair.check_equal();
}

TEST_CASE("a fuzzy copy taken while writers go on becomes consistent by the records since its start") {
  Pair pair;
  auto shell = pair.create();
  shell->run(
      "WITH RECURSIVE c(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM c WHERE n < 3000) "
      "INSERT INTO t(a, b) SELECT hex(randomblob(20)), randomblob(300) FROM c;");
  REQUIRE(pair.source->wal().drain(true).ok());
  pair.primary.batches().clear();
  Position start = pair.source->position();
  REQUIRE(pair.copy->snapshot().begin({.id = pair.source->id(), .start = start, .preserve_reason = {}}).ok());
  PageCopier copier(pair.source);
  Pgno next = 1;
  for (int i = 0;; ++i) {
    Bytes piece = copier.read_from(&next, 50).value();
    if (piece.empty()) break;
    REQUIRE(pair.copy->snapshot().add_pages(piece).ok());
    shell->run("UPDATE t SET b = randomblob(300) WHERE id % 97 = " + std::to_string(i) +
               "; INSERT INTO t(a) VALUES(1);");
    if (i == 5) shell->run("DELETE FROM t WHERE id > 2500;");
    REQUIRE(pair.source->wal().drain(true).ok());
    if (i == 7) CHECK(shell->run("PRAGMA wal_checkpoint(TRUNCATE);") == "0|0|0");
  }
  REQUIRE(pair.source->wal().drain(true).ok());
  REQUIRE(pair.copy->snapshot().end(pair.source->position()).ok());
  pair.replicate();
  CHECK_FALSE(pair.copy->snapshot().loading());
  pair.check_equal();
}

TEST_CASE("frames that SQLite published without checksums survive a crash of application and node") {
  Pair pair;
  auto shell = pair.create();
  shell->run("CREATE TABLE u(a, b); CREATE INDEX i ON t(a);");
  pair.replicate();
  Position before = pair.source->position();
  shell->run("PRAGMA cache_size = 5; BEGIN; SAVEPOINT s; INSERT INTO u VALUES(1, 2);");
  for (int i = 0; i < 200; ++i) shell->run("INSERT INTO t(a) VALUES(randomblob(500));");
  shell->run("ROLLBACK TO s; RELEASE s;");
  for (int i = 0; i < 20; ++i) shell->run("INSERT INTO t(a) VALUES(randomblob(500));");
  CHECK(shell->run("COMMIT;") == "");
  CHECK(shell->run("INSERT INTO t(a) VALUES('after');") == "");
  CHECK(shell->run("SELECT count(*) FROM t;") == "21");
  shell->kill9();
  pair.source.reset();
  pair.primary.restart();
  pair.source = pair.primary.start_primary("app.db", 2);
  CHECK(pair.source->position().txid.value == before.txid.value + 2);
  pair.replicate();
  Shell again(pair.primary.file("app.db"));
  CHECK(again.run("SELECT count(*) FROM t;") == "21");
  pair.check_equal();
}

TEST_CASE("impossible size: a replica takes no room for a record that has none of the pages") {
  Pair pair;
  auto shell = pair.create();
  pair.replicate();
  const Position at = pair.copy->position();
  RecordHeader header;
  header.database = pair.source->id();
  header.page_size = 4096;
  header.size_after = 1u << 25;
  header.epoch = at.epoch;
  header.txid_first = header.txid_last = TxId{at.txid.value + 1};
  header.before = at.checksum;
  PageCodec codec;
  RecordEncoder encoder(codec, header);
  encoder.finish(at.checksum);
  const Status applied = pair.copy->records().apply({encoder.take()});
  REQUIRE_FALSE(applied.ok());
  CHECK(applied.error().message().find("larger than its pages can") != std::string::npos);
  CHECK(pair.copy->position() == at);
}

TEST_CASE("impossible size: a primary takes no room for what a header or a commit frame claims") {
  constexpr Pgno kClaimed = 1u << 25;
  Pair pair;
  const std::unique_ptr<FileSystem> files = posix_file_system();
  const std::string path = pair.primary.file("app.db");
  const auto damage_header = [&] {
    Shell(path).run("CREATE TABLE more(a);");
    uint8_t size[4];
    store_be32(size, kClaimed);
    REQUIRE(files->open(path, OpenMode::kReadWrite).value()->write_at(28, size).ok());
  };
  const auto start_again = [&] {
    pair.source.reset();
    pair.primary.restart();
    pair.source = pair.primary.database("app.db");
    return pair.source->sharing().start(Epoch{2});
  };
  const std::string why = "names a size of " + std::to_string(kClaimed);
  Status refused;
  SUBCASE("after a commit with a journal") {
    Shell(path).run("CREATE TABLE t(a);");
    REQUIRE(pair.source->gate().finalize_transaction().ok());
    const Position before = pair.source->position();
    damage_header();
    // The journal is gone already, so nothing can be refused any more.
    REQUIRE(pair.source->gate().finalize_transaction().ok());
    CHECK(pair.primary.has_logged(why));
    CHECK(pair.source->position() == before);
    return;
  }
  SUBCASE("at a start") {
    Shell(path).run("CREATE TABLE t(a);");
    REQUIRE(pair.source->gate().finalize_transaction().ok());
    REQUIRE(pair.source->lifecycle().stop().ok());
    damage_header();
    refused = start_again();
  }
  SUBCASE("in the WAL") {
    auto shell = pair.create();
    pair.replicate();
    shell->run("INSERT INTO t(a) VALUES(1);");
    shell->kill9();
    Bytes wal = files->read_all(path + "-wal", 1u << 20).value();
    const WalHeader header = *WalHeader::parse(wal).value();
    uint8_t* frame = wal.data() + wal.size() - header.frame_bytes();
    const uint8_t* before = frame - header.frame_bytes();
    store_be32(frame + 4, kClaimed);
    WalChecksum sum = wal_checksum(header.big_endian, {frame, 8}, {load_be32(before + 16), load_be32(before + 20)});
    sum = wal_checksum(header.big_endian, {frame + kWalFrameHeaderBytes, header.page_size}, sum);
    store_be32(frame + 16, sum.a);
    store_be32(frame + 20, sum.b);
    REQUIRE(files->open(path + "-wal", OpenMode::kReadWrite).value()->write_at(0, wal).ok());
    refused = start_again();
  }
  REQUIRE_FALSE(refused.ok());
  INFO(refused.error().message());
  CHECK(refused.error().message().find(why) != std::string::npos);
}

TEST_CASE("a replica refuses a change of a database that has been deleted") {
  Pair pair;
  auto shell = pair.create();
  shell->quit();
  pair.replicate();
  REQUIRE(pair.source->removal().drop().ok());
  pair.replicate();
  const Position at = pair.copy->position();
  RecordHeader header;
  header.database = pair.copy->id();
  header.page_size = 4096;
  header.size_after = 1;
  header.epoch = at.epoch;
  header.txid_first = header.txid_last = TxId{at.txid.value + 1};
  PageCodec codec;
  RecordEncoder encoder(codec, header);
  const Bytes page(header.page_size);
  encoder.add_page(1, page, page_hash(1, page), {});
  encoder.finish(page_hash(1, page));
  const Status applied = pair.copy->records().apply({encoder.take()});
  REQUIRE_FALSE(applied.ok());
  CHECK(applied.error().code() == ErrorCode::kDiverged);
  CHECK_FALSE(pair.copy->exists());
}
