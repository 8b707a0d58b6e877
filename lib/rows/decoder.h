// Finds the rows in which two states of a database differ, from their pages alone. It gives the net effect, with all
// that triggers and cascades have done, and knows no statements.
//
// A decoder begins with an empty database, and follows it from state to state. Its work follows the change. Its memory
// is up to 40 bytes for each page of the database, a few dozen pages, and copies of the one row at hand. Pages are not
// trusted: what cannot be read is an error that names it, after which the decoder is of no more use. A table whose
// definition this SQLite cannot parse fails alone: the decoder follows its pages, and tells when they change.
//
// Thread rule: one thread at a time.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <span>
#include <string>
#include <utility>

#include "rows/schema.h"
#include "rows/tree_difference.h"

namespace litefs::rows {

// It comes before the table's rows. A renamed or redefined table is dropped, and then created.
struct TableChange {
  enum class Kind {
    kDropped,   // its rows follow as deletions
    kCreated,   // its rows follow as insertions
    kExtended,  // its definition has changed, but its columns are the same, or have more behind them
  };
  Kind kind;
  const TableLayout& table;
  size_t former_columns = 0;  // for kExtended
};

struct ChangeSink {
  std::function<Status(const TableChange&)> table = [](const TableChange&) { return Status(); };
  TakeRow row{};  // null: rows are not compared
  // False: inserted and deleted rows are only counted, and may be given empty.
  bool needs_values = true;
  bool needs_dropped_rows = true;  // of tables that are dropped
  // True: no update changes a primary key. A rowid that has got another key is deleted, and inserted.
  bool keeps_keys = false;
  // Comes in place of kCreated and the rows, if a table that is not readable() may have changed.
  std::function<Status(const TableLayout&)> unreadable = [](const TableLayout& of) { return of.readable(); };
  uint64_t value_bytes_max = INT32_MAX;  // see TreeReader::record()
};

struct PageChange {
  Pages before{};  // the `after` of the last call
  Pages after{};
  std::span<const Pgno> changed{};  // at least the pages of both states that differ
  bool is_whole = false;            // any page may differ
};

class Decoder {
 public:
  struct Settings {
    // Other tables are not read at all.
    std::function<bool(const Schema&, const std::string& table)> takes = [](const auto&, const auto&) { return true; };
    bool extends_tables = true;  // else any new definition drops and creates its table
  };

  explicit Decoder(Settings settings) : settings_(std::move(settings)) {}

  // The next decode() drops and creates the tables in which the settings differ.
  void change_settings(Settings settings) {
    settings_ = std::move(settings);
    has_new_settings_ = true;
  }
  // Gives all dropped tables first, and then the others by name.
  Status decode(const PageChange& change, const ChangeSink& sink);
  // Of the last `after`, already while the sink is called. It is another object if, and only if, a row has changed.
  const std::shared_ptr<const Schema>& schema() const { return schema_; }
  const PageMap& map() const { return map_; }

 private:
  struct Table {
    PageMap::Tree tree{};
    std::shared_ptr<const TableLayout> layout{};
    std::string owner_sql{};  // of a shadow table, which begins anew with its virtual table
  };
  using Tables = std::map<std::string, Table>;
  struct Readers {
    TreeReader before;
    TreeReader after;
  };

  Status decode_schema(const Readers& readers);
  Result<Tables> tables_of_schema(const TreeReader& reader);
  Status decode_tables(const Readers& readers, const Tables& next, const ChangeSink& sink);
  Status decode_tree(const Readers& readers, const Table& before, const Table& after, const ChangeSink& sink);

  Settings settings_;
  bool has_new_settings_ = false;
  PageMap map_;
  std::shared_ptr<const Schema> schema_ = std::make_shared<Schema>();
  Table schema_table_;
  Tables tables_;
  uint32_t last_table_ = 1;  // the schema's own
  std::optional<RowPairs> scratch_;
};

}  // namespace litefs::rows
