// Commits that wait for replicas: in each front end and journal mode, and when the replicas do not answer.
#include "roles/fixture.h"

using namespace litefs::test;

namespace {

constexpr const char* kRows = "SELECT count(*) FROM t";
constexpr const char* kOneMore = "INSERT INTO t VALUES(randomblob(3000))";
const std::vector<std::string> kModes = {"wal", "delete", "truncate", "persist"};

// Each database is named as its journal mode. They are made before commits wait, as a short timeout could refuse that.
void start_with(Nodes& nodes, const std::string& durability) {
  nodes.start_all();
  for (const std::string& mode : kModes) {
    nodes.write("PRAGMA journal_mode=" + mode + "; CREATE TABLE IF NOT EXISTS t(v)", mode);
  }
  for (const std::string& mode : kModes) nodes.check_same(mode);
  for (size_t node = 0; node < nodes.cluster.size(); ++node) nodes.stop(node);
  nodes.configure_all_static("durability: {" + durability + "}");
  nodes.start_all();
  nodes.wait_for(0, "peers[" + std::to_string(nodes.cluster.size() - 2) + "].hostname", "node");
}

Session writer_of(Nodes& nodes, const std::string& mode) {
  Session writer = nodes.open(0, mode);
  writer.sql("PRAGMA journal_mode=" + mode + "; PRAGMA synchronous=NORMAL");
  return writer;
}

// Of the database "wal", the last by its name.
std::string acknowledged(Nodes& nodes, const std::string& hostname) {
  const std::string peer = nodes.status(0, "peers[0].hostname") == hostname ? "peers[0]" : "peers[1]";
  return nodes.status(0, peer + ".databases[3].txid");
}

// Answers the error of a commit that has been sent to node 1, which stands still from then on.
int fail_in_doubt(Nodes& nodes, Session& writer) {
  const std::string unknown = nodes.status(0, "lease.unknown_outcomes");
  int error = 0;
  until("a commit to be sent", [&] {
    nodes.thaw(1);
    nodes.wait_for(0, "peers[0].hostname", "node1");
    nodes.freeze(1);
    error = writer.try_sql(kOneMore).error;
    return error == 0 || nodes.status(0, "lease.unknown_outcomes") != unknown;
  });
  return error;
}

// Returns when a commit of the first row of "wal" is logged, and waits for node 1, which stands still.
void begin_waiting(Nodes& nodes, Session& writer) {
  until("a commit to be logged", [&] {
    const std::string before = nodes.status(0, "databases[3].log_bytes");
    const auto is_logged = [&] { return nodes.status(0, "databases[3].log_bytes") != before; };
    nodes.freeze(1);
    writer.send("REPLACE INTO t(rowid, v) VALUES(1, random())");
    // If the primary has given the replica up by now, it logs nothing.
    until("the commit to wait", [&] { return is_logged() || nodes.status(0, "peers[0]").empty(); });
    if (is_logged()) return true;
    nodes.thaw(1);
    writer.answer();
    return false;
  });
}

}  // namespace

TEST_SUITE_BEGIN("durability");

TEST_CASE("what has been acknowledged is on the replica when the primary dies") {
  for (const Door door : kDoors) {
    CAPTURE(door);
    Nodes nodes(2, door);
    start_with(nodes, std::string("replicas: 1, timeout: 1h, durable: ") + (door == Door::kLinked ? "false" : "true"));
    for (const std::string& mode : kModes) {
      CAPTURE(mode);
      Session writer = writer_of(nodes, mode);
      for (int i = 0; i < 5; ++i) writer.sql(kOneMore);
      // Spilled pages are written twice, and SQLite writes the checksums behind the commit frame.
      writer.sql(
          "PRAGMA cache_size=10; BEGIN; UPDATE t SET v = randomblob(300000); UPDATE t SET v = randomblob(300000); "
          "COMMIT");
      writer.sql("BEGIN; DELETE FROM t; ROLLBACK; UPDATE t SET v = 1; VACUUM; PRAGMA wal_checkpoint(TRUNCATE)");
      writer.sql(kOneMore);
      writer.close();
      Session alone = nodes.open(0, mode);
      alone.sql(std::string("PRAGMA locking_mode=EXCLUSIVE; ") + kOneMore + "; " + kOneMore);
      alone.close();
    }
    Session both = nodes.open(0, "delete");
    both.sql("ATTACH '" + (door == Door::kMount ? nodes.cluster.node(0).path("persist") : "persist") + "' AS p");
    both.sql("BEGIN; UPDATE main.t SET v = 2; UPDATE p.t SET v = 2; COMMIT");
    if (door == Door::kClient) both.close();
    nodes.kill9(0);
    CHECK_FALSE(nodes.cluster.log_contains(0, "comparing all pages"));
    nodes.insist(1, {"promote", "--force"});
    for (const std::string& mode : kModes) CHECK(nodes.open(1, mode).value(kRows) == "8");
    for (const char* name : {"delete", "persist"}) CHECK(nodes.open(1, name).value("SELECT sum(v) FROM t") == "16");
  }
}

