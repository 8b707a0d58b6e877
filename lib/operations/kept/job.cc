#include "operations/kept/job.h"

#include "operations/kept/kept_export.h"
#include "operations/kept/kept_restore.h"
#include "operations/transfer/delete.h"
#include "operations/transfer/undelete.h"

namespace litefs {
namespace {

// Answers the line that says what has been done.
Result<std::string> do_job(FileSystem& files, const OperationJob& job, OperationContext& context) {
  using Kind = OperationJob::Kind;
  if (job.kind == Kind::kDelete) return delete_confirmed(files, job.name, job.force, context);
  if (job.kind == Kind::kRemoveKept) return remove_as_node_user(files, job.ids, context);
  if (job.kind == Kind::kImport) {
    const ReplacedState::Stay stay = stay_of_replaced(job.keeps_present || !job.after.empty());
    return import_database(files, {.file = job.file, .name = job.name, .stay = stay, .after = job.after}, context);
  }
  const std::string id = job.ids.empty() ? "" : job.ids[0];
  if (job.kind == Kind::kUndelete) return undelete_databases(files, {job.name, id, job.force}, context);
  const KeptCopy copy = TRY(find_kept_copy(TRY(list_kept_copies(files, context.node)), id));
  if (job.kind == Kind::kRestoreKept) return restore_kept_copy(files, copy, {.name = job.name}, context);
  const Pgno missing = TRY(export_kept_copy(files, copy, {.target = job.file, .needs_one_file = true}, context));
  return exported_copy_text(copy.name, job.file, missing);
}

}  // namespace

Result<std::string> run_job(FileSystem& files, const OperationJob& job, OperationContext& context) {
  context.serves_client = true;
  const std::string done = TRY(do_job(files, job, context));
  return done_json(done, context.transferred);
}

}  // namespace litefs
