#include "operations/transfer/undelete.h"

#include <map>
#include <memory>

#include "db/kept/deleted_states.h"
#include "db/state/paths.h"
#include "env/data_layout.h"
#include "operations/transfer/delete.h"
#include "operations/transfer/reimport.h"

namespace litefs {
namespace {

constexpr std::chrono::milliseconds kRemovalPause{100};

bool has_database_file(FileSystem& files, const NodeClient& node, const std::string& name) {
  const Result<FileInfo> file = files.info(database_path(node.data_dir(), name));
  return file.ok() && file.value().size_bytes != 0;
}

// The node takes a moment to find that a file was removed. Until then its newest state is an older one.
Status wait_for_removals(FileSystem& files, const UndeleteRequest& request, OperationContext& context) {
  for (std::chrono::milliseconds waited{0};; waited += kRemovalPause) {
    const Json status = TRY(parse_answer(TRY(context.node.status({.json = true})).text));
    if (status["role"].text() != "primary") {
      return Error(ErrorCode::kReadOnly,
                   "this node is not the primary: undelete there. If only this node has the state, "
                   "'litefs kept restore' sends it to the primary");
    }
    std::string pending;
    for (const Json& database : status["databases"].items()) {
      const std::string name = database["name"].text();
      const bool is_wanted = (request.name.empty() || name == request.name) && database["state"].text() == "ready";
      if (is_wanted && !has_database_file(files, context.node, name)) pending = name;
    }
    if (pending.empty()) return {};
    if (waited >= request.wait) {
      return Error(ErrorCode::kBusy, "the removed file of '" + pending + "' is still open: close it, then undelete it");
    }
    TRY(context.wait(kRemovalPause));
  }
}

Status undelete_one(FileSystem& files, const LostStates::Entry& kept, const UndeleteRequest& request,
                    OperationContext& context) {
  const std::string& name = kept.state.database;
  TRY(check_database_name(name));
  const Permissions permissions = TRY(files.info(kept.image_path)).permissions();
  if (has_database_file(files, context.node, name)) {
    if (!request.force) return Error(ErrorCode::kExists, "'" + name + "' exists: -force deletes it first");
    TRY(check_keepable(name, context));
    TRY(delete_database(files, name, context));
  }
  const SharedDirectory directory = TRY(find_databases_directory(files, context.node));
  const ImportRequest import{
      .file = kept.image_path, .name = name, .wait = request.wait, .checksum = kept.state.position.checksum};
  const std::string warning = TRY(reimport_database(files, import, directory, permissions, context));
  if (!warning.empty()) context.warn(warning);
  return {};
}

}  // namespace

Result<std::string> undelete_databases(FileSystem& files, const UndeleteRequest& request, OperationContext& context) {
  TRY(wait_for_removals(files, request, context));
  const std::unique_ptr<File> hold = TRY(hold_deleted_states(files, context.node.data_dir()));
  const LostStates states = TRY(list_deleted_states(files, context.node.data_dir()));
  for (const Error& error : states.unreadable) context.warn(error.message());
  std::map<std::string, LostStates::Entry> newest;
  for (const LostStates::Entry& entry : states.entries) {
    const std::string& name = entry.state.database;
    const bool is_wanted = request.name.empty() || name == request.name;
    if (is_wanted && (request.id.empty() || entry.state.id() == request.id)) newest[name] = entry;
  }
  if (newest.empty()) return Error(ErrorCode::kNotFound, "this node keeps no such state: see 'litefs kept list'");
  if (!request.name.empty()) {
    TRY(undelete_one(files, newest.begin()->second, request, context));
    return "brought back " + request.name + " as it was at " + position_text(newest.begin()->second.state.position);
  }
  size_t failures = 0;
  for (const auto& [name, entry] : newest) {
    const Status done = undelete_one(files, entry, request, context);
    if (done.ok()) continue;
    if (done.error().code() == ErrorCode::kCancelled) return done.error();
    const bool exists = done.error().code() == ErrorCode::kExists;
    context.complain(name + ": " + (exists ? "it exists, and is left alone" : done.error().message()));
    if (!exists) ++failures;
  }
  const std::string line = "brought back " + std::to_string(context.transferred.size()) + " of " +
                           std::to_string(newest.size()) + " databases";
  if (failures != 0) return Error(ErrorCode::kIo, line);
  return line;
}

}  // namespace litefs
