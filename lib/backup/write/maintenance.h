// What an uploader does each hour and each day: expire, compact, verify, store a catalog, delete
// (docs/internals/backup.md section 5). Only the daily verification sends requests without work to do.
//
// Thread rule: one thread, which also takes the snapshots. So no snapshot builds on an object that is being dropped.
#pragma once

#include <set>

#include "backup/write/compaction.h"
#include "backup/write/schedule.h"

namespace litefs {

class Maintenance {
 public:
  // `fence` stores a pack, which proves that the run is not sealed. Nothing is deleted without that proof.
  Maintenance(BackupRun& run, const BackupSchedule& schedule, std::function<Status()> fence)
      : run_(run), env_(run.environment()), schedule_(schedule), fence_(std::move(fence)) {}

  // To be asked when the run begins, and after a pack.
  bool is_due();
  // How long a node that stores no packs waits for the next run().
  std::chrono::milliseconds idle_period();
  // For a node that stops: stores a catalog if that saves the next reader or uploader many requests.
  Status leave_catalog();
  // Goes on after a step that fails, and answers the first error.
  Status run();
  // Erases a deleted database (docs/internals/backup.md section 5). After an error or a crash at any step, the other
  // databases are whole, and another call does the rest. `pause` comes before anything is deleted.
  Status erase(const std::string& name, const Position& deletion, const std::function<void()>& pause);

  // The databases whose newest state cannot be restored, until a snapshot of every page is taken.
  std::set<std::string>& unsound() { return unsound_; }
  // Empty: the store lets this node delete.
  const std::string& delete_refusal() const { return delete_refusal_; }

 private:
  // What may hold bytes that no timeline has.
  struct Remains {
    std::vector<ObjectBytes> partly_used;
    std::vector<ObjectBytes> orphans;
  };
  Result<Remains> find_remains_of(const std::string& name, const Position& deletion);
  Status compact(CompactionKind kind);
  Status compact(std::vector<ObjectBytes> objects, CompactionKind kind);
  Status verify();
  Status check_inventory();
  Status try_restores();
  Status try_restore(const std::string& name);
  // Takes `error` as the damage of the object that the fetcher blames. False: it is no object's fault.
  bool take_damage(const Error& error);
  void note_damage(std::optional<ObjectId> object, const std::string& sentence);
  Status delete_dropped(int64_t until_ms);
  Status delete_objects(std::span<const ObjectId> objects);

  BackupRun& run_;
  const BackupEnvironment& env_;
  const BackupSchedule& schedule_;
  const std::function<Status()> fence_;
  int64_t last_boottime_ms_ = env_.clock.boottime_ms();
  int64_t downtime_ms_ = schedule_.retention_ms / 8;  // at most so much is taken to have passed between two runs
  bool has_changed_ = false;                          // the catalog, in a way that no pack tells
  bool has_found_damage_ = false;                     // in this run()
  bool has_deleted_ = false;                          // since the last catalog
  std::set<std::string> unsound_;
  std::string delete_refusal_;
};

}  // namespace litefs
