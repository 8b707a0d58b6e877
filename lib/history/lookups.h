// Where a write to one table relies on other rows: the queries of its triggers, and its foreign keys.
//
// This reads the words of the definitions, as upkeep.h does. If it cannot tell which rows a query finds, it takes all.
// All names are in lower case. Thread rule: plain values.
#pragma once

#include <set>
#include <string>
#include <vector>

#include "rows/schema.h"

namespace litefs::rows {

struct Lookup {
  enum class Kind {
    kReference,  // a foreign key
    kUpdate,     // for a value that a trigger keeps
    kOther,      // for rows that a trigger inserts or deletes
  };

  Kind kind = Kind::kOther;
  std::string source{};           // the table whose writes need it
  std::string table{};            // the one that is looked up
  std::string target{};           // the one that the trigger writes
  std::string event{};            // of the trigger: "insert", "update" or "delete". Empty: any
  bool is_for_all_edits = false;  // the trigger runs whichever column is written
  std::set<std::string> words{};  // has the columns of both tables that matter, or "*"
  std::string selector{};         // the source's column whose value is sought. Empty: any row may be read
  std::string column{};           // in which it is sought. Empty: in the primary key
  bool is_doubt = false;          // a foreign key that looks for rows that may be other ones (mistake.h)

  bool operator==(const Lookup&) const = default;
};

std::vector<Lookup> lookups_of(const Schema& schema);

}  // namespace litefs::rows
