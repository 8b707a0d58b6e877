// Has the node look at files below DATA/db that may have changed, and looks again until it follows each database.
//
// A database that the node does not follow after a second is logged, and listed with the reason.
// Thread rule: any thread. `followed` is called on the follower's own threads.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "db/database.h"
#include "node/node.h"

namespace litefs {

class FileFollower {
 public:
  // Is called after each look at a database that the node knows.
  using Followed = std::function<void(const std::shared_ptr<Database>&)>;
  FileFollower(Node& node, Followed followed);
  ~FileFollower() { stop(); }
  FileFollower(const FileFollower&) = delete;
  FileFollower& operator=(const FileFollower&) = delete;

  void start();
  void stop();
  // Only notes and wakes.
  void look_at(const std::string& name);
  // SQLite has used a file whose name was set aside (db/state/set_aside.h), so the next look may take it in.
  void note_use(const std::string& name);
  // Notes the files that were blank or unfit at the last look, and may have been written. That raises no event.
  void look_at_blank_files();
  // Looks at once at this file if it is noted, or at all if the name is empty, and waits for that until the deadline. A
  // file that is reported as not replicated is left out, unless it is named and a look at it is under way. At a
  // primary's last chance, each file is tried again and again for a moment. Answers the flush's number.
  uint64_t flush(const std::string& name, Runtime::TimePoint deadline, bool is_last_chance);
  // Whether no file waits for a look, is unreplicated, or may become a database without an event.
  bool is_idle();
  // After a flush: an error if the look at this file has failed or has not ended; at any, if the name is empty.
  Status check_followed(const std::string& name, uint64_t flush);
  // After a flush: the files whose last look has failed. An error if the look at another one has not ended.
  Result<std::map<std::string, Error>> failed_looks(uint64_t flush);
  std::map<std::string, std::string> unreplicated();

 private:
  struct Pending {
    Runtime::TimePoint first;  // of the looks that have failed
    Runtime::TimePoint due;
    bool is_running = false;
    bool is_asked_again = false;  // while it was running
    uint64_t awaited_by = 0;      // the last flush that has asked for a look
    uint64_t answered = 0;        // the last flush that need not wait: it is older than a look that has ended
    std::string reason{};         // empty until it is reported
    Status last_look{};

    bool is_awaited() const { return awaited_by > answered; }
    Status check(const std::string& name, uint64_t flush) const;
  };
  void run();
  void set_due(const std::string& name, Pending& pending, Runtime::TimePoint due) REQUIRES(mutex_);
  void finish(const std::string& name, const Status& looked, uint64_t flush, bool was_awaited);
  Status look(const std::string& name, bool is_patient);
  // An error: it is a database, or seems to be one, and cannot be replicated.
  Result<bool> has_database_file(const std::string& name);
  bool is_blank(const std::string& name);
  void note_blank(const std::string& name, bool is_blank);
  // For a file that is no database so far. False: it stays an ordinary one. kBusy: it is too early to tell.
  Result<bool> is_to_adopt(const std::string& name, bool is_new, bool is_patient);
  // For such a file among uploads, which SQLite seems to have used.
  Result<bool> is_left_to_keeper(const std::string& name);
  // Likewise. True: SQLite has made it in one transaction, and no program has gone on using it.
  Result<bool> is_unused_copy(const std::string& name);
  // For a name that was set aside. False: the file stays an ordinary one.
  Result<bool> take_name_back(const Database& database, bool is_patient);
  Result<bool> refuse_link(const std::string& path);

  Node& node_;
  const NodeEnvironment& env_;
  const Followed followed_;
  Mutex mutex_;  // a leaf
  CondVar changed_;
  CondVar looked_;
  std::map<std::string, Pending> pending_ GUARDED_BY(mutex_);
  std::set<std::pair<Runtime::TimePoint, std::string>> queue_ GUARDED_BY(mutex_);  // those that are not running
  std::set<std::string> blank_ GUARDED_BY(mutex_);                                 // at their last look
  std::set<std::string> used_ GUARDED_BY(mutex_);                                  // see note_use()
  uint64_t flushes_ GUARDED_BY(mutex_) = 0;
  std::optional<Runtime::TimePoint> retries_until_ GUARDED_BY(mutex_);  // set by the first flush of a last chance
  bool is_stopping_ GUARDED_BY(mutex_) = false;
  std::vector<std::unique_ptr<Thread>> threads_;
};

}  // namespace litefs
