// What a database records is the same for the same transactions: the change log's bytes, by their hash, for stories of
// fixed seeds in which only capture and recovery have a part. A change that means to keep them may not change a line of
// the table below. One that means to record otherwise takes the hashes that the failed test names.
//
// SQLite and zstd decide on some of the bytes. Where they are other versions than the table's, the test only looks
// whether two runs agree.
#include <sqlite3.h>
#include <zstd.h>

#include <algorithm>
#include <filesystem>
#include <map>
#include <random>

#include "db/capture/journal_capture.h"
#include "db/capture/wal_capture.h"
#include "db/capture_vfs.h"
#include "db/random_application.h"
#include "faulty_file_system.h"
#include "node_fixture.h"

using namespace litefs;
using namespace litefs::test;

namespace {

constexpr const char* kSqliteVersion = "3.40.1";
constexpr const char* kZstdVersion = "1.5.4";
// Small enough that a database's size has no part in it.
constexpr uint64_t kSegmentBytes = 2u << 20;

struct Plot {
  const char* name;
  bool unseen = false;   // as where a mount passes the database's writes through
  bool wal = true;       // goes to WAL and back, too
  int steps = 0;         // of the application, in each of its lives
  uint64_t dies_at = 0;  // the operation of its first life at which it and the node die; 0: never
  const char* hash = "";
};

constexpr Plot kPlots[] = {
    {.name = "all modes", .steps = 400, .hash = "af098ee80d52ab26"},
    {.name = "all modes, passed through", .unseen = true, .steps = 400, .hash = "88eeffb5963c3cb0"},
    {.name = "rollback modes", .wal = false, .steps = 400, .hash = "e5158d2ccae366d3"},
    {.name = "rollback modes, passed through", .unseen = true, .wal = false, .steps = 400, .hash = "5003b298b3d869e5"},
    {.name = "an early death", .steps = 100, .dies_at = 150, .hash = "79e5406236e9a527"},
    {.name = "a death", .steps = 100, .dies_at = 1001, .hash = "d8820b33f062c002"},
    {.name = "a death, passed through",
     .unseen = true,
     .wal = false,
     .steps = 100,
     .dies_at = 1001,
     .hash = "5f2b8e8b510fbcfa"},
};

// Of two databases, by transactions over both.
constexpr const char* kGroupHash = "65e4593147a83e10";

class CountedRandom final : public Random {
 public:
  void fill(MutableByteView out) override {
    for (uint8_t& byte : out) byte = static_cast<uint8_t>(random_());
  }

 private:
  std::mt19937_64 random_{7};
};

class StillClock final : public Clock {
 public:
  int64_t monotonic_ns() override { return 1'000'000'000; }
  int64_t wall_ms() override { return 1'700'000'000'000; }
  int64_t boottime_ms() override { return 1'000; }
  std::string boot_id() override { return "golden"; }
};

// Salts, nonces and randomblob() are the same from here on.
void seed_sqlite(int seed) {
  REQUIRE(sqlite3_test_control(SQLITE_TESTCTRL_PRNG_SEED, seed, static_cast<sqlite3*>(nullptr)) == SQLITE_OK);
}

Bytes log_bytes(const std::string& directory) {
  std::vector<std::filesystem::path> segments;
  for (const auto& entry : std::filesystem::directory_iterator(directory)) segments.push_back(entry.path());
  std::sort(segments.begin(), segments.end());
  Bytes all;
  for (const std::filesystem::path& segment : segments) {
    const Bytes bytes = posix_file_system()->read_all(segment, 1u << 30).value();
    all.insert(all.end(), bytes.begin(), bytes.end());
  }
  return all;
}

void live(TestNode& node, const Plot& plot, uint64_t epoch, uint64_t dies_at) {
  std::shared_ptr<Database> db = node.start_primary("app.db", epoch);
  CaptureVfs vfs("golden");
  vfs.set_databases([&](const std::string& name) { return name == "app.db" ? db : nullptr; });
  vfs.set_unseen(plot.unseen);
  db->journal().set_writes_unseen(plot.unseen);
  vfs.plan({.kill_at = dies_at});
  RandomApplication app({.vfs = "golden", .path = node.file("app.db"), .seed = epoch, .wal = plot.wal});
  for (int i = 0; i < plot.steps && !vfs.dead(); ++i) {
    app.step();
    if (!vfs.dead()) REQUIRE((app.in_wal() ? db->wal().drain(true) : db->journal().capture_missed_end()).ok());
  }
  CHECK(vfs.dead() == (dies_at != 0));
  app.close();
}

// A fresh node to which the same happens in the same way.
struct Stage {
  Stage() { seed_sqlite(11); }

  TempDir dir;
  TestNode node{dir.path(), nullptr, NodeId{7}, false,
                Outside{.clock = std::make_unique<StillClock>(),
                        .random = std::make_unique<CountedRandom>(),
                        .segment_bytes = kSegmentBytes}};
};

std::string hash_text(const Bytes& bytes) {
  REQUIRE(bytes.size() > 10000);
  return hex16(page_hash(1, bytes).value);
}

std::string hash_of(const Plot& plot) {
  Stage stage;
  TestNode& node = stage.node;
  live(node, plot, 1, plot.dies_at);
  if (plot.dies_at != 0) {
    node.restart();
    live(node, plot, 2, 0);
  }
  return hash_text(log_bytes(stage.dir.path() + "/meta/app.db/log"));
}

std::string hash_of_group() {
  Stage stage;
  TestNode& node = stage.node;
  std::map<std::string, std::shared_ptr<Database>> dbs;
  for (const std::string name : {"a.db", "b.db"}) dbs[name] = node.start_primary(name, 1);
  CaptureVfs vfs("golden");
  vfs.set_databases([&](const std::string& name) { return dbs.count(name) ? dbs[name] : nullptr; });
  vfs.set_group([&](const std::string& name) { return node.store().capture_group(name); });
  sqlite3* db = nullptr;
  REQUIRE(sqlite3_open_v2(node.file("a.db").c_str(), &db, SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE, "golden") ==
          SQLITE_OK);
  // As Debian's SQLite has it by default, and others have not.
  std::string sql =
      "PRAGMA secure_delete=ON; ATTACH '" + node.file("b.db") + "' AS b; CREATE TABLE main.t(v); CREATE TABLE b.t(v);";
  for (int i = 0; i < 20; ++i) {
    sql += "BEGIN; INSERT INTO main.t VALUES(randomblob(900)); INSERT INTO b.t VALUES(randomblob(5000)); COMMIT;";
  }
  CHECK(sqlite3_exec(db, sql.c_str(), nullptr, nullptr, nullptr) == SQLITE_OK);
  sqlite3_close(db);
  Bytes both = log_bytes(stage.dir.path() + "/meta/a.db/log");
  const Bytes second = log_bytes(stage.dir.path() + "/meta/b.db/log");
  both.insert(both.end(), second.begin(), second.end());
  return hash_text(both);
}

bool has_tables_versions() {
  return std::string(sqlite3_libversion()) == kSqliteVersion && std::string(ZSTD_versionString()) == kZstdVersion;
}

}  // namespace

TEST_CASE("the change log's bytes are what they were") {
  for (const Plot& plot : kPlots) {
    INFO(std::string(plot.name));
    const std::string wanted = has_tables_versions() ? plot.hash : hash_of(plot);
    CHECK(hash_of(plot) == wanted);
  }
  const std::string wanted = has_tables_versions() ? kGroupHash : hash_of_group();
  CHECK(hash_of_group() == wanted);
}
