// The front end of a node whose applications open the real files in DATA/db with their own SQLite.
//
// Without the preloaded library, applications tell the node nothing. It finds their databases by watching the
// directory, and shares the files with them by SQLite's own locks (docs/internals/serve.md).
//
// Thread rule: start() and stop() by the thread that made the node; the node calls the rest from any thread.
#pragma once

#include <atomic>
#include <memory>
#include <string>

#include "serve/checkpoint_scheduler.h"
#include "serve/commit_server.h"
#include "serve/file_follower.h"
#include "serve/status_files.h"
#include "serve/tree_watcher.h"
#include "serve/unguarded_hold.h"
#include "serve/writer_watch.h"

namespace litefs {

class PlainFrontEnd final : private FrontEnd {
 public:
  // Opens the node's databases, before Node::serve(). The node outlives the front end, and stops before it ends.
  static Result<std::unique_ptr<PlainFrontEnd>> start(Node& node);
  ~PlainFrontEnd() override;  // NOLINT(bugprone-exception-escape): only for lack of memory
  void stop();

 private:
  explicit PlainFrontEnd(Node& node);
  void follow(const std::shared_ptr<Database>& database);
  void checkpoint_if_closed(const std::string& name);
  void schedule_steps(const std::string& name);
  Result<uint64_t> flush(const std::string& name);

  // FrontEnd
  Result<std::unique_ptr<LockClient>> lock_client(const std::string& name) override;
  Status delete_database(const std::string& name) override;
  Status file_resized(const std::string& /*file_name*/) override { return {}; }
  void file_created(const std::string& /*file_name*/) override {}
  void file_removed(const std::string& /*file_name*/) override {}
  void database_changed(const std::string& name) override { follower_.look_at(name); }
  void begins_capture(const std::shared_ptr<Database>& database) override { follower_.look_at(database->name()); }
  void position_moved(const std::string& name) override;
  void role_changed() override { status_files_.role_changed(); }
  void became_ready() override { status_files_.role_changed(); }
  void before_exec() override { status_files_.update(); }
  bool has_users() override;
  void catch_up() override { (void)catch_up_with(""); }
  bool is_caught_up() override { return is_following_ && watcher_->is_flushed() && follower_.is_idle(); }
  Status catch_up_with(const std::string& name) override;
  Result<std::map<std::string, Error>> catch_up_with_readable() override;
  std::map<std::string, std::string> unreplicated() override { return follower_.unreplicated(); }
  std::vector<std::string> unguarded_writers() override { return commits_.unguarded_writers(); }
  void hold_unguarded(const std::shared_ptr<Database>& database, WriterHold hold) override {
    unguarded_.set(database, hold);
  }

  Node& node_;
  const std::string root_;
  StatusFiles status_files_;
  CheckpointScheduler checkpoints_;
  CheckpointScheduler brakes_;
  FileFollower follower_;
  std::unique_ptr<TreeWatcher> watcher_;
  std::atomic<bool> is_following_{false};  // the threads of these two run
  CommitServer commits_{node_, *this};
  WriterWatch writers_{node_, *this};
  UnguardedHold unguarded_{node_};
};

}  // namespace litefs
