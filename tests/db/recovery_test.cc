// A node dies, and so do the starts after it, each at some step: at any change of a file, and behind any store into
// control or page sums. The start that is left to live finds log, page sums and file the same, and nothing is lost that
// was committed.
//
// LITEFS_TEST_SEED: of the lives. LITEFS_RECOVERIES: how many starts are killed in each test.
#include <filesystem>
#include <functional>
#include <iostream>
#include <random>

#include "db/apply/incoming_records.h"
#include "db/capture/wal_capture.h"
#include "db/capture_vfs.h"
#include "db/log_replay.h"
#include "db/random_application.h"
#include "db/state/history.h"
#include "faulty_file_system.h"
#include "node_fixture.h"
#include "seed.h"
#include "share.h"

using namespace litefs;
using namespace litefs::test;

namespace {

constexpr unsigned kSteps = kFaultChanges | kFaultStore;
constexpr FaultAction kDeaths[] = {FaultAction::kKillBefore, FaultAction::kKillHalf, FaultAction::kKillAfter};

uint64_t recoveries() { return times_told("LITEFS_RECOVERIES", 300); }

// Times of files tell whether they were left alone.
void copy_directory(const std::string& from, const std::string& to) {
  namespace fs = std::filesystem;
  fs::remove_all(to);
  fs::copy(from, to, fs::copy_options::recursive);
  for (const auto& entry : fs::recursive_directory_iterator(from)) {
    if (!entry.is_regular_file()) continue;
    fs::last_write_time(fs::path(to) / fs::relative(entry.path(), from), entry.last_write_time());
  }
}

// What a death has left, and what must be found there.
struct Remains {
  TempDir dir;
  std::string left() const { return dir.path() + "/left"; }  // as it was left
  std::string now() const { return dir.path() + "/now"; }
  int64_t committed = 0;
  int64_t in_doubt = 0;
  std::string story;
};

// An application that dies, with the node, at some operation of its own. Its commits are counted.
void live(Remains& remains, std::mt19937_64& random) {
  auto real = posix_file_system();
  std::filesystem::create_directories(remains.left());
  TestNode node(remains.left());
  std::shared_ptr<Database> db = node.start_primary("app.db", 1);
  CaptureVfs vfs("recovery");
  vfs.set_databases([&](const std::string&) { return db; });
  RandomApplication app(
      {.vfs = "recovery", .path = node.file("app.db"), .seed = random(), .page_sizes = random() % 4 == 0});
  vfs.plan({.kill_at = 50 + random() % 400, .after = random() % 2 == 0});
  for (int i = 0; i < 25 && !vfs.dead(); ++i) {
    app.step();
    if (random() % 4 == 0) (void)db->wal().drain(true).ok();
  }
  remains.story = app.in_wal() ? "WAL" : "rollback mode";
  vfs.die();
  app.close();
  remains.committed = app.committed();
  remains.in_doubt = app.in_doubt();
  vfs.set_databases(nullptr);
}

// A program that knows nothing of the node, while none runs.
void write_elsewhere(Remains& remains, std::mt19937_64& random) {
  remains.story += ", written while no node ran";
  const std::string path = remains.left() + "/db/app.db";
  const int64_t before = std::max<int64_t>(0, RandomApplication::count(path));
  CaptureVfs vfs("elsewhere");
  RandomApplication app({.vfs = "elsewhere", .path = path, .seed = random(), .page_sizes = random() % 4 == 0});
  if (random() % 2) vfs.plan({.kill_at = 20 + random() % 200});
  for (int i = 0; i < 6; ++i) app.step();
  if (random() % 2) vfs.die();
  app.close();
  remains.committed = before + app.committed();
  remains.in_doubt = app.in_doubt();
}

enum class Role { kPrimary, kReplica };

// How many steps there were, through the last one.
uint64_t start_and_die(const std::string& directory, Role role, const FaultPlan& plan) {
  auto real = posix_file_system();
  FaultyFileSystem files(*real);
  files.plan(plan);
  try {
    TestNode node(directory, &files);
    std::shared_ptr<Database> db = node.database("app.db");
    if (role == Role::kPrimary) {
      (void)db->sharing().start(Epoch{2}).ok();
    } else if (db->sharing().start(Epoch()).ok()) {
      (void)db->lifecycle().attach().ok();
    }
    return files.operations();
  } catch (const Killed&) {
    return files.operations() + 1;
  }
}

// Kills a start at about thirty of its steps, and half of the time the next one, too. `check` starts another one.
uint64_t start_and_die_everywhere(const Remains& remains, Role role, std::mt19937_64& random,
                                  const std::function<void()>& check) {
  copy_directory(remains.left(), remains.now());
  const uint64_t steps = start_and_die(remains.now(), role, {.kinds = kSteps});
  const uint64_t stride = 1 + steps / 30;
  uint64_t told = 0;
  for (uint64_t at = 1 + random() % stride; at <= steps + stride; at += stride) {
    const FaultAction action = kDeaths[random() % 3];
    CAPTURE(at);
    CAPTURE(steps);
    CAPTURE(static_cast<int>(action));
    copy_directory(remains.left(), remains.now());
    const uint64_t lived = start_and_die(remains.now(), role, {.at = at, .action = action, .kinds = kSteps});
    const uint64_t again = random() % 2 ? 1 + random() % (lived + 5) : 0;
    CAPTURE(again);
    if (again) start_and_die(remains.now(), role, {.at = again, .action = kDeaths[random() % 3], .kinds = kSteps});
    check();
    ++told;
  }
  return told;
}

void start_and_check(const Remains& remains) {
  TestNode node(remains.now());
  std::shared_ptr<Database> db = node.start_primary("app.db", 3);
  LogReplay replay;
  REQUIRE(replay.follow(*db) == "");
  REQUIRE(replay.position() == db->position());
  REQUIRE(replay.difference_of_sums(*db) == "");
  const std::string path = node.file("app.db");
  const int64_t count = std::max<int64_t>(0, RandomApplication::count(path));  // checkpoints a WAL as it closes
  REQUIRE(replay.difference(path) == "");
  CHECK(count >= remains.committed);
  CHECK(count <= remains.committed + remains.in_doubt);
}

}  // namespace

