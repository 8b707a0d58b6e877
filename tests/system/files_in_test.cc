// What people's usual programs put into the mount, and what becomes of it on every node.
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <cstdlib>

#include "no_more_files.h"
#include "system/system_test.h"

using namespace litefs::test;

namespace {

void run(const std::string& command) { run_command({"/bin/sh", "-ec", command}, wait_max()); }

std::string output(const std::string& command) { return run_command({"/bin/sh", "-ec", command}, wait_max()); }

// What `command` says on its error output; it must fail.
std::string failure(const std::string& command) {
  std::string text = output("( " + command + " ) 2>&1 && echo UNEXPECTED || true");
  CHECK(text.find("UNEXPECTED") == std::string::npos);
  return text;
}

void python(const std::string& script) { run_command({"/usr/bin/env", "python3", "-c", script}, wait_max()); }

// The kernel tells of a close some time after it, and the mount waits for that for a moment only.
std::string move_when_closed(const std::string& from, const std::string& to) {
  return "import errno, os, time\ndone = False\nwhile not done:\n  try:\n    os.replace('" + from + "', '" + to +
         "')\n    done = True\n  except OSError as error:\n    if error.errno != errno.EBUSY: raise\n    "
         "time.sleep(0.05)\n";
}

void make_database(const std::string& path, const std::string& mode = "DELETE", const std::string& value = "copied") {
  run("sqlite3 " + path + " \"PRAGMA journal_mode=" + mode +
      "; CREATE TABLE t(id INTEGER PRIMARY KEY, v); WITH c(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM c WHERE i < "
      "500)" +
      " INSERT INTO t(v) SELECT '" + value + "' FROM c\"");
}

// A copy keeps the database locked for a moment behind its end.
std::string patient_shell() { return "sqlite3 -cmd '.timeout " + std::to_string(wait_max().count()) + "' "; }

std::string rows(const std::string& path) {
  return output(patient_shell() + "-readonly " + path + " \"SELECT count(*) || ' ' || v FROM t GROUP BY v\"");
}

// Waits until the mount shows no such name: the kernel tells of a close some time after it.
void wait_until_gone(const std::string& path) { run("while test -e " + path + "; do sleep 0.01; done"); }

struct Pair {
  Pair() : cluster(cluster_options(2)) {
    cluster.start_primary();
    cluster.start_replica(1);
  }
  std::string at(const std::string& name) { return cluster.node(0).path(name); }
  void check_both(const std::string& name, const std::string& wanted = "500 copied\n") {
    // A copy becomes a database a moment after its writer has closed it; until then the nodes are equal without it.
    cluster.wait_for_state(0, name, "ready");
    cluster.check_same(name);
    CHECK(rows(cluster.node(0).path(name)) == wanted);
    CHECK(rows(cluster.node(1).path(name)) == wanted);
  }
  std::string rejected() { return output("cd " + cluster.node(0).data() + "; ls rejected 2>/dev/null || true"); }

  Cluster cluster;
};

}  // namespace

TEST_CASE("what is no database is refused at the write, so that its source stays") {
  Pair pair;
  const std::string folder = pair.cluster.scratch("folder");
  const std::string notes = folder + "/notes.txt";
  run("mkdir " + folder + "; echo 'my only notes' > " + notes + "; seq 100000 > " + folder + "/long.txt");
  make_database(folder + "/app.db");

  CHECK(failure("mv " + notes + " " + pair.at("")).find("not supported") != std::string::npos);
  CHECK(output("cat " + notes) == "my only notes\n");
  failure("cp " + notes + " " + pair.at("notes.txt"));
  failure("cat " + notes + " > " + pair.at("notes.txt"));
  CHECK(failure("python3 -c 'with open(\"" + pair.at("notes.txt") + "\", \"w+\") as file: file.write(\"notes\")'")
            .find("not supported") != std::string::npos);
  CHECK(pair.cluster.log_contains(0, "is no SQLite database"));
  wait_until_gone(pair.at("notes.txt"));

  // Of a folder what is a database arrives.
  failure("cp -r " + folder + " " + pair.at("copied"));
  pair.check_both("copied/app.db");
  for (const std::string name : {"notes.txt", "long.txt"}) wait_until_gone(pair.at("copied/" + name));
  failure("mv " + folder + " " + pair.at("moved"));
  CHECK(output("cat " + notes) == "my only notes\n");
  CHECK(pair.rejected().empty());
}

