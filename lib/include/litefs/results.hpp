/** @file results.hpp
 * @brief The requests and results of a node's operations. Include node.hpp.
 */
#ifndef LITEFS_RESULTS_HPP
#define LITEFS_RESULTS_HPP

#include <litefs/values.hpp>

namespace litefs {
inline namespace v1 {

/** @brief A state of a database: the one at a Position, or at a Time. `{}` leaves the choice to the function. */
using Moment = std::variant<std::monostate, Position, Time>;

/** @brief Transactions in the backup. */
struct Range {
  Moment since{};                     ///< the state before the first; default: the oldest
  Moment until{};                     ///< the state after the last; default: the newest
  std::vector<std::string> tables{};  ///< default: all
};

/** @brief Which rows a subscription gets. */
struct Follow {
  std::vector<std::string> tables{};  ///< names or patterns; default: all
  std::optional<Position> since{};    ///< of the last transaction that you have, from any node; default: the present
  bool snapshot = false;              ///< all rows come first, unless the node can resume at `since`
  bool all_commits = false;           ///< also those that change none of the tables, so that your `since` stays recent
};

/** @brief A transaction of Database::history(). */
struct PastTransaction {
  struct Table {
    std::string name{};
    std::uint64_t inserted = 0;
    std::uint64_t updated = 0;
    std::uint64_t deleted = 0;
    std::string schema{};        ///< "created", "dropped", "altered", or empty
    bool is_unreadable = false;  ///< this SQLite cannot parse its definition, so the numbers are unknown
  };

  Position position{};
  Time time{};
  bool is_gap = false;  ///< it also stands for earlier transactions, which the backup lacks
  std::vector<Table> tables{};
};

/** @brief Which transactions Database::undo() reverses. */
struct Undo {
  Position last{};                    ///< the position after the transaction
  std::uint64_t first_txid = 0;       ///< to undo all from this one to `last`
  std::vector<std::string> tables{};  ///< default: all
  bool is_trial = false;              ///< only tells what would happen, with any conflicts
  bool skips_conflicts = false;       ///< leaves the rows that were written again, and undoes the rest
};

/** @brief What an undo has done. */
struct Undone {
  struct Conflict {
    std::string table{};
    std::string key{};  ///< of the row; may be empty
    std::string why{};
  };

  std::uint64_t txid = 0;      ///< of the undo; 0: nothing was committed
  std::uint64_t restored = 0;  ///< rows that had been deleted
  std::uint64_t reverted = 0;  ///< rows that had been updated
  std::uint64_t removed = 0;   ///< rows that had been inserted
  std::vector<Conflict> conflicts{};
};

/** @brief The state that a restore has brought back. */
struct Restored {
  Position position{};  ///< that it had in the backup
  Time time{};          ///< of its last commit
  Moment way_back{};    ///< a restore to this moment takes the restore back
  std::string warning{};
};

/** @brief A database that a check has found sound. */
struct Verified {
  std::string database{};
  Position position{};
  std::uint64_t checked_bytes = 0;
};

/** @brief States of a database that the backup can restore. */
struct BackupSpan {
  std::string database{};
  Position first{};
  Position last{};
  Time first_time{};
  Time last_time{};
  bool ends_deleted = false;
};

/** @brief A database of this node. */
struct DatabaseInfo {
  std::string name{};
  bool is_ready = false;
  std::string detail{};  ///< why it is not
  Position position{};
  std::uint64_t size_bytes = 0;
};

/** @brief A node, as `litefs status` shows it. */
struct Status {
  Role role = Role::starting;
  std::string name{};
  std::uint64_t node_id = 0;
  std::uint64_t cluster_id = 0;
  std::uint64_t epoch = 0;  ///< counts primaries
  std::string primary_url{};
  std::string json{};  ///< all of it and more (docs/reference/http-api.md)
};

/** @brief One sample of a metric (docs/reference/metrics.md). */
struct Metric {
  std::string name{};
  std::string labels{};  ///< as in Prometheus's text format, without the braces
  double value = 0;
};

/** @brief A node of an elected cluster. */
struct Member {
  std::string name{};
  std::string url{};
  std::uint64_t node_id = 0;
  bool is_voter = false;
  bool is_in_sync = false;
};

/** @brief Data that a node has put aside instead of destroying it (docs/operate/databases.md). */
struct KeptCopy {
  std::string id{};
  std::string kind{};  ///< such as "lost", "deleted" or "replaced"
  std::string database{};
  std::string why{};
  Time time{};
  std::uint64_t size_bytes = 0;
  bool expires = false;
};

}  // namespace v1
}  // namespace litefs

#endif  // LITEFS_RESULTS_HPP
