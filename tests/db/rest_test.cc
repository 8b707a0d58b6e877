// Databases that have given back what they held open.
#include <algorithm>
#include <filesystem>
#include <fstream>
#include <thread>

#include "db/capture/foreign_writes.h"
#include "db/capture/journal_capture.h"
#include "db/lifecycle/adoption.h"
#include "db/lifecycle/removal.h"
#include "faulty_file_system.h"
#include "resting_pair.h"
#include "share.h"

using namespace litefs;
using namespace litefs::test;

namespace {

class AheadClock final : public Clock {
 public:
  int64_t monotonic_ns() override { return real_->monotonic_ns() + ahead_ns; }
  int64_t wall_ms() override { return real_->wall_ms(); }
  int64_t boottime_ms() override { return real_->boottime_ms(); }
  std::string boot_id() override { return real_->boot_id(); }

  int64_t ahead_ns = 0;

 private:
  std::unique_ptr<Clock> real_ = system_clock();
};

}  // namespace

TEST_CASE("a database that nobody uses holds no file, and goes on where it was") {
  RestingPair pair;
  for (int round = 0; round < 3; ++round) {
    const Position position = pair.db->position();
    REQUIRE(pair.db->lifecycle().rest());
    REQUIRE(pair.copy->lifecycle().rest());
    CHECK(files_held(pair.a.path()) == 0);
    CHECK(files_held(pair.b.path()) == 0);
    // It can be asked, and its log read.
    CHECK(pair.db->position() == position);
    CHECK(pair.db->history().read_after(position).ok());
    CHECK(pair.db->is_resting());
    // A program writes the real file, past the mount.
    write_past_mount(pair.primary.file("app.db"), "INSERT INTO t VALUES(2);");
    REQUIRE(pair.db->lifecycle().wake().ok());
    CHECK_FALSE(pair.db->is_resting());
    CHECK(pair.db->position().txid.value == position.txid.value + 1);
    pair.replicate();
    CHECK_FALSE(pair.copy->is_resting());
  }
}

TEST_CASE("the file of a replica's database is whole by itself when it is quiet, and when it rests") {
  RestingPair pair;
  REQUIRE(pair.db->lifecycle().rest());
  write_past_mount(pair.primary.file("app.db"), "INSERT INTO t VALUES(2);");
  REQUIRE(pair.db->lifecycle().wake().ok());
  pair.replicate();
  const std::string copy = pair.b.file("copy.db");
  auto rows_in_copy = [&] {
    std::filesystem::copy_file(pair.replica.file("app.db"), copy, std::filesystem::copy_options::overwrite_existing);
    return Shell(copy).run("SELECT count(*) FROM t;");
  };
  CHECK(rows_in_copy() == "1");
  SUBCASE("quiet") {
    pair.copy->checkpoint_if_quiet();  // it has got something since the last call, of which there was none
    CHECK(rows_in_copy() == "1");
    pair.copy->checkpoint_if_quiet();
  }
  SUBCASE("resting") { REQUIRE(pair.copy->lifecycle().rest()); }
  CHECK(rows_in_copy() == "2");
}

TEST_CASE("a replica's database that got nothing since its last rest is not written by the next") {
  RestingPair pair;
  REQUIRE(pair.db->lifecycle().rest());
  write_past_mount(pair.primary.file("app.db"), "INSERT INTO t VALUES(2);");
  REQUIRE(pair.db->lifecycle().wake().ok());
  pair.replicate();
  REQUIRE(pair.copy->lifecycle().rest());
  const auto written = std::filesystem::last_write_time(pair.replica.file("app.db"));
  for (int round = 0; round < 3; ++round) {
    REQUIRE(pair.copy->lifecycle().wake().ok());
    REQUIRE(pair.copy->lifecycle().rest());
    CHECK(std::filesystem::last_write_time(pair.replica.file("app.db")) == written);
  }
}

TEST_CASE("a database in use does not rest") {
  RestingPair pair;
  pair.db->lifecycle().set_file_open(true);
  CHECK_FALSE(pair.db->lifecycle().rest());
  pair.db->lifecycle().set_file_open(false);
  // As an application leaves it that only reads.
  auto files = posix_file_system();
  REQUIRE(files->open(pair.primary.file("app.db-wal"), OpenMode::kCreate).ok());
  CHECK(pair.db->lifecycle().rest());
  CHECK(pair.db->lifecycle().wake().ok());
}

TEST_CASE("a database does not begin to rest once it has been opened") {
  RestingPair pair;
  std::atomic<bool> done = false;
  std::thread room([&] {
    while (!done) static_cast<void>(pair.db->lifecycle().rest());
  });
  bool rested = false;
  for (int i = 0; i < 2000 && !rested; ++i) {
    pair.db->lifecycle().set_file_open(true);
    rested = !pair.db->lifecycle().wake().ok();
    for (int looks = 0; looks < 20; ++looks) rested = rested || pair.db->is_resting();
    pair.db->lifecycle().set_file_open(false);
  }
  done = true;
  room.join();
  CHECK_FALSE(rested);
}

