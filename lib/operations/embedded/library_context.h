// An application with the library as the process that runs an operation.
//
// It calls the node directly if this process runs the node, and otherwise through DATA/api.sock, as a command does. It
// writes databases through the VFS, as one more connection of the application.
// Thread rule: the thread that has made it; wait() on any.
#pragma once

#include <atomic>
#include <thread>

#include "operations/context.h"

namespace litefs {

class NodeAccess;

class LibraryContext final : public OperationContext {
 public:
  struct Settings {
    std::chrono::milliseconds timeout{0};                 // of the whole operation; 0: none
    std::chrono::milliseconds wait = kImportWaitDefault;  // for the node, a lock or an upload
    // False cancels the operation. Only the thread that has made the context calls these two.
    std::function<bool(const std::string& step, uint64_t bytes, uint64_t total_bytes)> go_on{};
    std::function<void(const std::string&)> warn{};  // null: the node's log
  };
  LibraryContext(NodeAccess& access, Settings settings);

  NodeAccess& access() { return access_; }
  FileSystem& files();
  const Settings& settings() const { return settings_; }
  // For the primary's port.
  LoginSources login() const;

  // Waits while the node passes from one process to the next.
  Status wait_for_node();
  // kUnsupported: the application's SQLite is single-threaded.
  static Status check_sqlite();
  // That too, or the VFS is not registered. It waits for a node that is starting.
  Status check_vfs();
  // Whatever fails after the deadline has been noticed is kTimedOut, and after a cancellation kCancelled.
  Error explained(const Error& error) const;

  Status wait(std::chrono::milliseconds time_max) override;
  void warn(const std::string& what) override;
  ShowProgress begin_step(const std::string& what) override;
  bool shares_process() const override { return true; }
  Result<std::unique_ptr<ImportDestination>> reach(FileSystem& files, const std::string& name,
                                                   const op::DatabaseAccess& access) override;
  Result<std::string> check_source(SourceDatabase& source) override;

 private:
  using Time = std::chrono::steady_clock;
  enum class End { kNone, kTimedOut, kCancelled };
  struct Step {
    std::string what;
    uint64_t bytes = 0;
    uint64_t total_bytes = 0;
  };

  Status look();

  NodeAccess& access_;
  const Settings settings_;
  NodeClient client_;
  const std::thread::id thread_ = std::this_thread::get_id();
  const Time::time_point began_ = Time::now();
  Time::time_point next_ask_ = began_;
  std::weak_ptr<Step> step_;
  std::atomic<End> end_{End::kNone};
};

}  // namespace litefs
