// Damaged pages on a primary: what is repaired, and that comparisons of all pages do not record them.
#include <filesystem>
#include <utility>

#include "db/apply/page_repair.h"
#include "db/capture_vfs.h"
#include "db/connection.h"
#include "db/page_verifier.h"
#include "db/power_cut.h"
#include "db/state/history.h"

using namespace litefs;
using namespace litefs::test;

namespace {

constexpr size_t kDamagePageBytes = 4096;

// Row N is on page N + 2, and all pages are in the file.
struct DamageStory {
  explicit DamageStory(const std::string& mode) {
    vfs.set_databases([this](const std::string&) { return is_deaf ? nullptr : db; });
    app.emplace(node.file("app.db"), "damage");
    app->run("PRAGMA journal_mode=" + mode + "; CREATE TABLE t(id INTEGER PRIMARY KEY, n, v)");
    app->run(
        "WITH c(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM c WHERE i < 20) "
        "INSERT INTO t SELECT i, 2, randomblob(3000) FROM c; PRAGMA wal_checkpoint");
    change(1);
  }
  void change(int row) {
    app->run("UPDATE t SET n = n + 1 WHERE id = " + std::to_string(row));
    REQUIRE(db->wal().drain(true).ok());
  }
  // The database hears nothing of the transaction's end, and so still owes its record.
  void commit_uncaptured(const std::string& sql) {
    vfs.set_synced([this](const std::string& path) { is_deaf = is_deaf || path.ends_with("app.db"); });
    app->run(sql);
    vfs.set_synced([](const std::string&) {});
    REQUIRE(std::exchange(is_deaf, false));
  }
  Bytes read(Pgno pgno) const {
    Bytes page(kDamagePageBytes);
    REQUIRE(file->read_exactly((pgno - 1) * kDamagePageBytes, page).ok());
    return page;
  }
  // The file's time stays.
  void write(Pgno pgno, const Bytes& page) const {
    const auto time = std::filesystem::last_write_time(node.file("app.db"));
    REQUIRE(file->write_at((pgno - 1) * kDamagePageBytes, page).ok());
    std::filesystem::last_write_time(node.file("app.db"), time);
  }
  void flip(Pgno pgno) const {
    Bytes page = read(pgno);
    page.back() ^= 1U;
    write(pgno, page);
  }
  void note_damaged(Pgno pgno) const {
    REQUIRE(db->pages().is_damaged(pgno).value());
    db->pages().set_damage("found");
  }
  std::string verify() const {
    PageVerifier verifier(db);
    while (!verifier.is_done()) {
      const Status checked = verifier.step(UINT64_MAX);
      REQUIRE((checked.ok() || checked.error().code() == ErrorCode::kBusy));
    }
    return verifier.damage().text();
  }
  PageRepair search() const {
    PageRepair repair = db->page_repair();
    REQUIRE(repair.begin(0, 10).value() != 0);
    REQUIRE(repair.search_log([] { return false; }).ok());
    return repair;
  }
  std::unique_ptr<File> open() const { return files->open(node.file("app.db"), OpenMode::kCreate).value(); }
  void stop() {
    app.reset();
    file.reset();  // a start waits for all who have it open
    REQUIRE(db->lifecycle().stop().ok());
    db.reset();
  }
  void start() {
    node.restart();
    db = node.start_primary("app.db", 2);
    file = open();
  }

  bool is_deaf = false;
  TempDir directory;
  TestNode node{directory.path()};
  std::shared_ptr<Database> db = node.start_primary("app.db", 1);
  CaptureVfs vfs{"damage"};
  std::unique_ptr<FileSystem> files = posix_file_system();
  // It stays open: a close would drop SQLite's locks.
  std::unique_ptr<File> file = open();
  std::optional<Connection> app;
};

}  // namespace

TEST_CASE("a lost write is repaired from the log, once the application has let go") {
  for (const char* mode : {"WAL", "DELETE"}) {
    CAPTURE(mode);
    DamageStory story(mode);
    const Bytes old = story.read(10);
    story.change(8);
    story.app->run("PRAGMA wal_checkpoint");
    story.change(1);
    const Bytes right = story.read(10);
    REQUIRE(right != old);
    story.write(10, old);
    story.note_damaged(10);
    const Position position = story.db->position();
    PageRepair repair = story.search();
    CHECK(repair.wanted().empty());
    story.app->run("BEGIN IMMEDIATE");
    CHECK(repair.write().error().code() == ErrorCode::kBusy);
    story.app->run("COMMIT");
    REQUIRE(repair.write().ok());
    CHECK(story.read(10) == right);
    CHECK(story.db->position() == position);
    CHECK(story.verify() == "");
  }
}

