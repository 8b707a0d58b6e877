// Writes values and changed rows as SQL and as JSON. A value always reads back as the same value, and its text has no
// control character.
//
// In JSON, a real has a point or an exponent. What JSON cannot hold is {"blob": HEX}, {"text": HEX} for text that is
// not UTF-8, or {"real": "Infinity"} and "-Infinity". Thread rule: pure functions.
#pragma once

#include <string>

#include "rows/decoder.h"

namespace litefs::rows {

std::string sql_value(const Value& value);
// For people: as SQL, and cut if it is long.
std::string brief_value(const Value& value);
// As `-row` takes it: the values of the primary key with commas between them, or else the rowid.
std::string key_text(const TableLayout& table, int64_t rowid, const Row& row);

// Parts of statements. `verb` is such as "INSERT". The rowid is set if it is hidden and `has_rowid`.
Result<std::string> sql_insert(const char* verb, const RowChange& change, bool has_rowid);
// "UPDATE table SET" with the columns that differ.
std::string sql_update(const RowChange& change);
// The condition that finds the old version: by its rowid, or by its primary key.
Result<std::string> sql_condition(const RowChange& change, bool by_rowid);

std::string json_text(const std::string& text);
// One object each, without a line end.
std::string json_of_row(const RowChange& change);
Result<std::string> json_of_table(const TableChange& change);
// As json_of_row(), in bounded memory. The row's omitted values are read from the pages, but one of over 16 MiB is
// {"omitted": BYTES, "hash": HEX}. Answers the end of the text; `take` gets any parts before that.
Result<std::string> json_in_parts(const RowChange& change, const PageChange& pages, const TakeText& take);

// Appends `item`, behind `separator` unless it is the first.
inline void append_item(std::string& list, const char* separator, const std::string& item) {
  list.append(list.empty() ? "" : separator).append(item);
}

}  // namespace litefs::rows
