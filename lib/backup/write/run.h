// One node's time as the uploader, and the catalog as it stands (docs/internals/backup.md section 3).
//
// A run begins in these steps:
//   1. Read `format`, or make it. A crash leaves a backup without databases.
//   2. Read the newest catalog and the packs after it, and check who has written them.
//   3. Store a seal as the last run's next pack. If that run was faster, go back to 2. After a crash the next run seals
//      this one.
//   4. Store a catalog. Readers do not need it, but without conditional writes it is what ends the last run for them.
//
// kDiverged: the store is not this node's to write, or has ceased to be. After any error of store_pack() the run is
// over.
//
// Thread rule: next_pack_id() and store_pack() by one thread, store_catalog() by one thread, the rest by any.
#pragma once

#include <atomic>

#include "backup/read/chain.h"
#include "backup/write/claim.h"

namespace litefs {

class BackupRun {
 public:
  // The environment and the store outlive the run. `later` is set if the error is that a later primary has the backup.
  static Result<std::unique_ptr<BackupRun>> begin(const BackupEnvironment& environment, ObjectStore& store,
                                                  const std::vector<std::string>& keys, const BackupOwner& owner,
                                                  std::optional<RunInfo>& later);

  const BackupEnvironment& environment() const { return fetcher_.environment(); }
  PieceFetcher& fetcher() { return fetcher_; }
  RunId id() const { return id_; }
  // Whether the store refuses a pack whose key is taken.
  bool has_conditional_writes() const { return has_conditional_writes_; }

  // `use` must not wait for the store.
  template <class Use>
  auto with_catalog(const Use& use) {
    MutexLock lock(mutex_);
    return use(catalog_);
  }

  ObjectId new_data_id() { return ObjectId::of(ObjectKind::kData, id_, data_objects_++); }
  ObjectId next_pack_id();
  // Ends `pack`, which holds the pieces of next_pack_id(), with the index. Stores it, then applies it to the catalog.
  Status store_pack(Bytes pack, PackIndex index, PieceCodec& codec);
  // Notes which objects are no longer needed, and stores the catalog.
  Status store_catalog();
  // Stores `format` again if it is missing or damaged, and answers a sentence that says so. Empty: it is sound.
  Result<std::string> repair_format();
  // Asks the store whether a later run has stored a catalog.
  Status check_not_superseded();

  // Whether the packs since the last catalog are so many that readers are slow, or the catalog is large.
  bool has_many_packs() const;

 private:
  BackupRun(const BackupEnvironment& environment, ObjectStore& store, BackupFormat format)
      : fetcher_(environment, store, std::move(format)) {}

  Status seal_last_run(const BackupOwner& owner, std::optional<RunInfo>& later);
  Status pass_over_damage(BackupChain& chain);
  Status put_pack(ObjectId id, ByteView pack, bool probes);

  PieceFetcher fetcher_;
  std::string format_text_;
  RunId id_ = 0;
  bool has_conditional_writes_ = true;
  std::atomic<uint64_t> data_objects_{0};
  uint64_t catalogs_ = 0;
  std::atomic<uint64_t> new_packs_{0};  // these two since the last catalog
  std::atomic<uint64_t> new_edits_{0};
  Mutex mutex_;
  BackupCatalog catalog_ GUARDED_BY(mutex_);
  std::optional<ObjectBytes> new_catalog_ GUARDED_BY(mutex_);  // that no pack has named yet
};

}  // namespace litefs
