// What needs no mount.
#include <fcntl.h>
#define FUSE_USE_VERSION 314  // as fuse/meson.build has it
#include <fuse_lowlevel.h>
#include <linux/fuse.h>
#include <unistd.h>

#include <atomic>
#include <cerrno>
#include <cstring>
#include <set>
#include <thread>

#include "fuse/fs/hooks.h"
#include "fuse/kernel/device.h"
#include "fuse/kernel/errno_table.h"
#include "fuse/kernel/file_locks.h"
#include "fuse/kernel/mount_client.h"
#include "fuse/kernel/mount_point.h"
#include "fuse/kernel/node_table.h"
#include "fuse/kernel/quiet_thread.h"
#include "fuse/kernel/serving_policy.h"
#include "mount_process.h"
#include "test.h"

using namespace litefs;
using namespace litefs::test;

TEST_CASE("a file's name tells its database and its kind") {
  struct {
    const char* name;
    const char* database;
    FileKind kind;
  } cases[] = {{"a.db", "a.db", FileKind::kDatabase},
               {"a.db-journal", "a.db", FileKind::kJournal},
               {"a.db-wal", "a.db", FileKind::kWal},
               {"a.db-shm", "a.db", FileKind::kShm},
               {"a.db-mj0123AB9CD", "a.db", FileKind::kSuperJournal},
               {"a-mj.db-mj0000009FF", "a-mj.db", FileKind::kSuperJournal},
               {"a.db-mj0123AB8CD", "a.db-mj0123AB8CD", FileKind::kDatabase},
               {"a.db-mj0123ab9CD", "a.db-mj0123ab9CD", FileKind::kDatabase},
               {"a.db-mj0123AB9C", "a.db-mj0123AB9C", FileKind::kDatabase},
               {"a-wal/b.db", "a-wal/b.db", FileKind::kDatabase},
               {"a/b.db-shm", "a/b.db", FileKind::kShm},
               {"a/-shm", "a/-shm", FileKind::kDatabase},
               {"a/-mj0123AB9CD", "a/-mj0123AB9CD", FileKind::kDatabase},
               {"-mj0123AB9CD", "-mj0123AB9CD", FileKind::kDatabase},
               {"-wal", "-wal", FileKind::kDatabase},
               {"a-wal-wal", "a-wal", FileKind::kWal}};
  for (const auto& c : cases) {
    FileName file = FileName::parse(c.name);
    CHECK(file.database == c.database);
    CHECK(file.kind == c.kind);
    CHECK(file.text() == c.name);
  }
}

TEST_CASE("errors become the errnos that SQLite understands") {
  auto errno_for = [](ErrorCode code) { return errno_of(Error(code, "")); };
  CHECK(errno_for(ErrorCode::kNoSpace) == ENOSPC);
  CHECK(errno_for(ErrorCode::kReadOnly) == EROFS);
  CHECK(errno_for(ErrorCode::kBusy) == EBUSY);
  CHECK(errno_for(ErrorCode::kTimedOut) == EIO);
  CHECK(errno_for(ErrorCode::kDiverged) == EIO);
  Error read_only(ErrorCode::kReadOnly, "");
  CHECK(open_errno_of(read_only, FileKind::kDatabase) == EROFS);
  CHECK(open_errno_of(read_only, FileKind::kJournal) == EACCES);
  CHECK(open_errno_of(read_only, FileKind::kSuperJournal) == EACCES);
}

TEST_CASE("a kernel that does not offer passthrough is refused by name") {
  struct {
    fuse_in_header header;
    fuse_init_in body;
  } request = {};
  request.header.opcode = FUSE_INIT;
  ByteView bytes(reinterpret_cast<const uint8_t*>(&request), sizeof request);

  CHECK_FALSE(require_passthrough(bytes, "6.8.0").ok());
  request.body.flags2 = 1u << 5;  // counts only with FUSE_INIT_EXT
  Status refused = require_passthrough(bytes, "6.8.0-test");
  REQUIRE_FALSE(refused.ok());
  CHECK(refused.error().code() == ErrorCode::kUnavailable);
  CHECK(refused.error().message().find("6.8.0-test") != std::string::npos);
  CHECK(refused.error().message().find("6.9") != std::string::npos);
  request.body.flags = FUSE_INIT_EXT;
  CHECK(require_passthrough(bytes, "6.9.0").ok());
  request.body.minor = 40;
  CHECK_FALSE(notes_passed_growth(bytes));
  request.body.minor = 41;
  CHECK(notes_passed_growth(bytes));

  for (size_t n = 0; n < sizeof request.header + 20; ++n) {
    CHECK_FALSE(require_passthrough(bytes.first(n), "6.9.0").ok());
  }
  request.header.opcode = FUSE_LOOKUP;
  CHECK_FALSE(require_passthrough(bytes, "6.9.0").ok());
}

