// The uploader's second thread: it takes the snapshots that are due, and does the maintenance. Packs never wait for it.
// Thread rule: one thread.
#pragma once

#include "backup/service/pack_uploader.h"
#include "backup/service/snapshot_copy.h"
#include "backup/write/maintenance.h"
#include "base/backoff.h"

namespace litefs {

class SnapshotWorker {
 public:
  SnapshotWorker(const PackUploader::Parts& parts, const BackupSchedule& schedule);

  // Until the queue is closed, or the run is superseded.
  Status run();

 private:
  Status maintain();
  Status erase(BackupErasure& erasure);
  Status wind_up();
  void want_all();
  bool is_due(const std::string& name);
  void note_attempt(const std::string& name, const Status& outcome);
  Status take_snapshots(const std::set<std::string>& names);
  Result<std::optional<SnapshotBatch::Taken>> take_snapshot(const std::string& name, DataWriter& writer);
  void publish_status();

  const PackUploader::Parts parts_;
  const BackupEnvironment& env_;
  const BackupSchedule& schedule_;
  Maintenance maintenance_;
  std::set<std::string> wanted_;
  struct Retry {
    Runtime::TimePoint at;
    Backoff pause{std::chrono::seconds(5), std::chrono::hours(6)};
  };
  std::map<std::string, Retry> retries_;  // of the snapshots that have failed
};

}  // namespace litefs
