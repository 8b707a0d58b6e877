// The judges are SQLite's own: SELECT, and the session extension. LITEFS_ROW_TRANSACTIONS says how many random
// transactions are decoded.
#include "rows/decoder.h"

#include <sqlite3.h>

#include <cstring>
#include <random>
#include <set>

#include "seed.h"
#include "test.h"

namespace litefs::rows {
namespace {

// By table, and by rowid or key.
using Mirror = std::map<std::string, std::map<std::string, Row>>;

Pages pages_of(const Bytes& file, uint32_t page_size, uint64_t& reads) {
  const auto read = [&file, &reads](Pgno pgno, MutableByteView page) {
    ++reads;
    std::memcpy(page.data(), &file[(pgno - 1) * page.size()], page.size());
    return Status();
  };
  return {page_size, static_cast<Pgno>(file.size() / page_size), read};
}

// A database, and a mirror of it that is fed only by a decoder.
class Followed {
 public:
  explicit Followed(const std::string& settings = "") {
    run(settings + "; PRAGMA journal_mode=MEMORY; PRAGMA synchronous=OFF; PRAGMA secure_delete=OFF");
  }

  sqlite3* handle() const { return db_->handle(); }
  bool run(const std::string& sql) const {
    return sqlite3_exec(handle(), sql.c_str(), nullptr, nullptr, nullptr) == SQLITE_OK;
  }

  void step(const std::string& sql) {
    INFO(sql);
    REQUIRE(run(sql));
    follow();
  }

  void follow() {
    sqlite3_int64 size = 0;
    uint8_t* const bytes = sqlite3_serialize(handle(), "main", &size, 0);
    const Bytes before = std::exchange(file, Bytes(bytes, bytes + size));
    sqlite3_free(bytes);
    const uint32_t former_size = std::exchange(page_size, std::stoi(db_->value("PRAGMA page_size").value()));
    std::vector<Pgno> changed;
    for (size_t at = 0; at + page_size <= std::min(before.size(), file.size()); at += page_size) {
      if (std::memcmp(&before[at], &file[at], page_size) != 0) changed.push_back(at / page_size + 1);
    }
    reads = 0;
    operations.clear();
    const Status decoded = decoder_.decode(
        {pages_of(before, former_size, reads), pages_of(file, page_size, reads), changed},
        {[this](const TableChange& table) { return take(table); }, [this](const RowChange& row) { return take(row); }});
    if (!decoded.ok()) FAIL(decoded.error().message());
    check();
  }

  Bytes file;
  uint32_t page_size = 512;
  uint64_t reads = 0;
  std::set<std::string> operations;  // of the last step: the kind, the table and the key, packed

 private:
  Status take(const TableChange& change) {
    auto& rows = mirror_[change.table.name()];
    layouts_[change.table.name()] = change.table;
    if (change.kind == TableChange::Kind::kCreated) REQUIRE(rows.empty());
    if (change.kind != TableChange::Kind::kExtended) return {};
    for (size_t i = change.former_columns; i < change.table.columns().size(); ++i) {
      for (auto& [key, row] : rows) row.push_back(TRY(change.table.default_of(i)));
    }
    return {};
  }

  Status take(const RowChange& change) {
    const TableLayout& table = change.table;
    const Row key = table.has_rowid() ? Row{Value::integer(change.rowid)}
                                      : table.key_of(change.after ? *change.after : *change.before);
    auto& rows = mirror_[table.name()];
    const auto old = rows.extract(pack_row(key));
    if (change.before ? !old || old.mapped() != *change.before : !!old) FAIL("a wrong old row in ", table.name());
    if (change.before && change.after && *change.before == *change.after) FAIL("an update that changes nothing");
    if (change.after) rows[pack_row(key)] = *change.after;
    const int kind = !change.before ? SQLITE_INSERT : change.after ? SQLITE_UPDATE : SQLITE_DELETE;
    if (table.name().starts_with("judged"))
      operations.insert(pack_row({Value::integer(kind), Value::text(table.name()), key[0]}));
    return {};
  }