TEST_CASE("nobody reads a commit while it waits, not on a replica that has it either") {
  for (const Door door : {Door::kMount, Door::kClient}) {
    CAPTURE(door);
    Nodes nodes(3, door);
    start_with(nodes, "replicas: 2, timeout: 1h");
    Session writer = writer_of(nodes, "wal"), here = nodes.open(0, "wal"), there = nodes.open(1, "wal");
    writer.sql(kOneMore);
    here.wait_for(kRows, "1");
    there.wait_for(kRows, "1");
    const std::string before = acknowledged(nodes, "node1");
    nodes.freeze(2);
    writer.send(kOneMore);
    // Where the primary has given the other one up by now, it sends nothing.
    until("one replica to have it",
          [&] { return acknowledged(nodes, "node1") != before || nodes.status(0, "peers[1]").empty(); });
    CHECK(here.value(kRows) == "1");
    CHECK(there.value(kRows) == "1");
    nodes.thaw(2);
    CHECK(writer.answer().error == 0);
    CHECK(here.value(kRows) == "2");
    there.wait_for(kRows, "2");
  }
}

TEST_CASE("a commit that is refused before it is sent never comes about") {
  for (const Door door : kDoors) {
    CAPTURE(door);
    Nodes nodes(2, door);
    start_with(nodes, "replicas: 1, timeout: 10ms");
    nodes.stop(1);
    until("the replica to be gone", [&] { return nodes.status(0, "peers[0]").empty(); });
    for (const std::string& mode : kModes) {
      CAPTURE(mode);
      Session writer = writer_of(nodes, mode);
      const int error = writer.try_sql(kOneMore).error;
      CHECK((error & 0xff) == SQLITE_IOERR);
      CHECK(error != SQLITE_IOERR_FSYNC);
      CHECK(writer.value(kRows) == "0");
    }
    CHECK(nodes.status(0, "lease.unknown_outcomes") == "0");
    // The next start recovers what the WAL has.
    nodes.kill9(0);
    nodes.start_all();
    for (const std::string& mode : kModes) {
      nodes.check_same(mode);
      CHECK(nodes.open(0, mode).value(kRows) == "0");
    }
  }
}

TEST_CASE("a commit that times out fails, is not shown, and comes about when the replica has it") {
  for (const Door door : kDoors) {
    CAPTURE(door);
    Nodes nodes(2, door);
    start_with(nodes, "replicas: 1, timeout: 10ms");
    for (const std::string& mode : kModes) {
      CAPTURE(mode);
      Session writer = writer_of(nodes, mode);
      const int error = fail_in_doubt(nodes, writer);
      CHECK((door == Door::kMount ? (error & 0xff) == SQLITE_IOERR : error == SQLITE_IOERR_FSYNC));
      nodes.wait_for(0, "databases", "whose outcome is unknown");
      CHECK(writer.value(kRows) == "0");
      CHECK(writer.try_sql(std::string("PRAGMA busy_timeout=0; ") + kOneMore).error != 0);
      nodes.thaw(1);
      writer.wait_for(kRows, "1");
      writer.insist("UPDATE t SET v = 7 WHERE v IS NOT 7");
      nodes.check_same(mode);
    }
    CHECK_FALSE(nodes.has_lost(1));
  }
}

