// Takes a backup over for a node that is not running yet. Thread rule: any thread that may block.
#pragma once

#include "backup/store/open_store.h"

namespace litefs {

struct BackupChain;

// Who uploads.
struct BackupOwner {
  uint64_t cluster = 0;
  Epoch epoch;
  NodeId node;
};

// Seals the last uploader's run, so that the store takes nothing more from it. The same owner may upload afterwards.
// kDiverged: the backup is another cluster's, or has a higher epoch, or the same one of another node.
// `store` is the one that the options name; its cancel() ends the call. `known`: what a reader has fetched already.
Status claim_backup(const BackupEnvironment& environment, const BackupOptions& options, ObjectStore& store,
                    const BackupOwner& owner, const BackupChain* known = nullptr);

}  // namespace litefs
