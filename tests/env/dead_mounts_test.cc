// The list of a node's earlier mounts. That it keeps databases fenced: tests/system/start_test.cc.
#include "env/dead_mounts.h"

#include <sys/stat.h>
#include <sys/sysmacros.h>

#include "test.h"

using namespace litefs;
using namespace litefs::test;

namespace {
void write(FileSystem& files, const std::string& path, const std::string& text) {
  REQUIRE(files.write_atomically(path, as_bytes(text)).ok());
}
std::string read(FileSystem& files, const std::string& path) {
  const Bytes text = files.read_all(path, 1000).value();
  return {text.begin(), text.end()};
}
}  // namespace

TEST_CASE("a list of mounts that cannot be read is an error that says where it is") {
  TempDir directory;
  auto files = posix_file_system();
  auto clock = system_clock();
  const std::string path = directory.file("mounts");
  SUBCASE("none yet") { CHECK(DeadMounts::open(*files, *clock, path).ok()); }
  SUBCASE("of another boot: its mounts are gone") {
    write(*files, path, "another\nrubbish\n");
    CHECK(DeadMounts::open(*files, *clock, path).ok());
  }
  SUBCASE("rubbish") {
    for (const char* text : {"0:7x\n", "0\n", "a:b\n", "0:7\n:\n", "0:7 read-only \n"}) {
      CAPTURE(text);
      write(*files, path, clock->boot_id() + "\n" + text);
      auto opened = DeadMounts::open(*files, *clock, path);
      REQUIRE_FALSE(opened.ok());
      CHECK(opened.error().code() == ErrorCode::kCorrupt);
      CHECK(opened.error().message().find(path) != std::string::npos);
    }
  }
}

TEST_CASE("a mount that nobody has files open of is forgotten, and the living one is none of the dead") {
  TempDir directory;
  auto files = posix_file_system();
  auto clock = system_clock();
  const std::string path = directory.file("mounts");
  write(*files, path, clock->boot_id() + "\n4095:1\n4095:2\n");
  auto mounts = DeadMounts::open(*files, *clock, path).value();
  CHECK(mounts->holders({"db"}).empty());
  CHECK_FALSE(mounts->were_read_only());
  REQUIRE(mounts->add(makedev(4095, 3), false).ok());
  CHECK(read(*files, path) == clock->boot_id() + "\n+4095:3\n");
  // One on which this process has a file open, and which is alive.
  struct stat info;
  REQUIRE(stat(path.c_str(), &info) == 0);
  write(*files, path,
        clock->boot_id() + "\n" + std::to_string(major(info.st_dev)) + ":" + std::to_string(minor(info.st_dev)) + "\n");
  auto file = files->open(path, OpenMode::kReadOnly);
  CHECK(DeadMounts::open(*files, *clock, path).value()->holders({"mounts"}).empty());
}

TEST_CASE("earlier mounts were read-only when each was") {
  TempDir directory;
  auto files = posix_file_system();
  auto clock = system_clock();
  const std::string path = directory.file("mounts");
  auto were_read_only = [&] { return DeadMounts::open(*files, *clock, path).value()->were_read_only(); };
  CHECK_FALSE(were_read_only());
  REQUIRE(DeadMounts::open(*files, *clock, path).value()->add(makedev(4095, 1), true).ok());
  CHECK(read(*files, path) == clock->boot_id() + "\n+4095:1 read-only\n");
  CHECK(were_read_only());
  write(*files, path, clock->boot_id() + "\n4095:1 read-only\n4095:2\n");
  CHECK_FALSE(were_read_only());
}

TEST_CASE("a mount does not inherit the users of an earlier one with the same device") {
  TempDir directory;
  auto files = posix_file_system();
  auto clock = system_clock();
  const auto open = [&] { return DeadMounts::open(*files, *clock, directory.file("mounts")).value(); };
  const auto first = open();
  REQUIRE(first->add(makedev(4095, 1), false).ok());
  CHECK_FALSE(first->add_wal_user(0, true));
  CHECK(open()->had_outsiders());
  REQUIRE(open()->add(makedev(4095, 1), false).ok());
  CHECK_FALSE(open()->had_outsiders());
}
