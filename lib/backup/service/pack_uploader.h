// Makes packs of the new records of all databases, and stores them one at a time (docs/internals/backup.md section 3).
// Thread rule: one thread.
#pragma once

#include <deque>

#include "backup/service/backup_progress.h"
#include "backup/service/group_cut.h"
#include "backup/service/upload_queue.h"
#include "backup/write/suspects.h"

namespace litefs {

class PackUploader {
 public:
  struct Parts {
    BackupRun& run;
    Store& databases;
    UploadQueue& queue;
    BackupProgress& progress;
    SuspectObjects& suspects;
    bool syncs_first;  // what a pack has is on this node's device before it is sent
  };
  PackUploader(const Parts& parts, int64_t interval_ms);

  // Until the queue is closed, or an error ends the run.
  Status run();

 private:
  struct Draft {
    ObjectId id;
    Bytes pack;
    PackIndex index;
  };

  void want(const std::string& name);
  void want_lacking(const std::vector<std::shared_ptr<Database>>& databases);
  // Answers whether it has read or stored anything.
  Result<bool> store_round(bool is_first);
  void add_snapshots(Draft& draft);
  bool can_wait_for(const SnapshotBatch::Taken& taken) const;
  Result<std::vector<DatabaseFeed*>> read_feeds(FeedRound& round);
  Status add_records(Draft& draft, DatabaseFeed& feed, size_t count);
  bool has_other_permissions(const DatabaseInfo& info);
  Status add_section(Draft& draft, const std::string& name, std::span<const DatabaseFeed::Record> records);
  void sync_databases(const std::vector<CatalogEdit>& edits);
  Status store(Draft draft);
  Status audit_if_asked();
  void end_round(const std::vector<DatabaseFeed*>& feeds);

  const Parts parts_;
  const BackupEnvironment& env_;
  const std::chrono::milliseconds interval_;
  PieceCodec codec_;
  DataWriter large_records_;
  DatabaseFeeds feeds_;
  GroupCut groups_;
  std::vector<DatabaseFeed*> with_cursors_;
  std::deque<std::string> wanted_;  // in the order in which they get room in a pack
  std::set<std::string> is_wanted_;
  std::optional<SnapshotBatch> batch_;
  bool has_backlog_ = false;  // more is committed than one pack takes
  Runtime::TimePoint last_pack_;
  Runtime::TimePoint last_audit_;
  std::set<std::string> damaged_;  // their newest states need lost objects
};

}  // namespace litefs