TEST_CASE("whoever opens a database while its rest ends waits for the end") {
  RestingPair pair;
  REQUIRE(pair.db->lifecycle().rest());
  write_past_mount(pair.primary.file("app.db"), "INSERT INTO t VALUES(2);");
  int told = 0;
  pair.primary.file_told = [&] {
    ++told;
    CHECK_FALSE(pair.db->lifecycle().is_awake());
  };
  REQUIRE(pair.db->lifecycle().wake().ok());
  CHECK(told > 0);
  CHECK(pair.db->lifecycle().is_awake());
}

TEST_CASE("what a killed program has left past the mount is recovered when the rest ends") {
  RestingPair pair;
  const TxId before = pair.db->position().txid;
  REQUIRE(pair.db->lifecycle().rest());
  {
    Shell writer(pair.primary.file("app.db"));
    CHECK(writer.run("INSERT INTO t VALUES(2);") == "");
    CHECK(writer.run("PRAGMA cache_size=2; BEGIN; UPDATE t SET v='torn';"
                     "CREATE TABLE big AS WITH c(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM c WHERE i < 200) "
                     "SELECT randomblob(2000) FROM c;") == "");
    writer.kill9();
  }
  auto files = posix_file_system();
  REQUIRE(journal_is_hot(*files, pair.primary.file("app.db-journal")).value());
  const Status woken = pair.db->lifecycle().wake();
  INFO((woken.ok() ? "" : woken.error().message()));
  REQUIRE(woken.ok());
  CHECK_FALSE(files->exists(pair.primary.file("app.db-journal")).value());
  CHECK(pair.db->position().txid.value == before.value + 1);
  pair.replicate();
  REQUIRE(pair.db->lifecycle().rest());
  CHECK(Shell(pair.primary.file("app.db")).run("SELECT group_concat(v) FROM t;") == "1,2");
}

TEST_CASE("a database rests beside the WAL that a killed program has left") {
  RestingPair pair;
  const auto wake = [&] {
    const Status woken = pair.db->lifecycle().wake();
    INFO((woken.ok() ? "" : woken.error().message()));
    REQUIRE(woken.ok());
    pair.replicate();
  };
  TxId before = pair.db->position().txid;
  const std::string wal = pair.primary.file("app.db-wal");
  for (int round = 0; round < 3; ++round) {
    CAPTURE(round);
    REQUIRE(pair.db->lifecycle().rest());
    {
      Shell writer(pair.primary.file("app.db"));
      CHECK(writer.run("PRAGMA journal_mode=WAL;") == "wal");
      CHECK(writer.run("INSERT INTO t VALUES(2); INSERT INTO t VALUES(3);") == "");
      if (round == 1) CHECK(writer.run("PRAGMA wal_checkpoint;") != "");
      if (round == 1) CHECK(writer.run("INSERT INTO t VALUES(4);") == "");
      writer.kill9();
    }
    REQUIRE(std::filesystem::file_size(wal) > 0);
    wake();
    CHECK(pair.db->position().txid > before);
    before = pair.db->position().txid;
    for (int again = 0; again < 2; ++again) {
      CHECK(pair.db->lifecycle().rest());
      CHECK(files_held(pair.a.path()) == 0);
      wake();
      CHECK(pair.db->position().txid == before);
    }
  }
  // Its checkpoint moves the frames into the file, and removes the WAL.
  REQUIRE(pair.db->lifecycle().rest());
  write_past_mount(pair.primary.file("app.db"), "INSERT INTO t VALUES(5);");
  REQUIRE_FALSE(std::filesystem::exists(wal));
  wake();
  CHECK(pair.db->position().txid.value == before.value + 1);
  REQUIRE(pair.db->lifecycle().rest());
  CHECK(Shell(pair.primary.file("app.db")).run("SELECT count(*) FROM t; PRAGMA integrity_check;") == "9\nok");
}

