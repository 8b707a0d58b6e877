// What a replica's users count on: reads after a kill, copies of its files, and a status that says whether it follows.
#include <unistd.h>

#include <filesystem>
#include <fstream>

#include "support/cpp/system_test.h"

using namespace litefs::test;

namespace {

int status_code(Cluster& cluster, size_t node) {
  return try_command({std::getenv("LITEFS_BIN"), "status", "-data", cluster.node(node).data()},
                     cluster.scratch("status"))
      .code;
}

}  // namespace

TEST_CASE("connections from before a replica's death keep nobody out, and a reader only for a while") {
  Cluster cluster(cluster_options(2));
  start_pair(cluster);
  App writer = cluster.open(0, "db");
  writer.sql("INSERT INTO t(v) VALUES('old')");
  App other = cluster.open(0, "other");
  other.sql("CREATE TABLE t(x)");
  cluster.wait_for_equal();
  App idle = cluster.open(1, "db");
  CHECK(idle.value("SELECT v FROM t") == "old");
  App reader = cluster.open(1, "db");
  reader.sql("BEGIN");
  CHECK(reader.value("SELECT v FROM t") == "old");
  cluster.kill9(1);
  cluster.start(1);
  cluster.wait_for_state(1, "other", "ready");
  // The reader delays it for some seconds.
  cluster.wait_for_state(1, "db", "ready");
  const std::string log = read_text_file(cluster.node(1).log_path());
  CHECK(log.find("app (pid " + std::to_string(reader.process().pid()) + ")") != std::string::npos);
  CHECK(log.find("(pid " + std::to_string(idle.process().pid()) + ")") == std::string::npos);
  writer.sql("INSERT INTO t(v) VALUES('new')");
  cluster.check_same("db");
  // It has its snapshot, or an error.
  const App::Answer read = reader.try_sql("SELECT count(*) FROM t");
  CHECK((read.error != 0 || read.rows == std::vector<std::string>{"1"}));
  reader.try_sql("COMMIT");
  CHECK(cluster.open(1, "db").value("SELECT count(*) FROM t") == "2");
  for (App* before : {&idle, &reader}) CHECK(before->try_sql("SELECT count(*) FROM t").error != 0);
  idle.close();
  reader.close();
  cluster.check_same("db");
}

TEST_CASE("a reader that tries again gets through after each death of its replica") {
  Cluster cluster(cluster_options(2));
  start_pair(cluster);
  const std::string reads = cluster.scratch("reads");
  SpawnOptions options;
  options.output_path = cluster.scratch("reader");
  // The connection of before is given up only when the next one stands.
  options.argv = {std::getenv("LITEFS_PYTHON"), "-c",
                  "import sqlite3, sys, time\n"
                  "while True:\n"
                  "  try:\n"
                  "    c = sqlite3.connect(sys.argv[1], timeout=5)\n"
                  "    for i in range(20): c.execute('SELECT min(id), max(id) FROM t').fetchone()\n"
                  "    c.close()\n"
                  "    with open(sys.argv[2], 'a') as f: f.write('.')\n"
                  "  except Exception: time.sleep(.01)\n",
                  cluster.node(1).path("db"), reads};
  const std::unique_ptr<Process> reader = Process::spawn(options);
  auto wait_for_read = [&] {
    const size_t before = read_text_file(reads).size();
    for (Deadline deadline(wait_max()); read_text_file(reads).size() == before; usleep(1000)) {
      REQUIRE_FALSE(deadline.passed());
    }
  };
  for (int round = 0; round < 10; ++round) {
    wait_for_read();
    usleep(static_cast<useconds_t>(round * 100));
    cluster.kill9(1);
    cluster.start(1);
  }
  wait_for_read();
}

TEST_CASE("no copy is written while a connection from before a replica's death is in its way") {
  Cluster cluster(cluster_options(2));
  start_pair(cluster);
  const std::string begun = cluster.scratch("begun"), end = cluster.scratch("end");
  SpawnOptions options;
  options.output_path = cluster.scratch("reader");
  // SQLite keeps the file of the closed connection open, as long as the other one has it locked.
  options.argv = {std::getenv("LITEFS_PYTHON"),
                  "-c",
                  "import os, sqlite3, sys, time\n"
                  "a, b = sqlite3.connect(sys.argv[1]), sqlite3.connect(sys.argv[1])\n"
                  "for c in a, b: c.execute('SELECT count(*) FROM t').fetchone()\n"
                  "b.close()\n"
                  "open(sys.argv[2], 'w').write('.')\n"
                  "while not os.path.exists(sys.argv[3]): time.sleep(.01)\n",
                  cluster.node(1).path("db"),
                  begun,
                  end};
  const std::unique_ptr<Process> reader = Process::spawn(options);
  auto wait_for = [&](const std::string& path, const std::string& text) {
    for (Deadline deadline(wait_max());
         !std::filesystem::exists(path) || read_text_file(path).find(text) == std::string::npos;) {
      REQUIRE_FALSE(deadline.passed());
      usleep(1000);
    }
  };
  wait_for(begun, ".");
  cluster.kill9(1);
  // Without the sign the dead mount never expires, as one of an early release. Else the wait ends after half a second.
  const std::string mounts = cluster.node(1).data() + "/mounts";
  std::string listed = read_text_file(mounts);
  REQUIRE(std::erase(listed, '+') == 1);
  std::ofstream(mounts) << listed;
  cluster.start(1);
  cluster.wait_for_state(1, "db", "ready");
  App writer = cluster.open(0, "db");
  for (const char* sql : {"PRAGMA journal_mode=DELETE", "PRAGMA page_size=8192", "VACUUM"}) writer.sql(sql);
  const std::string log = cluster.node(1).log_path();
  wait_for(log, "is replaced as soon as");
  CHECK_FALSE(std::filesystem::exists(cluster.node(1).data() + "/meta/db/load"));
  std::filesystem::create_directory(end);
  CHECK(reader->join().code == 0);
  cluster.check_same("db");
}

TEST_CASE("the file of a quiet replica's database is whole by itself") {
  Cluster cluster(cluster_options(2));
  start_pair(cluster);
  App writer = cluster.open(0, "db");
  writer.sql("INSERT INTO t(v) VALUES('last')");
  writer.close();
  cluster.wait_for_equal();
  const std::string copy = cluster.scratch("copy");
  std::string found;
  for (Deadline deadline(wait_max()); found != "1\n" && !deadline.passed(); usleep(10000)) {
    run_command({"/bin/cp", cluster.node(1).path("db"), copy}, wait_max());
    found = run_command({"/bin/sh", "-c", "sqlite3 '" + copy + "' 'SELECT count(*) FROM t' || true"}, wait_max());
    for (const char* suffix : {"", "-wal", "-shm"}) std::filesystem::remove(copy + suffix);
  }
  CHECK(found == "1\n");
}

TEST_CASE("the status of a replica that does not agree with its primary is no success") {
  Cluster cluster(cluster_options(2));
  start_pair(cluster);
  CHECK(status_code(cluster, 1) == 0);
  cluster.stop(0);
  std::filesystem::remove_all(cluster.node(0).data());
  cluster.start_primary();
  for (Deadline deadline(wait_max()); status_code(cluster, 1) != 3; usleep(1000)) REQUIRE_FALSE(deadline.passed());
  for (int i = 0; i < 50; ++i) CHECK(status_code(cluster, 1) == 3);
  cluster.restart(1);
  CHECK(status_code(cluster, 1) == 3);
}
