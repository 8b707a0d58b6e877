// The power fails at any moment, and the device has of each file what was synced, and any part of the rest. The node
// that starts then finds log and files the same, at a position that the last run had been at, so that replicas go on.
//
// LITEFS_TEST_SEED: of the lives. LITEFS_SIMULATED_CUTS: how many there are in each test.
#include "db/power_cut.h"

#include <set>

#include "db/apply/incoming_records.h"
#include "db/capture/capture_gate.h"
#include "db/capture_vfs.h"
#include "db/connection.h"
#include "db/lifecycle/removal.h"
#include "db/log_replay.h"
#include "db/page_copier.h"
#include "db/random_application.h"
#include "db/state/history.h"
#include "faulty_file_system.h"
#include "seed.h"
#include "share.h"

using namespace litefs;
using namespace litefs::test;

namespace {

uint64_t power_cuts() { return times_told("LITEFS_SIMULATED_CUTS", 300); }

struct Past {
  std::vector<Bytes> records;
  std::set<std::string> positions;
  std::set<uint64_t> checksums;
  Position last;
};

Past history_of(Database& db) {
  Past history;
  auto cursor = db.history().read_after(Position()).value();
  while (cursor->next().value()) {
    history.records.emplace_back(cursor->record().size_bytes());
    REQUIRE(cursor->record().read(0, history.records.back()).ok());
    history.last = cursor->info().position;
    history.positions.insert(position_text(history.last));
    history.checksums.insert(history.last.checksum.value);
  }
  return history;
}

// What a cut has left, and how many transactions the application had been promised.
struct Remains {
  std::string directory;
  int64_t committed = 0;
};

// A primary and its application, whose power may fail at any sync, and between transactions. The application has two
// connections, which may sync differently.
struct PrimaryLife {
  PrimaryLife(std::mt19937_64& random_in, const std::string& synchronous_in, const std::string& other_synchronous_in,
              const std::string& mode_in = "WAL")
      : random(random_in), synchronous(synchronous_in), other_synchronous(other_synchronous_in), mode(mode_in) {
    files.synced = [this](const std::string& path) { synced(path); };
    vfs.set_synced([this](const std::string& path) { synced(path); });
    node.run_later = [this](std::function<void()> job) { jobs.push_back(std::move(job)); };
    node.restart();
    db = node.start_primary("app.db", 1);
    vfs.set_databases([this](const std::string&) { return db; });
    make();
    REQUIRE(db->wal().drain(true).ok());
    for (const auto& entry : std::filesystem::recursive_directory_iterator(live)) device.synced(entry.path().string());
    began = true;
  }

  void make() {
    open();
    writer->run(
        "CREATE TABLE count(n); INSERT INTO count VALUES(0);"
        "CREATE TABLE t(id INTEGER PRIMARY KEY, a, b); CREATE INDEX i ON t(a)");
  }
  void open() {
    writer = std::make_unique<Connection>(node.file("app.db"), "primary");
    writer->run("PRAGMA wal_autocheckpoint=30; PRAGMA synchronous=" + synchronous + "; PRAGMA journal_mode=" + mode);
    other = std::make_unique<Connection>(node.file("app.db"), "primary");
    other->run("PRAGMA synchronous=" + other_synchronous + "; PRAGMA journal_mode=" + mode);
    reads = false;
  }

  // The node is started anew, and its first transaction has been in the log for a moment.
  void begin_epoch(uint64_t epoch) {
    began = false;
    other.reset();
    writer.reset();
    REQUIRE(db->lifecycle().stop().ok());
    db.reset();
    node.restart();
    db = node.start_primary("app.db", epoch);
    open();
    commit();
    REQUIRE(db->wal().drain(false).ok());
    run_jobs();
    began = true;
  }
  void run_jobs() {
    for (const std::function<void()>& job : std::exchange(jobs, {})) job();
    promised = std::max(promised, logged);
  }

