// The primary changes while applications keep their connections: by hand, with the static lease.
#include <filesystem>
#include <map>

#include "roles/fixture.h"

using namespace litefs::test;

namespace {

constexpr const char* kCount = "SELECT count(*) FROM t";
constexpr const char* kInsert = "INSERT INTO t VALUES(randomblob(3000))";

void promote(Nodes& nodes, size_t node) {
  nodes.wait_for(node, "primary.connected", "1");
  nodes.insist(node, {"promote"});
  CHECK(nodes.status(node, "role") == "primary");
}

}  // namespace

TEST_SUITE_BEGIN("handoff");

TEST_CASE("connections stay open through a handoff and back, and write where their node is the primary") {
  for (const Door door : kDoors) {
    CAPTURE(door);
    Nodes nodes(2, door);
    nodes.cluster.set_fuse_settings({"replica-open: writable"});
    nodes.start_all();
    const std::vector<std::string> modes = {"wal", "delete", "truncate", "persist"};
    std::vector<Session> sessions[2];
    for (const std::string& mode : modes) {
      // Opened anew, so that the kernel caches those in rollback modes.
      nodes.write("PRAGMA journal_mode=" + mode + "; CREATE TABLE IF NOT EXISTS t(v)", mode);
      sessions[0].push_back(nodes.open(0, mode));
      sessions[0].back().sql("PRAGMA journal_mode=" + mode + "; " + kInsert);
      nodes.check_same(mode);
      sessions[1].push_back(nodes.open(1, mode));
    }
    for (size_t rows = 2; rows <= 4; ++rows) {
      const size_t primary = (rows + 1) % 2;
      promote(nodes, primary);
      for (size_t i = 0; i < modes.size(); ++i) {
        CAPTURE(modes[i]);
        Session& former = sessions[1 - primary][i];
        const int refusal = door == Door::kMount ? SQLITE_BUSY : SQLITE_READONLY;
        former.sql("PRAGMA busy_timeout=0");
        until("a refusal", [&] { return former.try_sql(kInsert).error == refusal; });
        sessions[primary][i].insist(kInsert);
        former.wait_for(kCount, std::to_string(rows));
      }
    }
    // So much that the former primary checkpoints, behind the kernel's cache.
    sessions[1][1].sql("UPDATE t SET v = zeroblob(5000000)");
    sessions[1][1].insist(kInsert);
    sessions[0][1].wait_for("SELECT sum(length(v)) FROM t", "20003000");
    for (const std::string& mode : modes) nodes.check_same(mode);
    CHECK_FALSE(nodes.has_lost(0));
    CHECK_FALSE(nodes.has_lost(1));
  }
}

TEST_CASE("a guarded replica grants BEGIN IMMEDIATE, refuses the write at once, and takes it when promoted") {
  Nodes nodes(2);
  nodes.cluster.set_fuse_settings({"replica-open: guarded"});
  nodes.start_all();
  nodes.write("PRAGMA journal_mode=WAL; CREATE TABLE IF NOT EXISTS t(v)");
  nodes.check_same();
  Session writer = nodes.open(0), pooled = nodes.open(1);
  pooled.sql("PRAGMA journal_mode=WAL; BEGIN IMMEDIATE; COMMIT; CREATE TABLE IF NOT EXISTS t(v)");
  CHECK(pooled.try_sql(kInsert).error == SQLITE_IOERR_WRITE);
  pooled.sql("BEGIN IMMEDIATE");
  writer.sql(kInsert);
  nodes.wait_for(0, "peers[0].databases[0].txid", nodes.cluster.position(0, "db").substr(0, 16));
  CHECK(pooled.value(kCount) == "0");
  pooled.sql("COMMIT");
  pooled.wait_for(kCount, "1");
  // Neither this nor a writer may begin the WAL anew under the node.
  pooled.sql("PRAGMA busy_timeout=0; PRAGMA wal_checkpoint(TRUNCATE)");
  CHECK(pooled.try_sql(kInsert).error != 0);
  writer.sql(kInsert);
  pooled.wait_for(kCount, "2");
  promote(nodes, 1);
  pooled.insist(kInsert);
  // Its WAL is passed through, and so it gets no lock.
  CHECK(writer.try_sql(std::string("PRAGMA busy_timeout=0; ") + kInsert).error == SQLITE_BUSY);
  writer.wait_for(kCount, "3");
  nodes.check_same();
}