TEST_CASE("no connection takes a dead index for one in use while the node looks for writes past the WAL") {
  RestingPair pair;
  REQUIRE(pair.db->lifecycle().rest());
  const std::string file = pair.primary.file("app.db");
  {
    Shell writer(file);
    CHECK(writer.run("PRAGMA journal_mode=WAL; CREATE TABLE u(v); INSERT INTO u VALUES(2);") == "wal");
    writer.kill9();
  }
  REQUIRE(std::filesystem::exists(file + "-shm"));
  REQUIRE(pair.db->lifecycle().wake().ok());
  pair.db->journal().set_writes_unseen(true);
  auto files = posix_file_system();
  const Bytes text(100, 'x');
  REQUIRE(files->open(file, OpenMode::kReadWrite).value()->write_at(4096 + 200, text).ok());
  bool looked = false;
  pair.primary.in_capture = [&] {
    // As SQLite asks before it reads the index: a lock that is shared would say that others keep it up to date.
    auto locks = direct_lock_client(*files, pair.a.path() + "/locked-app.db").value();
    CHECK_FALSE(locks->try_lock(LockFile::kShm, kDmsByte, 1, LockKind::kShared).ok());
    looked = true;
  };
  CHECK(pair.db->foreign_writes().capture().value());
  CHECK(looked);
  pair.primary.in_capture = nullptr;
}

TEST_CASE("a rest goes on as long as a program uses the real file") {
  RestingPair pair;
  const Position position = pair.db->position();
  REQUIRE(pair.db->lifecycle().rest());
  REQUIRE(pair.copy->lifecycle().rest());
  {
    Shell writer(pair.primary.file("app.db")), reader(pair.replica.file("app.db"));
    CHECK(writer.run("BEGIN IMMEDIATE; INSERT INTO t VALUES(2);") == "");
    CHECK(reader.run("SELECT count(*) FROM t;") == "1");  // in WAL, where it keeps its lock
    for (Database* database : {pair.db.get(), pair.copy.get()}) {
      const Status woken = database->lifecycle().wake();
      REQUIRE_FALSE(woken.ok());
      CHECK(woken.error().code() == ErrorCode::kBusy);
      CHECK(database->is_resting());
    }
    CHECK(writer.run("COMMIT;") == "");
  }
  REQUIRE(pair.db->lifecycle().wake().ok());
  CHECK(pair.db->position().txid.value == position.txid.value + 1);
  pair.replicate();
}

TEST_CASE("a database that is empty can lose its file while it rests") {
  RestingPair pair;
  std::ofstream(pair.primary.file("empty.db")).flush();
  const std::shared_ptr<Database> empty = pair.primary.start_primary("empty.db", 1);
  REQUIRE(empty->lifecycle().rest());
  std::filesystem::remove(pair.primary.file("empty.db"));
  empty->removal().removed();
  CHECK(empty->lifecycle().wake().ok());
  CHECK_FALSE(empty->exists());
}

TEST_CASE("a deleted database does not come back from the file that is still to go") {
  for (const char* mode : {"WAL", "DELETE"}) {
    CAPTURE(mode);
    TempDir dir;
    TestNode node(dir.path(), nullptr, NodeId{1}, false, behind_a_mount());
    {
      Shell shell(node.file("app.db"));
      shell.run(std::string("PRAGMA journal_mode=") + mode + "; CREATE TABLE t(v); INSERT INTO t VALUES(1);");
    }
    auto db = node.start_primary("app.db", 1);
    db->journal().set_writes_unseen(true);
    db->lifecycle().set_file_open(true);
    REQUIRE(db->removal().drop().ok());
    const Position deleted = db->position();
    CHECK_FALSE(db->foreign_writes().capture().value());
    CHECK(db->position() == deleted);
    std::filesystem::remove(node.file("app.db"));
    db->removal().removed();
    CHECK_FALSE(db->foreign_writes().capture().value());
    CHECK(db->position() == deleted);
  }
}

TEST_CASE("a replica's files that were changed during the rest are compared with the primary's") {
  RestingPair pair;
  REQUIRE(pair.copy->lifecycle().rest());
  write_past_mount(pair.replica.file("app.db"), "INSERT INTO t VALUES('strange');");
  // Nobody may read them until then.
  const Status woken = pair.copy->lifecycle().wake();
  REQUIRE_FALSE(woken.ok());
  CHECK(woken.error().code() == ErrorCode::kBusy);
  CHECK_FALSE(pair.copy->is_resting());
  CHECK_FALSE(pair.copy->readable());
  CHECK(pair.copy->position() != pair.db->position());
  CHECK_FALSE(std::filesystem::is_empty(pair.copy->paths().lost()));
}

TEST_CASE("a start finds what rested, and lets it rest") {
  RestingPair pair;
  const Position position = pair.db->position();
  REQUIRE(pair.db->lifecycle().rest());
  REQUIRE(pair.copy->lifecycle().rest());
  pair.primary.restart();
  pair.replica.restart();
  pair.db = pair.primary.start_primary("app.db", 2);
  pair.copy = pair.replica.start_replica("app.db");
  CHECK(pair.db->is_resting());
  CHECK(pair.copy->is_resting());
  CHECK(pair.db->position() == position);
  CHECK(pair.copy->position() == position);
  write_past_mount(pair.primary.file("app.db"), "INSERT INTO t VALUES(3);");
  REQUIRE(pair.db->lifecycle().wake().ok());
  CHECK(pair.db->position().epoch == Epoch{2});
  pair.replicate();
}

