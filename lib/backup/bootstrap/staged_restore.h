// Fetches the newest states of a backup's databases into a Staging, and tells the log how far it is.
//
// Thread rule: one thread at a time. It starts others for the time of a call.
#pragma once

#include <atomic>
#include <map>
#include <string>
#include <utility>

#include "backup/bootstrap/staging.h"

namespace litefs {

class StagedRestore {
 public:
  StagedRestore(const NodeEnvironment& environment, BackupReader& reader, Staging& staging,
                const std::atomic<bool>& is_cancelled)
      : env_(environment), reader_(reader), staging_(staging), is_cancelled_(is_cancelled) {}

  // The files that the node has already. Before the first bring_to().
  void set_files(FileMatches files) { files_ = std::move(files); }
  // The states to fetch in place of the newest, by the databases' names. Before the first bring_to().
  void set_points(std::map<std::string, RestorePoint> points) { points_ = std::move(points); }
  // Makes the staging hold what `summary` lists, which is the reader's last. What an earlier call has fetched stays if
  // it has not changed, also after an error.
  Status bring_to(const BackupSummary& summary);
  bool has_begun() const { return began_ns_ != 0; }
  void tell_done();

 private:
  struct Held {
    DatabaseId id;
    Position position;
    std::optional<Permissions> permissions;
    uint64_t size_bytes = 0;

    bool operator==(const Held&) const = default;
  };

  Result<std::vector<const BackedUpDatabase*>> drop_stale(const BackupSummary& summary);
  Status fetch_all(const std::vector<const BackedUpDatabase*>& databases, size_t threads);
  Result<Held> fetch(const BackedUpDatabase& database);
  Status advance(uint64_t bytes);

  const NodeEnvironment& env_;
  BackupReader& reader_;
  Staging& staging_;
  const std::atomic<bool>& is_cancelled_;
  FileMatches files_;
  std::map<std::string, RestorePoint> points_;
  int64_t began_ns_ = 0;

  Mutex mutex_;
  std::map<std::string, Held> held_ GUARDED_BY(mutex_);
  // Of one call of bring_to().
  Status failure_ GUARDED_BY(mutex_);
  uint64_t done_bytes_ GUARDED_BY(mutex_) = 0;
  uint64_t total_bytes_ GUARDED_BY(mutex_) = 0;
  size_t databases_left_ GUARDED_BY(mutex_) = 0;
  int64_t next_log_ns_ GUARDED_BY(mutex_) = 0;
};

}  // namespace litefs
