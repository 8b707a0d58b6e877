// Turns the changes of an R*Tree's shadow tables into those of its rows. The format is at the head of SQLite's rtree.c.
//
// An update may leave the coordinates or the auxiliary columns unread; these are kOmitted in both versions. Its memory
// grows with the changed nodes of one transaction, and with the number of nodes. Thread rule: one thread at a time.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "rows/decoder.h"

namespace litefs::rows {

class RtreeRows {
 public:
  // Takes a changed row of one of its shadow tables.
  Status add(const SchemaObject& rtree, const RowChange& change);
  // Gives the rows of what was added. Each transaction needs a call.
  Status finish(const PageChange& change, const TakeRow& take);

 private:
  struct Tree {
    std::shared_ptr<const TableLayout> layout;
    size_t coordinates = 0;
    bool has_integers = false;
    std::map<int64_t, int64_t> parents;  // of all nodes
    std::vector<Row> changed[2];         // these are before and after
    std::map<int64_t, Row> rows[2];
  };

  static Status read_rows(Tree& tree, int side);

  std::map<std::string, Tree> trees_;
  std::optional<Decoder> parents_;
};

}  // namespace litefs::rows