TEST_CASE("a copy that is no whole database fails, and the database that it was copied over stays") {
  Pair pair;
  const std::string source = pair.cluster.scratch("source.db"), cut = pair.cluster.scratch("cut.db");
  const std::string path = pair.at("app.db");
  make_database(source, "DELETE", "new");
  run("head -c 6000 " + source + " > " + cut);
  CHECK(failure("mv " + cut + " " + path).find("Input/output") != std::string::npos);
  CHECK(pair.cluster.log_contains(0, "only 6000 of its"));
  wait_until_gone(path);
  CHECK(output("stat -c %s " + cut) == "6000\n");

  make_database(path);
  std::string wanted = "500 copied\n";
  SUBCASE("closed") {}
  SUBCASE("open elsewhere") {
    App app = pair.cluster.open(0, "app.db");
    app.sql("PRAGMA busy_timeout=60000");
    CHECK(app.value("SELECT count(*) FROM t") == "500");
    failure("cp " + cut + " " + path);
    pair.check_both("app.db");
    CHECK(app.value("SELECT count(*) FROM t") == "500");
    app.sql("INSERT INTO t(v) VALUES('more')");
    wanted += "1 more\n";
  }
  SUBCASE("open by its maker") {
    run("rm " + path);
    App app = pair.cluster.open(0, "app.db");
    app.sql("PRAGMA busy_timeout=60000; CREATE TABLE t(id INTEGER PRIMARY KEY, v); INSERT INTO t(v) VALUES('made')");
    failure("cp " + cut + " " + path);
    wanted = "1 made\n";
    pair.check_both("app.db", wanted);
    CHECK(app.value("SELECT v FROM t") == "made");
  }
  for (const std::string& command :
       {"cp " + cut + " " + path, "cat /proc/version > " + path,
        "python3 -c 'with open(\"" + path + "\", \"w+\") as file: file.write(\"text\")'"}) {
    CAPTURE(command);
    failure(command);
    run("until test \"$(stat -c %s " + path + ")\" -gt 0; do sleep 0.01; done");
    pair.check_both("app.db", wanted);
  }
  CHECK(pair.rejected().empty());
  // One program after the other writes a part of it.
  run("( head -c 6000 " + source + "; tail -c +6001 " + source + " ) > " + path);
  pair.check_both("app.db", "500 new\n");
}

TEST_CASE("a database that was being copied over is back after the node's death") {
  Pair pair;
  const std::string source = pair.cluster.scratch("source.db"), path = pair.at("app.db");
  make_database(path);
  make_database(source, "DELETE", "new");
  std::string written;
  SUBCASE("emptied") { written = "b''"; }
  SUBCASE("half written") { written = "open('" + source + "', 'rb').read(6000)"; }
  SpawnOptions options;
  options.argv = {"/usr/bin/env", "python3", "-c",
                  "import os, sys\nfile = open('" + path + "', 'wb', buffering=0)\nfile.write(" + written +
                      ")\nprint('written', flush=True)\nsys.stdin.readline()\nos._exit(0)"};
  std::unique_ptr<Process> copier = Process::spawn(options);
  REQUIRE(copier->read_line() == "written");
  pair.cluster.kill9(0);
  copier->signal(SIGKILL);
  copier->join();
  pair.cluster.start_primary();
  pair.check_both("app.db");
  CHECK(pair.rejected().empty());  // its piece would take the room
}

TEST_CASE("a copier that ends before its first byte leaves the database as it was") {
  Pair pair;
  const std::string path = pair.at("app.db");
  make_database(path);
  const std::string cut = "import os\nos.open('" + path + "', os.O_WRONLY | os.O_TRUNC)\nos._exit";
  CHECK_THROWS(python(cut + "(1)"));
  pair.check_both("app.db");
  SUBCASE("while one that only empties it does so") { run(": > " + path); }
  SUBCASE("while one that only empties it does so, and does not close it") { python(cut + "(0)"); }
  CHECK(pair.cluster.status(0).databases.empty());
  CHECK(pair.rejected().empty());
}

