#include "operations/program/destinations.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>

#include "env/data_layout.h"
#include "import/vfs_destination.h"
#include "operations/client/sync_mark.h"
#include "operations/program/import_lock.h"
#include "operations/program/vfs_client.h"
#include "operations/transfer/confirmed_destination.h"
#include "preload/file_paths.h"

namespace litefs {
namespace {

constexpr size_t kPositionBytesMax = 64;
constexpr std::chrono::minutes kConfirmMax{10};
// Every primary's mount has it.
constexpr const char* kMountSign = ".lag";

class MountDestination final : public ImportDestination {
 public:
  MountDestination(FileSystem& files, std::string path) : files_(files), path_(std::move(path)) {}

  std::string path() const override { return path_; }

  Result<std::unique_ptr<SqliteConnection>> connect() override {
    return SqliteConnection::open(path_, SqliteConnection::Mode::kCreate);
  }

  // From NAME-pos, which answers when the commit has been captured.
  Result<std::string> position() override {
    Bytes text(kPositionBytesMax);
    std::unique_ptr<File> file = TRY(files_.open(path_ + "-pos", OpenMode::kReadOnly));
    text.resize(TRY(file->read_at(0, text)));
    std::string position(text.begin(), text.end());
    while (!position.empty() && position.back() == '\n') position.pop_back();
    return position;
  }

 private:
  FileSystem& files_;
  const std::string path_;
};

class PlainDestination final : public ImportDestination {
 public:
  PlainDestination(FileSystem& files, NodeClient& node, std::string name)
      : files_(files), node_(node), name_(std::move(name)) {}

  // By this process's path of the data directory, which in another container is not the node's.
  std::string path() const override { return database_path(node_.data_dir(), name_); }
  bool can_leave_wal() const override { return false; }

  Result<std::unique_ptr<SqliteConnection>> connect() override {
    take_turns_at_write_bar();
    // With SQLite's mode. If this fails, SQLite finds the file or says why it cannot make it.
    if (const int fd = open(path().c_str(), O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0644); fd >= 0) {
      share_new_database(fd);
      close(fd);
    }
    return SqliteConnection::open(path(), SqliteConnection::Mode::kCreate);
  }

  // The node may have to read all of a new database first. This process's commit has waited for no replica.
  Result<std::string> position() override {
    std::string position = TRY(node_.run(op::CapturePosition{name_}));
    // Ten seconds, and one more for each megabyte that may have to reach a bucket.
    const uint64_t bytes = size_of(path()) + size_of(path() + "-wal");
    const Status synced = mark_.wait(std::chrono::seconds(std::min<uint64_t>(10 + bytes / 1'000'000, 600)));
    if (synced.ok()) return position;
    return synced.error().with_context("the import is committed, but not confirmed");
  }

 private:
  uint64_t size_of(const std::string& file) {
    const Result<FileInfo> info = files_.info(file);
    return info.ok() ? info.value().size_bytes : 0;
  }

  FileSystem& files_;
  NodeClient& node_;
  SyncMark mark_{node_};
  const std::string name_;
};

Result<std::unique_ptr<ImportDestination>> mount_destination(FileSystem& files, const std::string& name,
                                                             const std::string& mount) {
  // The directory below the mount point is there in every container, and SQLite would make a
  // database in it.
  if (!TRY(files.exists(mount + "/" + kMountSign))) {
    return Error(ErrorCode::kUnavailable,
                 "the node's mount at " + mount + " cannot be seen from here: run this where its applications run");
  }
  TRY(check_import_name(files, mount, name, "on the mount"));
  return std::unique_ptr<ImportDestination>(std::make_unique<MountDestination>(files, mount + "/" + name));
}

class ClientDestination final : public ImportDestination {
 public:
  ClientDestination(std::unique_ptr<VfsClient> client, std::unique_ptr<ImportDestination> vfs)
      : client_(std::move(client)), vfs_(std::move(vfs)) {}

  std::string path() const override { return vfs_->path(); }
  Result<std::unique_ptr<SqliteConnection>> connect() override { return vfs_->connect(); }
  Result<std::string> position() override { return vfs_->position(); }

 private:
  const std::unique_ptr<VfsClient> client_;
  const std::unique_ptr<ImportDestination> vfs_;
};

}  // namespace

Result<std::unique_ptr<ImportDestination>> command_destination(FileSystem& files, NodeClient& node,
                                                               const std::string& name,
                                                               const op::DatabaseAccess& access) {
  if (access.way == op::DatabaseAccess::Way::kVfs) {
    std::unique_ptr<VfsClient> client = TRY(VfsClient::connect(node.data_dir()));
    auto vfs = std::make_unique<ConfirmedDestination>(TRY(vfs_destination(client->access(), name)), node, kConfirmMax);
    return std::unique_ptr<ImportDestination>(std::make_unique<ClientDestination>(std::move(client), std::move(vfs)));
  }
  if (access.way == op::DatabaseAccess::Way::kMount) return mount_destination(files, name, access.mount);
  const std::string root = databases_dir(node.data_dir());
  TRY(check_import_name(files, root, name, "in " + root));
  return std::unique_ptr<ImportDestination>(std::make_unique<PlainDestination>(files, node, name));
}

}  // namespace litefs
