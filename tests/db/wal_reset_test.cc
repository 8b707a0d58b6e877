// The WAL-reset bug of SQLite before 3.51.3, provoked in real SQLite: a writer restarts the WAL just after a checkpoint
// has read the wal-index's header. With a SQLite that has the fix, the stories only show that nothing is lost.
#include <sqlite3.h>

#include <functional>
#include <utility>

#include "db/capture_vfs.h"
#include "db/page_verifier.h"
#include "db/stale_checkpoint.h"
#include "node_fixture.h"

using namespace litefs;
using namespace litefs::test;

namespace {

bool has_wal_reset_bug() {
  const int version = sqlite3_libversion_number();
  return version < 3044006 || (version >= 3045000 && version < 3050007) || (version >= 3051000 && version < 3051003);
}

// The WAL has some 40 frames, all of which are in the file. Each row has a page of its own.
class WalResetStory {
 public:
  explicit WalResetStory(std::string synchronous) : synchronous_(std::move(synchronous)) {
    vfs_.set_databases([this](const std::string&) { return db; });
    writer = connect();
    run(writer, "PRAGMA journal_mode=WAL; CREATE TABLE t(id INTEGER PRIMARY KEY, n, v)");
    checkpointer_ = connect();
    REQUIRE(number(checkpointer_, "SELECT count(*) FROM t") == 0);
    add_rows(40);
    REQUIRE(checkpoint(writer) == SQLITE_OK);
  }
  ~WalResetStory() { close_all(); }
  WalResetStory(const WalResetStory&) = delete;
  WalResetStory& operator=(const WalResetStory&) = delete;

  sqlite3* connect() {
    sqlite3*& connection = connections_.emplace_back();
    const int flags = SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE;
    REQUIRE(sqlite3_open_v2(node_.file("app.db").c_str(), &connection, flags, "wal-reset") == SQLITE_OK);
    run(connection, "PRAGMA wal_autocheckpoint=0; PRAGMA synchronous=" + synchronous_);
    return connection;
  }
  static void run(sqlite3* connection, const std::string& sql) {
    CAPTURE(sql);
    REQUIRE(sqlite3_exec(connection, sql.c_str(), nullptr, nullptr, nullptr) == SQLITE_OK);
  }
  static int checkpoint(sqlite3* connection) {
    return sqlite3_wal_checkpoint_v2(connection, "main", SQLITE_CHECKPOINT_PASSIVE, nullptr, nullptr);
  }
  void add_rows(int rows) {
    run(writer, "WITH c(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM c WHERE i < " + std::to_string(rows) +
                    ") INSERT INTO t(n, v) SELECT 1, randomblob(3000) FROM c");
    sum_ += rows;
  }
  // A transaction of one frame for each row.
  void change_rows(int first, int last) {
    for (int id = first; id <= last; ++id, ++sum_) run(writer, "UPDATE t SET n = n + 1 WHERE id=" + std::to_string(id));
  }
  // Answers the result of a checkpoint in whose midst `meanwhile` restarts the WAL.
  int race(std::function<void()> meanwhile) { return checkpoint_around(checkpointer_, std::move(meanwhile)); }
  // As race(), and calls `before_sync` just before the checkpoint syncs the WAL.
  int race(std::function<void()> meanwhile, std::function<void()> before_sync) {
    struct PausingMethods {
      sqlite3_io_methods methods;
      const sqlite3_io_methods* real;
      std::function<void()>* pause;
    };
    sqlite3_file* wal = nullptr;
    REQUIRE(sqlite3_file_control(checkpointer_, "main", SQLITE_FCNTL_JOURNAL_POINTER, &wal) == SQLITE_OK);
    PausingMethods pausing{*wal->pMethods, wal->pMethods, &before_sync};
    pausing.methods.xSync = [](sqlite3_file* paused, int flags) {
      const auto* self = reinterpret_cast<const PausingMethods*>(paused->pMethods);
      if (*self->pause) std::exchange(*self->pause, nullptr)();
      return self->real->xSync(paused, flags);
    };
    wal->pMethods = &pausing.methods;
    const int code = race(std::move(meanwhile));
    wal->pMethods = pausing.real;
    return code;
  }
  // A transaction of one frame, which may be refused.
  void try_change() {
    if (sqlite3_exec(writer, "UPDATE t SET n = n + 1 WHERE id=2", nullptr, nullptr, nullptr) == SQLITE_OK) ++sum_;
  }
  void poll() { REQUIRE(db->wal().poll().ok()); }
  void check_refused(int code) { CHECK((code != SQLITE_OK) == has_wal_reset_bug()); }
  void check_rows() { CHECK(number(connect(), "SELECT sum(n) FROM t") == sum_); }
  // Also when the WAL has been overwritten.
  void check_nothing_lost() {
    check_rows();
    REQUIRE(checkpoint(writer) == SQLITE_OK);
    change_rows(1, 1);
    poll();
    check_rows();
    PageVerifier verifier(db);
    REQUIRE(verifier.step(UINT64_MAX).ok());
    CHECK(verifier.damage().text() == "");
  }
  void close_all() {
    for (sqlite3* connection : std::exchange(connections_, {})) sqlite3_close(connection);
  }