  void check() {
    Mirror selected;
    for (const std::string& name :
         std::vector(db_->rows("SELECT name FROM sqlite_schema WHERE type='table' AND rootpage").value())) {
      const TableLayout& table = layouts_.at(name);
      std::string sql = "SELECT ";
      for (const Column& column : table.columns()) sql += sql_name(column.name) + ",";
      sql += (table.has_rowid() ? "_rowid_ FROM " : "0 FROM ") + sql_name(name);
      for (Row& row : std::vector(query(*db_, sql).value())) {
        const Row key = table.has_rowid() ? Row{row.back()} : table.key_of(row);
        row.pop_back();
        selected[name][pack_row(key)] = std::move(row);
      }
    }
    std::erase_if(mirror_, [](const auto& table) { return table.second.empty(); });
    for (const auto& table : selected) REQUIRE_MESSAGE((mirror_[table.first] == table.second), table.first);
    REQUIRE(mirror_.size() == selected.size());
    // A wrong entry of the map stays wrong for a while, and a new decoder costs more than all the rest.
    if (++checks_ % 8 != 0) return;
    Decoder fresh({});
    uint64_t uncounted = 0;
    REQUIRE(fresh.decode({.after = pages_of(file, page_size, uncounted)}, {}).ok());
    REQUIRE(decoder_.map().has_trees_of(fresh.map()));
  }

  const test::TempDir directory_;
  const std::unique_ptr<SqliteConnection> db_ =
      SqliteConnection::open(directory_.path() + "/db", SqliteConnection::Mode::kCreate).value();
  Decoder decoder_{{}};
  Mirror mirror_;
  std::map<std::string, TableLayout> layouts_;
  uint64_t checks_ = 0;
};

std::string numbers_up_to(int count) {
  return "WITH n(i) AS (SELECT 1 UNION ALL SELECT i+1 FROM n WHERE i<" + std::to_string(count) + ") ";
}

class RandomWriter {
 public:
  explicit RandomWriter(uint64_t seed) : dice_(seed) {}

  int below(int end) { return static_cast<int>(dice_() % end); }
  std::string pick(std::initializer_list<std::string> all) { return all.begin()[below(static_cast<int>(all.size()))]; }
  std::string number(int end) { return std::to_string(below(end)); }

  std::string value() {
    return pick({"NULL", number(3), "-1<<" + number(64), number(99) + "/4.0", "9e999", "'é😀" + number(9) + "'", "x''",
                 "printf('%." + number(200) + "c', 'm')", "printf('%." + number(3000) + "c', 'x')||" + number(9),
                 "zeroblob(" + number(2000) + ")"});
  }

  std::string write() {
    const std::string table = pick({"t0", "t1", "t2", "judged", "judged_child"});
    const std::string where = pick({" WHERE k=" + number(60), " WHERE k%4=" + number(4), " WHERE k>" + number(60)});
    const std::string insert = numbers_up_to(below(20)) + "REPLACE INTO " + table + "(k, a, b) SELECT (i*" + number(9) +
                               "+" + number(60) + ")%60, " + value() + ", " + value() + " FROM n";
    return pick({insert, insert, "UPDATE " + table + " SET " + pick({"a=", "b="}) + value() + where,
                 "UPDATE " + table + " SET b=substr(b, 1, length(b)-1)||" + number(9) + where,
                 "UPDATE OR REPLACE " + table + " SET k=(k+7)%60" + where,
                 "DELETE FROM " + table + (below(5) == 0 ? "" : where)});
  }

  std::string create(const std::string& table) {
    return "CREATE " +
           pick({"TABLE " + table + "(k INTEGER PRIMARY KEY AUTOINCREMENT, a REAL, b)",
                 "TABLE " + table + "(k, a TEXT, b NUMERIC, rowid)",
                 "TABLE " + table + "(k INTEGER PRIMARY KEY DESC, v AS (k+1), a, s AS (k*2) STORED, b)",
                 "TABLE " + table + "(a REAL, k, b, PRIMARY KEY(b COLLATE NOCASE, k DESC, b)) WITHOUT ROWID",
                 "TABLE " + table + "(a, v AS (1), b, k INTEGER PRIMARY KEY) WITHOUT ROWID",
                 "TABLE " + table + "(k INT PRIMARY KEY, a ANY, b ANY) STRICT",
                 "VIRTUAL TABLE " + table + " USING fts5(k, a, b)"});
  }