TEST_CASE("a program that reads and writes copies over a database that others have open") {
  Pair pair;
  const std::string path = pair.at("app.db"), source = pair.cluster.scratch("source.db");
  make_database(path, "DELETE", "old");
  make_database(source);
  App app = pair.cluster.open(0, "app.db");
  CHECK(app.value("SELECT count(*) FROM t") == "500");
  // Else its change counter is that of the old one, whose pages SQLite would go on with.
  run("sqlite3 " + source + " \"UPDATE t SET v = 'new'; UPDATE t SET v = 'copied'\"");
  // Another program reads it between the cut and the first byte.
  python("data = open('" + source + "', 'rb').read()\nwith open('" + path + "', 'wb+') as file:\n  open('" + path +
         "', 'rb').close()\n  file.write(data)");
  pair.check_both("app.db");
  CHECK(app.value("SELECT count(*) FROM t WHERE v = 'copied'") == "500");
  CHECK(pair.rejected().empty());
}

TEST_CASE("a start finds the former content also where all else is as the last run left it") {
  Pair pair;
  const std::string path = pair.at("app.db"), former = pair.cluster.scratch("former.db");
  make_database(former);
  make_database(path, "DELETE", "old");
  pair.check_both("app.db", "500 old\n");
  run("rm " + path);
  pair.cluster.wait_for_equal();
  pair.cluster.kill9(0);
  run("cp " + former + " " + pair.cluster.node(0).data() + "/meta/app.db/former");
  pair.cluster.start_primary();
  pair.check_both("app.db");
  // A copy to there that was cut off only takes room.
  pair.cluster.kill9(0);
  const std::string load = pair.cluster.node(0).data() + "/meta/app.db/load";
  run("head -c 6000 " + former + " > " + load);
  pair.cluster.start_primary();
  pair.check_both("app.db");
  run("test ! -e " + load);
}

TEST_CASE("a database that an application makes before a copy's first byte costs nobody the former one") {
  Pair pair;
  const std::string path = pair.at("app.db"), source = pair.cluster.scratch("source.db");
  make_database(path, "DELETE", "old");
  make_database(source);
  App app = pair.cluster.open(0, "app.db");
  CHECK(app.value("SELECT count(*) FROM t") == "500");
  SpawnOptions options;
  options.argv = {"/usr/bin/env", "python3", "-c",
                  "import sys\nfile = open('" + path + "', 'wb', buffering=0)\nprint('empty', flush=True)\n" +
                      "sys.stdin.readline()\ntry: file.write(open('" + source +
                      "', 'rb').read())\nexcept OSError: print('refused', flush=True)\nfile.close()"};
  std::unique_ptr<Process> copier = Process::spawn(options);
  REQUIRE(copier->read_line() == "empty");
  app.sql("CREATE TABLE IF NOT EXISTS t(id INTEGER PRIMARY KEY, v); INSERT INTO t(v) VALUES('new')");
  copier->write_line("");
  CHECK(copier->read_line() == "refused");
  copier->join();
  run("while ! ls " + pair.cluster.node(0).data() + "/rejected/app.db-*; do sleep 0.01; done");
  std::string kept = pair.cluster.node(0).data() + "/rejected/" + pair.rejected();
  kept.pop_back();
  CHECK(rows(kept) == "500 old\n");
  pair.check_both("app.db", "1 new\n");
}

TEST_CASE("of two copies at once the one that is last is there, whole") {
  Pair pair;
  const std::string path = pair.at("app.db"), one = pair.cluster.scratch("one.db"),
                    two = pair.cluster.scratch("two.db");
  make_database(one, "DELETE", "one");
  make_database(two, "DELETE", "two");
  run("sqlite3 " + two + " 'CREATE TABLE more(b); INSERT INTO more VALUES(zeroblob(2000000))'; cp " + one + " " + path);
  for (int i = 0; i < 20; ++i) {
    run("cp " + one + " " + path + " & first=$!; cp " + two + " " + path + "; wait $first");
    const std::string there = rows(path);
    CHECK_MESSAGE((there == "500 one\n" || there == "500 two\n"), there);
  }
  pair.cluster.check_same("app.db");
  CHECK(pair.rejected().empty());
}

