// Makes the events for one client that the row log cannot serve: all rows, or the transactions since its position.
//
// Those come from the backup, as a change log has only forward changes, and so no old rows. If the backup has the
// client's position but does not lead from there to the feed's, the difference is one transaction, a gap.
//
// Thread rule: any thread that may block; several at once, but only one that reads the backup. cancel() by any thread.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "changes/feed_board.h"
#include "node/node.h"
#include "rows/btree_page.h"

namespace litefs {
class BackupReader;
}

namespace litefs::changes {

class OwnEvents {
 public:
  OwnEvents(Node& node, FeedDirectory& directory, const std::string& name)
      : node_(node), directory_(directory), name_(name) {}

  // The events lead to `head`, whose state `pages` has. kBusy: a later attempt may succeed.
  Result<std::shared_ptr<RowLog>> write(const std::shared_ptr<RowSnapshot>& wanted, const rows::Pages& pages,
                                        const RowLog::Head& head);
  // After the directory is cancelled: ends the requests to the store.
  void cancel();

 private:
  class Run;

  Result<std::shared_ptr<BackupReader>> open_backup();

  Node& node_;
  FeedDirectory& directory_;
  const std::string& name_;
  Mutex mutex_;  // before the stores'
  std::vector<std::weak_ptr<BackupReader>> readers_ GUARDED_BY(mutex_);
};

}  // namespace litefs::changes
