// Runs history, diff and undo (lib/history) on a database's backup, beside its node. Thread rule: one thread.
#pragma once

#include <chrono>
#include <functional>
#include <ostream>
#include <string>
#include <vector>

#include "history/undo_report.h"
#include "operations/backup/node_backup.h"

namespace litefs {

// An undo waits for the store as long as for the lock, but no upload could meet a wait of 0.
inline constexpr std::chrono::milliseconds kUndoStoreWaitMin{2000};

struct PastRequest {
  RestorePoint since{};  // these three as in PastRange
  RestorePoint until{};
  std::vector<std::string> tables{};
  std::vector<rows::TxRange> mistakes{};  // for an undo, in place of since and until; in order, and apart
  std::string name{};
  BackupOptions backup{};
  bool asks_node = true;  // if it is the primary, it uploads its last commits first; a replica waits for that
  std::chrono::milliseconds store_wait = kBackupSyncTimeDefault;
};

// It runs on another thread, while the operation's own waits.
using ReadPast = std::function<Status(const rows::PastRange&)>;
Status read_past(FileSystem& files, const PastRequest& request, OperationContext& context, const ReadPast& read);

struct UndoRequest {
  bool is_trial = false;
  bool skips_conflicts = false;
  std::chrono::milliseconds wait = kImportWaitDefault;  // for the write lock
  std::ostream* script = nullptr;                       // gets the statements of a trial
};

// Conflicts are no error, but in the report. Only a trial runs elsewhere than on the primary's machine.
Result<rows::UndoReport> undo_transactions(FileSystem& files, const PastRequest& request, const UndoRequest& how,
                                           OperationContext& context);
// A script that skips conflicts (history/undo_writer.h). kDiverged: one of them cannot be skipped.
Status write_undo_sql(FileSystem& files, const PastRequest& request, OperationContext& context, std::ostream& out);

}  // namespace litefs
