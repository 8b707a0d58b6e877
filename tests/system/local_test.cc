// Ordinary files beside the databases (fuse.other-files: local), as programs use them.
#include <algorithm>
#include <csignal>
#include <cstdlib>
#include <fstream>

#include "support/cpp/system_test.h"

using namespace litefs::test;

namespace {

ClusterOptions with_local_files(size_t nodes) {
  ClusterOptions options = cluster_options(nodes);
  options.fuse_settings = {"other-files: local"};
  return options;
}

// In a directory; throws where a command fails. `$M` is the node's mount.
std::string run(const Node& node, const std::string& script) {
  return run_command({"/bin/sh", "-ec", "M='" + node.mount() + "'; cd \"$M\"; " + script + "\n"});
}

// What a script says that must fail.
std::string failure(const Node& node, const std::string& script) {
  std::string text = run(node, "{ " + script + "; } 2>&1 && echo UNEXPECTED || true");
  CHECK(text.find("UNEXPECTED") == std::string::npos);
  return text;
}

}  // namespace

TEST_CASE("an ordinary file lives on its node alone, on replicas too") {
  Cluster cluster(with_local_files(2));
  cluster.start_primary();
  cluster.start_replica(1);
  for (size_t node : {0, 1}) {
    const std::string here = "node " + std::to_string(node);
    run(cluster.node(node), "echo '" + here + "' > notes.txt; echo more >> notes.txt; mkdir sub; cp notes.txt sub/");
    CHECK(run(cluster.node(node), "cat notes.txt sub/notes.txt") == here + "\nmore\n" + here + "\nmore\n");
    CHECK(run(cluster.node(node), "ls; ls sub") == "notes.txt\nsub\nnotes.txt\n");
    std::string status = cluster.status(node).json;
    status.erase(std::remove_if(status.begin(), status.end(), [](char c) { return c == ' ' || c == '\n'; }),
                 status.end());
    CHECK(status.find(R"("local_files":{"files":2,"size_bytes":24,"names":["notes.txt","sub/notes.txt"]})") !=
          std::string::npos);
  }
  run(cluster.node(0), "rm -r notes.txt sub");
  CHECK(run(cluster.node(0), "ls") == "");
  CHECK(run(cluster.node(1), "ls") == "notes.txt\nsub\n");
  CHECK(cluster.status(0).databases.empty());
}

TEST_CASE("a folder has all of POSIX") {
  Cluster cluster(with_local_files(2));
  cluster.start_primary();
  cluster.start_replica(1);
  for (size_t node : {0, 1}) {
    run(cluster.node(node), "mkdir folder; \"$LITEFS_FOLDER\" folder; rmdir folder");
  }
}

TEST_CASE("databases are made beside ordinary files, and replicated") {
  Cluster cluster(with_local_files(2));
  cluster.start_primary();
  cluster.start_replica(1);
  run(cluster.node(0), "mkdir app; echo text > app/readme");
  for (const std::string mode : {"delete", "wal", "persist"}) {
    CAPTURE(mode);
    run(cluster.node(0), "sqlite3 app/" + mode + ".db 'pragma journal_mode=" + mode +
                             "; create table t(id, v); insert into t values(1, 2)'");
  }
  run(cluster.node(0),
      "sqlite3 app/wal.db \"vacuum into 'app/copy.db'\"; cp app/delete.db app/cp.db; touch app/empty.db");
  run(cluster.node(0), "sqlite3 app/empty.db 'create table t(id, v)'");
  cluster.wait_for_equal();
  for (const std::string name : {"delete", "wal", "persist", "copy", "cp", "empty"}) {
    CAPTURE(name);
    cluster.check_same("app/" + name + ".db");
  }
  CHECK(run(cluster.node(1), "ls app/*.db app/readme 2>/dev/null || true") ==
        "app/copy.db\napp/cp.db\napp/delete.db\napp/empty.db\napp/persist.db\napp/wal.db\n");
  CHECK(failure(cluster.node(1), "sqlite3 app/new.db 'create table t(id, v)'").find("unable to open") !=
        std::string::npos);
  CHECK(failure(cluster.node(1), "cp app/wal.db app/new.db") != "");
}

