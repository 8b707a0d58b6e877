// `litefs diff`: the net difference between two states of a database. Thread rule: one thread that may block.
#pragma once

#include <ostream>

#include "history/past_walk.h"

namespace litefs::rows {

enum class DiffFormat {
  kSummary,
  kJson,  // a line for each change, and then one with "op":"commit"
  kSql,   // one transaction that turns the first state into the second
};

Status show_diff(const PastRange& range, DiffFormat format, std::ostream& out);
// Gives the rows that differ, and those of dropped tables as deletions. An error of `take` ends the list.
Status list_diff(const PastRange& range, const TakeRow& take);

}  // namespace litefs::rows