TEST_CASE("a commit in doubt that the next primary does not have is dropped, and connections go on") {
  Nodes nodes(2);
  start_with(nodes, "replicas: 1, timeout: 10ms");
  Session writer = writer_of(nodes, "wal");
  nodes.freeze(1);
  CHECK(writer.try_sql(kOneMore).error != 0);
  nodes.freeze(0);
  nodes.kill9(1);
  nodes.configure_static(1, "durability: {level: async}");
  nodes.start(1);
  nodes.insist(1, {"promote", "--force"});
  nodes.open(1, "wal").sql("INSERT INTO t VALUES('new')");
  nodes.thaw(0);
  writer.wait_for("SELECT group_concat(v) FROM t", "new");
  nodes.check_same("wal");
  CHECK_FALSE(nodes.has_lost(0));
}

TEST_CASE("a commit whose writer is killed while it waits comes about on all nodes, or on none") {
  for (const Door door : {Door::kMount, Door::kClient}) {
    Nodes nodes(2, door);
    start_with(nodes, "replicas: 1, timeout: 1h");
    for (const std::string mode : {"wal", "delete"}) {
      CAPTURE(door);
      CAPTURE(mode);
      Session writer = writer_of(nodes, mode), reader = nodes.open(0, mode);
      writer.sql(kOneMore);
      CHECK(reader.value(kRows) == "1");
      nodes.freeze(1);
      writer.send(kOneMore);
      until("the commit to wait", [&] {
        const std::string peer = nodes.status(0, "peers[0]");
        return peer.empty() || peer.find("\"behind_txids\":1") != std::string::npos;
      });
      writer.process().signal(SIGKILL);
      nodes.thaw(1);
      writer.process().join();
      reader.insist("UPDATE t SET v = 7");
      nodes.check_same(mode);
    }
    CHECK_FALSE(nodes.has_lost(1));
  }
}

TEST_CASE("a writer that stalls after its commit is accepted is waited for, until it goes on or dies") {
  for (const Door door : {Door::kMount, Door::kClient}) {
    for (const int signal : {SIGCONT, SIGKILL}) {
      CAPTURE(door);
      CAPTURE(signal);
      Nodes nodes(2, door);
      start_with(nodes, "replicas: 1, timeout: 1h");
      Session writer = writer_of(nodes, "wal"), reader = nodes.open(0, "wal");
      CHECK(reader.value(kRows) == "0");
      begin_waiting(nodes, writer);
      writer.process().signal(SIGSTOP);
      nodes.thaw(1);
      const auto is_in_doubt = [&] { return nodes.status(0, "databases").find("has failed") != std::string::npos; };
      until("the node to notice", [&] { return nodes.cluster.log_contains(0, "a writer is slow") || is_in_doubt(); });
      CHECK_FALSE(is_in_doubt());
      writer.process().signal(signal);
      if (signal == SIGCONT) {
        CHECK(writer.answer().error == 0);
        writer.sql("UPDATE t SET v = 7");
      }
      reader.wait_for(kRows, "1");
      nodes.check_same("wal");
    }
  }
}

TEST_CASE("rules name databases whose commits do not wait, or go on after a timeout") {
  Nodes nodes(2);
  start_with(nodes,
             "replicas: 1, timeout: 10ms, databases: [{match: 'd*', level: async}, {match: wal, on-timeout: async}]");
  nodes.freeze(1);
  writer_of(nodes, "delete").sql(kOneMore);
  CHECK(nodes.status(0, "lease.fallbacks") == "0");
  Session writer = writer_of(nodes, "wal");
  for (int i = 0; i < 3; ++i) writer.sql(kOneMore);
  CHECK(nodes.status(0, "lease.fallbacks") == "3");
  CHECK(writer_of(nodes, "persist").try_sql(kOneMore).error != 0);
  nodes.thaw(1);
  until("commits to wait again", [&] {
    writer.sql(kOneMore);
    return nodes.cluster.log_contains(0, "commits wait for replicas again");
  });
  nodes.check_same("wal");
}

