// Decides how many of each database's pending records go into a pack, so that a transaction over several databases is
// in it whole or not at all, and gives the records their times in the backup.
//
// Thread rule: the thread that stores packs.
#pragma once

#include <set>

#include "backup/service/database_feed.h"
#include "db/store.h"

namespace litefs {

using DatabaseFeeds = std::map<std::string, DatabaseFeed>;

class GroupCut {
 public:
  GroupCut(Store& databases, DatabaseFeeds& feeds) : databases_(databases), feeds_(feeds) {}

  // `active` are the feeds with pending records. Answers a count for each.
  std::vector<size_t> cut(const std::vector<DatabaseFeed*>& active);
  // The databases whose records the last cut() has waited for.
  const std::set<std::string>& awaited() const { return awaited_; }

 private:
  // Each member's name, with a TXID that is not before the member's record.
  using Members = std::map<std::string, TxId>;

  const Members& members_of(const DatabaseFeed& feed, const RecordHeader& header);
  std::shared_ptr<Database> find_member(DatabaseId id);
  bool may_still_come(const std::string& name, TxId through) const;

  Store& databases_;
  DatabaseFeeds& feeds_;
  std::map<uint64_t, Members> groups_;  // of the records that were pending at the last cut()
  std::map<DatabaseId, std::string> names_;
  std::set<std::string> awaited_;
};

}  // namespace litefs