TEST_CASE("a repair does not take back what was committed since it began") {
  for (const char* mode : {"WAL", "DELETE"}) {
    CAPTURE(mode);
    DamageStory story(mode);
    story.flip(10);
    story.note_damaged(10);
    PageRepair repair = story.search();
    story.app->run("UPDATE t SET v = randomblob(3000) WHERE id = 8; PRAGMA wal_checkpoint");
    const Bytes newer = story.read(10);
    REQUIRE(repair.write().ok());
    CHECK(story.read(10) == newer);
    CHECK(story.verify() == "");
  }
}

TEST_CASE("a commit that is not captured yet is no damage, and a repair does not take it back") {
  // After a journal was unlinked, the writes of the next one are not seen.
  for (const char* first_mode : {"PERSIST", "DELETE"}) {
    CAPTURE(first_mode);
    DamageStory story(first_mode);
    story.flip(10);
    story.note_damaged(10);
    PageRepair repair = story.search();
    story.commit_uncaptured("PRAGMA journal_mode=PERSIST; UPDATE t SET v = randomblob(3000) WHERE id IN (8, 9)");
    const Bytes newer = story.read(10);
    const Status written = repair.write();
    CHECK((written.ok() || written.error().code() == ErrorCode::kBusy));
    CHECK((story.read(10) == newer));
    CHECK_FALSE(story.db->pages().is_damaged(11).value());
  }
}

TEST_CASE("a page that has changed since its repair began is left to the next one") {
  DamageStory story("DELETE");
  story.flip(10);
  story.note_damaged(10);
  PageRepair repair = story.search();
  const Bytes other(kDamagePageBytes, 7);
  story.write(10, other);
  REQUIRE(repair.write().ok());
  CHECK((story.read(10) == other));
  REQUIRE(story.search().write().ok());
  CHECK(story.verify() == "");
}

TEST_CASE("the repair of page 1 gives it a header, in the database's journal mode") {
  for (const std::string mode : {"WAL", "DELETE"}) {
    for (const int filler : {0, 0xa5}) {
      for (const bool is_open : {true, false}) {
        CAPTURE(mode);
        CAPTURE(filler);
        CAPTURE(is_open);
        DamageStory story(mode);
        if (!is_open) story.app.reset();
        story.write(1, Bytes(kDamagePageBytes, static_cast<uint8_t>(filler)));
        story.note_damaged(1);
        REQUIRE(story.search().write().ok());
        const Result<DatabaseHeader> header = DatabaseHeader::parse(story.read(1));
        REQUIRE(header.ok());
        CHECK(header.value().is_wal() == (mode == "WAL"));
        if (!is_open) story.app.emplace(story.node.file("app.db"), "damage");
        story.change(2);
        CHECK(story.verify() == "");
      }
    }
  }
}

TEST_CASE("a file without a header or a WAL is not repaired under a reader") {
  DamageStory story("DELETE");
  const Bytes right = story.read(1);
  story.write(1, Bytes(kDamagePageBytes));
  story.note_damaged(1);  // before the reader has its lock, which this process loses as it closes the file
  story.write(1, right);
  story.app->run("BEGIN; SELECT count(*) FROM t");
  story.write(1, Bytes(kDamagePageBytes));
  const Status written = story.search().write();
  CHECK((!written.ok() && written.error().code() == ErrorCode::kBusy));
}

TEST_CASE("a promoted replica repairs the damage that it found before") {
  DamageStory story("WAL");
  story.stop();
  story.node.restart();
  story.db = story.node.start_replica("app.db");
  story.file = story.open();
  story.flip(10);
  story.note_damaged(10);
  REQUIRE(story.db->lifecycle().become_primary(Epoch{2}).ok());
  REQUIRE(story.search().write().ok());
  CHECK(story.verify() == "");
}

TEST_CASE("the end of a pass keeps damage that was found behind it, and forgets what is sound again") {
  DamageStory story("DELETE");
  PageVerifier verifier(story.db);
  REQUIRE(verifier.step(1).ok());
  REQUIRE(!verifier.is_done());
  for (const Pgno pgno : {10U, 12U}) {
    story.flip(pgno);
    story.note_damaged(pgno);
  }
  story.flip(12);
  REQUIRE(verifier.step(UINT64_MAX).ok());
  CHECK(story.db->info().damage == "page 10 does not match its checksum");
  REQUIRE(story.search().write().ok());
  CHECK(story.verify() == "");
  CHECK(story.db->info().damage == "");
}