TEST_CASE("what turns out to be no whole database is kept aside where nobody is told, and status shows it") {
  Pair pair;
  const std::string source = pair.cluster.scratch("source.db"), cut = pair.cluster.scratch("cut.db");
  make_database(source);
  run("head -c 6000 " + source + " > " + cut + "2");
  // It ends without a close, which would be refused.
  python("import os\nfile = os.open('" + pair.at("app.db") + "', os.O_WRONLY | os.O_CREAT)\nos.write(file, open('" +
         cut + "2', 'rb').read())\nos._exit(0)");
  wait_until_gone(pair.at("app.db"));
  const std::string kept = pair.cluster.node(0).data() + "/rejected/" + pair.rejected();
  CHECK(kept.find("/rejected/app.db-2") != std::string::npos);
  run("cmp " + cut + "2 " + kept);
  const std::string name = kept.substr(kept.rfind('/') + 1, kept.size() - kept.rfind('/') - 2);
  CHECK(pair.cluster.status(0).json.find(name + "\"") != std::string::npos);
  const std::string status = std::string(std::getenv("LITEFS_BIN")) + " status -data " + pair.cluster.node(0).data();
  CHECK(output(status).find(name + "  5.9 KB") != std::string::npos);
  // The name is as free as before.
  run("cp " + source + " " + pair.at("app.db"));
  pair.check_both("app.db");
  pair.cluster.restart(0);
  CHECK(pair.rejected() == name + "\n");
}

TEST_CASE("a copy that could not be opened is in no other's way") {
  Pair pair;
  const std::string source = pair.cluster.scratch("source.db");
  make_database(source);
  run("touch " + pair.at("app.db"));
  {
    const NoMoreFiles full(pair.cluster.node(0).process()->pid());
    const std::string why = failure("cat " + source + " > " + pair.at("app.db"));
    CHECK_MESSAGE(why.find("open files") != std::string::npos, why);
  }
  run("cat " + source + " > " + pair.at("app.db"));
  pair.check_both("app.db");
}

TEST_CASE("a replica's database cannot be cut") {
  Pair pair;
  make_database(pair.at("app.db"));
  pair.check_both("app.db");
  const std::string path = pair.cluster.node(1).path("app.db");
  for (const off_t size : {off_t{0}, off_t{4096}, off_t{1} << 20}) {
    CHECK(truncate(path.c_str(), size) == -1);
    CHECK(errno == EROFS);
  }
  pair.check_both("app.db");
}

TEST_CASE("a copy that the node's death cut off is kept aside") {
  Pair pair;
  const std::string source = pair.cluster.scratch("source.db");
  make_database(source);
  SpawnOptions options;
  options.argv = {"/usr/bin/env", "python3", "-c",
                  "import os, sys\nfile = open('" + pair.at("app.db") + "', 'wb', buffering=0)\nfile.write(open('" +
                      source + "', 'rb').read())\nprint('written', flush=True)\nsys.stdin.readline()\nos._exit(0)"};
  std::unique_ptr<Process> copier = Process::spawn(options);
  REQUIRE(copier->read_line() == "written");
  pair.cluster.kill9(0);
  copier->signal(SIGKILL);
  copier->join();
  pair.cluster.start_primary();
  CHECK(pair.cluster.status(0).databases.empty());
  const std::string kept = pair.rejected();
  REQUIRE(kept.find("app.db-2") == 0);
  run("cmp " + source + " " + pair.cluster.node(0).data() + "/rejected/" + kept);
  run("mv " + pair.cluster.node(0).data() + "/rejected/" + kept.substr(0, kept.size() - 1) + " " + pair.at("app.db"));
  pair.check_both("app.db");
}

