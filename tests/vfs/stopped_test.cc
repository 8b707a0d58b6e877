// The process that runs the node is stopped (SIGSTOP, a debugger, a frozen container), and not dead: what the others
// on its data directory get, and when.
#include <signal.h>
#include <sqlite3.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>

#include "support/cpp/cluster.h"
#include "test.h"

namespace litefs::test {
namespace {

std::unique_ptr<Process> spawn_application(const std::string& directory) {
  SpawnOptions options;
  options.argv = {getenv("LITEFS_LINKED_APP"), directory + "/litefs.yml"};
  options.error_path = directory + "/late-log";
  return Process::spawn(options);
}

TEST_CASE("while the process that runs the node is stopped nothing is waited for without end") {
  LinkedPair pair;
  LinkedNode& owner = pair.primary();
  owner.sql("w", "db", "PRAGMA journal_mode=WAL; CREATE TABLE t(id INTEGER PRIMARY KEY, v)");
  std::unique_ptr<LinkedNode> client = pair.client(0, "client"), leaving = pair.client(0, "leaving");
  for (LinkedNode* node : {client.get(), leaving.get()}) node->sql("c", "db", "INSERT INTO t(v) VALUES(1)");
  owner.process().signal(SIGSTOP);
  // Who is starting can be ended as ever.
  std::unique_ptr<Process> starting = spawn_application(pair.node(0).directory());
  std::unique_ptr<Process> interrupted = spawn_application(pair.node(0).directory());
  usleep(500'000);
  interrupted->signal(SIGTERM);
  CHECK(interrupted->join().signal == SIGTERM);
  // Neither reading nor a commit in the WAL needs the node.
  client->sql("c", "db", "INSERT INTO t(v) VALUES(2)");
  CHECK(client->value("c", "db", "SELECT count(*) FROM t") == "3");
  const App::Answer opened = client->try_command("sql d db SELECT count(*) FROM t");
  CHECK(opened.error == SQLITE_BUSY);
  const std::string owner_pid = "process " + std::to_string(owner.process().pid());
  CHECK(client->log().find(owner_pid + ", which runs the node, does not answer") != std::string::npos);
  CHECK(starting->join().code == 3);
  CHECK(read_text_file(pair.node(0).directory() + "/late-log").find(owner_pid) != std::string::npos);
  leaving->stop();
  owner.process().signal(SIGCONT);
  CHECK(client->value("d", "db", "SELECT count(*) FROM t") == "3");
  client->sql("d", "db", "INSERT INTO t(v) VALUES(3); PRAGMA wal_checkpoint(TRUNCATE)");
  CHECK(owner.value("w", "db", "SELECT count(*) FROM t") == "4");
  pair.check_same("db");
  client->stop();
  pair.stop_all();
}

TEST_CASE(
    "a process that has not asked its new owner anything does not wait for it where another's lock is in the way") {
  for (const std::string mode : {"WAL", "DELETE"}) {
    CAPTURE(mode);
    LinkedPair pair;
    pair.primary().sql("w", "db", "PRAGMA journal_mode=" + mode + "; CREATE TABLE t(id INTEGER PRIMARY KEY, v)");
    std::unique_ptr<LinkedNode> first = pair.client(0, "first"), second = pair.client(0, "second");
    for (LinkedNode* node : {first.get(), second.get()}) {
      node->sql("c", "db", "PRAGMA busy_timeout=3000; INSERT INTO t(v) VALUES(1)");
    }
    pair.primary().kill9();
    static_cast<void>(first->position("db"));  // as soon as there is an owner
    const bool owns =
        read_text_file(pair.node(0).directory() + "/data/lock").starts_with(std::to_string(first->process().pid()));
    LinkedNode& owner = owns ? *first : *second;
    LinkedNode& client = owns ? *second : *first;
    owner.sql("c", "db", "BEGIN IMMEDIATE; INSERT INTO t(v) VALUES(2)");
    static_cast<void>(client.log());
    owner.process().signal(SIGSTOP);
    CHECK(client.try_command("sql c db INSERT INTO t(v) VALUES(3)").error == SQLITE_BUSY);
    CHECK(client.log() == "");
    owner.process().signal(SIGCONT);
    owner.sql("c", "db", "COMMIT");
    client.sql("c", "db", "INSERT INTO t(v) VALUES(3)");
    CHECK(client.value("c", "db", "SELECT count(*) FROM t") == "4");
    pair.replica().wait("db", client.position("db"));
    CHECK(pair.replica().content("db") == client.content("db"));
    first->stop();
    second->stop();
    pair.replica().stop();
  }
}

TEST_CASE("a commit that waits for a stopped process goes on when that one is killed after long") {
  LinkedPair pair;
  pair.primary().command("start init db 4096 delete");
  pair.primary().command("join");
  std::unique_ptr<LinkedNode> client = pair.client(0, "client");
  client->command("start write db 1 1 0 rollback " + pair.scratch("committed"));
  usleep(300'000);
  pair.primary().process().signal(SIGSTOP);
  usleep(33'000'000);  // longer than an owner that is gone is waited for
  pair.primary().kill9();
  usleep(1'000'000);
  const App::Answer ended = client->try_command("end");
  INFO(ended.message);
  CHECK(ended.error == 0);
  CHECK(std::stoll(client->value("c", "db", "SELECT ifnull(max(n), 0) FROM entry")) ==
        last_committed({pair.scratch("committed")}));
  pair.replica().wait("db", client->position("db"));
  CHECK(pair.replica().content("db") == client->content("db"));
  client->stop();
  pair.replica().stop();
}

TEST_CASE("who would be the other role on the same data directory is refused") {
  LinkedPair pair;
  std::string config = read_text_file(pair.node(0).directory() + "/litefs.yml");
  const size_t at = config.find("candidate: true");
  REQUIRE(at != std::string::npos);
  config.replace(at, 15, "candidate: false");
  std::filesystem::create_directories(pair.scratch("other"));
  std::ofstream(pair.scratch("other/litefs.yml")) << config;
  std::unique_ptr<Process> other = spawn_application(pair.scratch("other"));
  CHECK(other->join().code == 3);
  CHECK(read_text_file(pair.scratch("other/late-log")).contains("has the lease 'static-primary', and this process"));
  pair.stop_all();
}

}  // namespace
}  // namespace litefs::test
