#include "operations/transfer/import.h"

#include <unistd.h>

#include <optional>

#include "backup/bootstrap/local_data.h"
#include "base/text_table.h"
#include "db/state/paths.h"
#include "env/beneath.h"
#include "env/data_layout.h"
#include "operations/client/temporary_directory.h"
#include "operations/transfer/delete.h"
#include "operations/transfer/import_source.h"

namespace litefs {
namespace {

Result<std::unique_ptr<ImportDestination>> reach_destination(FileSystem& files, const std::string& name,
                                                             OperationContext& context) {
  return context.reach(files, name, TRY(context.node.run(op::CheckImport{name})));
}

// If the file cannot be read, the ordinary check says why.
bool is_proved_state(FileSystem& files, const ImportRequest& request) {
  if (!request.checksum) return false;
  const Result<FileContent> content = read_file_content(files, request.file);
  return content.ok() && content.value().checksum == *request.checksum;
}

Status check_position(FileSystem& files, const ImportRequest& request, NodeClient& node) {
  if (request.after.empty()) return {};
  const std::string path = database_path(node.data_dir(), request.name);
  const bool is_there = TRY(files.exists(path)) && TRY(files.info(path)).size_bytes != 0;
  const std::string position = is_there ? TRY(node.run(op::CapturePosition{request.name})) : kNoDatabase;
  if (position == request.after) return {};
  return Error(ErrorCode::kDiverged,
               "'" + request.name + "' is at " + position + ", not at " + printable(request.after));
}

Result<std::string> import_file(ImportSource& file, const ImportRequest& request, const ImportTarget& target,
                                OperationContext& context) {
  SourceDatabase& source = file.database();
  std::optional<WorkStep> progress;
  ImportOptions options{.name = request.name, .wait = request.wait};
  options.pause = [&](std::chrono::milliseconds time) { return context.wait(time); };
  options.ask_node = [&]() -> Status {
    TRY(context.node.run(op::CheckImport{request.name}));
    return {};
  };
  options.stay = request.stay;
  options.before_change = [&]() -> Status {
    TRY(check_position(target.files, request, context.node));
    // The caller sets them again afterwards, and reports a failure.
    if (const std::optional<Permissions>& wanted = request.permissions; wanted && context.shares_process()) {
      const std::string path = database_path(target.data_dir, request.name);
      static_cast<void>(target.files.set_owner(path, wanted->uid, wanted->gid, wanted->mode).ok());
    }
    return {};
  };
  options.progress = [&](uint64_t copied_bytes) {
    if (!progress) progress.emplace(context, "importing " + request.name);
    progress->update(copied_bytes, source.size_bytes());
  };
  options.warn = [&](const std::string& what) {
    progress.reset();
    context.warn(what);
  };
  const std::string position = TRY(import_into(target, source, options));
  return "imported " + source.shown_name() + " as " + context.report(request.name, source.size_bytes(), position);
}

}  // namespace

Result<std::string> import_database(FileSystem& files, const ImportRequest& request, OperationContext& context) {
  TRY(check_database_name(request.name));
  const Result<op::DatabaseAccess> allowed = context.node.run(op::CheckImport{request.name});
  if (!allowed.ok() && (!import_replaces(allowed.error()) || !request.after.empty())) return allowed.error();
  TRY(check_position(files, request, context.node));  // and again under the write lock
  const bool is_proved = is_proved_state(files, request);
  TRY(context.check_interrupted());
  const auto open_source = [&](const std::string& staging) {
    return ImportSource::open(files, request.file, staging, request.wait, context);
  };
  // If the node is another user's, so is its data directory. Root then reads the file, and does the rest as that user.
  TemporaryDirectory private_staging;
  std::unique_ptr<ImportSource> file;
  OperationContext::Scope node_user;
  const FileInfo socket = TRY(files.info(sockets_dir(context.node.data_dir()) + "/" + kApiSocketName));
  if (geteuid() == 0 && socket.uid != 0) {
    const std::string staging = TRY(private_staging.make("import"));
    file = TRY(open_source(staging));
    node_user = TRY(context.act_as_owner(socket));
  }
  const auto reach = [&] { return reach_destination(files, request.name, context); };
  if (allowed.ok()) TRY(reach());  // before a large file is read
  // Other users may write the directory, so none of their links is followed.
  const SharedDirectory shared{.path = databases_dir(context.node.data_dir()),
                               .data_dir = GuardedDataDir::of(context.node.data_dir(), true)};
  const std::unique_ptr<FileSystem> guarded = posix_file_system(nullptr, shared);
  FileSystem& place = context.shares_process() ? files : *guarded;
  if (!file) file = TRY(open_source(context.node.data_dir() + "/import"));
  if (!is_proved) TRY(file->check());
  const auto remove = [&]() -> Status {
    if (!request.after.empty()) return Error(ErrorCode::kDiverged, "it has no position");
    TRY(delete_database(files, request.name, context));
    return {};
  };
  return import_file(*file, request, {place, context.node.data_dir(), reach, remove}, context);
}

Status write_as_application(FileSystem& files, const std::string& name, OperationContext& context,
                            const std::function<Status(ImportDestination&)>& write) {
  const FileInfo socket = TRY(files.info(sockets_dir(context.node.data_dir()) + "/" + kApiSocketName));
  const OperationContext::Scope node_user = TRY(context.act_as_owner(socket));
  const std::unique_ptr<ImportDestination> destination = TRY(reach_destination(files, name, context));
  return write(*destination);
}

}  // namespace litefs