TEST_CASE("a database arrives in whatever way a program writes it") {
  Pair pair;
  const std::string source = pair.cluster.scratch("source.db");
  std::string mode = "DELETE";
  SUBCASE("in rollback mode") {}
  SUBCASE("in WAL mode") { mode = "WAL"; }
  make_database(source, mode);
  const std::string read =
      "import os, shutil\ndata = open('" + source + "', 'rb').read()\npath = '" + pair.at("") + "'\n";
  // As Go's os.Create, and most programs that write archives.
  python(read + "with open(path + 'both.db', 'wb+') as file: file.write(data)");
  python(read +
         "with open(path + 'bytes.db', 'wb+', buffering=0) as file:\n  for i in range(200): file.write(data[i:i+1])\n" +
         "  file.write(data[200:])");
  python(read +
         "with open(path + 'last.db', 'wb+') as file:\n  file.seek(4096); file.write(data[4096:]); file.flush()\n" +
         "  file.seek(0); file.write(data[:4096])");
  python(read + "with open(path + 'room.db', 'wb+') as file:\n  os.posix_fallocate(file.fileno(), 0, len(data))\n" +
         "  file.write(data); file.flush(); os.fsync(file.fileno())");
  python(read + "import mmap\nwith open(path + 'mapped.db', 'wb+') as file:\n  file.truncate(len(data))\n" +
         "  with mmap.mmap(file.fileno(), len(data)) as map: map[:] = data");
  run("cp --sparse=always " + source + " " + pair.at("sparse.db") + "; touch " + pair.at("empty.db"));
  const std::string archive = pair.cluster.scratch("all.zip");
  python("import zipfile\nwith zipfile.ZipFile('" + archive + "', 'w') as all: all.write('" + source +
         "', 'zipped.db')");
  run("cd " + pair.at("") + "; if command -v unzip; then unzip -q " + archive + "; else python3 -m zipfile -e " +
      archive + " .; fi");
  for (const std::string name : {"both", "bytes", "last", "room", "mapped", "sparse", "zipped"}) {
    CAPTURE(name);
    pair.check_both(name + ".db");
    run("sqlite3 " + pair.at(name + ".db") + " \"INSERT INTO t(v) VALUES('more')\"");
    pair.check_both(name + ".db", "500 copied\n1 more\n");
  }
  make_database(pair.at("empty.db"), mode);
  pair.check_both("empty.db");
  CHECK(pair.rejected().empty());
}

TEST_CASE("SQLite without a journal is not taken for a copy") {
  Pair pair;
  for (const std::string mode : {"MEMORY", "OFF"}) {
    run("sqlite3 " + pair.at(mode) + " 'PRAGMA journal_mode=" + mode + "; CREATE TABLE t(v)'");
    const Deadline deadline(wait_max());
    while (!pair.cluster.status(0).find(mode) && !deadline.passed()) {
    }
    pair.cluster.check_same(mode);
  }
  CHECK(pair.rejected().empty());
  make_database(pair.at("app.db"));
  pair.check_both("app.db");
}

TEST_CASE("a database that is emptied is deleted and made anew, on every node") {
  Pair pair;
  const std::string path = pair.at("app.db");
  std::string mode;
  bool is_made_here = false;  // then the mount passes it through
  SUBCASE("DELETE") { mode = "DELETE"; }
  SUBCASE("TRUNCATE") { mode = "TRUNCATE"; }
  SUBCASE("PERSIST") { mode = "PERSIST"; }
  SUBCASE("DELETE, under its maker") { mode = "DELETE", is_made_here = true; }
  SUBCASE("PERSIST, under its maker") { mode = "PERSIST", is_made_here = true; }
  App before = pair.cluster.open(0, "app.db");
  if (is_made_here) before.sql("PRAGMA schema_version");
  make_database(path, mode, "old");
  pair.check_both("app.db", "500 old\n");
  CHECK(before.value("SELECT count(*) FROM t") == "500");

  // As PHP's frameworks do it: by a plain function, with the connection open.
  for (const std::string command : {"truncate -s 0 PATH", ": > PATH", "python3 -c 'open(\"PATH\", \"w+\")'"}) {
    CAPTURE(command);
    std::string there = command;
    there.replace(there.find("PATH"), 4, path);
    run(there);
    CHECK(pair.cluster.status(0).databases.empty());
    CHECK(output("stat -c %s " + path) == "0\n");
    pair.cluster.wait_for_equal();
    CHECK(pair.cluster.status(1).databases.empty());
    CHECK(before.value("SELECT count(*) FROM sqlite_master") == "0");
    before.sql("CREATE TABLE t(id INTEGER PRIMARY KEY, v); INSERT INTO t(v) VALUES('new')");
    pair.check_both("app.db", "1 new\n");
  }
  // And a copy over it, also under a connection.
  const std::string source = pair.cluster.scratch("source.db");
  make_database(source, mode);
  run("cp " + source + " " + path);
  pair.check_both("app.db");
  CHECK(before.value("SELECT count(*) FROM t") == "500");
  before.sql("INSERT INTO t(v) VALUES('more')");
  pair.check_both("app.db", "500 copied\n1 more\n");
  before.close();
  run("truncate -s 0 " + path);
  pair.cluster.restart(0);
  CHECK(pair.cluster.status(0).databases.empty());
}

