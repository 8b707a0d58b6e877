#include "sql/vfs_destination.h"

namespace litefs {
namespace {

class VfsDestination final : public ImportDestination {
 public:
  VfsDestination(NodeAccess& access, std::string name) : access_(access), name_(std::move(name)) {}

  std::string path() const override { return access_.root() + "/" + name_; }

  Result<std::unique_ptr<SqliteConnection>> connect() override {
    const bool existed = TRY(access_.files().exists(path()));
    std::unique_ptr<SqliteConnection> connection =
        TRY(SqliteConnection::open(path(), SqliteConnection::Mode::kCreate, "litefs"));
    if (!existed) TRY(give_to_application());
    return connection;
  }

  Result<std::string> position() override { return position_text(TRY(access_.position(name_, true))); }

 private:
  // A client may be root, and the application could not write a file of root's. The socket has the application's user.
  Status give_to_application() {
    FileSystem& files = access_.files();
    const FileInfo socket = TRY(files.info(access_.options().data_dir + "/" + kIpcSocketName));
    const FileInfo made = TRY(files.info(path()));
    return made.uid == socket.uid ? Status() : files.set_owner(path(), socket.uid, socket.gid, made.mode);
  }

  NodeAccess& access_;
  const std::string name_;
};

}  // namespace

Result<std::unique_ptr<ImportDestination>> vfs_destination(NodeAccess& access, const std::string& name) {
  TRY(check_import_name(access.files(), access.root(), name, "among the node's databases"));
  return std::unique_ptr<ImportDestination>(std::make_unique<VfsDestination>(access, name));
}

}  // namespace litefs
