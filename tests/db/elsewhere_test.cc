// Transactions over databases of a node and one elsewhere, in rollback modes, with deaths at every step.
//
// LITEFS_DEATHS: at how many of the steps of each kind of story (default 150).
#include <cstdlib>
#include <filesystem>
#include <map>

#include "db/capture_vfs.h"
#include "db/log_replay.h"
#include "db/random_application.h"
#include "db/state/history.h"
#include "faulty_file_system.h"
#include "node_fixture.h"
#include "share.h"

using namespace litefs;
using namespace litefs::test;

namespace {

constexpr int kTransactions = 2;

struct Options {
  bool main_is_here = false;
  std::vector<std::string> here = {"a.db"};
  std::string mode = "DELETE";
};

struct ElsewhereStory {
  explicit ElsewhereStory(const Options& what) : options(what), faulty(*real), node(dir.path() + "/node", &faulty) {
    for (const std::string& name : options.here) dbs[name] = node.start_primary(name, 1);
    vfs.set_databases([this](const std::string& name) { return dbs.count(name) ? dbs[name] : nullptr; });
    vfs.set_group([this](const std::string& name) { return node.store().capture_group(name); });
  }

  // All the databases' paths, the connection's main one first.
  std::vector<std::string> paths() const {
    std::vector<std::string> all;
    for (const std::string& name : options.here) all.push_back(node.file(name));
    all.insert(options.main_is_here ? all.end() : all.begin(), elsewhere);
    return all;
  }

  // Adds one to the count in each of them, in each transaction; answers how many were reported committed.
  int run() {
    const std::vector<std::string> all = paths();
    sqlite3* db = nullptr;
    sqlite3_open_v2(all[0].c_str(), &db, SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE, "elsewhere");
    auto exec = [&](const std::string& sql) {
      return sqlite3_exec(db, sql.c_str(), nullptr, nullptr, nullptr) == SQLITE_OK;
    };
    std::string change = "BEGIN; ";
    bool made = true;
    for (size_t i = 0; i < all.size(); ++i) {
      const std::string name = i == 0 ? "main" : "d" + std::to_string(i);
      if (i > 0) made = made && exec("ATTACH '" + all[i] + "' AS " + name);
      made = made && exec("PRAGMA " + name + ".journal_mode=" + options.mode + "; PRAGMA " + name + ".cache_size=5") &&
             exec("CREATE TABLE " + name + ".count(n, v); INSERT INTO " + name + ".count VALUES(0, 0)");
      change += "UPDATE " + name + ".count SET n = n + 1, v = randomblob(19000); ";
    }
    int committed = 0;
    for (int i = 0; made && i < kTransactions && !vfs.dead(); ++i) {
      if (exec(change + "COMMIT")) ++committed;
      if (!sqlite3_get_autocommit(db)) exec("ROLLBACK");
    }
    sqlite3_close(db);
    return committed;
  }