TEST_CASE("a primary whose starts die at any step finds log, page sums and file the same") {
  uint64_t told = 0;
  for (uint64_t life = 0; told < recoveries(); ++life) {
    std::mt19937_64 random(test_seed() * 1000 + life);
    Remains remains;
    live(remains, random);
    if (random() % 2) write_elsewhere(remains, random);
    const std::string control = remains.left() + "/meta/app.db/control";
    if (random() % 3 == 0) {
      put_on_another_boot(control);
      remains.story += ", another boot";
    }
    CAPTURE(test_seed());
    CAPTURE(life);
    CAPTURE(remains.story);
    told += start_and_die_everywhere(remains, Role::kPrimary, random, [&] { start_and_check(remains); });
  }
}

namespace {

struct PastRun {
  std::vector<Bytes> records;
  std::vector<Position> positions;  // after each
};

// Of a primary whose application does whatever comes.
PastRun history_of_a_life(std::mt19937_64& random) {
  TempDir dir;
  TestNode node(dir.path());
  std::shared_ptr<Database> db = node.start_primary("app.db", 1);
  CaptureVfs vfs("recovery");
  vfs.set_databases([&](const std::string&) { return db; });
  {
    RandomApplication app({.vfs = "recovery", .path = node.file("app.db"), .seed = random()});
    for (int i = 0; i < 40; ++i) {
      app.step();
      REQUIRE(db->wal().drain(true).ok());
    }
  }
  vfs.set_databases(nullptr);
  PastRun history;
  auto cursor = db->history().read_after(Position()).value();
  while (cursor->next().value()) {
    history.records.emplace_back(cursor->record().size_bytes());
    REQUIRE(cursor->record().read(0, history.records.back()).ok());
    history.positions.push_back(cursor->info().position);
  }
  return history;
}

// A replica that dies at some step of applying one of them, or some: half of the time one that replaces its file.
void apply_and_die(const std::string& directory, const std::vector<Bytes>& records, std::mt19937_64& random) {
  auto real = posix_file_system();
  std::filesystem::create_directories(directory);
  FaultyFileSystem files(*real);
  TestNode node(directory, &files);
  std::shared_ptr<Database> db = node.start_replica("app.db");
  std::vector<size_t> replacing;
  for (size_t i = 0; i < records.size(); ++i) {
    if (decode_record_header(records[i]).value().flags & RecordHeader::kCreate) replacing.push_back(i);
  }
  const size_t deadly = random() % 2 ? replacing[random() % replacing.size()] : random() % records.size();
  auto part = [&](size_t begin, size_t end) {
    return std::vector<Bytes>{records.begin() + static_cast<ptrdiff_t>(begin),
                              records.begin() + static_cast<ptrdiff_t>(std::min(end, records.size()))};
  };
  REQUIRE(db->records().apply(part(0, deadly)).ok());
  files.plan({.at = 1 + random() % 60, .action = kDeaths[random() % 3], .kinds = kSteps});
  try {
    (void)db->records().apply(part(deadly, deadly + 1 + random() % 4)).ok();
  } catch (const Killed&) {
  }
}

// In either role it goes on from where its primary was.
void start_and_apply(const Remains& remains, const PastRun& history, Role role) {
  LogReplay replay;
  const std::string path = remains.now() + "/db/app.db";
  {
    TestNode node(remains.now());
    std::shared_ptr<Database> db =
        role == Role::kPrimary ? node.start_primary("app.db", 3) : node.start_replica("app.db");
    CHECK_FALSE(std::filesystem::exists(remains.now() + "/meta/app.db/lost"));
    REQUIRE(replay.follow(*db) == "");
    REQUIRE(replay.position() == db->position());
    REQUIRE(replay.records() <= history.records.size());
    if (replay.records() > 0) REQUIRE(db->position() == history.positions[replay.records() - 1]);
    if (role == Role::kReplica) {
      const Status applied = db->records().apply(history.records);
      INFO((applied.ok() ? "" : applied.error().message()));
      REQUIRE(applied.ok());
      REQUIRE(replay.follow(*db) == "");
      REQUIRE(replay.records() == history.records.size());
    }
    REQUIRE(replay.difference_of_sums(*db) == "");
  }
  if (replay.records() == 0) return;
  RandomApplication::count(path);  // checkpoints the WAL as it closes
  REQUIRE(replay.difference(path) == "");
}

}  // namespace

TEST_CASE("a replica whose starts die at any step goes on from where its primary was") {
  uint64_t told = 0;
  for (uint64_t life = 0; told < recoveries(); ++life) {
    std::mt19937_64 random(test_seed() * 1000 + life);
    CAPTURE(test_seed());
    CAPTURE(life);
    const PastRun history = history_of_a_life(random);
    Remains remains;
    apply_and_die(remains.left(), history.records, random);
    const std::string control = remains.left() + "/meta/app.db/control";
    const bool other_boot = random() % 3 == 0;
    CAPTURE(other_boot);
    if (other_boot) put_on_another_boot(control);
    const Role dies = random() % 3 ? Role::kReplica : Role::kPrimary;
    const Role lives = random() % 3 ? Role::kReplica : Role::kPrimary;
    CAPTURE(static_cast<int>(dies));
    CAPTURE(static_cast<int>(lives));
    told += start_and_die_everywhere(remains, dies, random, [&] { start_and_apply(remains, history, lives); });
  }
}