TEST_CASE("a backup is copied over an empty database whose maker has it open") {
  Pair pair;
  const std::string path = pair.at("app.db"), source = pair.cluster.scratch("source.db");
  make_database(source);
  App maker = pair.cluster.open(0, "app.db");
  maker.sql("PRAGMA schema_version; PRAGMA busy_timeout=0");
  SpawnOptions options;
  options.argv = {"/usr/bin/env", "python3", "-c",
                  "import sys\ndata = open('" + source + "', 'rb').read()\nwith open('" + path +
                      "', 'wb', buffering=0) as file:\n  file.write(data[:5000])\n  print('half', flush=True)\n  "
                      "sys.stdin.readline()\n  file.write(data[5000:])"};
  std::unique_ptr<Process> copier = Process::spawn(options);
  REQUIRE(copier->read_line() == "half");
  CHECK(maker.try_sql("CREATE TABLE other(v)").message.find("locked") != std::string::npos);
  CHECK(pair.cluster.status(0).databases.empty());
  copier->write_line("");
  copier->join();
  pair.check_both("app.db");
  CHECK(maker.value("SELECT count(*) FROM t") == "500");
  maker.sql("INSERT INTO t(v) VALUES('more')");
  // What is no database does not come in under its maker, either.
  CHECK(failure("cat /proc/version >> " + path).find("Read-only") != std::string::npos);
  CHECK(failure("cat /proc/version > " + path).find("not supported") != std::string::npos);
  maker.sql("PRAGMA busy_timeout=60000; INSERT INTO t(v) VALUES('new')");
  pair.check_both("app.db", "500 copied\n1 more\n1 new\n");
  CHECK(pair.rejected().empty());
}

TEST_CASE("a database is not emptied under a transaction") {
  Pair pair;
  const std::string path = pair.at("app.db"), source = pair.cluster.scratch("source.db");
  std::string mode, refusal = "busy";
  SUBCASE("DELETE") { mode = "DELETE"; }
  SUBCASE("TRUNCATE") { mode = "TRUNCATE"; }
  SUBCASE("PERSIST") { mode = "PERSIST"; }
  SUBCASE("WAL") { mode = "WAL", refusal = "Read-only"; }
  make_database(path, mode, "old");
  make_database(source, mode, "new");
  App app = pair.cluster.open(0, "app.db");
  app.sql("PRAGMA journal_mode=" + mode);
  for (const std::string begin : {"BEGIN IMMEDIATE", "BEGIN; SELECT * FROM t", "BEGIN; UPDATE t SET v = 'changed'"}) {
    CAPTURE(begin);
    app.sql(begin);
    for (const std::string& command : {"truncate -s 0 " + path, ": > " + path, "cp " + source + " " + path,
                                       "python3 -c 'import os; os.truncate(\"" + path + "\", 0)'"}) {
      CHECK(failure(command).find(refusal) != std::string::npos);
    }
    app.sql("INSERT INTO t(v) VALUES('committed'); COMMIT");
    pair.cluster.check_same("app.db");
  }
  if (mode != "WAL") CHECK(pair.cluster.log_contains(0, "a transaction is going on in 'app.db'"));
  CHECK(app.value("SELECT count(*) FROM t WHERE v = 'committed'") == "1");
  CHECK(app.value("SELECT count(*) FROM t WHERE v = 'changed'") == "502");
}

