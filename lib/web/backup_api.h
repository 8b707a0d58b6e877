// GET /backup and POST /backup/sync. Thread rule: the web loop's thread. It is destroyed behind WebThreads::stop().
#pragma once

#include "web/operations.h"
#include "web/web_threads.h"

namespace litefs {

class BackupControl;
class Node;

class BackupApi {
 public:
  static constexpr int64_t kSyncMaxMs = 3'600'000;
  static constexpr int64_t kAuditMs = 20'000;
  static constexpr size_t kSyncsMax = 64;

  BackupApi(Node& node, WebThreads& threads);

  Status run(const op::Call<op::GetBackup>& call);
  Status run(const op::Call<op::SyncBackup>& call);

 private:
  Result<BackupControl*> control() const;

  Node& node_;
  WebThreads& threads_;
  size_t syncs_ = 0;  // that are under way
  // A thread for each sync, so that a store that is away takes no worker from the other routes.
  WorkerPool waiters_;
};

}  // namespace litefs
