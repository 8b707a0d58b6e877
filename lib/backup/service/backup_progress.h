// How far the backup has come with each database, and what keeps it from going on.
//
// The lag is judged by comparing these positions with the databases' own. So it rises even if the uploader is stuck and
// reports nothing. Thread rule: any thread. The mutex is a leaf.
#pragma once

#include <map>
#include <set>
#include <vector>

#include "env/runtime.h"
#include "node/core/backup_control.h"

namespace litefs {

class BackupProgress {
 public:
  using Positions = std::vector<std::pair<std::string, Position>>;

  explicit BackupProgress(Runtime& runtime) : runtime_(runtime) {}

  // A term or a run begins or ends: no position is known to be stored. The lag goes on unless `state` is kStandby.
  void reset(BackupStatus::State state, const std::string& error);
  // Changes the fields that are not about single databases.
  void update(const std::function<void(BackupStatus&)>& change);

  // The store lacks a commit of this time. The oldest time counts.
  void lacks(const std::string& name, int64_t wall_ms);
  // `position` is one of the database's own, and can be restored. `next_ms`: of the oldest commit after it; 0: not
  // known.
  void has_stored(const std::string& name, const Position& position, int64_t next_ms);
  // The store has lost what has_stored() has told.
  void has_lost(const std::string& name);
  // These databases cannot be restored, whatever has_stored() tells.
  void set_unsound(const std::set<std::string>& names);
  // An audit has ended that began after the request of this number (UploadQueue::ask_audit()).
  void has_audited(uint64_t request);
  bool is_audited(uint64_t request);
  // `subject` is a database, or a job of the uploader. An empty text ends the error. Answers whether the text is news.
  bool set_error(const std::string& subject, const std::string& text);

  std::optional<Position> stored(const std::string& name);
  std::map<std::string, Position> all_stored();
  // Leaves in `positions` those that the store lacks.
  void keep_lacking(Positions& positions);
  BackupStatus status(Positions positions, int64_t now_ms);
  // Waits for any change, or for the deadline. `seen` is the caller's count of changes, from 0.
  void wait(uint64_t& seen, Runtime::TimePoint deadline);

 private:
  struct Entry {
    std::optional<Position> stored;
    int64_t lacking_ms = 0;
  };

  void changed() REQUIRES(mutex_);

  Runtime& runtime_;
  Mutex mutex_;
  CondVar changed_;
  uint64_t changes_ GUARDED_BY(mutex_) = 0;
  BackupStatus status_ GUARDED_BY(mutex_);
  std::map<std::string, Entry> databases_ GUARDED_BY(mutex_);
  std::set<std::string> unsound_ GUARDED_BY(mutex_);
  uint64_t audited_ GUARDED_BY(mutex_) = 0;
  std::map<std::string, std::string> errors_ GUARDED_BY(mutex_);
};

}  // namespace litefs
