// `litefs restore` to files. It needs the store alone.
//
// An error means that nothing has been written. What concerns one of several databases is in the report, and the others
// are restored. Thread rule: one thread.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "operations/backup/backup_session.h"
#include "operations/backup/restore_report.h"

namespace litefs {

struct RestoreRequest {
  BackupOptions backup{};
  std::string name{};  // empty: all databases
  RestorePoint point{};
  bool force = false;
  // For one database to a file.
  bool takes_only_one = false;  // if the backup has only one, whatever its name
  bool may_be_absent = false;   // if the backup has none such, the report is empty
  bool is_for_node = false;     // the directory is made, and a node can go on from the file (restore_note.h)
};

// `path` is absolute: the file for one database, or the directory for all.
Result<RestoreReport> restore_to_files(FileSystem& files, RestoreRequest request, const std::string& path,
                                       OperationContext& context);
// Reports what restore_to_files() would restore. It writes nothing there, and fetches no pages.
Result<RestoreReport> plan_restore(FileSystem& files, RestoreRequest request, const std::string& path,
                                   OperationContext& context);

// Opens the requested state of each database, and gives it to `take` on another thread. `number` is another one for
// each database, and `take` fills in the entry of the report, which comes with its name and state. kExists of `take`,
// and any error of a database that is asked for by name, end the whole.
using TakeRestored =
    std::function<Status(size_t number, PastDatabase& state, RestoredDatabase& entry, const RestoreProgress& progress)>;
struct FetchedStates {
  RestoreReport report;
  std::vector<size_t> numbers;  // of the entries of report.restored
};
Result<FetchedStates> fetch_states(BackupSession& session, const RestoreRequest& request, const TakeRestored& take);

}  // namespace litefs