  void step() {
    switch (random() % 14) {
      case 0: device.write_back(); break;
      case 1:
        if (mode != "WAL") break;  // it would keep the writer out
        other->run(reads ? "COMMIT" : "BEGIN; SELECT * FROM count");
        reads = !reads;
        break;
      case 2: run_jobs(); break;
      case 3: writer->run(random() % 2 ? "PRAGMA wal_checkpoint" : "PRAGMA wal_checkpoint(TRUNCATE)"); break;
      case 4:
        if (random() % 2) other.reset();
        writer.reset();
        other.reset();  // the last one, with a checkpoint
        if (random() % 2) cut();
        open();
        break;
      default: random() % 3 || reads ? commit() : commit_by(*other, other_synchronous);
    }
    if (random() % 2) REQUIRE(db->wal().poll().ok());
    if (random() % 3 == 0) cut();
  }
  void commit() { commit_by(*writer, synchronous); }
  void commit_by(Connection& connection, const std::string& its_synchronous) {
    const std::string id = std::to_string(random() % 50);
    const char* const changes[] = {"INSERT OR REPLACE INTO t VALUES(", "DELETE FROM t WHERE id IN ("};
    std::string sql = "BEGIN; UPDATE count SET n=n+1;";
    sql += random() % 3 ? changes[0] + id + ", random(), randomblob(" + std::to_string(random() % 9000) + "));"
                        : changes[1] + id + ");";
    connection.run(sql + "COMMIT");
    ++committed;
    if (its_synchronous != "FULL") return;
    // With all before it. SQLite does not sync the removal of a journal: then the log has it in a moment.
    (mode == "DELETE" ? logged : promised) = committed;
  }
  void synced(const std::string& path) {
    if (began && random() % 8 == 0) cut();
    device.synced(path);
  }
  void cut() {
    left.push_back({dir.file("left-" + std::to_string(left.size())), promised});
    device.cut(left.back().directory);
  }

  std::mt19937_64& random;
  const std::string synchronous, other_synchronous, mode;
  TempDir dir;
  const std::string live = dir.file("live");
  Device device{live, random};
  std::unique_ptr<FileSystem> real = posix_file_system();
  FaultyFileSystem files{*real};
  TestNode node{live, &files};
  std::shared_ptr<Database> db;
  CaptureVfs vfs{"primary"};
  std::vector<std::function<void()>> jobs;
  std::vector<Remains> left;
  int64_t committed = 0;
  int64_t promised = 0;  // of these, which a power cut may not take
  int64_t logged = 0;    // likewise, once the jobs have been run
  bool reads = false;
  bool began = false;
  std::unique_ptr<Connection> writer, other;
};

// Starts a node on what each cut has left.
void check_cuts(PrimaryLife& life, bool whole) {
  const Past history = history_of(*life.db);
  for (const Remains& remains : life.left) {
    CAPTURE(remains.directory);
    TestNode node(remains.directory);
    std::shared_ptr<Database> db = node.database("app.db");
    const Status started = db->sharing().start(Epoch{3});
    const std::string refusal = started.ok() ? "" : started.error().message();
    // Without syncs SQLite's file may lack pages, and the node must not go on with that.
    if (!whole && refusal.find("but the database was not deleted") != std::string::npos) continue;
    REQUIRE(refusal == "");
    CHECK_FALSE(std::filesystem::exists(remains.directory + "/meta/app.db/lost"));
    // In rollback modes the file may be ahead of its log.
    if (whole && life.mode == "WAL") CHECK(history.positions.contains(position_text(db->position())));
    LogReplay replay;
    REQUIRE(replay.follow(*db) == "");
    REQUIRE(replay.position() == db->position());
    REQUIRE(replay.difference_of_sums(*db) == "");
    const std::string path = node.file("app.db");
    if (whole) {
      CHECK(RandomApplication::count(path) >= remains.committed);  // checkpoints the WAL as it closes
    } else if (std::filesystem::exists(path + "-wal") && std::filesystem::file_size(path + "-wal") > 0) {
      continue;  // over a file that may not fit it
    }
    REQUIRE(replay.difference(path) == "");
  }
}

void live_and_check(const std::vector<std::string>& modes) {
  uint64_t told = 0;
  for (uint64_t life_number = 0; told < power_cuts(); ++life_number) {
    CAPTURE(test_seed());
    CAPTURE(life_number);
    std::mt19937_64 random(test_seed() * 1000 + life_number);
    const char* const kSynchronous[] = {"FULL", "FULL", "NORMAL", "OFF"};
    const std::string synchronous = kSynchronous[random() % 4];
    const std::string other_synchronous = kSynchronous[random() % 4];
    const std::string mode = modes[random() % modes.size()];
    CAPTURE(synchronous);
    CAPTURE(other_synchronous);
    CAPTURE(mode);
    PrimaryLife life(random, synchronous, other_synchronous, mode);
    for (int i = 0; i < 30; ++i) life.step();
    life.begin_epoch(2);
    for (int i = 0; i < 30; ++i) life.step();
    REQUIRE(life.db->wal().drain(true).ok());
    check_cuts(life, synchronous != "OFF" && other_synchronous != "OFF");  // else the file may have anything
    told += life.left.size();
  }
}

}  // namespace

TEST_CASE("a primary in WAL mode goes on from where its replicas are after a power cut") { live_and_check({"WAL"}); }

