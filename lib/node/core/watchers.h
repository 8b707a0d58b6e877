// Tells the services of a node (its HTTP API, its proxy) what happens to databases and to the role.
#pragma once

#include <atomic>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "base/mutex.h"
#include "db/state/database_environment.h"
#include "env/net/loop.h"

namespace litefs {

// Thread rule: calls come from any thread, one at a time, with a database's mutex held. They only note and wake.
class NodeWatcher {
 public:
  virtual ~NodeWatcher() = default;
  // Readers of the database see these transactions now, of which there is at least one. Database::info() has the last.
  virtual void position_moved(const std::string& /*name*/, std::span<const TransactionInfo>) {}
  // Its state or detail has changed, or whether it can be read.
  virtual void database_changed(const std::string& /*name*/) {}
  // There is one more lost state (db/kept/lost_state.h).
  virtual void state_kept() {}
  // Node::role(), primary_hostname() or is_ready() may answer something else now.
  virtual void role_changed() {}
  // An application with the preloaded library says that it writes this file, which is no database.
  virtual void file_written(const std::string& /*path*/) {}
};

// Thread rule: any thread, but not within a watcher's call.
class NodeWatchers {
 public:
  void add(NodeWatcher& watcher);
  // No call of the watcher is under way when this returns, and none follows.
  void remove(NodeWatcher& watcher);

  template <class Call>
  void tell(Call call) {
    if (!has_any_) return;
    MutexLock lock(mutex_);
    for (NodeWatcher* watcher : watchers_) call(*watcher);
  }

 private:
  std::atomic<bool> has_any_{false};
  Mutex mutex_;  // behind a database's mutexes, before a watcher's own
  std::vector<NodeWatcher*> watchers_ GUARDED_BY(mutex_);
};

// Lets requests on a loop wait for a database. A commit wakes the loop only where its database is waited for.
// Thread rule: the loop's thread.
class DatabaseWaits final : private NodeWatcher {
 public:
  // Keeps a wait going. It may be dropped at any time, also within its call, and before the DatabaseWaits.
  using Wait = std::shared_ptr<void>;

  DatabaseWaits(NodeWatchers& watchers, EventLoop& loop);
  ~DatabaseWaits() override;

  // Calls `look` after each change of the database or of the node's role from now on; changes that come close together
  // make one call. To miss none, the caller looks once itself, after this.
  [[nodiscard]] Wait wait(const std::string& name, std::function<void()> look);

 private:
  using Look = std::function<void()>;

  void position_moved(const std::string& name, std::span<const TransactionInfo>) override { database_changed(name); }
  void database_changed(const std::string& name) override;
  void role_changed() override;
  void set_due(const std::string& name) REQUIRES(mutex_);
  void call_due();

  NodeWatchers& watchers_;
  EventLoop& loop_;
  const std::shared_ptr<bool> alive_ = std::make_shared<bool>();
  Mutex mutex_;
  std::multimap<std::string, std::shared_ptr<Look>> waits_ GUARDED_BY(mutex_);
  std::set<std::string> due_ GUARDED_BY(mutex_);
};

}  // namespace litefs
