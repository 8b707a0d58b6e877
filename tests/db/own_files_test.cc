// The node's own files of a database that rests: sparse, damaged, lost.
#include <filesystem>
#include <fstream>

#include "db/capture/page_reader.h"
#include "db/kept/lost_state.h"
#include "faulty_file_system.h"
#include "resting_pair.h"

using namespace litefs;
using namespace litefs::test;

TEST_CASE("a start changes no file of a database that rested; holes in its own are filled when it wakes") {
  RestingPair pair;
  REQUIRE(pair.db->lifecycle().rest());
  const std::string sums = pair.db->paths().sums();
  const auto real = posix_file_system();
  // As cp and rsync leave zeros.
  const uint64_t size_bytes = std::filesystem::file_size(sums);
  std::filesystem::resize_file(sums, size_bytes / 2);
  std::filesystem::resize_file(sums, size_bytes);
  if (!real->info(sums).value().may_have_holes) return;  // blocks of over 4 KiB
  pair.primary.restart();
  pair.db = pair.primary.start_primary("app.db", 2);
  CHECK(pair.db->is_resting());
  CHECK(real->info(sums).value().may_have_holes);
  REQUIRE(pair.db->lifecycle().wake().ok());
  CHECK_FALSE(real->info(sums).value().may_have_holes);
  pair.replicate();
}

TEST_CASE("page sums with a wrong byte are made anew, whether or not their database rests at the start") {
  for (const bool rests : {false, true}) {
    CAPTURE(rests);
    RestingPair pair;
    REQUIRE(pair.db->lifecycle().rest());
    REQUIRE(pair.copy->lifecycle().rest());
    const Position position = pair.db->position();
    for (Database* database : {pair.db.get(), pair.copy.get()}) {
      std::fstream(database->paths().sums()).seekp(8) << "damaged";
      if (!rests) std::ofstream(database->paths().journal());
    }
    pair.primary.restart();
    pair.replica.restart();
    pair.db = pair.primary.start_primary("app.db", 2);
    pair.copy = pair.replica.start_replica("app.db");
    CHECK(pair.db->is_resting() == rests);
    REQUIRE(pair.db->lifecycle().wake().ok());
    CHECK(pair.db->position() == position);
    REQUIRE(pair.db->lifecycle().rest());
    write_past_mount(pair.primary.file("app.db"), "INSERT INTO t VALUES(3);");
    REQUIRE(pair.db->lifecycle().wake().ok());
    static_cast<void>(pair.copy->lifecycle().wake());  // it is not shown before it has been compared
    pair.replicate();
  }
}

TEST_CASE("a database whose own files are lost while it rests is stopped, and the next start makes them anew") {
  RestingPair pair;
  REQUIRE(pair.db->lifecycle().rest());
  const Position position = pair.db->position();
  std::filesystem::remove(pair.db->paths().sums());
  CHECK_FALSE(pair.db->lifecycle().wake().ok());
  CHECK(pair.db->state() == DatabaseState::kStopped);
  pair.primary.restart();
  CHECK(pair.primary.start_primary("app.db", 2)->position() == position);
}

TEST_CASE("lost own files that a full disk has no room for keep a database waiting, at its position") {
  for (const char* lost : {"sums", "control", "log"}) {
    for (const bool mounted : {false, true}) {
      CAPTURE(std::string(lost));
      CAPTURE(mounted);
      const TempDir directory;
      const auto real = posix_file_system();
      FaultyFileSystem files(*real);
      TestNode node(directory.path(), &files, NodeId{1}, false, {.mounted = mounted});
      write_past_mount(node.file("app.db"), "CREATE TABLE t(v);");
      std::shared_ptr<Database> db = node.start_primary("app.db", 1);
      const Position position = db->position();
      REQUIRE(db->lifecycle().stop().ok());
      REQUIRE(std::filesystem::remove_all(db->paths().meta() + "/" + lost) != 0);
      // The first directory is DATA/db.
      const bool is_log = std::string(lost) == "log";
      files.plan({.at = is_log ? 2U : 1U, .kinds = is_log ? kFaultDirectory : kFaultOpen, .stays = true});
      node.restart();
      db = node.database("app.db");
      CHECK(db->position() == position);
      const Status full = db->sharing().start(Epoch{2});
      if (!db->is_resting()) CHECK(full.error().code() == ErrorCode::kNoSpace);
      files.plan({});
      REQUIRE(db->sharing().start(Epoch{2}).ok());
      CHECK(db->state() == DatabaseState::kReady);
      CHECK(db->position() == position);
      CHECK(db->pages().sums_give_checksum().value());
    }
  }
}

TEST_CASE("no error of the disk at a start makes a node overlook a database") {
  for (const bool is_known : {false, true}) {
    CAPTURE(is_known);
    // The start fails if it cannot look at DATA/meta, which comes first.
    for (uint64_t at = is_known ? 2 : 1, operations = at; at <= operations; ++at) {
      CAPTURE(at);
      const TempDir directory;
      const auto real = posix_file_system();
      FaultyFileSystem files(*real);
      TestNode node(directory.path(), &files);
      write_past_mount(node.file("app.db"), "CREATE TABLE t(v);");
      if (is_known) REQUIRE(node.start_primary("app.db", 1)->lifecycle().stop().ok());
      files.plan({.at = at, .error = ErrorCode::kIo, .kinds = is_known ? kFaultInfo : kFaultRead});
      node.restart();
      operations = files.operations();
      CHECK(node.names() == std::vector<std::string>{"app.db"});
    }
  }
}

TEST_CASE("a WAL that is put in place while the node records a removal stays") {
  // A look that fails with kNotFound is one that came just before the file.
  for (const ErrorCode error : {ErrorCode::kNotFound, ErrorCode::kIo}) {
    for (uint64_t at = 1, operations = at; at <= operations + 1; ++at) {
      CAPTURE(at);
      const TempDir directory;
      const auto real = posix_file_system();
      FaultyFileSystem files(*real);
      TestNode node(directory.path(), &files);
      write_past_mount(node.file("app.db"), "CREATE TABLE t(v);");
      const std::shared_ptr<Database> database = node.start_primary("app.db", 1);
      std::filesystem::remove(node.file("app.db"));
      std::ofstream(node.file("app.db-wal")) << "of the next database";
      files.plan({.at = at, .error = error, .kinds = kFaultInfo});
      const bool has_failed = !database->lifecycle().take_removal(0).ok();
      operations = files.operations();
      CHECK(std::filesystem::exists(node.file("app.db-wal")));
      if (at > operations) CHECK_FALSE((has_failed || database->exists()));
    }
  }
}

TEST_CASE("a damaged change log does not keep a replica from setting its state aside") {
  RestingPair pair;
  const Position position = pair.copy->position();
  const std::filesystem::path segment = std::filesystem::directory_iterator(pair.copy->paths().log())->path();
  std::fstream(segment).seekp(40) << "damaged";
  REQUIRE(pair.copy->divergence().archive_and_remove("the primary does not have it").ok());
  const LostStates lost = list_lost_states(*posix_file_system(), pair.replica.directory()).value();
  REQUIRE(lost.entries.size() == 1);
  CHECK(lost.entries[0].state.position == position);
  CHECK_FALSE(lost.entries[0].state.transactions.has_value());
}
