// Where the writes to the database are not seen, SQLite may have written free pages of which its journal says nothing.
#include <fstream>

#include "db/capture/journal_capture.h"
#include "db/capture_vfs.h"
#include "db/connection.h"
#include "db/log_replay.h"
#include "db/node_fixture.h"
#include "seed.h"

using namespace litefs;
using namespace litefs::test;

namespace {

// By this thread, until now.
uint64_t bytes_read() {
  std::string name;
  uint64_t bytes = 0;
  std::ifstream("/proc/thread-self/io") >> name >> bytes;
  REQUIRE(name == "rchar:");
  return bytes;
}

// A database of which 2 MB are free, in over thirty trunks.
struct Emptied {
  Emptied() {
    vfs.set_databases([this](const std::string&) { return db; });
    vfs.set_unseen(true);
    db->journal().set_writes_unseen(true);
    app.emplace(node.file("app.db"), "emptied");
  }
  void make(const std::string& pragmas) {
    app->run("PRAGMA page_size=512; PRAGMA cache_size=10; PRAGMA secure_delete=OFF;" + pragmas +
             "CREATE TABLE t(v); INSERT INTO t VALUES(randomblob(2000000)); UPDATE t SET v = 1");
  }
  void check() {
    REQUIRE(replay.follow(*db) == "");
    REQUIRE(replay.difference(node.file("app.db")) == "");
  }

  TempDir dir;
  TestNode node{dir.path()};
  std::shared_ptr<Database> db = node.start_primary("app.db", 1);
  CaptureVfs vfs{"emptied"};
  std::optional<Connection> app;
  LogReplay replay;
};

}  // namespace

TEST_CASE("a commit does not read the free pages that it has left alone" *
          doctest::skip(!std::ifstream("/proc/thread-self/io"))) {
  Emptied emptied;
  emptied.make("");
  for (const char* sql : {"UPDATE t SET v = 2", "INSERT INTO t VALUES(randomblob(3000))", "DELETE FROM t"}) {
    CAPTURE(std::string(sql));
    const uint64_t before = bytes_read();
    emptied.app->run(sql);
    CHECK(bytes_read() - before < 200'000);
    emptied.check();
  }
}

TEST_CASE("free pages that were written are in the log, whether or not they stay in use") {
  std::mt19937_64 random(test_seed());
  CAPTURE(test_seed());
  for (const std::string pragmas : {"", "PRAGMA synchronous=OFF;", "PRAGMA journal_mode=PERSIST;",
                                    "PRAGMA locking_mode=EXCLUSIVE;", "PRAGMA auto_vacuum=INCREMENTAL;"}) {
    CAPTURE(pragmas);
    Emptied emptied;
    emptied.make(pragmas);
    for (int round = 0; round < 3; ++round) {
      for (const std::string end :
           {"COMMIT", "ROLLBACK", "ROLLBACK TO s; COMMIT", "DELETE FROM t WHERE rowid > 1; COMMIT",
            "PRAGMA incremental_vacuum(300); COMMIT"}) {
        CAPTURE(end);
        const std::string bytes = std::to_string(random() % 300'000);
        emptied.app->run(
            "BEGIN; UPDATE t SET v = v + 1 WHERE rowid = 1; SAVEPOINT s; INSERT INTO t VALUES(randomblob(" + bytes +
            "));" + end);
        emptied.check();
      }
    }
  }
}
