#include "operations/transfer/delete.h"

#include "base/error_cause.h"
#include "db/state/paths.h"
#include "env/process.h"
#include "operations/client/sync_mark.h"

namespace litefs {

Status check_keepable(const std::string& name, OperationContext& context) {
  TRY(check_database_name(name));
  const Result<std::string> kept = context.node.run(op::CheckKeepable{name});
  return !kept.ok() && kept.error().cause() == ErrorCause::kNotKept ? Status(kept.error()) : Status();
}

Result<std::string> delete_database(FileSystem& files, const std::string& name, OperationContext& context) {
  TRY(check_database_name(name));
  // What is left to do for us: the path on the mount, or nothing.
  const std::string path =
      TRY(context.node.run(op::Delete{name}, {.check = [&] { return context.check_interrupted(); }}));
  const std::string done = "deleted " + name;
  if (path.empty()) return done;
  if (!TRY(files.exists(path))) {
    return Error(ErrorCode::kUnavailable,
                 path + " cannot be seen from here: run this where the node's applications run");
  }
  const std::vector<std::string> beside = {path + "-wal", path + "-shm", path + "-journal"};
  const std::vector<ProcessName> users = processes_with_open({path, beside[0], beside[1], beside[2]});
  if (!users.empty()) {
    return Error(ErrorCode::kBusy,
                 "'" + name + "' is open in " + process_list_text(users) + ": close it there, then delete it");
  }
  Status removed = files.remove(path);
  if (!removed.ok()) return Error(removed.error().code(), removed.error().message() + "; the node's log says why");
  // What killed applications have left, unless the next database has the name already.
  for (const std::string& file : beside) {
    if (TRY(files.exists(path))) break;
    removed = files.remove_if_there(file);
    if (!removed.ok() && !TRY(files.exists(path))) return removed.error();
  }
  return done;
}

Result<std::string> delete_confirmed(FileSystem& files, const std::string& name, bool force,
                                     OperationContext& context) {
  if (!force) TRY(check_keepable(name, context));
  SyncMark mark(context.node);
  const std::string done = TRY(delete_database(files, name, context));
  const Status synced = mark.wait();
  if (synced.ok()) return done;
  return synced.error().with_context("'" + name + "' is deleted here, but that is not confirmed");
}

}  // namespace litefs
