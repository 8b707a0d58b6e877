// Cuts connections of earlier mounts off from a database, so that the fence (fence.h) need not wait until they are
// closed. A connection that is cut off gets errors, none of which says that the database is damaged, and can change
// nothing. docs/internals/fuse.md section 6 has the reasons.
//
// Thread rule: under the database's capture mutex.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "db/files/wal_tail.h"
#include "db/state/database_environment.h"
#include "db/state/paths.h"

namespace litefs {

// Poisons the wal-index, and tells `tail` what that had published. False: it was poisoned already, or said nothing.
Result<bool> poison_for_fence(File& shm, WalTail& tail, Runtime& runtime);

class CutOff {
 public:
  // How long a transaction of an earlier mount may keep its database from everybody else, unless it can still commit.
  static constexpr int64_t kTransactionMaxMs = 3000;

  CutOff(const DatabaseEnvironment& environment, const DatabasePaths& paths) : env_(environment), paths_(paths) {}

  // Whether run() can be called: the earlier mounts have expired.
  bool is_due() const { return env_.dead_mounts && env_.dead_mounts->have_expired(); }
  // `shm` is the wal-index, which has just been poisoned; null if there is none. An error says in a sentence what the
  // database waits for: call again.
  Status run(File* shm, WalTail& tail);

 private:
  Status check_no_direct_user();
  Status check_all_will_fail(bool has_index, bool sees_all);
  std::vector<ProcessName> in_transaction();
  Status check_no_commit_follows(File& shm, WalTail& tail, bool sees_all);
  Status move_files();

  const DatabaseEnvironment& env_;
  const DatabasePaths& paths_;
  std::optional<int64_t> waits_since_ns_;
};

}  // namespace litefs