  std::string alter() {
    const std::string table = "t" + number(3), column = "c" + number(3);
    const std::string add = "ALTER TABLE " + table + " ADD " + column + pick({" REAL", " TEXT", " INT", " ANY", ""}) +
                            " DEFAULT " + pick({"1", "-2.0", "'3'", "word", "x'01'", "(CAST(4 AS TEXT))", "true"});
    return pick({create(table), "DROP TABLE " + table + ";" + create(table), "DROP TABLE " + table, add, add,
                 "ALTER TABLE " + table + " DROP " + column, "ALTER TABLE " + table + " RENAME TO t" + number(3),
                 "CREATE INDEX i" + number(3) + " ON " + table + "(a)", "ANALYZE", "PRAGMA incremental_vacuum",
                 "PRAGMA page_size=" + pick({"512", "1024", "4096", "65536"}) + "; VACUUM"});
  }

 private:
  std::mt19937_64 dice_;
};

#ifdef SQLITE_ENABLE_SESSION
// Runs `transaction`, and answers as Followed::operations.
std::optional<std::set<std::string>> operations_of(sqlite3* db, const std::function<void()>& transaction) {
  sqlite3_session* session = nullptr;
  sqlite3session_create(db, "main", &session);
  for (const char* table : {"judged", "judged_child"}) sqlite3session_attach(session, table);
  transaction();
  int size = 0, columns = 0, kind = 0;
  void* changes = nullptr;
  REQUIRE(sqlite3session_changeset(session, &size, &changes) == SQLITE_OK);
  sqlite3session_delete(session);
  sqlite3_changeset_iter* each = nullptr;
  std::set<std::string> found;
  for (sqlite3changeset_start(&each, size, changes); sqlite3changeset_next(each) == SQLITE_ROW;) {
    const char* table = nullptr;
    sqlite3_value* key = nullptr;
    sqlite3changeset_op(each, &table, &columns, &kind, nullptr);
    (kind == SQLITE_INSERT ? sqlite3changeset_new : sqlite3changeset_old)(each, 0, &key);
    found.insert(pack_row({Value::integer(kind), Value::text(table), Value::integer(sqlite3_value_int64(key))}));
  }
  sqlite3changeset_finalize(each);
  sqlite3_free(changes);
  return found;
}
#else
std::optional<std::set<std::string>> operations_of(sqlite3*, const std::function<void()>& transaction) {
  transaction();
  return std::nullopt;
}
#endif

TEST_CASE("a mirror that gets only the decoded rows equals the database after each random transaction") {
  constexpr uint64_t kTransactionsEach = 100;
  const char* const wanted = secure_getenv("LITEFS_ROW_TRANSACTIONS");
  for (uint64_t round = 0; round < (wanted ? std::stoull(wanted) : 1500) / kTransactionsEach; ++round) {
    INFO("LITEFS_TEST_SEED=", test::test_seed() + round);
    RandomWriter writer(test::test_seed() + round);
    Followed db("PRAGMA page_size=512; PRAGMA foreign_keys=ON; PRAGMA encoding=" +
                writer.pick({"utf8", "utf8", "utf16le", "utf16be"}) + "; PRAGMA auto_vacuum=" + writer.number(3));
    int reserved_bytes = writer.below(3) * 12;
    sqlite3_file_control(db.handle(), "main", SQLITE_FCNTL_RESERVE_BYTES, &reserved_bytes);
    db.step(
        "CREATE TABLE judged(k INTEGER PRIMARY KEY, a, b);"
        "CREATE TABLE judged_child(k INT PRIMARY KEY REFERENCES judged ON DELETE CASCADE, a, b) WITHOUT ROWID;"
        "CREATE TRIGGER copy AFTER UPDATE ON judged BEGIN REPLACE INTO judged_child VALUES(new.k, old.a, 1); END;" +
        writer.create("t0") + ";" + writer.create("t1"));
    for (uint64_t i = 0; i < kTransactionsEach; ++i) {
      if (writer.below(8) == 0) db.run(writer.alter());
      const auto operations = operations_of(db.handle(), [&] {
        db.run("BEGIN");
        for (int count = 1 + writer.below(3); count > 0;) count -= db.run(writer.write()) ? 1 : 0;
        REQUIRE(db.run("COMMIT"));
      });
      db.follow();
      if (operations) REQUIRE((db.operations == *operations));
    }
  }
}

TEST_CASE("pages that are not written, or written with the same bytes, still give their rows") {
  Followed db("PRAGMA page_size=512");
  db.step("CREATE TABLE a(x); CREATE TABLE b(x); CREATE TABLE c AS SELECT printf('%.3000c', 'x')||1 AS x");
  db.step("UPDATE c SET x=printf('%.3000c', 'x')||2");
  // The free list gives its pages out in an order that repeats.
  for (int i = 0; i < 12; ++i) {
    const std::string fill =
        numbers_up_to(40) + "INSERT INTO " + (i % 2 == 0 ? "a" : "b") + " SELECT zeroblob(400) FROM n";
    db.run("DELETE FROM a; DELETE FROM b");
    if (i < 6) db.follow();
    db.step(fill);
  }
}

TEST_CASE("one changed row costs a few pages, and many rows are paired beyond the pages in memory") {
  for (const std::string kind : {"", "WITHOUT ROWID"}) {
    Followed db("PRAGMA page_size=1024");
    db.step("CREATE TABLE t(k INTEGER PRIMARY KEY, x)" + kind);
    db.step(numbers_up_to(10'000) + "INSERT INTO t SELECT i, zeroblob(50) FROM n");
    db.step("UPDATE t SET x=randomblob(50) WHERE k=777");
    CHECK(db.reads <= 12);
    db.step("UPDATE t SET x=k WHERE k%3=0; DELETE FROM t WHERE k%7=0");
  }
}

TEST_CASE("a damaged page gives rows or an error that names its cause") {
  RandomWriter writer(test::test_seed());
  Followed db("PRAGMA page_size=512");
  db.step("CREATE TABLE t0(k INTEGER PRIMARY KEY, a, b); CREATE TABLE t1(k PRIMARY KEY, a, b) WITHOUT ROWID;" +
          numbers_up_to(20) + "INSERT INTO t0 SELECT i, 'a', zeroblob(i*30) FROM n; INSERT INTO t1 SELECT * FROM t0");
  int errors = 0;
  for (int round = 0; round < 1000; ++round) {
    Bytes damaged = db.file;
    const auto pgno = static_cast<Pgno>(1 + writer.below(static_cast<int>(damaged.size() / 512)));
    damaged[(pgno - 1) * 512 + writer.below(round % 2 == 0 ? 20 : 512)] = writer.below(round % 3 == 0 ? 30 : 256);
    const Pages sound = pages_of(db.file, 512, db.reads), broken = pages_of(damaged, 512, db.reads);
    const ChangeSink sink{.row = [](const RowChange&) { return Status(); }};
    Decoder decoder({});
    REQUIRE(decoder.decode({.after = sound}, {}).ok());
    Status decoded = decoder.decode({sound, broken, {&pgno, 1}}, sink);
    if (decoded.ok()) decoded = decoder.decode({broken, sound, {&pgno, 1}}, sink);
    if (decoded.ok()) continue;
    ++errors;
    const std::string& message = decoded.error().message();
    CHECK_MESSAGE((message.contains("page ") || message.contains("the table ")), message);
  }
  CHECK(errors > 0);
}

TEST_CASE("omitted values without bytes, as those of an R*Tree, are equal whatever their memory held") {
  Value used = Value::text("former bytes");
  used.type = Value::Type::kOmitted;
  used.bytes.clear();
  CHECK(used == Value{Value::Type::kOmitted});
}

}  // namespace
}  // namespace litefs::rows
