// Finds out which names below DATA/db may be new, changed or removed databases.
//
// inotify tells of names that come and go, of closes, and of the next write to an evicted database's WAL. A slow scan
// of the files' times finds the rest: files that are written in place, and all that inotify has dropped or has no
// watches for.
//
// Neither a flush nor a connection to an overwritten file can wait for that scan, so a database's own file can be
// watched too. The node's checkpoints write it all the time, so such writes are told of in batches.
//
// Thread rule: any thread. The callbacks run on the watcher's own.
#pragma once

#include <functional>
#include <memory>
#include <set>
#include <string>

#include "env/directory_watch.h"
#include "node/node.h"
#include "serve/absent_databases.h"

namespace litefs {

class TreeWatcher {
 public:
  struct Calls {
    std::function<void(const std::string& database)> changed;
    // Before `changed`, if SQLite has used a file whose name was set aside.
    std::function<void(const std::string& database)> used;
    // A program that had the database's file open for writing has closed it.
    std::function<void(const std::string& database)> closed;
    // After a scan that has passed over the files which are no databases yet.
    std::function<void()> scanned;
  };
  static Result<std::unique_ptr<TreeWatcher>> create(Node& node, Calls calls);
  ~TreeWatcher() { stop(); }
  TreeWatcher(const TreeWatcher&) = delete;
  TreeWatcher& operator=(const TreeWatcher&) = delete;

  // Begins with a scan that tells of every file.
  void start();
  void stop();
  // Tells of the next write to this database's WAL.
  void watch_wal(const std::string& database);
  // Tells of the next write to this database's file. True: a write before this call has raised no event.
  bool watch_file(const std::string& database);
  // Waits until `changed` has been called for all events so far, or the deadline has passed: then false.
  bool flush(Runtime::TimePoint deadline);
  // Whether flush() has nothing to wait for.
  bool is_flushed();

 private:
  TreeWatcher(Node& node, Calls calls, std::unique_ptr<DirectoryWatch> watch);
  std::string path_of(const std::string& file) const;
  void run();
  // False: there was no event.
  bool take_events(std::set<std::string>& names);
  void take(const TreeEvent& event, std::set<std::string>& names);
  void take_lock_directory(const std::string& directory);
  void take_name(const std::string& name, bool is_directory, std::set<std::string>& names);
  void add_database_of(const std::string& file, std::set<std::string>& names);
  void scan_known(int64_t since_ns, std::set<std::string>& names);
  void scan_archive(int64_t since_ns, std::set<std::string>& names);
  void scan_all(bool tells_of_all);
  // Of files whose time is `since_ns` or later.
  void scan(const std::string& directory, int64_t since_ns, int depth, std::set<std::string>& names);
  // False: it has been watched already, or cannot be.
  bool watch_next_write(const std::string& file);
  void watch_directory(const std::string& real_path, const std::string& name);
  void note_refusal(const Error& why) REQUIRES(mutex_);

  Node& node_;
  const NodeEnvironment& env_;
  const std::string root_;
  const std::string archive_root_;  // the same, unless the archive lies apart (env/data_layout.h)
  const FileChoice& choice_ = node_.options().program.serve.choice;
  const Calls calls_;
  const std::unique_ptr<DirectoryWatch> watch_;
  // The thread's own.
  AbsentDatabases absent_{node_};
  int64_t scanned_wall_ms_ = 0;
  FileInfo scanned_root_;
  Runtime::TimePoint next_scan_;
  bool has_lost_track_ = true;
  bool has_told_of_dotfile_ = false;
  int idle_wakes_ = 0;
  std::set<std::string> written_;  // since the last batch
  Runtime::TimePoint next_batch_;
  std::set<std::string> with_stored_wal_;  // ordinary files beside a WAL that no connection has opened

  Mutex mutex_;  // a leaf
  CondVar flushed_;
  TreeWatch tree_ GUARDED_BY(mutex_){watch_->inotify(), TreeWatch::Scope::kNames};
  uint64_t flushes_asked_ GUARDED_BY(mutex_) = 0;
  uint64_t flushes_done_ GUARDED_BY(mutex_) = 0;
  bool told_of_limit_ GUARDED_BY(mutex_) = false;
  bool has_told_all_ GUARDED_BY(mutex_) = false;  // of the events that the thread has taken
  bool is_stopping_ GUARDED_BY(mutex_) = false;
  std::unique_ptr<Thread> thread_;
};

}  // namespace litefs
