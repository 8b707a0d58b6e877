// Writes without a rollback journal to a database that the mount passes through, where they are not seen and cannot be
// refused.
#include <signal.h>
#include <unistd.h>

#include "support/cpp/process.h"
#include "support/cpp/system_test.h"

using namespace litefs::test;

namespace {

constexpr const char* kSaid = "written without a rollback journal";

struct Pair {
  Pair() : cluster(cluster_options(2)) { start_pair(cluster); }
  // Of a database in WAL, so that its files are passed through; then in this mode.
  App open_unseen(const std::string& mode) {
    App app = cluster.open(0, "db");
    app.sql("INSERT INTO t(v) VALUES('in WAL')");
    CHECK(app.value("PRAGMA journal_mode=" + mode) == mode);
    return app;
  }
  // In EXCLUSIVE, which it keeps: nobody else gets at the database before it ends.
  App write_exclusively() {
    App app = open_unseen("off");
    CHECK(app.value("PRAGMA locking_mode=EXCLUSIVE") == "exclusive");
    for (int i = 0; i < 3; i++) app.sql("INSERT INTO t(v) VALUES(randomblob(5000))");
    return app;
  }
  // Nobody writes on the primary any more.
  void check_arrives(const std::string& count) {
    App reader = cluster.open(1, "db");
    Deadline deadline(wait_max());
    while (reader.value("SELECT count(*) FROM t") != count && !deadline.passed()) {
    }
    CHECK(reader.value("SELECT count(*) FROM t") == count);
    reader.close();
  }

  Cluster cluster;
};

}  // namespace

TEST_CASE("what is written without a journal to a database that is passed through arrives by itself") {
  Pair pair;
  std::string mode;
  SUBCASE("OFF") { mode = "off"; }
  SUBCASE("MEMORY") { mode = "memory"; }
  CAPTURE(mode);
  App app = pair.open_unseen(mode);
  app.sql("INSERT INTO t(v) SELECT randomblob(3000) FROM (VALUES(1),(2),(3))");
  pair.check_arrives("4");
  CHECK(pair.cluster.log_contains(0, kSaid));
  app.sql("UPDATE t SET v = 'changed' WHERE id = 2");
  app.sql("INSERT INTO t(v) VALUES('more')");
  pair.check_arrives("5");
  // With the journal again each transaction is its own.
  CHECK(app.value("PRAGMA journal_mode=delete") == "delete");
  app.sql("INSERT INTO t(v) VALUES('in DELETE')");
  pair.check_arrives("6");
  app.close();
  pair.cluster.check_same("db");
}

TEST_CASE("a database that is made without a journal arrives, too") {
  Pair pair;
  App app = pair.cluster.open(0, "made");
  CHECK(app.value("PRAGMA journal_mode=off") == "off");
  app.sql("CREATE TABLE t(id INTEGER PRIMARY KEY, v); INSERT INTO t(v) VALUES(randomblob(9000))");
  SUBCASE("while it is open") {}
  SUBCASE("and when it is closed at once") { app.close(); }
  const Deadline deadline(wait_max());
  while (!pair.cluster.log_contains(0, kSaid) && !deadline.passed()) {
  }
  CHECK(pair.cluster.log_contains(0, kSaid));
  if (app.process().running()) app.close();
  pair.cluster.check_same("made");
}

TEST_CASE("a database becomes smaller without a journal") {
  Pair pair;
  std::string mode;
  SUBCASE("OFF") { mode = "off"; }
  SUBCASE("MEMORY") { mode = "memory"; }
  CAPTURE(mode);
  App app = pair.cluster.open(0, "made");
  app.sql("CREATE TABLE t(id INTEGER PRIMARY KEY, v); INSERT INTO t(v) VALUES(randomblob(900000)), ('kept')");
  pair.cluster.reach(1, "made");
  CHECK(app.value("PRAGMA journal_mode=" + mode) == mode);
  app.sql("DELETE FROM t WHERE v <> 'kept'");
  app.sql("VACUUM");
  CHECK(std::stoi(app.value("PRAGMA page_count")) < 10);
  const Deadline deadline(wait_max());
  App reader = pair.cluster.open(1, "made");
  while (std::stoi(reader.value("PRAGMA page_count")) >= 10 && !deadline.passed()) usleep(1000);
  CHECK(std::stoi(reader.value("PRAGMA page_count")) < 10);
  reader.close();
  app.close();
  pair.cluster.check_same("made");
}

TEST_CASE("in EXCLUSIVE it arrives when the lock is given back") {
  Pair pair;
  App app = pair.write_exclusively();
  app.close();
  pair.check_arrives("4");
  pair.cluster.check_same("db");
}

TEST_CASE("a node that stops before it could capture it does so when it starts again") {
  Pair pair;
  App app = pair.write_exclusively();
  app.process().signal(SIGKILL);
  app.process().join();
  pair.cluster.stop(0);
  pair.cluster.start_primary();
  pair.check_arrives("4");
  pair.cluster.check_same("db");
}

// SQLite does not take such a journal for hot, and leaves it where it is.
TEST_CASE("a journal that its writer's death left unsynced protects nobody's writes") {
  for (int transactions : {0, 2}) {  // before; after them the mount passes the journal through
    CAPTURE(transactions);
    Pair pair;
    App maker = pair.cluster.open(0, "other");
    maker.sql("PRAGMA journal_mode=delete; CREATE TABLE t(id INTEGER PRIMARY KEY, v)");
    maker.close();
    // The maker's file was passed through, and so is the next one's if the node has not heard of that close yet.
    pair.cluster.stop(0);
    pair.cluster.start_primary();
    App killed = pair.cluster.open(0, "other");
    for (int i = 0; i < transactions; i++) killed.sql("INSERT INTO t(v) VALUES('kept')");
    killed.sql("BEGIN; INSERT INTO t(v) VALUES('lost')");
    killed.process().signal(SIGKILL);
    killed.process().join();
    App app = pair.cluster.open(0, "other");
    CHECK(app.value("PRAGMA journal_mode=memory") == "memory");
    CHECK(app.try_sql("INSERT INTO t(v) VALUES('unprotected')").error != 0);
    CHECK(pair.cluster.log_contains(0, kSaid));
    CHECK(app.value("PRAGMA journal_mode=delete") == "delete");
    app.sql("INSERT INTO t(v) VALUES('kept')");
    CHECK(app.value("SELECT count(*) FROM t") == std::to_string(transactions + 1));
    app.close();
    pair.cluster.check_same("other");
    CHECK_FALSE(pair.cluster.log_contains(0, "a journal was begun over"));
  }
}