  const Options options;
  std::unique_ptr<FileSystem> real = posix_file_system();
  TempDir dir;
  const std::string elsewhere = dir.path() + "/elsewhere.db";
  FaultyFileSystem faulty;
  TestNode node;
  std::map<std::string, std::shared_ptr<Database>> dbs;
  CaptureVfs vfs{"elsewhere"};
};

// What a death has left, after a start of the node, which may come before or after the next application elsewhere.
struct Outcome {
  std::vector<int64_t> here;
  int64_t elsewhere = 0;
};

Outcome recover(ElsewhereStory& story, bool node_first, bool of_machine) {
  story.vfs.die();
  story.vfs.set_databases(nullptr);
  story.vfs.set_group(nullptr);
  story.dbs.clear();
  Outcome outcome;
  auto count = [](const std::string& path) { return std::max<int64_t>(0, RandomApplication::count(path)); };
  if (!node_first) outcome.elsewhere = count(story.elsewhere);
  for (const std::string& name : story.options.here) {
    const std::string control = story.node.directory() + "/meta/" + name + "/control";
    if (of_machine && std::filesystem::exists(control)) put_on_another_boot(control);
  }
  TestNode node(story.node.directory(), story.real.get());
  for (const std::string& name : story.options.here) {
    CAPTURE(name);
    std::shared_ptr<Database> db = node.start_primary(name, 3);
    LogReplay replay;
    REQUIRE(replay.follow(*db) == "");
    if (std::filesystem::exists(node.file(name))) REQUIRE(replay.difference(node.file(name)) == "");
    outcome.here.push_back(count(node.file(name)));
  }
  if (node_first) outcome.elsewhere = count(story.elsewhere);
  return outcome;
}

enum class Dies { kAll, kMount };

// Each step at which one may die: of the application's, or of the node's own.
void die_everywhere(const Options& options, Dies who) {
  uint64_t steps_of_application = 0, steps_of_node = 0;
  {
    ElsewhereStory story(options);
    story.faulty.plan({});
    story.vfs.plan({});
    REQUIRE(story.run() == kTransactions);
    CHECK(story.vfs.take_refusal() == "");
    steps_of_application = story.vfs.operations();
    steps_of_node = story.faulty.operations();
    for (const std::string& name : options.here) {
      LogReplay replay;
      REQUIRE(replay.follow(*story.dbs[name]) == "");
      CHECK(replay.difference(story.node.file(name)) == "");
    }
  }
  int doubtful = 0;
  const uint64_t most = times_told("LITEFS_DEATHS", 150);
  for (bool of_node : {false, true}) {
    const uint64_t steps = of_node ? steps_of_node : steps_of_application;
    const uint64_t stride = std::max<uint64_t>(1, steps / most);
    for (uint64_t n = 1; n <= steps; n += stride) {
      for (bool after : {false, true}) {
        CAPTURE(of_node);
        CAPTURE(n);
        CAPTURE(after);
        ElsewhereStory story(options);
        CaptureVfsPlan plan;
        if (who == Dies::kMount) plan.mount = story.node.directory();
        if (of_node) {
          story.faulty.plan({.at = n, .action = after ? FaultAction::kKillAfter : FaultAction::kKillHalf});
        } else {
          plan.kill_at = n;
          plan.after = after;
        }
        story.vfs.plan(plan);
        const int committed = story.run();
        // An application that comes while the mount is dead or missing finds no super-journal there.
        const Outcome outcome = recover(story, n % 2 == 0 || options.main_is_here, who == Dies::kAll && n / 2 % 2 == 0);
        CAPTURE(committed);
        CAPTURE(outcome.elsewhere);
        CHECK(outcome.elsewhere >= committed);
        CHECK(outcome.elsewhere <= committed + 1);
        for (int64_t here : outcome.here) {
          CHECK(here >= committed);
          CHECK(here <= committed + 1);
          if (who == Dies::kAll) CHECK(here == outcome.elsewhere);
          if (here != outcome.elsewhere) ++doubtful;
        }
      }
    }
  }
  // The step between the last note of a transaction and its answer: one of the node's, and before or after the sync.
  if (options.here.size() == 1 && !options.main_is_here) CHECK(doubtful <= 3 * kTransactions);
}

uint64_t last_group(Database& database) {
  std::unique_ptr<LogCursor> cursor =
      database.history().read_after(database.history().oldest().value().value()).value();
  uint64_t group = 0;
  while (cursor->next().value()) group = RecordReader::open(cursor->record()).value().header().group;
  return group;
}

}  // namespace

TEST_CASE("a transaction over two databases here and a main one elsewhere is one in the log") {
  ElsewhereStory story({.here = {"a.db", "b.db"}});
  story.faulty.plan({});
  story.vfs.plan({});
  REQUIRE(story.run() == kTransactions);
  CHECK(last_group(*story.dbs["a.db"]) != 0);
  CHECK(last_group(*story.dbs["a.db"]) == last_group(*story.dbs["b.db"]));
}

TEST_CASE("a transaction over a database here and a main one elsewhere is in both or in none after any death") {
  for (const std::string mode : {"DELETE", "TRUNCATE", "PERSIST"}) {
    CAPTURE(mode);
    die_everywhere({.mode = mode}, Dies::kAll);
  }
}

TEST_CASE("and where only the mount dies, in both but for one step") { die_everywhere({}, Dies::kMount); }

TEST_CASE("a transaction over two databases here and a main one elsewhere is in all or in none after any death") {
  die_everywhere({.here = {"a.db", "b.db"}}, Dies::kAll);
}

TEST_CASE("and where only the mount dies, nothing reported committed is missing in any") {
  die_everywhere({.here = {"a.db", "b.db"}}, Dies::kMount);
}

TEST_CASE("a transaction over a main database here and one elsewhere is in both or in none after any death") {
  die_everywhere({.main_is_here = true}, Dies::kAll);
}

TEST_CASE("and where only the mount dies, nothing reported committed is missing in either") {
  die_everywhere({.main_is_here = true}, Dies::kMount);
}
