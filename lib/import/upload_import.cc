#include "import/upload_import.h"

#include <thread>

#include "embed/cancellation.h"
#include "import/vfs_destination.h"
#include "node/database_catalog.h"
#include "node/node.h"

namespace litefs {
namespace {

// A whole database takes longer than a commit to reach the replicas or the backup.
constexpr int64_t kImportConfirmMs = 600'000;

Status check_cancelled(const ImportJob& job) {
  return job.is_cancelled() ? Status(Error(ErrorCode::kCancelled, "interrupted")) : Status();
}

Status import_through_vfs(NodeAccess& access, Node& node, const ImportJob& job) {
  ImportOptions options{.name = job.name};
  options.ask_node = [&] { return node.catalog().may_import(job.name); };
  options.pause = [&](std::chrono::milliseconds time) {
    std::this_thread::sleep_for(time);
    return check_cancelled(job);
  };
  options.warn = [&](const std::string& what) { access.log().warning("import incomplete").kv("detail", what); };
  const auto reach = [&]() -> Result<std::unique_ptr<ImportDestination>> {
    TRY(options.ask_node());
    return vfs_destination(access, job.name);
  };
  if (const auto reached = reach(); !reached.ok() && !import_replaces(reached.error())) return reached.error();
  const ImportTarget target{access.files(), node.options().data_dir, reach,
                            [&] { return access.delete_database(job.name); }};
  TRY(read_source_header(access.files(), job.file));
  // The file is the node's own copy, so SQLite may write beside it, as it does to read one in WAL mode.
  const std::unique_ptr<SourceDatabase> source =
      TRY(SourceDatabase::open(access.files(), job.file, SqliteConnection::Mode::kReadWrite, job.file));
  const std::string warning = TRY(source->check_while([&] { return check_cancelled(job); }));
  if (!warning.empty()) access.log().warning("an import is checked only in part").kv("detail", warning);
  const Result<CommitMark> mark = access.mark_commit(job.name);
  TRY(import_into(target, *source, options));
  const CancelScope until_cancelled([&] { return job.is_cancelled(); });
  return access.confirms_commits(job.name) ? access.confirm_commit(job.name, mark, kImportConfirmMs) : Status();
}

}  // namespace

// An exception, as when no thread can be started, must not end the application.
Status import_upload(NodeAccess& access, const ImportJob& job) try {
  if (!TRY(sqlite_takes_threads())) {
    return Error(ErrorCode::kUnsupported,
                 "the application's SQLite is single-threaded; use 'litefs import -data DIR' on its machine");
  }
  const std::shared_ptr<EmbeddedNode> own = access.own_node();
  if (!own) return Error(ErrorCode::kBusy, "the node is starting");
  Status imported = import_through_vfs(access, own->node(), job);
  if (imported.ok() || imported.error().code() == ErrorCode::kCancelled) return imported;
  return import_failure(imported.error(), job);
} catch (const std::exception& error) {
  return Error(ErrorCode::kIo, std::string("the import has failed: ") + error.what());
}

}  // namespace litefs