TEST_CASE("each open of a file that was written past the mount drops the kernel's pages, until the last close") {
  const fuse_lowlevel_ops operations{};
  const std::unique_ptr<Device> device = std::move(Device::open(operations)).value();
  NodeTable nodes;
  struct stat info = {};
  info.st_mode = S_IFREG;
  info.st_ino = 1;
  const std::shared_ptr<NameState> name = nodes.name("app.db");
  uint64_t id = 0;
  {
    MutexLock lock(name->mutex);
    id = nodes.look_up(name, info).node.id;
  }
  const auto file = std::make_shared<const BackingFile>(Descriptor(), IoMode::kCached, *device, 0);
  CHECK(nodes.add_open(id, file) == true);
  // The one who has it open now may still read, and so fill the cache, until it closes.
  nodes.doubt_pages(id);
  CHECK(nodes.remove_open(id));
  CHECK(nodes.add_open(id, file) == false);
  CHECK(nodes.add_open(id, file) == false);
  CHECK(nodes.remove_open(id));
  CHECK(nodes.add_open(id, file) == false);
  CHECK(nodes.remove_open(id));
  CHECK(nodes.remove_open(id));
  CHECK(nodes.add_open(id, file) == true);
}

TEST_CASE("a mount point is resolved without asking what is mounted there") {
  TempDir directory;
  std::string top = std::filesystem::canonical(directory.path());
  std::filesystem::create_directory(directory.file("real"));
  std::filesystem::create_symlink("real", directory.file("link"));
  std::filesystem::create_symlink(directory.file("link"), directory.file("link2"));
  std::filesystem::create_symlink("loop", directory.file("loop"));
  CHECK(canonical_mount_point(directory.file("real")).value() == top + "/real");
  CHECK(canonical_mount_point(directory.file("real") + "///").value() == top + "/real");
  CHECK(canonical_mount_point(directory.file("real/.")).value() == top + "/real");
  CHECK(canonical_mount_point(directory.file("link2")).value() == top + "/real");
  CHECK(canonical_mount_point(directory.file("not-there")).value() == top + "/not-there");
  CHECK(canonical_mount_point(directory.file("no/where")).error().code() == ErrorCode::kNotFound);
  CHECK(canonical_mount_point(directory.file("loop")).error().code() == ErrorCode::kInvalid);
  CHECK(mounted_on("/proc").value()->type == "proc");
  CHECK_FALSE(mounted_on(top).value().has_value());
}

TEST_CASE("what cannot be a mount point is refused with the reason") {
  TempDir directory;
  std::string top = std::filesystem::canonical(directory.path());
  auto client = MountClient::start(top).value();
  Log log(null_log_sink());
  auto refusal = [&](const std::string& path) {
    Result<MountPointState> state = check_mount_point(path, *client, log);
    return state ? "" : state.error().message();
  };
  std::filesystem::create_directory(top + "/empty");
  CHECK(refusal(top + "/empty") == "");
  // As SQLite leaves one that was asked for a database.
  write_file(top + "/empty/app.db", "");
  CHECK(refusal(top + "/empty") == "");
  {
    const Descriptor connection(open((top + "/empty/app.db").c_str(), O_RDWR | O_CLOEXEC));
    REQUIRE(connection.valid());
    CHECK(refusal(top + "/empty").find("hidden: app.db (") != std::string::npos);
  }
  CHECK(refusal(top + "/empty") == "");
  CHECK(refusal(top + "/missing") == "the mount point " + top + "/missing does not exist");
  write_file(top + "/file", "x");
  CHECK(refusal(top + "/file") == "the mount point " + top + "/file is not a directory");
  CHECK(refusal(top) == "the mount point " + top +
                            " is not empty, and what it holds would be hidden: empty, file (made "
                            "while no node ran? end whoever has it open, move it away, then start again)");
  for (const char* name : {"a", "b", "c"}) write_file(top + "/" + name, "x");
  CHECK(refusal(top).find("hidden: a, b, c, ... (") != std::string::npos);
}

TEST_CASE("a thread that does not end is left at the deadline") {
  std::atomic<bool> go{false};
  QuietThread thread("test", [&go] {
    while (!go) std::this_thread::yield();
  });
  CHECK_FALSE(thread.join_until(deadline_in(std::chrono::milliseconds(5))));
  go = true;
  CHECK(thread.join_until(deadline_in(wait_max())));
  CHECK(thread.join_until(deadline_in(std::chrono::milliseconds(0))));
}

