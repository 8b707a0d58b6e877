// One node's time as the uploader, and the catalog as it stands (docs/internals/backup.md section 3).
//
// A run begins in these steps:
//   1. Read `format`, or make it. A crash leaves a backup without databases.
//   2. Read the newest catalog and the packs after it, and check who has written them. If the store has no conditional
//      writes, store a marker (run_markers.h), and do this step again.
//   3. Store a seal as the last run's next pack. If that run was faster, go back to 2. After a crash the next run seals
//      this one.
//   4. Store a catalog. Readers do not need it, but without conditional writes it is what ends the last run for them.
//   5. Store the copy of `format`, and both if there is a new key.
//
// kDiverged: the store is not this node's to write, or has ceased to be. After any error of store_pack() the run is
// over.
//
// Thread rule: next_pack_id() and store_pack() by one thread, store_catalog() by one thread, the rest by any.
#pragma once

#include <atomic>

#include "backup/read/chain.h"
#include "backup/read/inventory.h"
#include "backup/write/claim.h"
#include "backup/write/format_keeper.h"
#include "backup/write/upload_record.h"

namespace litefs {

class BackupRun {
 public:
  struct Start {
    BackupOwner owner;
    const BackupChain* known = nullptr;  // saves fetching what it has
    UploadRecord* record = nullptr;      // outlives the run
    // Is asked before the last run is sealed. An error leaves the backup to that run.
    std::function<Status(uint64_t backup, const BackupCatalog&)> admit{};
    bool refuses_damage = false;  // else the run goes on from the last sound state
  };
  // The environment and the store outlive the run. `later` is set if the error is that a later primary has the backup.
  static Result<std::unique_ptr<BackupRun>> begin(const BackupEnvironment& environment, ObjectStore& store,
                                                  const std::vector<std::string>& keys, const Start& start,
                                                  std::optional<RunInfo>& later);

  // Only steps 1 to 3, in a store with conditional writes, for an owner who is not ready to upload yet.
  struct Sealed {
    BackupFormat format;
    BackupChain chain;  // with the seal
  };
  static Result<Sealed> seal(const BackupEnvironment& environment, ObjectStore& store,
                             const std::vector<std::string>& keys, const Start& start, std::optional<RunInfo>& later);

  const BackupEnvironment& environment() const { return fetcher_.environment(); }
  PieceFetcher& fetcher() { return fetcher_; }
  const FormatKeeper& format() const { return format_; }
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
  uint64_t data_objects() const { return data_objects_; }
  // The lowest number of the data objects that waited for a pack at the end of the last fence (maintenance.h).
  uint64_t first_unnamed() const { return first_unnamed_; }
  void set_first_unnamed(uint64_t number) { first_unnamed_ = number; }
  ObjectId next_pack_id();
  // Ends `pack`, which holds the pieces of next_pack_id(), with the index. Stores it, then applies it to the catalog.
  Status store_pack(Bytes pack, PackIndex index, PieceCodec& codec);
  // Notes which objects are no longer needed, and stores the catalog.
  Status store_catalog();
  // Stores the catalog without dropping anything. Readers fall back on the catalog before one that is lost.
  Status store_spare_catalog();
  // Asks the store whether a later run has begun. Answers the newest catalog; nothing: there is none.
  Result<std::optional<ObjectBytes>> check_not_superseded();
  // Notes in the catalog what is wrong, and that the object cannot be used any more.
  void note_damage(std::optional<ObjectId> object, const std::string& sentence);

  // What a reader needs to come to this catalog: the last one that was stored, and the packs after it.
  struct Head {
    ObjectBytes catalog;
    ObjectSizes packs;
  };
  Head head();
  uint64_t new_packs() const { return new_packs_; }
  // Whether the packs since the last catalog are so many that readers or audits are slow, or the catalog is large.
  bool has_many_packs() const;
  void count_audit() { ++new_audits_; }

 private:
  BackupRun(const BackupEnvironment& environment, ObjectStore& store, const BackupFormat& format,
            const std::vector<std::string>& keys, UploadRecord* record)
      : fetcher_(environment, store, format), format_(environment.log, store, format, keys), record_(record) {}

  // Answers the chain that it has found, without its catalog.
  Result<BackupChain> seal_last_run(const Start& start, std::optional<RunInfo>& later);
  Result<bool> choose_id(const BackupOwner& owner, RunId counted, std::optional<RunInfo>& later);
  Status pass_over_damage(BackupChain& chain);
  Status put_pack(ObjectId id, ByteView pack, bool is_seal);
  Status check_markers();
  Status put_catalog(bool drops);

  PieceFetcher fetcher_;
  const FormatKeeper format_;
  UploadRecord* const record_;
  RunId id_ = 0;
  bool has_conditional_writes_ = true;
  std::atomic<uint64_t> data_objects_{0};
  std::atomic<uint64_t> first_unnamed_{0};
  std::atomic<uint64_t> new_packs_{0};  // these three since the last catalog
  std::atomic<uint64_t> new_edits_{0};
  std::atomic<uint64_t> new_audits_{0};
  Mutex storing_catalog_;  // before mutex_
  uint64_t catalogs_ GUARDED_BY(storing_catalog_) = 0;
  Mutex mutex_;
  BackupCatalog catalog_ GUARDED_BY(mutex_);
  Head head_ GUARDED_BY(mutex_);
  std::vector<ObjectBytes> new_catalogs_ GUARDED_BY(mutex_);  // that no pack has named yet
};

}  // namespace litefs