TEST_CASE("what a file is follows from its content, under whatever name it comes") {
  Cluster cluster(with_local_files(2));
  cluster.start_primary();
  cluster.start_replica(1);
  const Node& primary = cluster.node(0);
  const std::string made = cluster.scratch("made.db");
  run_command({"/usr/bin/env", "sqlite3", made, "CREATE TABLE t(id, v); INSERT INTO t VALUES(1, 'made')"});
  // Over other content, from a name that stays here, with a directory.
  run(primary, "echo text > over.db; cp " + made + " over.db");
  run(primary, "cp " + made + " .new.db; mv .new.db renamed.db; mkdir .unpacked; cp " + made +
                   " .unpacked/in.db; mv .unpacked unpacked; sqlite3 unpacked/in.db 'INSERT INTO t VALUES(2, 2)'");
  // And a text takes a database's place only when that is gone.
  run(primary, "cp " + made + " gone.db; echo text > text");
  CHECK(failure(primary, "mv text gone.db") != "");
  CHECK(run(primary, "cat text; rm gone.db; mv text gone.db; cat gone.db") == "text\ntext\n");
  run(primary,
      "cp " + made + " there.db; echo text > .kept; mv there.db .kept; sqlite3 .kept 'INSERT INTO t VALUES(2, 2)'");
  CHECK(run(primary, "sqlite3 .kept 'SELECT count(*) FROM t'; ls there.db 2>/dev/null || true") == "2\n");
  run(primary, "mv .kept back.db");
  cluster.wait_for_equal();
  for (const std::string name : {"over.db", "renamed.db", "unpacked/in.db", "back.db"}) {
    CAPTURE(name);
    cluster.check_same(name);
  }
  CHECK(cluster.status(0).databases.size() == 4);
  CHECK(failure(primary, "mv unpacked other; ls other") != "");
  CHECK(failure(primary, "ln over.db hard") != "");
}

TEST_CASE("a database that comes in pieces is an ordinary file until it is whole") {
  Cluster cluster(with_local_files(2));
  cluster.start_primary();
  cluster.start_replica(1);
  const Node& primary = cluster.node(0);
  const std::string made = cluster.scratch("made.db");
  run_command({"/usr/bin/env", "sqlite3", made,
               "CREATE TABLE t(id, v); INSERT INTO t VALUES(1, zeroblob(100000)); INSERT INTO t VALUES(2, 2)"});
  run(primary, "mkdir sub; for name in q.db sub/q.db; do head -c 50000 " + made + " > $name; head -c 70000 " + made +
                   " | tail -c +50001 >> $name; test $(stat -c %s $name) = 70000; done");
  run(primary,
      "for name in q.db sub/q.db; do cmp -n 70000 $name " + made + "; tail -c +70001 " + made + " >> $name; done");
  for (const std::string name : {"q.db", "sub/q.db"}) {
    CAPTURE(name);
    CHECK(run(primary, "sqlite3 " + name + " 'SELECT count(*) FROM t'") == "2\n");
    cluster.wait_for_state(0, name, "ready");
    cluster.check_same(name);
  }
  // Over a database no piece comes: that stays.
  CHECK(failure(primary, "dd bs=50000 count=1 of=q.db if=" + made) != "");
  run(primary, "until test $(stat -c %s q.db) -gt 50000; do sleep 0.01; done");
  cluster.check_same("q.db");
  CHECK(run(primary, "sqlite3 q.db 'SELECT count(*) FROM t'; ls '" + primary.data() + "/rejected' | wc -l") ==
        "2\n0\n");
}

TEST_CASE("a database hides a local file of its name until it is gone") {
  Cluster cluster(with_local_files(2));
  cluster.start_primary();
  cluster.start_replica(1);
  run(cluster.node(1), "echo mine > a.db; echo mine > dir; echo mine > b.db-pos");
  run(cluster.node(0), "mkdir dir; for name in a.db b.db dir/c.db; do sqlite3 $name 'CREATE TABLE t(id, v)'; done");
  cluster.wait_for_equal();
  for (const std::string name : {"a.db", "b.db", "dir/c.db"}) cluster.check_same(name);
  CHECK(run(cluster.node(1), "cat b.db-pos") == run(cluster.node(0), "cat b.db-pos"));
  run(cluster.node(0), "rm -r a.db b.db dir");
  run(cluster.node(1), "while test \"$(cat a.db dir b.db-pos | sort -u)\" != mine; do sleep 0.1; done");
}