TEST_CASE("a damaged frame is not read again once its page is repaired") {
  DamageStory story("WAL");
  story.change(8);
  Connection reader(story.node.file("app.db"), "damage");
  reader.run("BEGIN; SELECT count(*) FROM t");  // it keeps the WAL from being restarted
  const std::unique_ptr<File> wal = story.files->open(story.node.file("app.db-wal"), OpenMode::kReadWrite).value();
  const uint64_t end_bytes = kWalHeaderBytes + 2 * (kWalFrameHeaderBytes + kDamagePageBytes);
  REQUIRE(wal->write_at(end_bytes - 16, Bytes(16)).ok());
  story.app->run("PRAGMA wal_checkpoint");
  story.note_damaged(10);
  REQUIRE(story.search().write().ok());
  const TxId before = story.db->position().txid;
  story.flip(12);
  story.change(10);
  CHECK(story.node.has_logged("comparing all pages"));
  CHECK(story.db->position().txid.value == before.value + 1);
}

TEST_CASE("damage that is found after a repair is told from the damage before") {
  DamageStory story("DELETE");
  for (const uint64_t times : {1U, 2U}) {
    story.flip(10);
    story.note_damaged(10);
    story.db->pages().set_damage("more of it");
    CHECK(story.db->info().times_damaged == times);
    REQUIRE(story.search().write().ok());
    CHECK(story.verify() == "");
  }
}

TEST_CASE("known damage is left out of a comparison under applications") {
  DamageStory story("WAL");
  story.flip(10);
  story.note_damaged(10);
  story.flip(12);
  const TxId before = story.db->position().txid;
  story.change(10);  // the previous image of its page is not the captured one
  CHECK(story.node.has_logged("comparing all pages"));
  CHECK(story.db->position().txid.value == before.value + 1);
  CHECK(story.verify() == "page 10 does not match its checksum");
}

TEST_CASE("known damage is no transaction at a start") {
  DamageStory story("DELETE");
  story.flip(10);
  story.note_damaged(10);
  const Position position = story.db->position();
  story.stop();
  std::filesystem::last_write_time(story.node.file("app.db"), std::filesystem::file_time_type::clock::now());
  SUBCASE("in the same boot") {}
  SUBCASE("after a power cut") { put_on_another_boot(story.directory.path() + "/meta/app.db/control"); }
  story.start();
  CHECK(story.db->position() == position);
  CHECK(story.db->info().damage == "page 10 does not match its checksum");
  REQUIRE(story.search().write().ok());
  CHECK(story.verify() == "");
}

TEST_CASE("a backup that is put back is taken whole, though it has the page that a lost write had left") {
  DamageStory story("DELETE");
  const Bytes backup = story.files->read_all(story.node.file("app.db"), 1U << 20).value();
  const Checksum checksum = story.db->position().checksum;
  const Bytes old = story.read(10);
  story.change(8);
  story.change(9);
  story.write(10, old);
  story.note_damaged(10);
  story.stop();
  REQUIRE(story.open()->write_at(0, backup).ok());
  story.start();
  CHECK(story.db->position().checksum == checksum);
  CHECK(story.node.has_logged("found damaged are recorded"));
}

TEST_CASE("a power cut just after a database was made is no error, and what the log has lost is a small record") {
  namespace fs = std::filesystem;
  DamageStory story("DELETE");
  const std::string meta = story.directory.path() + "/meta/app.db";
  const Position logged = story.db->position();
  fs::copy(meta + "/log", meta + "/synced");
  story.change(5);
  const Position last = story.db->position();
  story.stop();
  fs::remove_all(meta + "/log");
  fs::rename(meta + "/synced", meta + "/log");
  for (const char* unsynced : {"/control", "/sums"}) fs::resize_file(meta + unsynced, 0);
  TestNode node(story.directory.path(), nullptr, NodeId{7}, false, {.clock = std::make_unique<JustBooted>()});
  const std::shared_ptr<Database> db = node.start_primary("app.db", 2);
  CHECK(db->position() == last);
  CHECK_FALSE(node.has_logged(log_level_name(LogLevel::kError)));
  const std::unique_ptr<LogCursor> cursor = db->history().read_after(logged).value();
  REQUIRE(cursor->next().value());
  CHECK(cursor->info().record_bytes < 2 * kDamagePageBytes);
}
