// Requests `backup.heartbeat-url` at intervals while the backup works, so that a monitor can raise an alarm when the
// requests stop. It speaks for all nodes of the process: one must upload, and none may fail to.
//
// Thread rule: add() by the main thread, remove() by any. The requests have a thread of their own.
#pragma once

#include <memory>
#include <vector>

#include "env/net/http_pool.h"
#include "node/node.h"

namespace litefs {

class Heartbeat {
 public:
  // Both must outlive it.
  Heartbeat(const BackupOptions& options, const Log& log) : options_(options), log_(log) {}
  // Cancels a request that is under way.
  ~Heartbeat();
  Heartbeat(const Heartbeat&) = delete;
  Heartbeat& operator=(const Heartbeat&) = delete;

  // The node must live until remove().
  void add(Node& node);
  void remove(Node& node);

 private:
  bool is_backup_working() REQUIRES(mutex_);
  // Returns after `pause`, as soon as the backup works. False: the thread is to end.
  bool wait(std::chrono::milliseconds pause);
  void run(const HttpPool::Request& request);

  const BackupOptions& options_;
  const Log& log_;
  std::unique_ptr<HttpPool> http_;
  Mutex mutex_;  // before those of the nodes
  CondVar ended_;
  std::vector<Node*> nodes_ GUARDED_BY(mutex_);
  bool is_ending_ GUARDED_BY(mutex_) = false;
  std::unique_ptr<Thread> thread_;  // joined first
};

}  // namespace litefs
