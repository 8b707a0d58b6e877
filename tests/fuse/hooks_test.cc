// What the hooks are told, what they can refuse, and that the mount waits for none of them.
#include <fcntl.h>
#include <signal.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include <cerrno>
#include <sstream>

#include "mount_process.h"
#include "no_more_files.h"
#include "sqlite_app.h"
#include "test.h"

using namespace litefs::test;

namespace {

// An application whose one write is the one that a test holds.
pid_t writer_of(const std::string& path) {
  return fork_process([path] {
    int fd = open(path.c_str(), O_RDWR);
    return pwrite(fd, "held", 4, 0) == 4 ? 0 : errno;
  });
}

}  // namespace

TEST_SUITE_BEGIN("mount");

TEST_CASE("hooks are told of each request, and opened and closed once each") {
  MountProcess mount;
  {
    App app(mount.at("a.db"));
    REQUIRE(app.run("CREATE TABLE t(v); INSERT INTO t VALUES(1)") == SQLITE_OK);
  }
  CHECK(eventually([&] { return mount.count("closed", "a.db") == 1; }));
  CHECK(mount.count("open", "a.db") == 1);
  CHECK(mount.count("opened", "a.db") == 1);
  CHECK(mount.count("write", "a.db") == 0);  // a new one is passed through
  CHECK(mount.count("sync", "a.db") == 2);
  CHECK(mount.count("synced", "a.db") == 2);
  CHECK(mount.count("opened", "a.db-journal") == 2);
  CHECK(mount.count("unlink", "a.db-journal") == 2);
  CHECK(mount.count("unlinked", "a.db-journal") == 2);
  // Of the first one's close the kernel may have told when the second was there.
  CHECK(eventually([&] { return mount.count("closed", "a.db-journal") >= 1; }));

  App app(mount.at("a.db"));
  int writes = mount.count("write", "a.db");
  CHECK(app.get("PRAGMA journal_mode=wal") == "wal");
  REQUIRE(app.run("INSERT INTO t VALUES(2)") == SQLITE_OK);
  CHECK(mount.count("write", "a.db") > writes);
  CHECK(mount.count("opened", "a.db-wal") == 1);
  CHECK(mount.count("opened", "a.db-shm") == 1);
  CHECK(mount.count("write", "a.db-wal") == 0);
}

TEST_CASE("a file that SQLite finds empty is passed through, as one that it makes") {
  MountProcess mount;
  write_file(mount.at("a.db"), "");
  REQUIRE(eventually([&] { return mount.count("closed", "a.db") == 1; }));
  REQUIRE(App(mount.at("a.db")).run("CREATE TABLE t(v); INSERT INTO t VALUES(1)") == SQLITE_OK);
  CHECK(mount.count("write", "a.db") == 0);
}

TEST_CASE("a refused request is the error that SQLite documents, and nothing has changed") {
  MountProcess mount;
  // Made by another connection: then its writes are seen.
  CHECK(App(mount.at("a.db")).run("CREATE TABLE t(v); INSERT INTO t VALUES('old')") == SQLITE_OK);
  App app(mount.at("a.db"));
  auto update = [&] { return app.run("UPDATE t SET v = 'new'"); };

  mount.ask("refuse write a.db no space");
  CHECK(update() == SQLITE_FULL);
  mount.ask("allow");
  mount.ask("refuse write a.db read only");
  CHECK(update() == SQLITE_IOERR_WRITE);
  mount.ask("allow");
  mount.ask("refuse unlink a.db-journal busy");
  CHECK(update() == SQLITE_IOERR_DELETE);
  mount.ask("allow");
  CHECK(app.get("SELECT v FROM t") == "old");
  mount.ask("refuse sync a.db-journal io");
  CHECK(update() == SQLITE_IOERR_FSYNC);
  mount.ask("allow");
  CHECK(app.get("PRAGMA journal_mode=truncate") == "truncate");
  mount.ask("refuse resize a.db-journal timed out");
  CHECK(update() == SQLITE_IOERR_TRUNCATE);
  mount.ask("allow");
  CHECK(app.get("SELECT v FROM t") == "old");
  CHECK(app.get("PRAGMA integrity_check") == "ok");
  CHECK(update() == SQLITE_OK);
  CHECK(app.get("SELECT v FROM t") == "new");
}

