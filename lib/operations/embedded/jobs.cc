#include "operations/embedded/jobs.h"

#include <exception>

#include "operations/embedded/library_context.h"
#include "operations/kept/kept_export.h"
#include "operations/kept/kept_restore.h"
#include "operations/transfer/delete.h"
#include "operations/transfer/undelete.h"

namespace litefs {
namespace {

// Answers the line that says what has been done.
Result<std::string> do_job(const OperationJob& job, LibraryContext& context) {
  using Kind = OperationJob::Kind;
  FileSystem& files = context.files();
  if (job.kind == Kind::kDelete) return delete_confirmed(files, job.name, job.force, context);
  if (job.kind == Kind::kRemoveKept) return remove_as_node_user(files, job.ids, context);
  TRY(LibraryContext::check_sqlite());
  if (job.kind == Kind::kImport) {
    return import_database(
        files, {.file = job.file, .name = job.name, .keeps_present = job.keeps_present, .after = job.after}, context);
  }
  const std::string id = job.ids.empty() ? "" : job.ids[0];
  if (job.kind == Kind::kUndelete) return undelete_databases(files, {job.name, id, job.force}, context);
  const KeptCopy copy = TRY(find_kept_copy(TRY(list_kept_copies(files, context.node)), id));
  if (job.kind == Kind::kRestoreKept) return restore_kept_copy(files, copy, {.name = job.name}, context);
  const Pgno missing = TRY(export_kept_copy(files, copy, {.target = job.file, .needs_one_file = true}, context));
  return exported_copy_text(copy.name, job.file, missing);
}

}  // namespace

// An exception, as when no thread can be started, must not end the application.
Result<std::string> run_embedded_job(NodeAccess& access, const OperationJob& job) try {
  LibraryContext context(access,
                         {.go_on = [&](const std::string&, uint64_t, uint64_t) { return !job.is_cancelled(); }});
  context.serves_client = true;
  const Result<std::string> done = do_job(job, context);
  if (!done.ok()) return context.explained(done.error());
  return done_json(done.value(), context.transferred);
} catch (const std::exception& error) {
  return Error(ErrorCode::kIo, std::string("the operation has failed: ") + error.what());
}

}  // namespace litefs