TEST_CASE("the client's descriptors are nobody else's, and it has none of ours") {
  TempDir directory;
  int mine = open(directory.path().c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  REQUIRE(mine >= 3);
  auto client = MountClient::start(directory.path()).value();
  std::string table = "/proc/self/task/" + std::to_string(client->thread_id()) + "/fd/";
  CHECK_FALSE(std::filesystem::exists(std::filesystem::symlink_status(table + std::to_string(mine))));
  write_file(directory.file("a.db"), "x");
  CHECK(client->lock_client("missing.db").error().code() == ErrorCode::kNotFound);
  auto locks = client->lock_client("a.db").value();
  CHECK_FALSE(std::filesystem::exists(directory.file("a.db-shm")));
  CHECK(locks->try_lock(LockFile::kShm, kDmsByte, 1, LockKind::kExclusive).ok());
  // Plain files here: another description, in this thread's table, meets the lock.
  int shm = open(directory.file("a.db-shm").c_str(), O_RDWR | O_CLOEXEC);
  struct flock probe = {};
  probe.l_type = F_WRLCK;
  probe.l_start = kDmsByte;
  probe.l_len = 1;
  CHECK(fcntl(shm, F_OFD_SETLK, &probe) == -1);
  locks.reset();
  CHECK(fcntl(shm, F_OFD_SETLK, &probe) == 0);
  CHECK(client->stop(deadline_in(wait_max())));
  CHECK(client->lock_client("a.db").error().code() == ErrorCode::kCancelled);
  close(shm);
  close(mine);
}

TEST_CASE("callers are one while a thread sends request after request, and none has overlapped another's lately") {
  Callers callers;
  Deadline now = std::chrono::steady_clock::now();
  auto is_one_after = [&](uint32_t thread, bool others_served) {
    for (unsigned i = 0; i < Callers::kRequestsInRow; ++i) callers.note(thread, others_served && i == 0, now);
    return callers.is_one();
  };
  CHECK(is_one_after(7, false));
  CHECK(is_one_after(7, true));  // its last request is answered, and still served
  callers.note(8, false, now);
  CHECK_FALSE(callers.is_one());
  CHECK(is_one_after(8, false));
  CHECK_FALSE(is_one_after(7, true));
  CHECK_FALSE(is_one_after(7, false));
  now += Callers::kCrowdedFor;
  CHECK(is_one_after(7, false));
  CHECK_FALSE(is_one_after(0, false));  // any number of another container's
}

TEST_CASE("polls become rare where they find nothing, and go on between bursts") {
  PollBackoff backoff;
  auto polls_in = [&](unsigned waits, unsigned vain_each) {
    unsigned polls = 0;
    for (unsigned i = 1; i <= waits; ++i) {
      if (!backoff.may_poll()) continue;
      backoff.polled(i % vain_each != 0);
      ++polls;
    }
    return polls;
  };
  CHECK(polls_in(1000, 10) == 1000);
  CHECK(polls_in(100 * PollBackoff::kSkipsMax, 1) < 110);
  CHECK(polls_in(1000, 10) > 1000 - 3 * PollBackoff::kSkipsMax);
}

// The kernel's table of locks comes in pieces, by their numbers in a list that changes meanwhile.
TEST_CASE("a lock is found while other locks of the machine come and go") {
  TempDir directory;
  const Descriptor held(open((directory.path() + "/held").c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0600));
  const Descriptor other(open((directory.path() + "/other").c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0600));
  const auto set_lock = [](const Descriptor& file, short type, off_t first, off_t bytes) {
    struct flock lock = {.l_type = type, .l_whence = SEEK_SET, .l_start = first, .l_len = bytes, .l_pid = 0};
    return fcntl(file.get(), F_SETLK, &lock) == 0;
  };
  // Apart, so that they stay entries of their own.
  constexpr size_t kLocks = 100;
  for (size_t i = 0; i < kLocks; ++i) REQUIRE(set_lock(held, F_RDLCK, static_cast<off_t>(2 * i), 1));
  std::atomic<bool> done{false};
  std::thread changer([&] {
    while (!done) {
      for (off_t i = 0; i < 20; ++i) set_lock(other, F_WRLCK, 2 * i, 1);
      set_lock(other, F_UNLCK, 0, 0);
    }
  });
  struct stat info = {};
  CHECK(fstat(held.get(), &info) == 0);
  size_t wrong = 0;
  for (int i = 0; i < 40; ++i) {
    std::set<uint64_t> found;
    for (const FileLock& lock : file_locks(info.st_dev, info.st_ino).value_or(std::vector<FileLock>())) {
      if (lock.process == getpid() && !lock.exclusive) found.insert(lock.first);
    }
    if (found.size() != kLocks) ++wrong;
  }
  done = true;
  changer.join();
  CHECK(wrong == 0);
}
