// Reads a node's JSON answers, by SQLite's json_each(): the one JSON parser that every build of the program has.
//
// A member that is absent or null reads as "", 0 or false. Thread rule: one thread.
#pragma once

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "tools/client/sqlite_connection.h"

struct sqlite3_stmt;

namespace litefs {

// One level of an object or an array. The text of a member that is itself one is its JSON, to be read in its turn.
struct JsonMembers {
  std::vector<std::pair<std::string, std::string>> all;  // keys and texts

  std::string operator[](std::string_view key) const;
  uint64_t number(std::string_view key) const;
  bool is_true(std::string_view key) const { return number(key) == 1; }
};

class JsonReader {
 public:
  JsonReader() = default;
  ~JsonReader();

  // An empty text has no members. kCorrupt: it is no JSON.
  Result<JsonMembers> read(const std::string& json);
  // Reads each item of an array.
  Result<std::vector<JsonMembers>> read_items(const std::string& json);

 private:
  std::unique_ptr<SqliteConnection> connection_;
  sqlite3_stmt* each_ = nullptr;
};

}  // namespace litefs