TEST_CASE("transactions begin at any moment while a database is emptied again and again") {
  Pair pair;
  const std::string path = pair.at("app.db");
  make_database(path);
  SpawnOptions options;
  // Without a cache of statements: by one that has made the table SQLite would take the old schema for that of the
  // empty database, in a plain directory, too.
  options.argv = {"/usr/bin/env", "python3", "-c", R"(
import sqlite3, sys
db = sqlite3.connect(sys.argv[1], timeout=60, isolation_level=None, cached_statements=0)
print('open', flush=True)
for i in range(400):
  db.execute('BEGIN IMMEDIATE')
  db.execute('CREATE TABLE IF NOT EXISTS t(id INTEGER PRIMARY KEY, v)')
  db.executemany('INSERT INTO t(v) VALUES(?)', [('x' * 500,)] * 30)
  db.execute('COMMIT')
print(db.execute('PRAGMA integrity_check').fetchone()[0], flush=True)
)",
                  path};
  std::unique_ptr<Process> writer = Process::spawn(options);
  REQUIRE(writer->read_line() == "open");
  // Who opens it so may also write it then; what is refused is busy.
  python("import errno, os, sys\nemptied = 0\nwhile emptied < 50:\n  try:\n    os.truncate('" + path +
         "', 0)\n    emptied += 1\n  except OSError as error:\n    if error.errno != errno.EBUSY: raise\n");
  CHECK(writer->read_line() == "ok");
  writer->join();
  // It may have been emptied last of all.
  run("sqlite3 " + path + " 'CREATE TABLE IF NOT EXISTS last(v)'");
  pair.cluster.check_same("app.db");
}

TEST_CASE("transactions begin at any moment while a database is copied over again and again") {
  Pair pair;
  const std::string path = pair.at("app.db"), source = pair.cluster.scratch("source.db");
  make_database(path);
  make_database(source);
  SpawnOptions options;
  // It is refused what it begins under a copy, and may then have read half of one.
  options.argv = {"/usr/bin/env", "python3", "-c", R"(
import sqlite3, sys
print('open', flush=True)
for round in range(40):
  db = sqlite3.connect(sys.argv[1], timeout=60, isolation_level=None)
  try:
    for i in range(20):
      db.execute('BEGIN IMMEDIATE')
      db.execute('CREATE TABLE IF NOT EXISTS other(id INTEGER PRIMARY KEY, v)')
      db.executemany('INSERT INTO other(v) VALUES(?)', [('x' * 500,)] * 30)
      db.execute('COMMIT')
  except sqlite3.DatabaseError: pass
  db.close()
)",
                  path};
  std::unique_ptr<Process> writer = Process::spawn(options);
  REQUIRE(writer->read_line() == "open");
  python("import errno\ndata = open('" + source + "', 'rb').read()\ncopied = 0\nwhile copied < 20:\n  try:\n" +
         "    with open('" + path + "', 'wb', buffering=0) as file:\n      for i in range(0, len(data), 4096):" +
         " file.write(data[i:i+4096])\n    copied += 1\n  except OSError as error:\n" +
         "    if error.errno not in (errno.EBUSY, errno.EROFS): raise\n");
  writer->join();
  CHECK(output(patient_shell() + path + " 'PRAGMA integrity_check'") == "ok\n");
  pair.cluster.check_same("app.db");
}

TEST_CASE("a database in WAL mode is emptied by removing it") {
  Pair pair;
  make_database(pair.at("app.db"), "WAL", "old");
  CHECK(failure("truncate -s 0 " + pair.at("app.db")).find("Read-only") != std::string::npos);
  CHECK(pair.cluster.log_contains(0, "remove it first"));
  pair.check_both("app.db", "500 old\n");
  run("rm " + pair.at("app.db"));
  make_database(pair.at("app.db"), "WAL", "new");
  pair.check_both("app.db", "500 new\n");
}

TEST_CASE("a backup takes the place of a removed database that is still open") {
  Pair pair;
  std::string mode;
  SUBCASE("in WAL") { mode = "WAL"; }
  SUBCASE("in a transaction") { mode = "DELETE"; }
  const std::string path = pair.at("app.db"), source = pair.cluster.scratch("source.db");
  make_database(source);
  for (const std::string& how : {"cp " + source + " " + path, "mv " + pair.at("next.db") + " " + path}) {
    CAPTURE(how);
    make_database(path, mode, "old");
    run("cp " + source + " " + pair.at("next.db"));
    pair.check_both("next.db");
    App before = pair.cluster.open(0, "app.db");
    before.sql("INSERT INTO t(v) VALUES('old')");
    // Its -wal, or its journal.
    if (mode == "DELETE") before.sql("PRAGMA cache_size=1; BEGIN IMMEDIATE; UPDATE t SET v = 'older'");
    run("rm " + path + "; " + how);
    pair.check_both("app.db");
    App after = pair.cluster.open(0, "app.db");
    after.sql("INSERT INTO t(v) VALUES('more')");
    if (mode == "WAL") CHECK(before.value("SELECT count(*) FROM t WHERE v = 'old'") == "501");
    before.process().signal(SIGKILL);
    before.process().join();
    after.sql("DELETE FROM t WHERE v = 'more'");
    pair.check_both("app.db");
    after.close();
    CHECK(pair.rejected().empty());
    run("rm -f " + path + " " + pair.at("next.db"));
  }
}

