// Databases are deleted in applications with a node of their own: by a call, and by unlink().
#include <signal.h>
#include <sqlite3.h>
#include <unistd.h>

#include <filesystem>
#include <random>
#include <thread>

#include "litefs/litefs.h"
#include "seed.h"
#include "system/support/sql.h"
#include "test.h"
#include "vfs/linked_node.h"

namespace litefs::test {
namespace {

namespace fs = std::filesystem;

constexpr const char* kFill = "CREATE TABLE t(v, w); INSERT INTO t VALUES('old', 1), (randomblob(20000), 2)";

bool lists(LinkedNode& node, const std::string& database) {
  for (const std::string& entry : node.command("databases")) {
    if (entry.rfind(database + " ", 0) == 0) return true;
  }
  return false;
}

void wait_until_gone(LinkedNode& node, const std::string& database) {
  for (Deadline deadline(wait_max()); lists(node, database); usleep(5000)) REQUIRE_FALSE(deadline.passed());
}

struct Pair {
  TempDir dir;
  LinkedPair nodes{dir.path()};

  std::string path(const std::string& node, const std::string& database) {
    return dir.file(node + "/data/db/" + database);
  }
  void make(const std::string& mode = "WAL") {
    nodes.primary().sql("w", "db", "PRAGMA journal_mode=" + mode + "; " + kFill);
    nodes.replica().wait("db", nodes.primary().position("db"));
    nodes.primary().command("close w");
    REQUIRE(lists(nodes.replica(), "db"));
  }
  // The name is free on every node, and takes another database.
  void check_gone(LinkedNode& writer) {
    wait_until_gone(nodes.replica(), "db");
    for (const char* node : {"primary", "replica"}) {
      for (const char* suffix : {"", "-wal", "-shm", "-journal"}) CHECK_FALSE(fs::exists(path(node, "db") + suffix));
    }
    writer.sql("w", "db", "CREATE TABLE other(x, y); INSERT INTO other VALUES('new', 1)");
    nodes.replica().wait("db", writer.position("db"));
    CHECK(nodes.replica().value("r", "db", "SELECT x FROM other") == "new");
    writer.command("close w");
    nodes.replica().command("close r");
    CHECK(nodes.replica().content("db") == writer.content("db"));
  }
};

}  // namespace

TEST_CASE("a deleted database is gone on every node, and its name is free") {
  for (const std::string mode : {"WAL", "DELETE", "PERSIST"}) {
    CAPTURE(mode);
    Pair pair;
    CHECK(pair.nodes.primary().command("delete db").at(0) == "0");
    pair.make(mode);
    CHECK(pair.nodes.primary().command("delete db").at(0) == "1");
    pair.check_gone(pair.nodes.primary());
    pair.nodes.primary().stop();
    pair.nodes.restart_primary();
    pair.nodes.check_same("db");
    pair.nodes.stop();
  }
}

TEST_CASE("a client deletes, too, and who has a database open is named") {
  Pair pair;
  pair.make();
  std::unique_ptr<LinkedNode> client = pair.nodes.client("primary", "client");
  const auto refusal_of = [](LinkedNode& node) {
    const App::Answer answer = node.try_command("delete db");
    CHECK(answer.error == LITEFS_BUSY);
    return answer.message;
  };
  const auto name_of = [](LinkedNode& node) { return "linked_app (pid " + std::to_string(node.process().pid()) + ")"; };
  for (LinkedNode* holder : {&pair.nodes.primary(), client.get()}) {
    holder->sql("c", "db", "SELECT count(*) FROM t");
    for (LinkedNode* node : {&pair.nodes.primary(), client.get()}) {
      CHECK(refusal_of(*node).find("'db' is open in " + name_of(*holder)) != std::string::npos);
    }
    holder->command("close c");
  }
  CHECK(client->command("delete db").at(0) == "1");
  pair.check_gone(*client);
  client->stop();
  pair.nodes.stop();
}

TEST_CASE("a replica deletes nothing, and names the primary") {
  Pair pair;
  pair.make();
  const App::Answer answer = pair.nodes.replica().try_command("delete db");
  CHECK(answer.error == LITEFS_READONLY);
  CHECK(answer.message.find("the primary is primary (http://") != std::string::npos);
  CHECK(lists(pair.nodes.replica(), "db"));
  pair.nodes.stop();
}

TEST_CASE("a file that an application unlinks while nobody has it open is a deletion") {
  for (const std::string mode : {"WAL", "DELETE"}) {
    CAPTURE(mode);
    Pair pair;
    pair.make(mode);
    SUBCASE("and the name stays free") {
      fs::remove(pair.path("primary", "db"));
      wait_until_gone(pair.nodes.replica(), "db");
    }
    SUBCASE("and the name is used again at once") {
      fs::remove(pair.path("primary", "db"));
      pair.nodes.primary().sql("w", "db", "CREATE TABLE next(x, y); INSERT INTO next VALUES(7, 1)");
      pair.nodes.check_same("db");
      CHECK(pair.nodes.replica().value("r", "db", "SELECT x FROM next") == "7");
      pair.nodes.replica().command("close r");
      pair.nodes.primary().command("close w");
      pair.nodes.primary().command("delete db");
    }
    SUBCASE("and another database is put in its place") {
      fs::remove(pair.path("primary", "db"));
      wait_until_gone(pair.nodes.replica(), "db");
      Sql(pair.dir.file("next")).exec("CREATE TABLE next(x, y); INSERT INTO next VALUES(1, 1), (randomblob(9000), 2)");
      fs::copy(pair.dir.file("next"), pair.path("primary", "db"));
      pair.nodes.primary().sql("w", "db", "PRAGMA journal_mode=" + mode + "; INSERT INTO next VALUES(3, 3)");
      pair.nodes.check_same("db");
      CHECK(pair.nodes.replica().value("r", "db", "SELECT count(*) FROM next") == "3");
      pair.nodes.replica().command("close r");
      pair.nodes.primary().command("close w");
      pair.nodes.primary().command("delete db");
    }
    SUBCASE("when the last who had it open closes it") {
      pair.nodes.primary().sql("c", "db", "SELECT count(*) FROM t");
      fs::remove(pair.path("primary", "db"));
      usleep(700'000);  // a slow machine looks later, and that is all
      CHECK(lists(pair.nodes.primary(), "db"));
      CHECK(pair.nodes.primary().value("c", "db", "SELECT count(*) FROM t") == "2");
      pair.nodes.primary().command("close c");
    }
    SUBCASE("also just before the node stops") {
      fs::remove(pair.path("primary", "db"));
      pair.nodes.primary().stop();
      pair.nodes.restart_primary();
    }
    pair.check_gone(pair.nodes.primary());
    pair.nodes.stop();
  }
}

namespace {

// `removed`: the database's file, or a directory above it. `stopped`: just before a stop. `restarts`: the node begins
// anew with what was left before the name is used again.
void replace_removed(const std::string& removed, bool stopped, bool restarts) {
  CAPTURE(removed);
  CAPTURE(stopped);
  CAPTURE(restarts);
  const std::string name = "tenants/17/db";
  Pair pair;
  // Its journal stays where the last connection leaves it.
  pair.nodes.primary().sql("w", name, std::string("PRAGMA journal_mode=PERSIST; ") + kFill);
  pair.nodes.replica().wait(name, pair.nodes.primary().position(name));
  pair.nodes.primary().command("close w");
  fs::remove_all(pair.path("primary", removed));
  if (stopped) pair.nodes.primary().stop();
  if (stopped) pair.nodes.restart_primary();
  wait_until_gone(pair.nodes.replica(), name);
  if (restarts) {
    pair.nodes.primary().stop();
    pair.nodes.restart_primary();
  }
  pair.nodes.primary().sql("w", name, "CREATE TABLE t(v, w); INSERT INTO t VALUES('new', 1)");
  const std::string written = pair.nodes.primary().position(name);
  pair.nodes.primary().kill9();
  pair.nodes.restart_primary();
  CHECK(pair.nodes.primary().value("w", name, "SELECT v FROM t") == "new");
  pair.nodes.replica().wait(name, written);
  CHECK(pair.nodes.replica().value("r", name, "SELECT v FROM t") == "new");
  pair.nodes.stop();
}

}  // namespace

TEST_CASE("a database in the place of a removed one outlives its process") {
  for (const std::string removed : {"tenants/17/db", "tenants/17", "tenants"}) {
    for (const bool stopped : {false, true}) {
      for (const bool restarts : {false, true}) replace_removed(removed, stopped, restarts);
    }
  }
}

TEST_CASE("a client's deletion is done, though the process that runs the node is killed meanwhile") {
  Pair pair;
  std::unique_ptr<LinkedNode> client = pair.nodes.client("primary", "client");
  for (int round = 0; round < 8; ++round) {
    CAPTURE(round);
    pair.make(round % 2 ? "WAL" : "DELETE");
    std::thread killer([&] {
      usleep(static_cast<useconds_t>(round * 6'000));
      kill(pair.nodes.primary().process().pid(), SIGKILL);
    });
    const App::Answer answer = client->try_command("delete db");
    killer.join();
    pair.nodes.primary().kill9();
    CHECK_MESSAGE(answer.error == 0, answer.message);
    CHECK_FALSE(lists(*client, "db"));
    CHECK_FALSE(fs::exists(pair.path("primary", "db")));
    wait_until_gone(pair.nodes.replica(), "db");
    // Which then runs the node, and is the one to be killed.
    pair.nodes.restart_primary();
    client->stop();
    client = pair.nodes.client("primary", "client");
  }
  client->stop();
  pair.nodes.stop();
}

TEST_CASE("a deletion whose process is killed has happened on every node, or on none") {
  std::mt19937_64 random(test_seed());
  Pair pair;
  pair.make();
  const auto began = std::chrono::steady_clock::now();
  pair.nodes.primary().command("delete db");
  const std::chrono::microseconds takes =
      std::chrono::duration_cast<std::chrono::microseconds>(std::chrono::steady_clock::now() - began);
  int deleted = 0;
  for (int round = 0; round < 12; ++round) {
    CAPTURE(round);
    if (!lists(pair.nodes.primary(), "db")) pair.make(round % 2 ? "WAL" : "DELETE");
    pair.nodes.primary().process().write_line("delete db");
    usleep(static_cast<useconds_t>(random() % static_cast<uint64_t>(2 * takes.count())));
    pair.nodes.primary().kill9();
    pair.nodes.restart_primary();
    if (lists(pair.nodes.primary(), "db")) {
      pair.nodes.check_same("db");
      CHECK(pair.nodes.primary().value("c", "db", "SELECT v FROM t WHERE w = 1") == "old");
      pair.nodes.primary().command("close c");
    } else {
      ++deleted;
      wait_until_gone(pair.nodes.replica(), "db");
      CHECK_FALSE(fs::exists(pair.path("primary", "db")));
    }
  }
  MESSAGE(deleted << " of 12 deletions had happened");
  pair.nodes.stop();
}

}  // namespace litefs::test
