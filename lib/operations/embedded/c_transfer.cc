// The functions of litefs/operations.h that move databases in and out, also from and to kept copies.
#include <filesystem>

#include "embed/c_api.h"
#include "operations/embedded/c_call.h"
#include "operations/kept/kept_export.h"
#include "operations/kept/kept_restore.h"
#include "operations/transfer/delete.h"
#include "operations/transfer/export.h"
#include "operations/transfer/undelete.h"

namespace litefs {
namespace {

// Also after an error, as some of several databases may be done.
Status tell_transferred(const Result<std::string>& done, const LibraryContext& operation,
                        litefs_transferred_function take, void* context) {
  for (const Transferred& db : operation.transferred) {
    const litefs_transferred out{sizeof out, db.name.c_str(), db.size_bytes, c_position(db.position)};
    if (take != nullptr) take(context, &out);
  }
  return done.ok() ? Status() : done.error();
}

// This process may open the files below DATA/db only through the VFS.
Result<std::string> outside_path(LibraryContext& operation, const char* file) {
  std::string path = TRY(required_path(file, "file"));
  std::error_code unknown;
  const std::string real = std::filesystem::weakly_canonical(path, unknown);
  if (!real.starts_with(operation.access().root() + "/")) return path;
  return Error(ErrorCode::kInvalid, path + " lies among the node's databases; name a file elsewhere");
}

// Closing any descriptor of a file ends all POSIX locks that the process has on it, and so those of its connections.
Status check_not_open_here(const std::string& file) {
  std::error_code unknown;
  if (!std::filesystem::is_regular_file(file, unknown)) return {};
  for (const auto& descriptor : std::filesystem::directory_iterator("/proc/self/fd", unknown)) {
    if (std::filesystem::equivalent(descriptor, file, unknown))
      return Error(ErrorCode::kBusy, "this process has " + file + " open: close it, then import it");
  }
  return {};
}

Result<KeptCopy> kept_copy_named(LibraryContext& operation, const char* id) {
  TRY(check_given(id != nullptr, "id"));
  return find_kept_copy(TRY(list_kept_copies(operation.files(), operation.node)), id);
}

}  // namespace

}  // namespace litefs

// Within the namespace, g++ would take them for other functions than the header's, and not export them.
using namespace litefs;  // NOLINT(*-using-namespace)

extern "C" {

int litefs_import(litefs_node* node, const litefs_import_request* request, litefs_transferred_function take,
                  void* context, const litefs_control* control) {
  return run_c_operation(node, control, [&](LibraryContext& operation) -> Status {
    TRY(check_sized(request, "request"));
    const std::string name = TRY(required_database(request->database));
    const std::string file = TRY(outside_path(operation, request->file));
    TRY(operation.check_vfs());
    TRY(check_not_open_here(file));
    const ImportRequest import{file, name, operation.settings().wait, stay_of_replaced(request->keeps_present != 0)};
    return tell_transferred(import_database(operation.files(), import, operation), operation, take, context);
  });
}

int litefs_export(litefs_node* node, const litefs_export_request* request, litefs_transferred_function take,
                  void* context, const litefs_control* control) {
  return run_c_operation(node, control, [&](LibraryContext& operation) -> Status {
    TRY(check_sized(request, "request"));
    const std::string name = TRY(required_database(request->database));
    const std::string file = TRY(outside_path(operation, request->file));
    return tell_transferred(export_database(operation.files(), {name, file, request->force != 0}, operation), operation,
                            take, context);
  });
}

int litefs_delete_confirmed(litefs_node* node, const char* database, int force, const litefs_control* control) {
  return run_c_operation(node, control, [&](LibraryContext& operation) -> Status {
    const std::string name = TRY(required_database(database));
    const Result<std::string> done = delete_confirmed(operation.files(), name, force != 0, operation);
    if (done.ok()) return {};
    // The socket of a process that has just ended is not found either.
    const bool has_file = TRY(operation.files().exists(operation.access().root() + "/" + name));
    if (done.error().code() != ErrorCode::kNotFound || !has_file) return done.error();
    return Error(ErrorCode::kUnavailable, done.error().message());
  });
}

int litefs_undelete(litefs_node* node, const litefs_undelete_request* request, litefs_transferred_function each,
                    void* context, const litefs_control* control) {
  return run_c_operation(node, control, [&](LibraryContext& operation) -> Status {
    TRY(check_sized(request, "request"));
    const std::string name = TRY(database_or_all(request->database));
    if (name.empty() && (request->force != 0 || request->state_id != nullptr))
      return Error(ErrorCode::kInvalid, "force and state_id need a database");
    TRY(operation.check_vfs());
    const UndeleteRequest undelete{name, request->state_id == nullptr ? "" : request->state_id, request->force != 0,
                                   operation.settings().wait};
    return tell_transferred(undelete_databases(operation.files(), undelete, operation), operation, each, context);
  });
}

int litefs_list_kept(litefs_node* node, litefs_kept_function each, void* context, const litefs_control* control) {
  return run_c_operation(node, control, [&](LibraryContext& operation) -> Status {
    TRY(check_given(each != nullptr, "each"));
    const std::vector<KeptCopy> copies = TRY(list_kept_copies(operation.files(), operation.node));
    for (const KeptCopy& copy : copies) {
      const litefs_kept out{sizeof out,        copy.id.c_str(),       copy.kind_name(),
                            copy.name.c_str(), copy.kept_wall_ms,     copy.size_bytes,
                            copy.why.c_str(),  copy.state_id.c_str(), copy.expires ? 1 : 0};
      if (each(context, &out) != 0) break;
    }
    return {};
  });
}

int litefs_export_kept(litefs_node* node, const char* id, const char* file, const litefs_control* control) {
  return run_c_operation(node, control, [&](LibraryContext& operation) -> Status {
    const std::string target = TRY(outside_path(operation, file));
    const KeptCopy copy = TRY(kept_copy_named(operation, id));
    TRY(LibraryContext::check_sqlite());
    TRY(export_kept_copy(operation.files(), copy, {.target = target, .needs_one_file = true}, operation));
    return {};
  });
}

int litefs_restore_kept(litefs_node* node, const char* id, const char* database, litefs_transferred_function take,
                        void* context, const litefs_control* control) {
  return run_c_operation(node, control, [&](LibraryContext& operation) -> Status {
    const std::string name = TRY(database_or_all(database));
    const KeptCopy copy = TRY(kept_copy_named(operation, id));
    TRY(operation.check_vfs());
    const KeptRestore restore{.name = name, .wait = operation.settings().wait, .login = operation.login()};
    return tell_transferred(restore_kept_copy(operation.files(), copy, restore, operation), operation, take, context);
  });
}

int litefs_remove_kept(litefs_node* node, const char* const* ids, const litefs_control* control) {
  return run_c_operation(node, control, [&](LibraryContext& operation) -> Status {
    TRY(check_given(ids != nullptr, "ids"));
    TRY(remove_as_node_user(operation.files(), strings_of(ids), operation));
    return {};
  });
}

}  // extern "C"