TEST_CASE("the target of a renaming is guarded until the original takes its place, which does not stop it") {
  RestingPair pair;
  const std::string original = pair.primary.file("other.db"), target = pair.primary.file("app.db");
  write_past_mount(original, "CREATE TABLE other(v);");
  REQUIRE(pair.db->adoption().become_copy_of(original).ok());
  CHECK(posix_file_system()->open(target, OpenMode::kReadOnly).value()->is_locked(kPendingByte, 1).value());
  REQUIRE(pair.db->lifecycle().rest());
  REQUIRE(pair.db->lifecycle().wake().ok());
  std::filesystem::rename(original, target);
  pair.db->files().stop_if_replaced();
  pair.db->adoption().file_replaced();
  CHECK(pair.db->state() == DatabaseState::kReady);
  pair.replicate();
}

TEST_CASE("to trim a deleted database's log is no use of it, and a replica does not hold its file") {
  RestingPair pair;
  REQUIRE(pair.copy->lifecycle().rest());
  REQUIRE(pair.copy->lifecycle().wake().ok());
  REQUIRE(pair.db->removal().drop().ok());
  pair.replicate();
  CHECK(files_held(pair.replica.file("app.db")) == 0);
  pair.copy->lifecycle().take_used();
  REQUIRE(pair.copy->history().trim(0, {.max = 1, .held_max = 2}).ok());
  CHECK_FALSE(pair.copy->lifecycle().take_used());
}

TEST_CASE("a database that was stopped while it rested can be deleted") {
  RestingPair pair;
  REQUIRE(pair.db->lifecycle().rest());
  pair.db->stop_for(Error(ErrorCode::kIo, "damaged"));
  const Status deleted = pair.db->removal().drop_stopped();
  INFO((deleted.ok() ? "" : deleted.error().message()));
  REQUIRE(deleted.ok());
  CHECK_FALSE(pair.db->exists());
  pair.replicate();
  CHECK_FALSE(pair.copy->exists());
}

TEST_CASE("a start that finds too many files open is tried again, and holds none until then") {
  TempDir dir;
  const auto real = posix_file_system();
  FaultyFileSystem files(*real);
  TestNode node(dir.path(), &files, NodeId{1}, false, behind_a_mount());
  write_past_mount(node.file("app.db"), "CREATE TABLE t(v); INSERT INTO t VALUES(1);");
  const std::shared_ptr<Database> db = node.database("app.db");
  files.plan({.at = 1, .error = ErrorCode::kBusy, .stays = true});
  const Status failed = db->sharing().start(Epoch{1});
  REQUIRE_FALSE(failed.ok());
  db->lifecycle().wait_free(failed.error());
  CHECK(db->state() == DatabaseState::kFenced);
  CHECK(files_held(dir.path()) == 0);
  files.plan({});
  REQUIRE(db->sharing().start(Epoch{1}).ok());
  CHECK(db->state() == DatabaseState::kReady);
  CHECK(db->exists());
}

TEST_CASE("where many are open those stay for a while that were soon needed again, unless files are short") {
  TempDir dir;
  Outside outside = behind_a_mount();
  auto ahead = std::make_unique<AheadClock>();
  AheadClock& clock = *ahead;
  outside.clock = std::move(ahead);
  TestNode node(dir.path(), nullptr, NodeId{1}, false, std::move(outside));
  std::vector<std::shared_ptr<Database>> all;
  for (const char* name : {"a.db", "b.db", "c.db", "d.db"}) {
    write_past_mount(node.file(name), "CREATE TABLE t(v);");
    all.push_back(node.start_primary(name, 1));
  }
  const auto resting = [&] { return std::count_if(all.begin(), all.end(), [](auto& db) { return db->is_resting(); }); };
  OpenDatabases& open = node.store().open_databases();
  open.set_limits(0, all.size());
  for (int round = 0; round < 3; ++round) open.make_room(all.size());
  CHECK(resting() == 4);  // used once
  for (const std::shared_ptr<Database>& database : all) CHECK(database->lifecycle().wake().ok());
  open.set_limits(1, all.size());
  for (int round = 0; round < 3; ++round) open.make_room(all.size());
  CHECK(resting() == 0);
  clock.ahead_ns += OpenDatabases::kUnusedNs;
  CHECK(all[2]->lifecycle().wake().ok());
  for (int round = 0; round < 3; ++round) open.make_room(all.size());
  CHECK(resting() == 3);
  CHECK_FALSE(all[2]->is_resting());
  CHECK(all[0]->lifecycle().wake().ok());
  open.set_limits(1, 1);
  for (int round = 0; round < 3; ++round) open.make_room(all.size());
  CHECK(resting() == 3);
}
