// The decoder of rows.
#include <sqlite3.h>

#include <cstring>

#include "fuzz/fuzz.h"
#include "rows/row_text.h"

namespace litefs::fuzz {
namespace {

constexpr uint32_t kRowPageBytes = 512;

rows::Pages row_pages_of(const Bytes& file) {
  const auto read = [&file](Pgno pgno, MutableByteView page) {
    std::memcpy(page.data(), file.data() + size_t{pgno - 1} * kRowPageBytes, page.size());
    return Status();
  };
  return {kRowPageBytes, static_cast<Pgno>(file.size() / kRowPageBytes), read};
}

Status check_decoded_row(const rows::RowChange& change) {
  CHECK(change.before || change.after);
  for (const rows::Row* row : {change.before, change.after})
    CHECK(!row || (row->size() == change.table.columns().size() && rows::unpack_row(rows::pack_row(*row)) == *row));
  return {};
}

std::string json_from_parts(const rows::RowChange& row, const rows::PageChange& pages) {
  std::string json;
  const auto take = [&](const std::string& part) {
    json += part;
    return Status();
  };
  const std::string end = rows::json_in_parts(row, pages, take).value();
  return json + end;
}

// Input: states of a database, one after the other.
void fuzz_rows(ByteView input) {
  rows::Decoder decoder({});
  Bytes before;
  for (Bytes& after : split(input)) {
    std::vector<Pgno> changed;
    for (size_t at = 0; at + kRowPageBytes <= std::min(before.size(), after.size()); at += kRowPageBytes) {
      if (std::memcmp(&before[at], &after[at], kRowPageBytes) != 0) changed.push_back(at / kRowPageBytes + 1);
    }
    const rows::PageChange change{row_pages_of(before), row_pages_of(after), changed};
    const auto check = [&](const rows::RowChange& row) {
      json_from_parts(row, change);
      return check_decoded_row(row);
    };
    if (!decoder.decode(change, {.row = check, .value_bytes_max = kRowPageBytes}).ok()) return;
    before = std::move(after);
  }
}

Inputs rows_seeds() {
  Inputs seeds;
  for (const char* create : {"CREATE TABLE t(k INTEGER PRIMARY KEY, x REAL)",
                             "PRAGMA encoding=utf16be; CREATE TABLE t(k PRIMARY KEY, x) WITHOUT ROWID"}) {
    const auto db = SqliteConnection::open(":memory:", SqliteConnection::Mode::kCreate).value();
    CHECK(db->exec("PRAGMA page_size=512").ok());
    Inputs states;
    for (const char* sql : {create, "INSERT INTO t VALUES(1, 'é'), (2, zeroblob(900)), (3, 1.5), (4, zeroblob(400))",
                            "ALTER TABLE t ADD y DEFAULT 7; UPDATE t SET x=1 WHERE k%2"}) {
      CHECK_EQ(sqlite3_exec(db->handle(), sql, nullptr, nullptr, nullptr), SQLITE_OK);
      sqlite3_int64 size = 0;
      uint8_t* const bytes = sqlite3_serialize(db->handle(), "main", &size, 0);
      states.emplace_back(bytes, bytes + size);
      sqlite3_free(bytes);
    }
    seeds.push_back(join(states));
  }
  return seeds;
}

// Input: the encoding, the reserved bytes of a page, how many bytes lie in the cell, and a record. Through overflow
// pages it must read as it does in one piece.
void fuzz_overflow(ByteView input) {
  static const auto kTable = rows::TableLayout::of("t", "CREATE TABLE t(a, b, c, d)").value();
  const uint8_t encoding = 1 + take_byte(input) % 3, reserved = take_byte(input) % 33;
  const size_t wanted = take_byte(input), local = std::min(wanted, input.size()), each = kRowPageBytes - reserved - 4;
  Bytes file(kRowPageBytes);
  file[20] = reserved;
  file[59] = encoding;
  for (size_t at = local; at < input.size(); at += each) {
    const size_t start = file.size();
    file.resize(start + kRowPageBytes, 0xee);
    store_be32(&file[start], static_cast<uint32_t>(start / kRowPageBytes + 2));
    std::memcpy(&file[start + 4], &input[at], std::min(each, input.size() - at));
  }
  const rows::PageChange pages{.after = row_pages_of(file)};
  const rows::TreeReader reader = rows::TreeReader::open(pages.after).value();
  const rows::Cell cell{0, input.size(), input.first(local), 2};
  const Result<rows::Row> whole = rows::parse_record(input, static_cast<rows::TextEncoding>(encoding));
  const Result<rows::Row> kept = reader.record(cell), omitted = reader.record(cell, 8);
  CHECK(kept.ok() == whole.ok() && omitted.ok() == whole.ok());
  if (!whole.ok()) return;
  CHECK(kept.value() == whole.value());
  const rows::Row row = kTable->row_of(0, whole.value()).value(), parted = kTable->row_of(0, omitted.value()).value();
  CHECK(json_from_parts({*kTable, 0, nullptr, &parted}, pages) == rows::json_of_row({*kTable, 0, nullptr, &row}));
}

// Each has a number, a blob of ten bytes, and a text of 1,200 bytes whose characters cross the parts in which it is
// read.
Inputs overflow_seeds() {
  Inputs seeds;
  for (const std::string_view unit : {"a\xf0\x9f\x98\x80", "ab\x3d\xd8\x01\xde", "ab\xd8\x3d\xde\x01"}) {
    for (const uint8_t encoding : {0, 1, 2}) {
      Bytes& seed = seeds.emplace_back(Bytes{encoding, 0, 40, 5, 1, 32, 0x92, 0x6d, 7});
      append(seed, Bytes(10, 1));
      for (size_t size = 0; size < 1200; size += unit.size()) append(seed, as_bytes(unit));
    }
  }
  return seeds;
}

}  // namespace

Targets rows_targets() { return {{"rows", rows_seeds, fuzz_rows}, {"overflow", overflow_seeds, fuzz_overflow}}; }

}  // namespace litefs::fuzz
