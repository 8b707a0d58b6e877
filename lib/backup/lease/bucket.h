// The backup's bucket, for a node that takes data from it. Thread rule: as BucketControl.
#pragma once

#include <memory>

#include "backup/read/chain.h"
#include "config/options.h"
#include "node/core/bucket_control.h"

namespace litefs {

class Bucket final : public BucketControl {
 public:
  // Sends no request.
  static Result<std::unique_ptr<Bucket>> create(const BackupEnvironment& environment, const Options& options);

  // For so long, an erasure leaves the packs that followers may not have seen yet.
  static int64_t pack_stays_ms(const Options& options) { return 10'000 + 2 * options.lease.bucket.poll_ms; }

  // What another reader has fetched, so that it is not fetched again. Before all other calls.
  void start_from(std::shared_ptr<const BackupChain> chain);
  // For the uploader, likewise. Null: nothing has been read. Any thread.
  std::shared_ptr<const BackupChain> take_chain();

  Result<std::unique_ptr<Lease>> make_lease(const LeaseEnvironment& environment) override;
  Result<Uploader> refresh() override;
  Result<Uploader> seal(const Uploader& self, bool passes_over_damage) override;
  Result<std::optional<Epoch>> catch_up(Store& databases, const CatchUp& how) override;
  bool may_pass(const Error& error) const override;
  void cancel() override { store_->cancel(); }

 private:
  Bucket(BackupEnvironment environment, const Options& options) : env_(std::move(environment)), options_(options) {}
  std::shared_ptr<const BackupChain> chain();
  Result<bool> has_next_pack(const BackupChain& chain);
  bool is_followed(const std::string& name) const;
  // Answers whether the database stays ahead.
  Result<bool> catch_up_one(Store& databases, const std::string& name, const BackupCatalog& catalog,
                            const CatchUp& how);

  const BackupEnvironment env_;
  const Options options_;
  std::vector<std::string> keys_;
  std::unique_ptr<ObjectStore> store_;
  std::unique_ptr<PieceFetcher> fetcher_;  // null: the backup's format is not known
  int64_t listed_ms_ = 0;                  // when the chain was last found by listing
  int64_t looked_ms_ = 0;                  // and when it was last known to be whole
  // The node has no peers, has started on a disk with databases, and has not compared all of them with the backup yet.
  bool may_have_old_disk_ = false;
  Mutex mutex_;  // a leaf
  std::shared_ptr<const BackupChain> chain_ GUARDED_BY(mutex_);
};

}  // namespace litefs