TEST_CASE("a super-journal goes by its main database, and its unlink can be refused") {
  MountProcess mount;
  App app(mount.at("a.db"));
  REQUIRE(app.run("PRAGMA journal_mode=delete; CREATE TABLE t(v)") == SQLITE_OK);
  REQUIRE(app.run("ATTACH '" + mount.at("b.db") + "' AS b; CREATE TABLE b.u(v)") == SQLITE_OK);
  const std::string both = "BEGIN; INSERT INTO t VALUES(1); INSERT INTO b.u VALUES(1); COMMIT";
  REQUIRE(app.run(both) == SQLITE_OK);
  for (const char* hook : {"open", "opened", "unlink", "unlinked"}) {
    CAPTURE(hook);
    CHECK(mount.count(hook, "a.db-mj") == 1);
    CHECK(mount.count(hook, "b.db-mj") == 0);
  }
  CHECK(mount.count("write", "a.db-mj") == 2);
  CHECK(mount.count("sync", "a.db-mj") == 1);
  CHECK(eventually([&] { return mount.count("closed", "a.db-mj") == 1; }));

  // The commit point of both.
  mount.ask("refuse unlink a.db-mj busy");
  CHECK(app.run(both) == SQLITE_IOERR_DELETE);
  mount.ask("allow");
  app.run("ROLLBACK");
  CHECK(app.get("SELECT count(*) FROM t") == "1");
  CHECK(app.get("SELECT count(*) FROM b.u") == "1");
  CHECK(app.run(both) == SQLITE_OK);

  mount.ask("refuse open a.db-mj read only");
  CHECK(app.run(both) == SQLITE_READONLY_DIRECTORY);
  app.run("ROLLBACK");
  CHECK(app.get("SELECT count(*) FROM t") == "2");
}

TEST_CASE("a refused open makes a database read-only, or is refused") {
  MountProcess mount;
  {
    App app(mount.at("a.db"));
    REQUIRE(app.run("CREATE TABLE t(v)") == SQLITE_OK);
    mount.ask("refuse open a.db-journal read only");
    CHECK(app.run("INSERT INTO t VALUES(1)") == SQLITE_READONLY_DIRECTORY);
  }
  mount.ask("refuse open a.db busy");
  CHECK(try_open(mount.at("a.db"), O_RDWR) == EBUSY);
  mount.ask("refuse open a.db read only");
  CHECK(try_open(mount.at("a.db"), O_RDWR) == EROFS);
  mount.ask("refuse open new.db diverged");
  CHECK(try_open(mount.at("new.db"), O_RDWR | O_CREAT) == EIO);
  CHECK_FALSE(std::filesystem::exists(mount.real("new.db")));
}

TEST_CASE("undecided opens wait without holding a thread, and go on when they are decided") {
  MountProcess mount;
  write_file(mount.at("a.db"), "content");
  write_file(mount.at("b.db"), "content");
  mount.ask("hold open a.db");
  std::vector<pid_t> children;
  // More than there may be serving threads.
  for (int i = 0; i < 40; ++i) {
    children.push_back(fork_process([&] { return try_open(mount.at("a.db"), O_RDWR); }));
  }
  CHECK(mount.ask("held 40") == "ok");
  CHECK(read_file(mount.at("b.db")) == "content");
  CHECK(try_open(mount.at("c.db"), O_RDWR | O_CREAT) == 0);
  mount.ask("let");
  for (pid_t child : children) CHECK(wait_process(child) == 0);
}

TEST_CASE("a creation that cannot be decided at once is refused, and keeps nobody waiting") {
  MountProcess mount;
  write_file(mount.at("a.db"), "content");
  mount.ask("hold open new.db");
  // Were it to wait, the kernel would keep the directory locked, for notifications and for every other name.
  for (int flags : {O_RDWR | O_CREAT, O_RDWR | O_CREAT | O_EXCL}) {
    CHECK(wait_process(fork_process([&] { return try_open(mount.at("new.db"), flags); })) == EBUSY);
  }
  CHECK_FALSE(std::filesystem::exists(mount.real("new.db")));
  CHECK(mount.ask("notify entry a.db 600000") == "ok");
  CHECK(read_file(mount.at("a.db")) == "content");
  // What the hooks decide afterwards has no effect.
  mount.ask("let");
  CHECK_FALSE(std::filesystem::exists(mount.real("new.db")));
  CHECK(try_open(mount.at("new.db"), O_RDWR | O_CREAT) == 0);
}

