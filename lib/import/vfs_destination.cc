#include "import/vfs_destination.h"

namespace litefs {
namespace {

class VfsDestination final : public ImportDestination {
 public:
  VfsDestination(NodeAccess& access, std::string name) : access_(access), name_(std::move(name)) {}

  std::string path() const override { return access_.root() + "/" + name_; }

  Result<std::unique_ptr<SqliteConnection>> connect() override {
    std::unique_ptr<SqliteConnection> connection =
        TRY(SqliteConnection::open(path(), SqliteConnection::Mode::kCreate, access_.vfs_name().c_str()));
    // As on a mount. The upload of a whole database may take far longer than a commit's timeout.
    if (access_.confirms_commits(name_)) TRY(connection->exec("PRAGMA litefs_durability=async"));
    return connection;
  }

  Result<std::string> position() override { return position_text(TRY(access_.position(name_, true))); }

 private:
  NodeAccess& access_;
  const std::string name_;
};

}  // namespace

Result<std::unique_ptr<ImportDestination>> vfs_destination(NodeAccess& access, const std::string& name) {
  TRY(check_import_name(access.files(), access.root(), name, "among the node's databases"));
  return std::unique_ptr<ImportDestination>(std::make_unique<VfsDestination>(access, name));
}

}  // namespace litefs