TEST_CASE("a handoff that a transaction keeps waiting is taken back") {
  Nodes nodes(2);
  nodes.start_all();
  nodes.write("CREATE TABLE IF NOT EXISTS t(v)");
  nodes.write("CREATE TABLE IF NOT EXISTS t(v)", "other");
  nodes.check_same("other");
  Session writer = nodes.open(0);
  writer.sql(std::string("BEGIN; ") + kInsert);
  CHECK(nodes.litefs(0, {"handoff", "nobody"}).says("no replica 'nobody' is connected"));
  CHECK(nodes.litefs(1, {"handoff"}).says("this node is not the primary: hand off on 'node0'"));
  until("a refusal", [&] { return nodes.litefs(0, {"handoff", "node1"}).says("a transaction does not end, in 'db'"); });
  CHECK(nodes.status(0, "role") == "primary");
  writer.sql("COMMIT");
  nodes.open(0, "other").sql(kInsert);
  until("a handoff", [&] { return nodes.litefs(0, {"handoff"}).code == 0 || nodes.status(0, "role") == "replica"; });
  CHECK(nodes.primary() == 1);
  CHECK(nodes.open(1).value(kCount) == "1");
  until("the former primary to follow", [&] {
    return run_command({"/bin/sh", "-c", "cat \"$0/.role\" \"$0/.primary\" || true", nodes.cluster.node(0).mount()}) ==
           "replica\nnode1\n";
  });
  nodes.check_same("other");
}

TEST_CASE("a former primary shows what it had looked for in vain, and follows with databases that rest") {
  Nodes nodes(2);
  nodes.start_all();
  for (const std::string mode : {"wal", "delete", "persist"}) {
    nodes.write("PRAGMA journal_mode=" + mode + "; CREATE TABLE IF NOT EXISTS t(v)", mode);
  }
  nodes.cluster.restart(0);
  nodes.cluster.wait_for_equal();
  nodes.cluster.restart(1);
  const std::string later = nodes.cluster.node(0).path("later");
  run_command({"/bin/sh", "-c", "! test -e $0 && ! test -e $0-wal", later});
  promote(nodes, 1);
  for (const std::string name : {"wal", "delete", "persist", "later"}) {
    nodes.write(std::string("CREATE TABLE IF NOT EXISTS t(v); ") + kInsert, name);
    nodes.cluster.expect_primary(1);
    nodes.cluster.wait_for_equal();
    run_command({"/usr/bin/test", "-e", nodes.cluster.node(0).path(name)});
    nodes.cluster.check_same(name);
  }
  CHECK_FALSE(nodes.has_lost(0));
}

TEST_CASE("the journal of a writer that was killed is rolled back before its database follows") {
  Nodes nodes(2);
  nodes.start_all();
  nodes.write(std::string("CREATE TABLE IF NOT EXISTS t(v); ") + kInsert);
  Session writer = nodes.open(0);
  writer.sql("PRAGMA cache_size=10; BEGIN; UPDATE t SET v = randomblob(900000); INSERT INTO t SELECT v FROM t");
  writer.process().signal(SIGKILL);
  writer.process().join();
  promote(nodes, 1);
  nodes.open(1).sql(kInsert);
  nodes.check_same();
  CHECK(nodes.open(0).value("SELECT sum(length(v)) FROM t") == "6000");
}

