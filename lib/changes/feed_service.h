// Runs the feeds of changed rows, one for each database of changes.databases, on threads of its own. A commit only
// marks its feed as due, and never waits for it.
//
// Thread rule: start() and stop() by the thread that made the node; the rest by any thread.
#pragma once

#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "changes/feed.h"

namespace litefs::changes {

class FeedService final : public FeedControl, private NodeWatcher {
 public:
  FeedService(Runtime& runtime, ChangesOptions options) : runtime_(runtime), options_(std::move(options)) {}

  // Before the node's HTTP API serves.
  void attach(Node& node) {
    node_ = &node;
    warnings_.attach(node.environment());
  }
  // When the node has opened its databases.
  void start();
  // Before the node stops. It may be called again.
  void stop();

  Result<std::shared_ptr<FeedStream>> open(const FeedRequest& request) override;
  void set_listener(Listener listener) override;
  uint64_t news_count(const std::string& database) override;
  void wait_for_news(const std::string& database, uint64_t seen, std::chrono::milliseconds time_max) override;
  Status while_closed(const std::string& database, const std::function<Status()>& work) override;
  std::vector<FeedStatus> statuses() override;
  std::optional<FeedStatus> trouble() override;
  std::vector<FeedWarning> warnings(bool is_primary) override { return warnings_.current(is_primary); }
  void note_webhook(const std::string& database, bool is_failing) override;
  std::vector<FeedTransaction> recent(const std::string& database) override;

 private:
  struct Entry {
    std::unique_ptr<Feed> feed;
    Runtime::TimePoint due{};       // its place in queue_, unless it is running
    Runtime::TimePoint earliest{};  // that waking it can make it due
    bool is_running = false;
    bool is_woken = false;  // since its last turn began
    bool keeps_files = false;
  };

  void position_moved(const std::string& name, std::span<const TransactionInfo>) override;
  void database_changed(const std::string& name) override;

  bool is_chosen(const std::string& name) const;
  Feed* find(const std::string& name);
  void add(const std::string& name, bool is_new) REQUIRES(mutex_);
  void wake(const std::string& name) REQUIRES(mutex_);
  void schedule(Entry& entry, Runtime::TimePoint due) REQUIRES(mutex_);
  Entry* take_due();
  void run();

  Runtime& runtime_;
  const ChangesOptions options_;
  Node* node_ = nullptr;
  FeedWarnings warnings_{options_};

  Mutex mutex_;  // behind the watchers' mutex; never held while a disk is awaited
  CondVar changed_;
  CondVar turn_ended_;
  bool is_stopping_ GUARDED_BY(mutex_) = false;
  std::map<std::string, Entry> entries_ GUARDED_BY(mutex_);  // only grows
  std::set<std::pair<Runtime::TimePoint, Entry*>> queue_ GUARDED_BY(mutex_);
  std::map<Feed*, FeedStatus::State> troubled_ GUARDED_BY(mutex_);

  Mutex listener_mutex_;
  Listener listener_ GUARDED_BY(listener_mutex_);
  std::map<std::string, uint64_t> news_counts_ GUARDED_BY(listener_mutex_);
  CondVar has_news_;

  std::vector<std::unique_ptr<Thread>> threads_;
  WorkerPool snapshot_workers_{runtime_, "changes-rows", 0};
  WorkerPool backup_worker_{runtime_, "changes-past", 0};
};

}  // namespace litefs::changes
