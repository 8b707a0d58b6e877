// What the threads of an uploader, and the commits of applications, ask of each other. Thread rule: any thread.
#pragma once

#include <atomic>
#include <map>
#include <memory>
#include <optional>
#include <set>

#include "backup/format/timeline.h"
#include "env/runtime.h"

namespace litefs {

// Snapshots whose objects are stored, for a pack to name. Even an empty one causes a pack.
struct SnapshotBatch {
  struct Taken {
    std::string name;
    uint32_t page_size = 0;
    BackupSnapshot snapshot;
  };
  std::vector<Taken> snapshots;
  std::vector<ObjectBytes> objects;
};

struct BackupErasure {
  std::string name;
  Position deletion;     // zero: the node lacks the name. If the backup does too, it is taken for a mistake
  int64_t pause_ms = 0;  // between the new catalog and the first deletion
  bool has_deleted_archive = false;
  Status outcome = Error(ErrorCode::kUnavailable, "the upload has ended");
  std::atomic<bool> is_done{false};  // set after the outcome
};

class UploadQueue {
 public:
  explicit UploadQueue(Runtime& runtime) : runtime_(runtime) {}

  // Between these two, waits block. Outside, they end at once, and all that was asked for is forgotten.
  void open();
  void close();
  // Waits until close() or the deadline, and answers whether the queue is closed.
  bool wait_closed(Runtime::TimePoint deadline);

  // ---- for the thread that stores packs ----

  // Only notes and wakes.
  void note_commit(const std::string& name, int64_t wall_ms);
  // The same for a commit that is in the log, and waits for the backup.
  void note_prepared(const std::string& name, const Position& position, int64_t wall_ms);
  // Of the commits that have not been taken yet; 0: there is none.
  int64_t oldest_commit_ms();
  // While anybody hurries, packs do not wait for the interval.
  void hurry(bool begins);
  // Asks for an audit of the store (backup/write/audit.h), and answers the request's number. It outlasts close().
  uint64_t ask_audit();
  // Answers the number of the last request, if none was taken for it yet.
  std::optional<uint64_t> take_audit();

  struct PackWait {
    bool has_leftovers = false;
    Runtime::TimePoint interval_end;
    Runtime::TimePoint pause_end;  // not even a hurry ends the wait earlier
    Runtime::TimePoint deadline;   // it ends here, even with nothing to do
  };
  struct PackWork {
    std::map<std::string, int64_t> commits;  // each database with the time of its oldest
    std::optional<SnapshotBatch> batch;
    bool is_only_audit = false;  // no pack is due yet
    std::map<std::string, Position> prepared{};
  };
  // Nothing: the queue is closed.
  std::optional<PackWork> wait_for_pack_work(const PackWait& wait);
  // The packs have all of the batch that they can take.
  void batch_done();

  // ---- for the thread that takes snapshots ----

  // After a pack: these databases may want a snapshot, and maintenance may be due.
  void note_pack(const std::vector<std::string>& names);
  // After an audit has marked objects as lost.
  void note_damage();
  // The node stops. Waits until wound_up(), close() or the deadline.
  void wind_up(Runtime::TimePoint deadline);
  void wound_up();
  // One that is not taken before close(), or before the next one, is done with the outcome that it has.
  void ask_erasure(std::shared_ptr<BackupErasure> erasure);
  struct SnapshotWork {
    std::shared_ptr<BackupErasure> erasure;
    bool has_packs = false;
    bool has_damage = false;
    bool winds_up = false;
    std::set<std::string> names;
  };
  // Nothing: the queue is closed.
  std::optional<SnapshotWork> wait_for_snapshot_work(Runtime::TimePoint deadline);
  // Blocks until batch_done(). kCancelled: the queue is closed.
  Status hand_over(SnapshotBatch batch);

 private:
  Runtime& runtime_;
  Mutex mutex_;  // a leaf: commits take it
  CondVar for_packs_;
  CondVar for_snapshots_;
  bool is_open_ GUARDED_BY(mutex_) = false;
  size_t hurrying_ GUARDED_BY(mutex_) = 0;
  bool has_batch_ GUARDED_BY(mutex_) = false;  // from hand_over() until batch_done()
  bool is_winding_up_ GUARDED_BY(mutex_) = false;
  uint64_t audits_asked_ GUARDED_BY(mutex_) = 0;
  bool wants_audit_ GUARDED_BY(mutex_) = false;
  PackWork pack_work_ GUARDED_BY(mutex_);
  SnapshotWork snapshot_work_ GUARDED_BY(mutex_);
};

}  // namespace litefs