TEST_CASE("a backup takes the place of a removed database that is still open, beside ordinary files, too") {
  Cluster cluster(with_local_files(2));
  cluster.start_primary();
  cluster.start_replica(1);
  const Node& primary = cluster.node(0);
  const std::string made = cluster.scratch("made.db");
  run(primary, "sqlite3 " + made + " \"CREATE TABLE t(v); INSERT INTO t VALUES('copied')\"");
  for (const std::string& how : {"cp " + made + " a.db", "cp " + made + " .next; mv .next a.db"}) {
    CAPTURE(how);
    run(primary, "sqlite3 a.db \"PRAGMA journal_mode=WAL; CREATE TABLE t(v)\"");
    App before = cluster.open(0, "a.db");
    before.sql("INSERT INTO t VALUES('old')");
    run(primary, "rm a.db; " + how);
    App after = cluster.open(0, "a.db");
    CHECK(after.value("SELECT v FROM t") == "copied");
    CHECK(before.value("SELECT v FROM t") == "old");
    cluster.check_same("a.db");
    after.close();
    before.process().signal(SIGKILL);
    before.process().join();
    run(primary, "rm a.db");
  }
}

// The node hears of a close after the application has gone on. Here a child keeps the file for as long.
TEST_CASE("a database that is closed, renamed and opened at once is replicated, or the log says that it is not") {
  Cluster cluster(with_local_files(2));
  cluster.start_primary();
  cluster.start_replica(1);
  const std::string made = cluster.scratch("made.db");
  run_command({"/usr/bin/env", "sqlite3", made, "CREATE TABLE t(v)"});
  const std::string kSaid = "stays on this node alone until";
  SpawnOptions options;
  options.argv = {"/bin/sh", "-ec",
                  "cd " + cluster.node(0).mount() + "; exec 3> .next; cat " + made +
                      " >&3; mv .next a.db; echo renamed; read line; sleep 0.1"};
  const std::unique_ptr<Process> writer = Process::spawn(options);
  REQUIRE(writer->read_line() == "renamed");
  bool is_kept_open = false;
  SUBCASE("its writer's close comes late") { writer->write_line("close"); }
  SUBCASE("its writer keeps it open") { is_kept_open = true; }
  App app = cluster.open(0, "a.db");
  app.sql("INSERT INTO t VALUES(1)");
  const bool is_replicated = cluster.status(0).find("a.db") != nullptr;
  CHECK(is_replicated != cluster.log_contains(0, kSaid));
  if (is_kept_open) {
    CHECK_FALSE(is_replicated);
    writer->write_line("close");
  }
  writer->join();
  app.close();
  cluster.check_same("a.db");
}

TEST_CASE("a database that is copied over an ordinary file waits for the close of the last writer") {
  Cluster cluster(with_local_files(1));
  cluster.start_primary();
  const std::string made = cluster.scratch("made.db");
  run_command({"/usr/bin/env", "sqlite3", made, "CREATE TABLE t(v)"});
  // Answers whether the copy has succeeded. A refusal must come after the mount's wait, and must leave the file empty.
  const auto copies = [&](const std::string& name, const std::string& writer) {
    const auto begun = std::chrono::steady_clock::now();
    const std::string said = run(cluster.node(0), "exec 3> " + name + "; " + writer + "; LC_ALL=C cp " + made + " " +
                                                      name + " 2>&1 || true; wait");
    if (said.empty()) return true;
    REQUIRE(std::chrono::steady_clock::now() - begun >= Millis(500));
    REQUIRE(said.find("Device or resource busy") != std::string::npos);
    REQUIRE(run(cluster.node(0), "cat " + name).empty());
    return false;
  };
  CHECK_FALSE(copies("open.db", "true"));
  // On a slow machine the writer's close can come too late.
  std::string name = "over.db";
  for (int tries = 1; !copies(name, "sleep 0.1 >&- & exec 3>&-"); ++tries) {
    REQUIRE(std::chrono::steady_clock::now() < case_deadline());
    name = "over" + std::to_string(tries) + ".db";
  }
  cluster.wait_for_state(0, name, "ready");
  cluster.check_same(name);
  CHECK(cluster.open(0, name).value("SELECT name FROM sqlite_schema") == "t");
}

TEST_CASE("a database that SQLite has made can be copied over") {
  Cluster cluster(with_local_files(2));
  cluster.start_primary();
  cluster.start_replica(1);
  const std::string made = cluster.scratch("made.db");
  run_command({"/usr/bin/env", "sqlite3", made, "CREATE TABLE t(v); INSERT INTO t VALUES('copied')"});
  App maker = cluster.open(0, "a.db");
  maker.sql("CREATE TABLE t(v); INSERT INTO t VALUES('made')");
  SUBCASE("when it is closed") { maker.close(); }
  SUBCASE("while its maker has it open") {}
  run(cluster.node(0), "cp " + made + " a.db");
  cluster.check_same("a.db");
  CHECK(cluster.open(1, "a.db").value("SELECT v FROM t") == "copied");
}

