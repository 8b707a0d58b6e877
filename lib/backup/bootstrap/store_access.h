// The backup's store, for a node that is not running yet: work on it can be cancelled, and may have a deadline.
//
// Thread rule: open() and run() by the thread that makes the node, the rest by the work.
#pragma once

#include <atomic>
#include <chrono>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "backup/read/backup_reader.h"
#include "backup/write/claim.h"
#include "config/options.h"
#include "node/core/node_environment.h"

namespace litefs {

class StoreAccess {
 public:
  struct Patience {
    std::function<bool()> is_cancelled{};                 // null: nothing cancels
    std::optional<std::chrono::milliseconds> time_max{};  // nothing: there is no limit
  };

  // Sends no request. The environment and the options outlive the answer.
  static Result<std::unique_ptr<StoreAccess>> open(const NodeEnvironment& environment, const BackupOptions& options,
                                                   const std::string& scratch_directory);

  // Runs `work` on a thread of its own, and again for as long as it fails in a way that may pass. `waits` is the log's
  // message for that. Once for each object. kCancelled, kTimedOut.
  Status run(const Patience& patience, const char* waits, const std::function<Status()>& work);
  // The same, for a new candidate for the bucket's lease. The last holder may have written on during an outage. So
  // after one, it gets half a TTL to renew its lease, and to upload.
  Status run_before_lease(const Patience& patience, const LeaseOptions& lease, const std::function<Status()>& work);

  // Whose backup the store has, by one small object. 0: it has none.
  Result<uint64_t> cluster();
  Result<Bytes> get(const std::string& key) { return store_->get(key); }
  // What the store has now. Nothing: it has answered, and has no backup.
  Result<std::optional<BackupSummary>> summary();
  // kUnsupported: it cannot hold a lease. A store that has one passes.
  Status probe_for_lease();
  // kExists: the store has a backup of Litestream's, for these files.
  Status check_no_litestream(const FileChoice& choice);
  // Stores `proposal` in another store, unless that has the key already. Answers the object that is there.
  Result<Bytes> agree_on(const BackupOptions& other, const std::string& key, ByteView proposal);
  // As claim_backup(). It fetches only what has come since summary().
  Status claim(const BackupOwner& owner);
  BackupReader& reader() { return *reader_; }

  const std::atomic<bool>& is_cancelled() const { return is_cancelled_; }
  Status check_cancelled() const;
  Status pause_until(Runtime::TimePoint until);

 private:
  StoreAccess(const NodeEnvironment& env, const BackupOptions& options, const std::string& scratch_directory)
      : env_{env.files, env.clock, env.random, env.runtime, env.log, scratch_directory}, options_(options) {}
  // One that run() can cancel, until the next call.
  Result<std::shared_ptr<ObjectStore>> open_other(const BackupOptions& options);
  Status repeat(const char* waits, const std::function<Status()>& work);

  const BackupEnvironment env_;
  const BackupOptions& options_;
  std::shared_ptr<BackupReader> reader_;
  std::unique_ptr<ObjectStore> store_;
  Mutex mutex_;  // before the stores'
  std::shared_ptr<ObjectStore> other_store_ GUARDED_BY(mutex_);
  bool has_seen_backup_ = false;
  std::atomic<bool> is_cancelled_{false};
};

}  // namespace litefs
