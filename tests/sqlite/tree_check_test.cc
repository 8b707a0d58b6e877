// The check of a database's b-trees, on files that SQLite has made.
#include "sqlite/tree_check.h"

#include <sqlite3.h>

#include <algorithm>
#include <string>

#include "test.h"

namespace litefs {
namespace {

constexpr uint32_t kTreePageBytes = 512;
constexpr const char* kTreesOfAllKinds = R"(
    CREATE TABLE t(x UNIQUE); CREATE TABLE w(x PRIMARY KEY) WITHOUT ROWID; CREATE VIEW v AS SELECT 1;
    WITH n(i) AS (SELECT 1 UNION SELECT i + 1 FROM n LIMIT 20) INSERT INTO t SELECT printf('%.*c', i * 37, 'x') FROM n;
    INSERT INTO w SELECT x FROM t;)";

Bytes image_after(const std::string& script) {
  sqlite3* db = nullptr;
  REQUIRE(sqlite3_open(":memory:", &db) == SQLITE_OK);
  REQUIRE(sqlite3_exec(db, ("PRAGMA page_size=512;" + script).c_str(), nullptr, nullptr, nullptr) == SQLITE_OK);
  sqlite3_int64 size = 0;
  unsigned char* const bytes = sqlite3_serialize(db, "main", &size, 0);
  Bytes image(bytes, bytes + size);
  sqlite3_free(bytes);
  sqlite3_close(db);
  return image;
}

TreeState trees_of(const Bytes& image) {
  const auto read = [&](Pgno pgno, MutableByteView page) {
    std::copy_n(&image.at((pgno - 1) * page.size()), page.size(), page.begin());
    return Status();
  };
  return check_trees(kTreePageBytes, static_cast<Pgno>(image.size() / kTreePageBytes), read).value();
}

TEST_CASE("sound trees pass, with free pages, pointer maps and names that overflow") {
  const std::string name(700, 'n');
  const std::string with_long_name = "DELETE FROM t; DELETE FROM w; CREATE TABLE " + name + "(x);";
  const std::string with_its_row = with_long_name + "INSERT INTO " + name + " VALUES(1)";
  for (const char* mode : {"", "PRAGMA auto_vacuum=2;"}) {
    const std::string filled = std::string(mode) + kTreesOfAllKinds;
    CHECK(trees_of(image_after(filled)) == TreeState::kHasRows);
    CHECK(trees_of(image_after(filled + with_long_name)) == TreeState::kNoRows);
    CHECK(trees_of(image_after(filled + with_its_row)) == TreeState::kHasRows);
  }
}

TEST_CASE("trees that lack a page are damaged, and no wrong byte leads the check astray") {
  const Bytes sound = image_after(kTreesOfAllKinds);
  CHECK(trees_of(Bytes(sound.begin(), sound.end() - kTreePageBytes)) == TreeState::kDamaged);
  for (size_t root = 2; root <= 4; ++root) {
    Bytes image = sound;
    std::fill_n(&image[(root - 1) * kTreePageBytes], kTreePageBytes, 0);
    CHECK(trees_of(image) == TreeState::kDamaged);
  }
  for (size_t at = 0; at < size_t{6} * kTreePageBytes; ++at) {
    Bytes image = sound;
    image[at] ^= 0xff;
    CHECK_NOTHROW(trees_of(image));
  }
}

}  // namespace
}  // namespace litefs
