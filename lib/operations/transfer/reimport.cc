#include "operations/transfer/reimport.h"

#include <sys/stat.h>

#include <memory>

#include "base/file_choice.h"
#include "env/data_layout.h"

namespace litefs {
namespace {

// The import writes as the node's user.
Status make_folders_as_node(FileSystem& place, const std::string& path, OperationContext& context) {
  const FileInfo socket = TRY(place.info(sockets_dir(context.node.data_dir()) + "/" + kApiSocketName));
  const OperationContext::Scope node_user = TRY(context.act_as_owner(socket));
  return place.make_directories(path);
}

}  // namespace

Result<SharedDirectory> find_databases_directory(FileSystem& files, NodeClient& node) {
  const Json status = TRY(node.summary());
  const std::string mount = status["mount"].text();
  if (mount.empty()) return SharedDirectory{.path = databases_dir(node.data_dir())};
  return SharedDirectory{.path = TRY(files.exists(mount + "/.lag")) ? mount : ""};
}

Result<std::string> reimport_database(FileSystem& files, const ImportRequest& request, const SharedDirectory& directory,
                                      const std::optional<Permissions>& permissions, OperationContext& context) {
  const mode_t mode = permissions ? permissions->mode : kImportedMode;
  const std::unique_ptr<FileSystem> place = posix_file_system(nullptr, directory);
  const bool is_apart = request.name == kArchiveName && has_archive_apart(context.node.data_dir());
  const std::string path =
      is_apart ? database_path(context.node.data_dir(), request.name) : directory.path + "/" + request.name;
  // If the mount cannot be seen, the import says so.
  if (!directory.path.empty()) TRY(make_folders_as_node(*place, directory_of(path), context));
  ImportRequest with_permissions = request;
  with_permissions.permissions = permissions;
  OperationContext::Scope limit = context.limit_new_files(mode);
  TRY(import_database(files, with_permissions, context));
  limit.reset();
  if (!permissions || directory.path.empty()) return std::string();
  const Status set = place->set_owner(path, permissions->uid, permissions->gid, mode);
  return set.ok() ? "" : request.name + " lacks the owner or the mode that it had: " + set.error().message();
}

}  // namespace litefs
