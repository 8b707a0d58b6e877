// Puts the feed's events into Debezium's envelope (docs/reference/changes.md).
//
// Rows are copied as text and never parsed, so numbers keep their digits. That relies on the order in which the node
// writes an event's members. Thread rule: one thread.
#pragma once

#include <map>
#include <set>

#include "base/result.h"
#include "json/json.h"

namespace litefs::following {

class Debezium {
 public:
  explicit Debezium(std::string database) : database_(std::move(database)) {}

  // Takes the event "begin" of the transaction whose events follow. `is_first`: the consumer has no rows yet.
  Status begin(const Json& event, bool is_first);
  // A transaction that begins and does not commit leaves no trace.
  void commit() { committed_ = waiting_; }
  // Empty if Debezium has no such event. `line` and the result have no line end.
  Result<std::string> envelope(std::string_view op, std::string_view line);

 private:
  // What waits for the next envelope, as some consumers fail at an op that they do not know.
  struct Waiting {
    std::map<std::string, std::string> defaults;  // by table, the members of its events "columns"
    std::string failover;                         // a member of "source"
  };

  const std::string database_;
  std::string source_;                  // the members that all events of the transaction share
  std::set<std::string> reset_tables_;  // in this transaction, so their inserts may be of old rows
  bool is_first_snapshot_ = false;
  Waiting waiting_;
  Waiting committed_;
};

}  // namespace litefs::following
