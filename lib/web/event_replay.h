// Reads from a database's change log the transactions that a client of /events has missed.
// Thread rule: one thread at a time, which may wait for the disk.
#pragma once

#include "db/database.h"

namespace litefs {

class EventReplay {
 public:
  struct Part {
    std::vector<TransactionInfo> transactions{};
    Position present{};  // of the database
  };

  // The next transactions behind `seen`, whose checksum may be 0. Where the log has none that follows `seen`, the
  // present state, behind a gap and as of `wall_ms`. None where the database stands at `seen`, or before it and more
  // `may_come`. A database that is null counts as empty.
  Part read(Database* database, const Position& seen, bool may_come, int64_t wall_ms);

 private:
  Status read_log(Database& database, const Position& seen, Part& part);

  std::unique_ptr<LogCursor> cursor_;  // behind the last part
};

}  // namespace litefs