TEST_CASE("an open that waits is in no notification's way") {
  MountProcess mount;
  write_file(mount.at("a.db"), "content");
  mount.ask("hold open a.db");
  // SQLite opens with O_CREAT what it may make.
  pid_t child = fork_process([&] { return try_open(mount.at("a.db"), O_RDWR | O_CREAT); });
  CHECK(mount.ask("held 1") == "ok");
  for (const char* name : {"a.db", "b.db"}) {
    CHECK(mount.ask(std::string("notify entry ") + name + " 600000") == "ok");
    CHECK(mount.ask(std::string("notify attributes ") + name) == "ok");
  }
  mount.ask("let");
  CHECK(wait_process(child) == 0);
}

TEST_CASE("an open that takes long once it is decided keeps those of other databases waiting for nothing") {
  MountProcess mount;
  for (const char* name : {"a.db-wal", "b.db-wal"}) {
    write_file(mount.at(name), "content");
    mount.ask(std::string("hold open ") + name);
  }
  mount.ask("hold opened a.db-wal");
  pid_t slow = fork_process([&] { return try_open(mount.at("a.db-wal"), O_RDWR); });
  CHECK(mount.ask("held 1") == "ok");
  pid_t next = fork_process([&] { return try_open(mount.at("a.db-wal"), O_RDWR); });
  CHECK(mount.ask("held 2") == "ok");
  CHECK(mount.ask("decide") == "ok");
  CHECK(mount.ask("held 1") == "ok");
  pid_t other = fork_process([&] { return try_open(mount.at("b.db-wal"), O_RDWR); });
  CHECK(mount.ask("held 2") == "ok");
  CHECK(mount.ask("decide") == "ok");
  CHECK(wait_process(other) == 0);
  mount.ask("let");
  CHECK(wait_process(slow) == 0);
  CHECK(wait_process(next) == 0);
}

TEST_CASE("many opens that take long leave threads for other requests") {
  MountProcess mount;
  write_file(mount.at("a.db-wal"), "content");
  write_file(mount.at("b.db"), "content");
  mount.ask("hold opened a.db-wal");
  std::vector<pid_t> children;
  for (int i = 0; i < 40; ++i) {
    children.push_back(fork_process([&] { return try_open(mount.at("a.db-wal"), O_RDWR); }));
  }
  CHECK(eventually([&] { return mount.count("open", "a.db-wal") == 41; }));
  CHECK(read_file(mount.at("b.db")) == "content");
  mount.ask("let");
  for (pid_t child : children) CHECK(wait_process(child) == 0);
}

TEST_CASE("many closes that wait for an open leave threads for other requests") {
  MountProcess mount;
  write_file(mount.at("a.db-wal"), "content");
  write_file(mount.at("b.db"), "content");
  std::vector<int> files;
  for (int i = 0; i < 40; ++i) files.push_back(open(mount.at("a.db-wal").c_str(), O_RDWR | O_CLOEXEC));
  mount.ask("hold opened a.db-wal");
  pid_t opener = fork_process([&] {
    close_range(3, ~0U, 0);  // or they would stay open here
    return try_open(mount.at("a.db-wal"), O_RDWR);
  });
  CHECK(mount.ask("held 1") == "ok");
  for (int file : files) close(file);
  CHECK(read_file(mount.at("b.db")) == "content");
  mount.ask("let");
  CHECK(wait_process(opener) == 0);
  CHECK(eventually([&] { return mount.count("closed", "a.db-wal") == 2; }));
}

TEST_CASE("many readers of a position that is not known yet leave threads for other requests") {
  MountProcess mount;
  write_file(mount.at("a.db"), "content");
  mount.ask("virtual a.db-pos position");
  mount.ask("hold read a.db-pos");
  std::vector<pid_t> children;
  for (int i = 0; i < 40; ++i) {
    children.push_back(fork_process([&] { return read_file(mount.at("a.db-pos")) == "position" ? 0 : 1; }));
  }
  CHECK(mount.ask("held 8") == "ok");
  struct stat info;
  CHECK(stat(mount.at("a.db-pos").c_str(), &info) == 0);
  CHECK(info.st_size == 8);
  CHECK(read_file(mount.at("a.db")) == "content");
  mount.ask("let");
  for (pid_t child : children) CHECK(wait_process(child) == 0);
}

