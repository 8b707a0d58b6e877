// The node's side of files.dir: runs the keeper (files/keeper.h), tells it the role, and waits for it.
//
// A keeper that ends or hangs is started again. Waits hold until the new one has compared the directories.
//
// Thread rule: store_offline_changes(), bring_files() and start() by the main thread; the rest as FilesControl says.
#pragma once

#include <deque>
#include <functional>
#include <memory>

#include "base/repeat_log.h"
#include "files/keeper_process.h"
#include "node/core/files_control.h"
#include "node/core/watchers.h"
#include "node/node.h"
#include "node/status/files_status.h"

namespace litefs {

// Where the node of these options has its databases, as the keeper needs to know it.
DatabasePlace database_place_of(const Options& options);
// For SharedDirectory::hides: the second names that links give (files/file_tree.h). A folder in which the starting node
// has a database is not hidden, because the node would wait for that database's file for ever.
Result<std::function<bool(const std::string&)>> find_hidden_names(FileSystem& files, const Options& options);

class FilesService final : public FilesControl, private NodeWatcher {
 public:
  FilesService(const Options& options, bool takes_directories);
  ~FilesService() override;
  FilesService(const FilesService&) = delete;
  FilesService& operator=(const FilesService&) = delete;

  // Before a new node opens its databases. If it may be about to begin a cluster, its files go into an archive now. So
  // they count as its data, whichever node is elected.
  Status bring_files(Node& node, const std::function<bool()>& is_cancelled);
  // When applications can open the databases. The node calls stop().
  Status start(Node& node);
  // kInvalid: the owner has to choose between a file and the backup's version, before the application may start.
  Status check_no_conflict();

  Status store_offline_changes(const Options& options, const Log& log,
                               const std::function<bool()>& is_cancelled) override;
  Status wait_stored(const Wait& wait) override;
  bool is_stored() override;
  uint64_t refusals() override;
  StrayCounts strays() override;
  bool are_strays_counted() override;
  bool wait_strays_counted() override;
  Status wait_placed(const Wait& wait) override;
  Status check_placed() override;
  bool is_unfit() override;
  Position placed_position() override;
  int64_t allowance_ms() override;
  Status check_never_stored(const std::string& database, const Wait& wait) override;
  FilesStatus status() override;
  void stop() override;

 private:
  // What the node's state was when it sent a request.
  struct Asked {
    KeeperRequest request;
    Position position;
    bool is_node_ready = false;
    int64_t at_ms = 0;
  };

  void position_moved(const std::string& name, std::span<const TransactionInfo> steps) override;
  void database_changed(const std::string& name) override;
  void role_changed() override { wake(); }

  StrayCounts strays_locked() REQUIRES(mutex_);
  void wake();
  void run();
  // Until the keeper ends or hangs, or the service stops.
  Status attend(KeeperProcess& keeper);
  // Sends a request if the node's state has changed, or in any case. Answers the last ticket.
  uint64_t ask(bool in_any_case);
  void take(const KeeperReport& report);
  void log_news(const KeeperReport& before, const KeeperReport& report);
  Status wait_for(const Wait& wait, bool is_for_storing);

  KeeperSettings settings_;
  Node* node_ = nullptr;
  Descriptor wake_;
  std::atomic<bool> is_stopping_{false};
  std::atomic<uint64_t> scans_{0};
  std::atomic<uint64_t> responses_{0};
  std::atomic<uint64_t> syncs_{0};
  std::optional<RepeatLog> repeats_;  // for the thread

  Mutex asking_;  // lock order: asking_, a database's mutexes, mutex_
  Asked last_ GUARDED_BY(asking_);
  bool is_last_sent_ GUARDED_BY(asking_) = false;

  Mutex mutex_;
  CondVar reported_;
  std::shared_ptr<KeeperProcess> keeper_ GUARDED_BY(mutex_);
  std::deque<Asked> unanswered_ GUARDED_BY(mutex_);
  std::optional<Asked> placed_ GUARDED_BY(mutex_);  // the last request for which the directories had everything
  KeeperReport report_ GUARDED_BY(mutex_);
  bool has_place_failed_ GUARDED_BY(mutex_) = false;
  uint64_t counted_bytes_ GUARDED_BY(mutex_) = 0;    // of this keeper, in allowed_until_ms_
  uint64_t former_refusals_ GUARDED_BY(mutex_) = 0;  // of the keepers before this one
  StrayCounts former_strays_ GUARDED_BY(mutex_);     // the same
  int64_t allowed_until_ms_ GUARDED_BY(mutex_) = 0;
  std::unique_ptr<Thread> thread_;
};

}  // namespace litefs
