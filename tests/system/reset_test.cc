// How people begin anew with a database: they empty it, or put another one in its place.
#include <csignal>

#include "support/cpp/files_in.h"

using namespace litefs::test;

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
  options.argv = {"/usr/bin/python3", "-c",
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
  options.argv = {"/usr/bin/python3", "-c", R"(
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
  options.argv = {"/usr/bin/python3", "-c", R"(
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