TEST_CASE("a primary in a rollback mode has file and log the same after a power cut") {
  live_and_check({"DELETE", "TRUNCATE", "PERSIST"});
}

namespace {

// A replica whose power may fail at any sync, and between the records that it applies. An application reads there, and
// checkpoints.
struct ReplicaLife {
  explicit ReplicaLife(std::mt19937_64& random_in) : random(random_in) {
    files.synced = [this](const std::string& path) { synced(path); };
    vfs.set_synced([this](const std::string& path) {
      // As the front ends do it.
      if (path.ends_with("-wal")) REQUIRE(db->gate().before_sync(FileKind::kWal).ok());
      synced(path);
      if (path.ends_with("-wal")) db->gate().synced(FileKind::kWal, Status());
    });
    node.restart();
    db = node.start_replica("app.db");
  }

  void apply(const std::vector<Bytes>& records) {
    for (size_t next = db->position().txid.value; next < records.size();) {
      const size_t end = std::min<size_t>(next + 1 + random() % 6, records.size());
      const auto at = [&](size_t i) { return records.begin() + static_cast<ptrdiff_t>(i); };
      const Status applied = db->records().apply({at(next), at(end)});
      INFO((applied.ok() ? "" : applied.error().message()));
      REQUIRE(applied.ok());
      next = end;
      look_around();
    }
  }
  // As a replica that was away for long.
  void load(const std::shared_ptr<Database>& source) {
    REQUIRE(db->snapshot().begin({.id = source->id(), .start = source->position(), .preserve_reason = {}}).ok());
    PageCopier copier(source);
    for (Pgno next = 1;;) {
      const Bytes piece = copier.read_from(&next, 50).value();
      if (piece.empty()) break;
      REQUIRE(db->snapshot().add_pages(piece).ok());
    }
    const Status loaded = db->snapshot().end(source->position());
    INFO((loaded.ok() ? "" : loaded.error().message()));
    REQUIRE(loaded.ok());
    look_around();
  }
  void look_around() {
    if (random() % 5 == 0) device.write_back();
    if (random() % 6 == 0) read();
    if (random() % 4 == 0) cut();
  }
  void read() {
    if (!reader) reader = std::make_unique<Connection>(node.file("app.db"), "replica");
    if (!reads && random() % 2) {
      reader->run("PRAGMA wal_checkpoint");
    } else {
      // The first record has no table yet.
      reader->run(reads ? "COMMIT" : "BEGIN; SELECT * FROM sqlite_master");
      reads = !reads;
    }
  }
  void synced(const std::string& path) {
    if (random() % 4 == 0) cut();
    device.synced(path);
  }
  void cut() {
    left.push_back(dir.file("left-" + std::to_string(left.size())));
    device.cut(left.back());
  }

  std::mt19937_64& random;
  TempDir dir;
  const std::string live_directory = dir.file("live");
  Device device{live_directory, random};
  std::unique_ptr<FileSystem> real = posix_file_system();
  FaultyFileSystem files{*real};
  TestNode node{live_directory, &files};
  std::shared_ptr<Database> db;
  CaptureVfs vfs{"replica"};
  std::vector<std::string> left;
  bool reads = false;
  std::unique_ptr<Connection> reader;
};

// Of the pages in a file that nobody uses.
Checksum checksum_of(const std::string& path) {
  RandomApplication::count(path);  // checkpoints the WAL as it closes
  Bytes all = posix_file_system()->read_all(path, 1u << 30).value();
  const size_t page_size = DatabaseHeader::parse(all).value().page_size;
  mask_local_bytes(all);
  Checksum sum;
  for (size_t at = 0; at < all.size(); at += page_size) {
    sum ^= page_hash(static_cast<Pgno>(at / page_size + 1), ByteView(all).subspan(at, page_size));
  }
  return sum;
}

void check_replica(const std::string& directory, const Past& history) {
  {
    TestNode node(directory, nullptr, NodeId{7}, false, {.clock = std::make_unique<JustBooted>()});
    std::shared_ptr<Database> db = node.start_replica("app.db");
    CHECK_FALSE(std::filesystem::exists(directory + "/meta/app.db/lost"));
    REQUIRE((db->position() == Position() || history.positions.contains(position_text(db->position()))));
    const Status applied = db->records().apply(history.records);
    INFO((applied.ok() ? "" : applied.error().message()));
    REQUIRE(applied.ok());
    REQUIRE(db->position() == history.last);
  }
  CHECK(checksum_of(directory + "/db/app.db") == history.last.checksum);
}

// Its primary has lost its data, and this is the last copy.
void check_successor(const std::string& directory, const Past& history) {
  // The first copy was on its way.
  const std::string path = directory + "/db/app.db";
  if (!std::filesystem::exists(path) || std::filesystem::file_size(path) == 0) return;
  Position position;
  {
    TestNode node(directory);
    position = node.start_primary("app.db", 2)->position();
  }
  if (position == Position()) return;
  CHECK(history.checksums.contains(position.checksum.value));
  CHECK(checksum_of(directory + "/db/app.db") == position.checksum);
}

}  // namespace

