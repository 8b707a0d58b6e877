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
  Debezium(std::string database, bool skips_truncates)
      : database_(std::move(database)), skips_truncates_(skips_truncates) {}

  // Takes the event "begin" of the transaction whose events follow. `former` is the position before it, or empty.
  Status begin(const Json& event, const std::string& former);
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
  const bool skips_truncates_;
  std::string source_;                  // the members that all events of the transaction share
  std::set<std::string> reset_tables_;  // in this transaction, so their inserts may be of old rows
  Waiting waiting_;
  Waiting committed_;
};

}  // namespace litefs::following
