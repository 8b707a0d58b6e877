// Where a database's history leaves the one that the backup has, as after a failover to a node that lacked the last
// commits. Thread rule: any thread that may block.
#pragma once

#include "backup/read/piece_fetcher.h"
#include "db/database.h"

namespace litefs {

struct ForkPoint {
  Position position;
  Pgno size_pages = 0;
};

// The last state that both have. Nothing: the log does not reach back to it, or the backup cannot restore it.
Result<std::optional<ForkPoint>> find_fork_point(Database& database, const Timeline& timeline, PieceFetcher& fetcher);

}  // namespace litefs