TEST_CASE("an open that is not decided in time is busy") {
  MountProcess mount({.open_max_ms = 1'500});
  write_file(mount.at("a.db"), "content");
  mount.ask("hold open a.db");
  pid_t patient = fork_process([&] { return try_open(mount.at("a.db"), O_RDWR); });
  CHECK(mount.ask("held 1") == "ok");
  CHECK(wait_process(patient) == EBUSY);
  mount.ask("let");
  CHECK(try_open(mount.at("a.db"), O_RDWR) == 0);
}

TEST_CASE("the hooks hear of an admitted open that finds no room for another file" * doctest::skip(kNeedsDescriptors)) {
  MountProcess mount;
  write_file(mount.real("a.db"), "");
  {
    const NoMoreFiles full(mount.pid());
    CHECK(try_open(mount.at("a.db"), O_WRONLY) == EMFILE);
  }
  CHECK(mount.count("opened", "a.db") == 0);
  CHECK(mount.count("unopened", "a.db") == 1);
}

TEST_CASE("the hooks hear of an admitted open whose application has given up") {
  MountProcess mount;
  write_file(mount.real("a.db"), "");
  mount.ask("hold open a.db");
  pid_t killed = fork_process([&] { return try_open(mount.at("a.db"), O_WRONLY); });
  CHECK(mount.ask("held 1") == "ok");
  kill(killed, SIGKILL);
  CHECK(wait_process(killed) == 254);
  CHECK(mount.count("unopened", "a.db") == 0);
  mount.ask("decide");
  CHECK(mount.count("opened", "a.db") == 0);
  CHECK(mount.count("unopened", "a.db") == 1);
}

TEST_CASE("an application that gives up its open is free, though nothing has been decided") {
  MountProcess mount;
  write_file(mount.at("a.db"), "content");
  mount.ask("hold open a.db");
  pid_t killed = fork_process([&] { return try_open(mount.at("a.db"), O_RDWR); });
  CHECK(mount.ask("held 1") == "ok");
  kill(killed, SIGKILL);
  // No time limit of the mount's would free it in the time that this test has.
  CHECK(wait_process(killed) == 254);
  mount.ask("let");
  CHECK(try_open(mount.at("a.db"), O_RDWR) == 0);
}

TEST_CASE("the node's own opens are not put to the hooks that would wait for them") {
  MountProcess mount;
  write_file(mount.real("a.db"), "content");
  mount.ask("hold open a.db");
  CHECK(mount.ask("locks a.db") == "ok");
  CHECK(mount.count("open", "a.db") == 0);
  CHECK(mount.count("opened", "a.db") == 1);
  CHECK(mount.count("opened", "a.db-shm") == 0);
  CHECK(mount.ask("lock shm 128 1 shared") == "ok");
  CHECK(mount.count("opened", "a.db-shm") == 1);
  CHECK(mount.ask("locks none.db").find("not found") == 0);
}

TEST_CASE("the node's locks are SQLite's locks") {
  MountProcess mount;
  App app(mount.at("a.db"));
  CHECK(app.get("PRAGMA journal_mode=wal") == "wal");
  REQUIRE(app.run("CREATE TABLE t(v); INSERT INTO t VALUES(1)") == SQLITE_OK);
  sqlite3_busy_timeout(app.handle(), 0);
  REQUIRE(mount.ask("locks a.db") == "ok");
  CHECK(mount.ask("lock shm 120 1 exclusive") == "ok");
  CHECK(app.run("INSERT INTO t VALUES(2)") == SQLITE_BUSY);
  CHECK(app.get("SELECT count(*) FROM t") == "1");
  CHECK(mount.ask("lock shm 120 1 none") == "ok");
  CHECK(app.run("BEGIN IMMEDIATE") == SQLITE_OK);
  CHECK(mount.ask("lock shm 120 1 exclusive").find("busy") == 0);
  CHECK(app.run("COMMIT") == SQLITE_OK);
  CHECK(mount.ask("lock shm 120 1 exclusive") == "ok");
  CHECK(mount.ask("lock database 1073741826 510 shared") == "ok");
  mount.ask("close");
  CHECK(app.run("INSERT INTO t VALUES(2)") == SQLITE_OK);
}

TEST_CASE("a notification for a page that is being written waits outside, and the mount goes on") {
  MountProcess mount;
  // Not in the kernel's cache, so that it keeps the page locked until the WRITE is answered.
  write_file(mount.real("a.db"), std::string(8192, 'a'));
  write_file(mount.at("b.db"), "b");
  mount.ask("hold write a.db");
  pid_t writer = writer_of(mount.at("a.db"));
  CHECK(mount.ask("held 1") == "ok");
  // In the handler's place this would be a deadlock: the kernel waits for the page that the WRITE
  // has locked.
  CHECK(mount.ask("notify data a.db 100") == "not told yet");
  CHECK(mount.ask("kept") == "yes");
  CHECK(read_file(mount.at("b.db")) == "b");
  CHECK(try_open(mount.at("c.db"), O_RDWR | O_CREAT) == 0);
  mount.ask("let");
  CHECK(wait_process(writer) == 0);
  CHECK(mount.ask("notify data a.db 600000") == "ok");
  CHECK(mount.ask("kept") == "no");
  CHECK(read_file(mount.at("a.db")).substr(0, 5) == "helda");
}

TEST_CASE("a notification for a name that is being unlinked waits outside, and the unlink succeeds") {
  MountProcess mount;
  write_file(mount.at("a.db"), "a");
  write_file(mount.at("b.db"), "b");
  mount.ask("hold unlink a.db");
  pid_t remover = fork_process([&] { return unlink(mount.at("a.db").c_str()) == 0 ? 0 : errno; });
  CHECK(mount.ask("held 1") == "ok");
  // The UNLINK holds the directory's lock in the kernel.
  CHECK(mount.ask("notify entry a.db 100") == "not told yet");
  CHECK(read_file(mount.at("b.db")) == "b");
  mount.ask("let");
  CHECK(wait_process(remover) == 0);
  CHECK(mount.ask("notify entry a.db 600000") == "ok");
  CHECK(try_open(mount.at("a.db"), O_RDONLY) == ENOENT);
}

TEST_CASE("where the system has no room for another thread the mount goes on with those that it has") {
  MountProcess mount;
  write_file(mount.at("other"), "content");
  std::istringstream size(read_file("/proc/" + std::to_string(mount.pid()) + "/statm"));
  rlim_t pages = 0;
  size >> pages;
  const rlim_t bytes = pages * static_cast<rlim_t>(getpagesize());
  if (bytes > rlim_t{1} << 40) return;  // a sanitizer's, which ends the process where it gets no memory
  // Enough for what a request needs, and not for a thread's stack.
  const rlimit room{bytes + (4u << 20), RLIM_INFINITY};
  REQUIRE(prlimit(mount.pid(), RLIMIT_AS, &room, nullptr) == 0);
  // One thread is left, and is the last one when it takes a request.
  const int busy = std::stoi(mount.ask("threads")) - 1;
  std::vector<pid_t> writers;
  for (int i = 0; i < busy; ++i) {
    const std::string name = "db" + std::to_string(i);
    write_file(mount.at(name), "content");
    mount.ask("hold write " + name);
    writers.push_back(writer_of(mount.at(name)));
    CHECK(mount.ask("held " + std::to_string(i + 1)) == "ok");
  }
  CHECK(read_file(mount.at("other")) == "content");
  mount.ask("let");
  for (pid_t writer : writers) CHECK(wait_process(writer) == 0);
}

TEST_CASE("an application that was alone, and is held in a handler, keeps no other one waiting") {
  MountProcess mount;
  write_file(mount.at("a.db"), "content");
  write_file(mount.at("b.db"), "other");
  for (int round = 0; round < 10; ++round) {
    mount.ask("hold write a.db");
    const pid_t alone = fork_process([&] {
      const int fd = open(mount.at("a.db").c_str(), O_RDWR);
      struct statfs info;
      for (int i = 0; i < 1000; ++i) fstatfs(fd, &info);  // a request each
      return pwrite(fd, "held", 4, 0) == 4 ? 0 : errno;
    });
    CHECK(mount.ask("held 1") == "ok");
    CHECK(read_file(mount.at("b.db")) == "other");
    mount.ask("let");
    CHECK(wait_process(alone) == 0);
  }
}

TEST_CASE("threads grow with the handlers that block, and leave when they are not needed") {
  MountProcess mount;
  std::vector<pid_t> writers;
  for (int i = 0; i < 12; ++i) {
    std::string name = "db" + std::to_string(i);
    write_file(mount.at(name), "content");
    mount.ask("hold write " + name);
    writers.push_back(writer_of(mount.at(name)));
  }
  CHECK(mount.ask("held 12") == "ok");
  CHECK(std::stoi(mount.ask("threads")) >= 13);
  write_file(mount.at("other"), "content");
  CHECK(read_file(mount.at("other")) == "content");
  mount.ask("let");
  for (pid_t writer : writers) CHECK(wait_process(writer) == 0);
  mount.ask("behind a.db");
  write_file(mount.at("a.db-wal"), "x");
  CHECK(eventually([&] {
    struct stat info;
    // Each is a request, as the attributes of a WAL that is written behind the mount are not cached.
    CHECK(stat(mount.at("a.db-wal").c_str(), &info) == 0);
    return mount.ask("threads") == "2";
  }));
}

TEST_SUITE_END();
