// After a SIGKILL at any step a start reads what has changed, not the whole database.
#include "db/apply/incoming_records.h"
#include "db/capture/wal_capture.h"
#include "db/capture_vfs.h"
#include "db/connection.h"
#include "db/state/history.h"
#include "faulty_file_system.h"
#include "node_fixture.h"

using namespace litefs;
using namespace litefs::test;

namespace {

// Pages; a start that reads the whole database has as many reads at least.
constexpr int kPages = 1500;

std::string make_large() {
  return "PRAGMA page_size=512; PRAGMA journal_mode=WAL; CREATE TABLE t(v); INSERT INTO t VALUES(0);"
         "CREATE TABLE big AS WITH c(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM c WHERE i < " +
         std::to_string(kPages) + ") SELECT randomblob(400) FROM c";
}

template <class Start>
uint64_t reads_of(const std::string& directory, const Start& start) {
  auto real = posix_file_system();
  FaultyFileSystem files(*real);
  files.plan({.kinds = kFaultRead});
  TestNode node(directory, &files);
  start(node);
  return files.operations();
}

}  // namespace

TEST_CASE("a primary that is killed at any step of a checkpoint starts without reading the whole database") {
  for (const std::string checkpoint : {"TRUNCATE", "RESTART", "PASSIVE"}) {
    for (uint64_t step = 1, steps = 1; step <= steps; ++step) {
      CAPTURE(checkpoint);
      CAPTURE(step);
      TempDir dir;
      Position last;
      {
        TestNode node(dir.path());
        std::shared_ptr<Database> db = node.start_primary("app.db", 1);
        CaptureVfs vfs("quick");
        vfs.set_databases([&](const std::string&) { return db; });
        Connection app(node.file("app.db"), "quick");
        app.run(make_large());
        app.run("PRAGMA wal_checkpoint(TRUNCATE); UPDATE t SET v=1");
        vfs.plan({.kill_at = step});
        (void)app.try_run("PRAGMA wal_checkpoint(" + checkpoint + ")");
        (void)app.try_run("UPDATE t SET v=2");
        steps = std::max(steps, vfs.operations() + 1);
        if (!vfs.dead()) vfs.die();
        last = db->position();
        vfs.set_databases(nullptr);
      }
      CHECK(reads_of(dir.path(), [&](TestNode& node) {
              CHECK(node.start_primary("app.db", 2)->position().txid >= last.txid);
            }) < kPages / 2);
    }
  }
}

TEST_CASE("a replica that is killed at any step of applying starts without reading the whole database") {
  std::vector<Bytes> records;
  {
    TempDir dir;
    TestNode node(dir.path());
    std::shared_ptr<Database> db = node.start_primary("app.db", 1);
    CaptureVfs vfs("quick");
    vfs.set_databases([&](const std::string&) { return db; });
    Connection app(node.file("app.db"), "quick");
    app.run(make_large());
    for (int i = 0; i < 4; ++i) app.run("UPDATE t SET v=v+1");
    REQUIRE(db->wal().drain(true).ok());
    auto cursor = db->history().read_after(Position()).value();
    while (cursor->next().value()) {
      records.emplace_back(cursor->record().size_bytes());
      REQUIRE(cursor->record().read(0, records.back()).ok());
    }
    vfs.set_databases(nullptr);
  }
  for (uint64_t step = 1, steps = 1; step <= steps; ++step) {
    CAPTURE(step);
    TempDir dir;
    {
      auto real = posix_file_system();
      FaultyFileSystem files(*real);
      TestNode node(dir.path(), &files);
      std::shared_ptr<Database> db = node.start_replica("app.db");
      REQUIRE(db->records().apply({records.begin(), records.end() - 2}).ok());
      // So that the WAL begins anew.
      Connection(node.file("app.db"), "unix").run("PRAGMA wal_checkpoint");
      files.plan({.at = step, .action = FaultAction::kKillAfter, .kinds = kFaultChanges | kFaultStore});
      try {
        for (size_t i = records.size() - 2; i < records.size(); ++i) (void)db->records().apply({records[i]}).ok();
        steps = std::max(steps, files.operations());
      } catch (const Killed&) {
        ++steps;
      }
    }
    CHECK(reads_of(dir.path(), [&](TestNode& node) {
            REQUIRE(node.start_replica("app.db")->records().apply(records).ok());
          }) < kPages / 2);
  }
}