TEST_CASE("a connection of the VFS has a durability of its own") {
  for (const Door door : {Door::kLinked, Door::kClient}) {
    Nodes nodes(2, door);
    nodes.start(0);
    for (const std::string mode : {"wal", "delete"}) {
      Session careful = writer_of(nodes, mode), other = nodes.open(0, mode);
      careful.sql("CREATE TABLE t(v)");
      CHECK(careful.value("PRAGMA litefs_durability") == "async");
      CHECK(careful.try_sql("PRAGMA litefs_durability=quorum").message.find("needs voters") != std::string::npos);
      CHECK(careful.try_sql("PRAGMA litefs_durability=fast").message.find("'fast' is not") != std::string::npos);
      CHECK(careful.value("PRAGMA litefs_durability='replicas=1, timeout=10ms'") ==
            "replicas=1, durable=true, timeout=10ms, on-timeout=refuse");
      CHECK(careful.try_sql(kOneMore).error != 0);
      other.sql(kOneMore);
      careful.sql(std::string("PRAGMA litefs_durability=default; ") + kOneMore);
      CHECK(other.value(kRows) == "2");
    }
    nodes.start(1);
    for (const char* mode : {"wal", "delete"}) nodes.check_same(mode);
  }
}

TEST_CASE("each database of a transaction waits as its connection has asked") {
  for (const std::string synchronous : {"OFF", "FULL"}) {  // without and with a super-journal
    Nodes nodes(1, Door::kLinked);
    nodes.start(0);
    Session both = nodes.open(0, "a");
    both.sql("ATTACH 'b' AS b; CREATE TABLE t(v); CREATE TABLE b.u(v); PRAGMA synchronous=" + synchronous);
    both.sql("PRAGMA litefs_durability='replicas=1, timeout=10ms'; PRAGMA b.litefs_durability=async");
    CHECK(both.try_sql("BEGIN; INSERT INTO t VALUES(1); INSERT INTO u VALUES(1); COMMIT").error != 0);
    CHECK(both.value(kRows) == "0");
  }
}

TEST_CASE("a commit that is to wait is refused where a database elsewhere decides it") {
  Nodes nodes(2);
  start_with(nodes, "replicas: 1, timeout: 1h");
  Session both = nodes.open(0, "../local.db");
  both.sql("CREATE TABLE u(v); ATTACH '" + nodes.cluster.node(0).path("delete") + "' AS d");
  CHECK(both.try_sql("BEGIN; INSERT INTO t VALUES(1); INSERT INTO u VALUES(1); COMMIT").error != 0);
  CHECK(nodes.cluster.log_contains(0, "ATTACH the other"));
  CHECK(both.value("SELECT count(*) FROM u") == "0");
  both.sql(kOneMore);
  CHECK(both.value(kRows) == "1");
  nodes.check_same("delete");
}

// An EXCLUSIVE connection keeps the node from settling it before.
TEST_CASE("a commit in doubt comes about at the next start, whatever its writer has tried since") {
  for (const std::string mode : {"wal", "delete"}) {
    CAPTURE(mode);
    Nodes nodes(2, Door::kLinked);
    start_with(nodes, "replicas: 1, timeout: 1h");
    Session writer = writer_of(nodes, mode);
    writer.sql("PRAGMA locking_mode=EXCLUSIVE; INSERT INTO t VALUES(randomblob(90000)); DELETE FROM t");
    writer.sql("PRAGMA litefs_durability='timeout=10ms'");
    fail_in_doubt(nodes, writer);
    writer.try_sql("PRAGMA wal_checkpoint");
    CHECK(writer.try_sql("INSERT INTO t VALUES(randomblob(50000)), (2)").error != 0);
    nodes.kill9(0);
    nodes.thaw(1);
    nodes.start(0);
    nodes.check_same(mode);
    for (size_t node : {0u, 1u}) CHECK(nodes.open(node, mode).value(kRows) == "1");
  }
}

TEST_CASE("a database keeps its old name until replicas have it under the new one") {
  Nodes nodes(2);
  start_with(nodes, "replicas: 1, timeout: 10ms, databases: [{match: patient, timeout: 1h}]");
  const auto move_to = [&](const std::string& name) {
    return try_command({"/bin/mv", nodes.cluster.node(0).path("delete"), nodes.cluster.node(0).path(name)},
                       nodes.cluster.scratch("mv"));
  };
  nodes.freeze(1);
  CHECK(move_to("hasty").code != 0);
  nodes.thaw(1);
  CHECK(move_to("patient").code == 0);
  nodes.kill9(0);
  nodes.insist(1, {"promote", "--force"});
  CHECK(nodes.open(1, "patient").value(kRows) == "0");
}

TEST_SUITE_END();
