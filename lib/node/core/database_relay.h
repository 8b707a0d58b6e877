// Hands on what the node's databases tell and ask: commits to the replicas, changes of files and calls for locks to the
// front end.
//
// Thread rule: set_peers() before a database is started; the rest by any thread, some with a database's mutex held.
// Nothing waits but wait_change(), and the front end where its calls say so.
#pragma once

#include <atomic>
#include <chrono>
#include <memory>
#include <string>

#include "base/mutex.h"
#include "db/database.h"
#include "env/net/loop.h"
#include "env/runtime.h"
#include "node/core/front_end.h"
#include "node/core/watchers.h"
#include "repl/peer_server.h"

namespace litefs {

class DatabaseRelay final : public DatabaseObserver, public LockProvider {
 public:
  void set_peers(EventLoop& loop, PeerServer& peers, Histogram& sends);
  void set_front_end(FrontEnd* front_end) { front_end_ = front_end; }
  // Null: there is none yet, or none any more.
  FrontEnd* front_end() const { return front_end_; }
  NodeWatchers& watchers() { return watchers_; }

  // A batch that only commits waits a millisecond, as the database's next record tells the same. This sends those now.
  // For the loop's thread.
  void send_commits();
  // Before the loop is destroyed.
  void end() { timer_.reset(); }

  // Whether this is the last transaction that was too large to be sent from memory. Answers true only once.
  bool take_large(const std::string& name, TxId txid);

  // How often databases have changed their state; wait_change() waits for another number. False: the time is up.
  uint64_t changes();
  bool wait_change(uint64_t seen, Runtime& runtime, Runtime::TimePoint until);

  // DatabaseObserver
  void committed(const std::string& name, CommitBatch batch) override;
  bool has_followers() override { return peers_->has_peers(); }
  void spilled(const std::string& name) override;
  void changed(const std::string& name) override;
  void moved(const std::string& name, std::span<const TransactionInfo> steps) override;
  void state_kept() override;
  void permissions_changed(const std::string& name) override;
  Status file_resized(const std::string& file_name) override;
  Status attributes_changed(const std::string& file_name) override;
  Status file_written(const std::string& name) override;
  std::unique_ptr<File> shared_index(std::unique_ptr<File> real, bool is_locked) override;
  void file_created(const std::string& file_name) override;
  void file_removed(const std::string& file_name) override;
  // LockProvider
  Result<std::unique_ptr<LockClient>> open(const std::string& name) override;

 private:
  EventLoop* loop_ = nullptr;
  PeerServer* peers_ = nullptr;
  Histogram* sends_ = nullptr;
  std::atomic<FrontEnd*> front_end_{nullptr};
  NodeWatchers watchers_;
  std::unique_ptr<Timer> timer_;
  Mutex mutex_;
  CondVar changed_ GUARDED_BY(mutex_);
  std::map<std::string, CommitBatch> commits_ GUARDED_BY(mutex_);
  bool is_timer_started_ GUARDED_BY(mutex_) = false;
  bool is_in_stream_ GUARDED_BY(mutex_) = false;  // since the timer, a record has taken the place of a COMMIT
  std::pair<std::string, TxId> last_large_ GUARDED_BY(mutex_);
  uint64_t changes_ GUARDED_BY(mutex_) = 0;
};

}  // namespace litefs
