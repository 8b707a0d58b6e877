// A change log that takes no more records stops its database, whichever operation has broken it.
#include <sqlite3.h>

#include "db/capture_vfs.h"
#include "db/node_fixture.h"
#include "faulty_file_system.h"

namespace litefs::test {

TEST_CASE("a sync that fails when a segment is full stops the database") {
  const std::unique_ptr<FileSystem> real = posix_file_system();
  TempDir dir;
  FaultyFileSystem faulty(*real);
  TestNode node(dir.path(), &faulty);
  const std::shared_ptr<Database> database = node.start_primary("app.db", 1);
  CaptureVfs vfs("capture");
  vfs.set_databases([&](const std::string& name) { return name == "app.db" ? database : nullptr; });
  sqlite3* db = nullptr;
  REQUIRE(sqlite3_open_v2(node.file("app.db").c_str(), &db, SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE, "capture") ==
          SQLITE_OK);
  REQUIRE(sqlite3_exec(db, "PRAGMA synchronous=OFF; CREATE TABLE t(x)", nullptr, nullptr, nullptr) == SQLITE_OK);
  faulty.plan({.at = 1, .kinds = kFaultSync});
  for (int i = 0; i < 1000; ++i) {
    if (sqlite3_exec(db, "INSERT INTO t VALUES(randomblob(100000))", nullptr, nullptr, nullptr) != SQLITE_OK) break;
  }
  CHECK(database->state() == DatabaseState::kStopped);
  sqlite3_close(db);
}

}  // namespace litefs::test