TEST_CASE("a primary that starts behind its replica takes its transactions back before it writes") {
  for (const Door door : {Door::kMount, Door::kLinked}) {
    Nodes nodes(2, door);
    nodes.start_all();
    nodes.write("CREATE TABLE IF NOT EXISTS t(v)");
    nodes.check_same();
    nodes.stop(0);
    const std::string data = nodes.cluster.node(0).data(), earlier = nodes.cluster.scratch("earlier");
    run_command({"/bin/cp", "-a", data, earlier});
    nodes.start(0);
    nodes.write(kInsert);
    nodes.write("CREATE TABLE IF NOT EXISTS t(v)", "new");
    nodes.check_same();
    nodes.check_same("new");
    nodes.stop(0);
    std::filesystem::remove_all(data);
    std::filesystem::rename(earlier, data);
    nodes.start(0);
    nodes.write(kInsert);
    nodes.check_same();
    nodes.check_same("new");
    CHECK(nodes.open(0).value(kCount) == "2");
    CHECK_FALSE(nodes.has_lost(1));
  }
}

TEST_CASE("a promotion by force takes each database from the replica that has come furthest") {
  Nodes nodes(3);
  nodes.start_all();
  nodes.write("CREATE TABLE IF NOT EXISTS t(v)");
  nodes.check_same();
  const std::string known = nodes.cluster.node(1).data() + "/node";
  until("the replicas to know each other",
        [&] { return read_text_file(known).find(nodes.url(2)) != std::string::npos; });
  nodes.stop(1);
  nodes.write(kInsert);
  nodes.write("CREATE TABLE IF NOT EXISTS t(v); INSERT INTO t VALUES(randomblob(3000000))", "new");
  nodes.check_same();
  nodes.check_same("new");
  nodes.kill9(0);
  nodes.start(1);
  nodes.insist(1, {"promote", "--force"});
  CHECK(nodes.open(1).value(kCount) == "1");
  nodes.check_same("new");
  CHECK_FALSE(nodes.has_lost(2));
}

TEST_CASE("a replica feeds another, which takes the databases that match its filter") {
  Nodes nodes(4);
  nodes.configure_static(2, "  databases: [\"d*\"]\nreplication:\n  source: " + nodes.url(1));
  for (size_t node : {0, 1, 2}) nodes.start(node);
  nodes.write("CREATE TABLE IF NOT EXISTS t(v)", "other");
  nodes.write("CREATE TABLE IF NOT EXISTS t(v)");
  nodes.check_same();
  nodes.write("INSERT INTO t VALUES(randomblob(3000000))");
  nodes.check_same();
  CHECK(nodes.status(0, "peers[1]") == "");
  CHECK(nodes.status(1, "peers[0].hostname") == "node2");
  CHECK(nodes.status(2, "primary.hostname") == "node0");
  CHECK(nodes.litefs(2, {"promote", "--force"}).says("cannot be the primary"));
  for (size_t primary : {1, 0}) {
    promote(nodes, primary);
    nodes.write(kInsert);
    nodes.check_same();
  }
  CHECK(nodes.cluster.status(2).find("other") == nullptr);
  CHECK_FALSE(nodes.has_lost(2));
  nodes.configure_static(3, "replication:\n  source: " + nodes.url(2));
  nodes.start(3);
  nodes.wait_for(3, "primary.error", "has some databases only");
}

TEST_CASE("replicas that name each other as their source are refused") {
  Nodes nodes(3);
  for (size_t node : {1, 2}) nodes.configure_static(node, "replication:\n  source: " + nodes.url(3 - node));
  nodes.start_all();
  for (size_t node : {1, 2}) nodes.wait_for(node, "primary.error", "loop");
}

TEST_CASE("a connection whose database was still empty at a handoff loses no commit") {
  for (const Door door : kDoors) {
    CAPTURE(door);
    Nodes nodes(2, door);
    nodes.start_all();
    Session early = nodes.open(0, "empty");
    early.sql("SELECT * FROM sqlite_master");
    nodes.insist(1, {"promote"});
    nodes.insist(0, {"promote"});
    nodes.write("CREATE TABLE IF NOT EXISTS other(v)");
    const bool is_committed = early.try_sql("CREATE TABLE t(v)").error == 0;
    CHECK(nodes.open(0, "empty").value("SELECT count(*) FROM sqlite_master") == (is_committed ? "1" : "0"));
  }
}