TEST_CASE("a replica goes on after a power cut, behind its primary or in its place") {
  uint64_t told = 0;
  for (uint64_t life_number = 0; told < power_cuts(); ++life_number) {
    CAPTURE(test_seed());
    CAPTURE(life_number);
    std::mt19937_64 random(test_seed() * 1000 + life_number);
    PrimaryLife primary(random, "NORMAL", "NORMAL");
    primary.began = false;
    ReplicaLife life(random);
    for (int part = 0; part < 4; ++part) {
      for (int i = 0; i < 40; ++i) primary.commit();
      REQUIRE(primary.db->wal().drain(true).ok());
      random() % 3 ? life.apply(history_of(*primary.db).records) : life.load(primary.db);
    }
    const Past history = history_of(*primary.db);
    for (const std::string& directory : life.left) {
      CAPTURE(directory);
      const bool succeeds = random() % 2;
      CAPTURE(succeeds);
      succeeds ? check_successor(directory, history) : check_replica(directory, history);
      ++told;
    }
  }
}

TEST_CASE("the file is noted as synced only where it was with all that is captured") {
  // Another connection commits at each step of a checkpoint, and then closes as the last, without a sync.
  bool ended = false;
  for (uint64_t step = 1; !ended; ++step) {
    CAPTURE(step);
    TempDir dir;
    TestNode node(dir.path());
    std::shared_ptr<Database> db = node.start_primary("app.db", 1);
    CaptureVfs vfs("noted");
    vfs.set_databases([&](const std::string&) { return db; });
    auto careful = std::make_unique<Connection>(node.file("app.db"), "noted");
    careful->run("PRAGMA synchronous=FULL; PRAGMA journal_mode=WAL; CREATE TABLE t(v); INSERT INTO t VALUES(0)");
    auto careless = std::make_unique<Connection>(node.file("app.db"), "noted");
    careless->run("PRAGMA synchronous=OFF; SELECT * FROM t");
    auto files = posix_file_system();
    const std::unique_ptr<File> file = files->open(node.file("app.db"), OpenMode::kReadOnly).value();
    auto content = [&] {
      Bytes all(file->info().value().size_bytes);
      REQUIRE(file->read_exactly(0, all).ok());
      return all;
    };
    Bytes synced;
    vfs.set_synced([&](const std::string& path) {
      if (path.ends_with("app.db")) synced = content();
    });
    uint64_t steps = 0;
    vfs.set_databases([&](const std::string&) {
      if (++steps == step) careless->run("UPDATE t SET v=1");
      return db;
    });
    careful->run("PRAGMA wal_checkpoint");
    ended = steps < step;
    vfs.set_databases([&](const std::string&) { return db; });
    careful.reset();
    careless.reset();
    const ControlState state = Control::open(*files, dir.file("meta/app.db/control")).value()->state();
    REQUIRE(state.clean_mtime_ns != 0);
    const bool is_synced = synced == content();
    CHECK((state.clean_unsynced || is_synced));
  }
}

TEST_CASE("a power cut does not turn the removal of a database against the next one of its name") {
  for (uint64_t round = 0; round < 20; ++round) {
    CAPTURE(test_seed());
    CAPTURE(round);
    std::mt19937_64 random(test_seed() * 1000 + round);
    PrimaryLife life(random, "FULL", "FULL");
    life.began = false;
    life.other.reset();
    life.writer.reset();
    REQUIRE(life.db->removal().drop().ok());
    life.device.synced(life.live + "/meta/app.db/control");  // the kernel writes it back just now
    const bool is_killed = random() % 2;
    CAPTURE(is_killed);
    if (is_killed) {
      life.db.reset();
      life.node.restart();
      life.db = life.node.start_primary("app.db", 2);  // goes on with the removal
    } else {
      std::filesystem::remove(life.node.file("app.db"));
      life.db->removal().removed();
    }
    life.make();
    for (int i = 0; i < 3; ++i) life.commit();
    life.cut();
    TestNode node(life.left.back().directory);
    std::shared_ptr<Database> db = node.start_primary("app.db", 3);
    CHECK(RandomApplication::count(node.file("app.db")) == 3);
  }
}