TEST_CASE("SQLite writes no database on this node alone without a word") {
  Cluster cluster(with_local_files(1));
  cluster.start_primary();
  SUBCASE("without a journal, beginning with another page than the first") {
    App app = cluster.open(0, "a.db");
    CHECK(app.value("PRAGMA journal_mode=off") == "off");
    CHECK(app.try_sql("BEGIN; CREATE TABLE t(v); INSERT INTO t VALUES(randomblob(5000000)); COMMIT").error != 0);
    CHECK(cluster.log_contains(0, "without a rollback journal"));
  }
  SUBCASE("by a connection from before the file was one") {
    const std::string made = cluster.scratch("made.db");
    run_command({"/usr/bin/env", "sqlite3", made, "CREATE TABLE t(v)"});
    run(cluster.node(0), "echo text > a.db");
    App app = cluster.open(0, "a.db");
    app.sql("PRAGMA busy_timeout=1000");
    run(cluster.node(0), "dd status=none conv=notrunc of=a.db if=" + made);
    app.sql("INSERT INTO t VALUES(1)");
    CHECK(cluster.log_contains(0, "stays on this node alone until"));
  }
}

TEST_CASE("a local file with the name of a database's wal-index is not taken for it") {
  Cluster cluster(with_local_files(2));
  cluster.start_primary();
  cluster.start_replica(1);
  run(cluster.node(0),
      "echo mine > a.db-shm; cat a.db-shm; sqlite3 a.db 'PRAGMA journal_mode=WAL; CREATE TABLE t(id, v)'");
  App app = cluster.open(0, "a.db");
  app.sql("INSERT INTO t VALUES(1, 2)");
  cluster.check_same("a.db");
  CHECK(run(cluster.node(0), "wc -c < a.db-shm") == "32768\n");
  app.close();
  CHECK(run(cluster.node(0), "rm a.db; cat a.db-shm") == "mine\n");
}

TEST_CASE("an application's data folder works as it is, through a restart and a SIGKILL") {
  Cluster cluster(with_local_files(2));
  cluster.start_primary();
  cluster.start_replica(1);
  const Node& primary = cluster.node(0);
  run(primary,
      "mkdir -p pb/storage/1/2 pb/backups pb/.temp; cd pb;"
      "for name in data auxiliary; do sqlite3 $name.db 'PRAGMA journal_mode=WAL; CREATE TABLE t(id, v);"
      "  INSERT INTO t VALUES(1, 1)'; done;"
      "head -c 300000 /dev/urandom > storage/1/2/image.png; echo '{}' > storage/1/2/image.png.attrs;"
      "tar cf .temp/1.tar data.db auxiliary.db storage; mv .temp/1.tar backups/; rmdir .temp; echo begun > log");
  run(primary,
      "git init -q repo; cd repo; cp -a /usr/include/linux tree; git add -A;"
      "git -c user.name=a -c user.email=a@b commit -qm one; git gc -q; diff -r /usr/include/linux tree");
  const std::string all = "find pb repo -type f ! -name '*.db*' ! -name log -exec sha256sum {} + | sort | sha256sum";
  const std::string sum = run(primary, all);
  auto check = [&](const std::string& log) {
    CHECK(run(primary, all) == sum);
    CHECK(run(primary, "cat pb/log; cd repo; git --no-optional-locks status --short; git fsck 2>/dev/null") == log);
    run(primary, "sqlite3 pb/data.db 'INSERT INTO t VALUES(2, 2)'");
    cluster.check_same("pb/data.db");
    cluster.check_same("pb/auxiliary.db");
  };
  check("begun\n");
  cluster.restart(0);
  check("begun\n");
  // Whoever has a file open when the node is killed goes on with it, or gets an error.
  SpawnOptions appends;
  appends.argv = {"/bin/sh", "-c", "exec >> '" + primary.path("pb/log") + "'; echo open; read line; echo $line"};
  std::unique_ptr<Process> writer = Process::spawn(appends);
  run(primary, "while test \"$(tail -n 1 pb/log)\" != open; do sleep 0.1; done");
  const bool goes_on = cluster.has_passthrough(0);
  cluster.kill9(0);
  writer->write_line("killed");
  writer->join();
  cluster.start(0);
  check(goes_on ? "begun\nopen\nkilled\n" : "begun\nopen\n");
  CHECK(run(cluster.node(1), "ls pb/*.db; ls") == "pb/auxiliary.db\npb/data.db\npb\n");
}
