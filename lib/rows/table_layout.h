// How a table's records become its rows. No SQL is parsed here: SQLite reads the definition as the schema of an empty
// database, which needs none of the application's functions and collations.
//
// Thread rule: one thread at a time.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "rows/value.h"

namespace litefs::rows {

// Of the column `hidden` of PRAGMA table_xinfo.
constexpr int64_t kVirtualColumn = 2;

struct Column {
  enum class Affinity { kInteger, kText, kBlob, kReal, kNumeric };

  std::string name{};
  Affinity affinity = Affinity::kBlob;
  std::string default_sql{};  // empty: none
  bool is_generated = false;

  bool operator==(const Column&) const = default;
};

// One column of a foreign key. The names are in lower case.
struct ForeignKey {
  size_t column = 0;
  std::string parent{};
  std::string parent_column{};  // empty: its primary key
};

class TableLayout {
 public:
  // kUnsupported: this SQLite cannot read the definition.
  static Result<std::shared_ptr<const TableLayout>> of(const std::string& name, const std::string& sql);
  // Stands for a table for which of() has given this error. It has no columns.
  static std::shared_ptr<const TableLayout> unreadable(const std::string& name, const std::string& sql, Error why);

  // The error of an unreadable table.
  const Status& readable() const { return readable_; }
  // kUnsupported: this SQLite cannot read the definition of that index of the table.
  Status check_index(const std::string& name, const std::string& sql) const;

  const std::string& name() const { return name_; }
  const std::string& sql() const { return sql_; }
  // Those that are stored: all but the virtual generated ones.
  const std::vector<Column>& columns() const { return columns_; }
  // The columns of the declared primary key, in its order. Empty: there is none.
  const std::vector<size_t>& key() const { return key_; }
  const std::vector<ForeignKey>& foreign_keys() const { return foreign_keys_; }
  bool has_rowid() const { return has_rowid_; }
  // Whether there is a rowid that is not the value of an INTEGER PRIMARY KEY.
  bool has_hidden_rowid() const { return has_rowid_ && !key_is_rowid_; }
  // How SQL names the rowid. kUnsupported: columns have taken all its names.
  Result<std::string> rowid_name() const;

  // Whether this one reads all records of `older` as that does, but for appended columns.
  bool extends(const TableLayout& older) const;
  // The row as SELECT gives it.
  Result<Row> row_of(int64_t rowid, Row record) const;
  // What a row has in a column that was appended after the row was written.
  Result<Value> default_of(size_t column) const;
  Row key_of(const Row& row) const;

 private:
  Status read_definition();

  std::string name_;
  std::string sql_;
  Status readable_;
  std::vector<Column> columns_;
  std::vector<size_t> key_;
  std::vector<ForeignKey> foreign_keys_;
  std::vector<size_t> order_;  // the column of each value of a record
  bool has_rowid_ = true;
  bool key_is_rowid_ = false;
  std::vector<std::string> rowid_names_ = {"rowid", "_rowid_", "oid"};
  mutable std::vector<std::optional<Value>> defaults_;  // found when they are needed
};

}  // namespace litefs::rows