 private:
  static int number(sqlite3* connection, const char* sql) {
    sqlite3_stmt* statement = nullptr;
    sqlite3_prepare_v2(connection, sql, -1, &statement, nullptr);
    const int value = sqlite3_step(statement) == SQLITE_ROW ? sqlite3_column_int(statement, 0) : -1;
    sqlite3_finalize(statement);
    return value;
  }

  const std::string synchronous_;
  TempDir directory_;
  TestNode node_{directory_.path()};
  CaptureVfs vfs_{"wal-reset"};
  std::vector<sqlite3*> connections_;
  sqlite3* checkpointer_ = nullptr;
  int sum_ = 0;

 public:
  const std::shared_ptr<Database> db = node_.start_primary("app.db", 1);
  sqlite3* writer = nullptr;
};

}  // namespace

TEST_CASE("a stale checkpoint is refused at its sync, and later commits are not") {
  WalResetStory story("FULL");
  story.check_refused(story.race([&] { story.change_rows(1, 1); }));
  story.change_rows(2, 10);
  story.check_nothing_lost();
}

TEST_CASE("a stale checkpoint is refused though a commit's sync comes just before its own") {
  WalResetStory story("FULL");
  story.check_refused(story.race([&] { story.change_rows(1, 1); }, [&] { story.try_change(); }));
  story.change_rows(2, 10);
  story.check_nothing_lost();
}

TEST_CASE("an nBackfill beyond the WAL's end is reset by the next poll") {
  WalResetStory story("OFF");
  CHECK(story.race([&] { story.change_rows(1, 1); }) == SQLITE_OK);
  story.poll();
  story.change_rows(2, 10);
  story.check_nothing_lost();
}

TEST_CASE("a wrong nBackfill that the WAL has outgrown is found by the pages") {
  WalResetStory story("OFF");
  CHECK(story.race([&] { story.change_rows(1, 1); }) == SQLITE_OK);
  story.change_rows(2, 30);
  story.add_rows(30);
  SUBCASE("by a poll") { story.poll(); }
  SUBCASE("by the checkpoint that would let the WAL be overwritten") {
    story.check_refused(WalResetStory::checkpoint(story.writer));
  }
  story.check_nothing_lost();
}

TEST_CASE("a stale checkpoint that ends where the WAL does may not cut the file to its old size") {
  WalResetStory story("NORMAL");
  sqlite3* reader = story.connect();
  story.check_refused(story.race([&] {
    story.add_rows(5);
    WalResetStory::run(reader, "BEGIN; SELECT count(*) FROM t");
  }));
  WalResetStory::run(reader, "COMMIT");
  story.check_nothing_lost();
}

TEST_CASE("the last close keeps a WAL whose frames a wrong nBackfill has hidden") {
  WalResetStory story("OFF");
  CHECK(story.race([&] { story.change_rows(1, 1); }) == SQLITE_OK);
  story.change_rows(2, 10);
  story.close_all();
  story.writer = story.connect();
  story.check_nothing_lost();
}

TEST_CASE("partial checkpoints are not taken for stale ones") {
  WalResetStory story("NORMAL");
  sqlite3* reader = story.connect();
  story.change_rows(1, 20);
  WalResetStory::run(reader, "BEGIN; SELECT count(*) FROM t");
  story.change_rows(10, 30);
  int copied = 0;
  REQUIRE(sqlite3_wal_checkpoint_v2(story.writer, "main", SQLITE_CHECKPOINT_PASSIVE, nullptr, &copied) == SQLITE_OK);
  CHECK(copied == 20);
  WalResetStory::run(reader, "COMMIT");
  story.check_nothing_lost();
}
