// Puts the feed's events into Debezium's envelope (docs/reference/changes.md).
//
// Rows are copied as text and never parsed, so numbers keep their digits. That relies on the order in which the node
// writes an event's members. Thread rule: one thread.
#pragma once

#include <set>

#include "base/result.h"
#include "json/json.h"

namespace litefs::following {

class Debezium {
 public:
  explicit Debezium(std::string database) : database_(std::move(database)) {}

  // Takes the event "begin" of the transaction whose events follow.
  Status begin(const Json& event);
  // Empty if Debezium has no such event. `line` and the result have no line end.
  Result<std::string> envelope(std::string_view op, std::string_view line);

 private:
  const std::string database_;
  std::string source_;                  // the members that all events of the transaction share
  std::set<std::string> reset_tables_;  // in this transaction, so their inserts may be of old rows
};

}  // namespace litefs::following