TEST_CASE("a whole database replaces another as one transaction") {
  Pair pair;
  std::string old_mode = "DELETE", new_mode = "DELETE", page_size = "4096";
  SUBCASE("both in a rollback mode") {}
  SUBCASE("one with a journal left") { old_mode = "PERSIST", new_mode = "TRUNCATE"; }
  SUBCASE("both in WAL") { old_mode = new_mode = "WAL"; }
  SUBCASE("of another mode") { new_mode = "WAL"; }
  SUBCASE("of another page size") { page_size = "1024"; }
  const std::string path = pair.at("app.db"), next = pair.at("next.db");
  make_database(path, old_mode, "old");
  pair.cluster.wait_for_equal();
  const std::string before = pair.cluster.position(0, "app.db").substr(0, 16);
  run("sqlite3 " + next + " 'PRAGMA page_size=" + page_size + "; CREATE TABLE other(x); DROP TABLE other'");
  make_database(next, new_mode, "new");
  python(move_when_closed(next, path));
  pair.check_both("app.db", "500 new\n");
  CHECK(std::stoull(pair.cluster.position(0, "app.db").substr(0, 16), nullptr, 16) ==
        std::stoull(before, nullptr, 16) + 1);
  for (size_t node : {0, 1}) CHECK(pair.cluster.status(node).databases.size() == 1);
  run("sqlite3 " + path + " \"INSERT INTO t(v) VALUES('more')\"");
  pair.check_both("app.db", "1 more\n500 new\n");
  pair.cluster.restart(0);
  pair.check_both("app.db", "1 more\n500 new\n");

  // One that somebody has open is not replaced, and stays what it is.
  make_database(next, new_mode, "third");
  App app = pair.cluster.open(0, "app.db");
  app.sql("SELECT * FROM t");
  CHECK(failure("mv -f " + next + " " + path).find("busy") != std::string::npos);
  CHECK(pair.cluster.log_contains(0, "close its connections first"));
  app.close();
  pair.check_both("app.db", "1 more\n500 new\n");
  python(move_when_closed(next, path));
  pair.check_both("app.db", "500 third\n");
}

TEST_CASE("a temporary file with a dot in front becomes the database, as rsync's does") {
  Pair pair;
  const std::string source = pair.cluster.scratch("source.db");
  make_database(source);
  std::string script = "import os, tempfile\nfd, path = tempfile.mkstemp(prefix='.app.db.', dir='" + pair.at("") +
                       "')\nwith os.fdopen(fd, 'wb') as file: file.write(open('" + source +
                       "', 'rb').read())\nos.chmod(path, 0o644)\n" + move_when_closed("PATH", pair.at("app.db"));
  script.replace(script.find("'PATH'"), 6, "path");
  for (int i = 0; i < 2; ++i) {
    python(script);
    pair.check_both("app.db");
    run("sqlite3 " + pair.at("app.db") + " \"UPDATE t SET v = 'changed'\"");
  }
  make_database(pair.at(".name_journal.db"), "WAL");
  run("mkdir " + pair.at(".folder"));
  make_database(pair.at(".folder/.x"));
  for (const std::string name : {".name_journal.db", ".folder/.x"}) pair.check_both(name);
  CHECK(output("ls -A " + pair.at("")).find(".name_journal.db") != std::string::npos);
  CHECK(pair.cluster.status(1).databases.size() == 3);
  // What cannot be a database's name is refused with a line.
  failure("touch " + pair.at("events-pos"));
  CHECK(pair.cluster.log_contains(0, "as litefs shows one of its own there"));
  failure("sqlite3 " + pair.at("events-wal") + " 'CREATE TABLE t(x)'");
  CHECK(pair.cluster.log_contains(0, "beside which SQLite keeps such a file"));
}