TEST_CASE("connections of a diverged node go on where the schema is the same, however large it is") {
  Nodes nodes(2);
  nodes.start_all();
  std::string schema = "PRAGMA journal_mode=WAL; BEGIN; CREATE TABLE t(v);";
  for (size_t i = 0; i < 30; ++i)
    schema += "CREATE VIEW v" + std::to_string(i) + " AS SELECT '" + std::string(i * 400, 'x') + "';";
  // They differ in an overflow page alone.
  const std::string view = "CREATE VIEW w AS SELECT '" + std::string(9000, 'x') + "', ";
  Session same = nodes.open(0), other = nodes.open(0, "other");
  for (Session* session : {&same, &other}) session->sql(schema + "COMMIT");
  for (const char* name : {"db", "other"}) nodes.check_same(name);
  nodes.stop(1);
  same.sql(kInsert);
  other.sql(view + "1 AS n");
  nodes.freeze(0);
  nodes.start(1);
  nodes.insist(1, {"promote", "--force"});
  nodes.open(1, "other").sql(view + "2 AS n");
  nodes.thaw(0);
  for (const char* name : {"db", "other"}) nodes.check_same(name);
  CHECK(same.value(kCount) == "0");
  CHECK(other.try_sql("SELECT n FROM w").error != 0);
}

TEST_CASE("a connection whose schema change was lost does not take the cluster's next one for it") {
  Door door = Door::kMount;
  bool is_served = false;
  SUBCASE("mount") {}
  SUBCASE("linked") { door = Door::kLinked; }
  SUBCASE("client") { door = Door::kClient; }
  SUBCASE("serve") { is_served = true; }
  Nodes nodes(2, door);
  for (size_t node = 0; is_served && node < 2; ++node) nodes.cluster.node(node).use(Way::kServe);
  nodes.start_all();
  std::map<std::string, Session> sessions;
  for (const std::string mode : {"wal", "delete"}) {
    Session& session = sessions.emplace(mode, nodes.open(0, mode)).first->second;
    session.sql("PRAGMA busy_timeout=10000; PRAGMA journal_mode=" + mode + "; CREATE TABLE t(v)");
    nodes.check_same(mode);
  }
  nodes.stop(1);
  for (auto& [name, session] : sessions) session.sql("CREATE TABLE mine(v)");
  nodes.freeze(0);
  nodes.start(1);
  nodes.insist(1, {"promote", "--force"});
  nodes.thaw(0);
  for (auto& [name, session] : sessions) {
    nodes.check_same(name);
    // It gets the schema cookie and the root page of `mine`.
    nodes.write("CREATE TABLE IF NOT EXISTS theirs(v)", name);
    nodes.check_same(name);
  }
  promote(nodes, 0);
  for (auto& [name, session] : sessions) {
    nodes.write(kInsert, name);
    CHECK(session.try_sql("INSERT INTO mine VALUES(1)").error != 0);
    CHECK(nodes.open(0, name).value("SELECT count(*) FROM theirs") == "0");
    nodes.check_same(name);
  }
}

TEST_CASE("a connection in a rollback mode whose commit was lost does not keep its cached pages") {
  for (const Door door : kDoors) {
    CAPTURE(door);
    Nodes nodes(2, door);
    nodes.start_all();
    Session session = nodes.open(0);
    session.sql("PRAGMA busy_timeout=10000; PRAGMA journal_mode=DELETE; CREATE TABLE t(v)");
    nodes.check_same();
    nodes.stop(1);
    session.sql("INSERT INTO t VALUES('mine' || hex(zeroblob(3000)))");
    nodes.freeze(0);
    nodes.start(1);
    nodes.insist(1, {"promote", "--force"});
    nodes.thaw(0);
    nodes.check_same();
    // The TXID and the file's size are those of the lost commit.
    nodes.write("REPLACE INTO t(rowid, v) VALUES(1, 'next' || hex(zeroblob(3000)))");
    nodes.check_same();
    promote(nodes, 0);
    // Its close removes the WAL, which would make the connection drop its pages.
    nodes.write("REPLACE INTO t(rowid, v) VALUES(2, 'last')");
    CHECK(session.value("SELECT group_concat(substr(v, 1, 4)) FROM t") == "next,last");
  }
}

TEST_SUITE_END();
