// What people's usual programs put into the mount, and what becomes of it on every node.
#include "support/cpp/files_in.h"

#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <cstdlib>

#include "no_more_files.h"

using namespace litefs::test;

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
  options.argv = {"/usr/bin/python3", "-c",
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
  options.argv = {"/usr/bin/python3", "-c",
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
  options.argv = {"/usr/bin/python3", "-c",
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
