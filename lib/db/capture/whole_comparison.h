// Keeps known damage (db/state/known_damage.h) out of the transaction that a comparison of all pages makes on a
// primary. That transaction would overwrite the right pages on the replicas. A change that has only destroyed pages
// becomes known damage here. Other damage looks like a commit, so replicas keep the previous state (Doubt).
//
// Thread rule: under the capture mutex.
#pragma once

#include "db/capture/transaction_recorder.h"

namespace litefs {

enum class Compared : uint8_t {
  kInUse,  // applications have the file open, so it is the same database
  // It may be a backup that was put back. Where a write was lost, the damaged page is an old one, which the backup
  // rightly has. So damage is left out only where nothing else differs.
  kMayBeReplaced,
};

// Reduces `pages` to those that differ from the captured ones and are to be recorded, and names them in the log.
Status keep_changes(CommittedState& state, ChangedPages& pages, PageSource& source, Compared file)
    REQUIRES(capture_mutex);

// After rehash() has answered `sum` on a node that captured last: gives damaged pages their right hashes again, and
// answers the checksum with those.
Checksum overlook_damage(CommittedState& state, Checksum sum) REQUIRES(capture_mutex);

}  // namespace litefs
