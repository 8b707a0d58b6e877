#include "tools/transfer/import.h"

#include <fcntl.h>
#include <unistd.h>

#include <optional>

#include "backup/bootstrap/local_data.h"
#include "base/text_table.h"
#include "db/kept/replaced_state.h"
#include "db/state/paths.h"
#include "env/beneath.h"
#include "env/data_layout.h"
#include "import/vfs_destination.h"
#include "node/admin/local_requests.h"
#include "preload/file_paths.h"
#include "tools/client/effective_user.h"
#include "tools/client/sync_mark.h"
#include "tools/client/temporary_directory.h"
#include "tools/client/vfs_client.h"
#include "tools/transfer/delete.h"
#include "tools/transfer/import_lock.h"
#include "tools/transfer/import_source.h"

namespace litefs {
namespace {

constexpr size_t kPositionBytesMax = 64;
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
    std::string position = TRY(node_.receive_text(position_request(name_)));
    // Ten seconds, and one more for each megabyte that may have to reach a bucket.
    const uint64_t bytes = size_of(path()) + size_of(path() + "-wal");
    const Status synced = mark_.wait(std::to_string(std::min<uint64_t>(10 + bytes / 1'000'000, 600)) + "s");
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

// `answer`: the node's to the request for an import of `name`.
Result<std::unique_ptr<ImportDestination>> mount_destination(FileSystem& files, const std::string& name,
                                                             const std::string& answer) {
  const std::string before = kLocalOk, after = "/" + name + "\n";
  if (!answer.starts_with(before) || !answer.ends_with(after)) {
    return Error(ErrorCode::kUnsupported, "the node answers in a way that is not understood");
  }
  const std::string mount = answer.substr(before.size(), answer.size() - before.size() - after.size());
  // The directory below the mount point is there in every container, and SQLite would make a
  // database in it.
  if (!TRY(files.exists(mount + "/" + kMountSign))) {
    return Error(ErrorCode::kUnavailable,
                 "the node's mount at " + mount + " cannot be seen from here: run this where its applications run");
  }
  TRY(check_import_name(files, mount, name, "on the mount"));
  return std::unique_ptr<ImportDestination>(std::make_unique<MountDestination>(files, mount + "/" + name));
}

// `client` is made if it is needed, and outlives the answer.
Result<std::unique_ptr<ImportDestination>> reach_destination(FileSystem& files, const std::string& name,
                                                             NodeClient& node, std::unique_ptr<VfsClient>& client) {
  const std::string answer = TRY(node.ask(import_request(name)));
  if (answer == kLocalOk) {
    if (!client) client = TRY(VfsClient::connect(node.data_dir()));
    return vfs_destination(client->access(), name);
  }
  if (!answer.starts_with(std::string(kLocalOk) + kPlainPath)) return mount_destination(files, name, answer);
  const std::string root = databases_dir(node.data_dir());
  TRY(check_import_name(files, root, name, "in " + root));
  return std::unique_ptr<ImportDestination>(std::make_unique<PlainDestination>(files, node, name));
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
  const std::string position = is_there ? TRY(node.receive_text(position_request(request.name))) : kNoDatabase;
  if (position == request.after) return {};
  return Error(ErrorCode::kDiverged,
               "'" + request.name + "' is at " + position + ", not at " + printable(request.after));
}

Result<std::string> import_file(ImportSource& file, const ImportRequest& request, const ImportTarget& target,
                                CommandContext& context) {
  SourceDatabase& source = file.database();
  std::optional<Progress> progress;
  ImportOptions options{.name = request.name, .wait = request.wait};
  options.pause = [&](std::chrono::milliseconds time) { return context.wait(time); };
  options.ask_node = [&]() -> Status {
    TRY(context.node.ask(import_request(request.name)));
    return {};
  };
  ReplacedState present(target.files, target.data_dir, request.name);
  if (request.keeps_present || !request.after.empty()) {
    options.before_change = [&]() -> Status {
      TRY(check_position(target.files, request, context.node));
      return request.keeps_present ? present.keep(*system_clock(), *system_random()) : Status();
    };
  }
  options.progress = [&](uint64_t copied_bytes) {
    if (!progress) progress.emplace(context.err, context.err_is_terminal, "importing " + request.name);
    progress->update(copied_bytes, source.size_bytes());
  };
  options.warn = [&](const std::string& what) {
    progress.reset();
    context.err << "litefs: warning: " << what << std::endl;
  };
  const std::string position = TRY(import_into(target, source, options));
  return "imported " + source.shown_name() + " as " + context.report(request.name, source.size_bytes(), position);
}

}  // namespace

Result<std::string> import_database(FileSystem& files, const ImportRequest& request, CommandContext& context) {
  // Before it is a part of a line that is sent.
  TRY(check_database_name(request.name));
  Result<std::string> allowed = context.node.ask(import_request(request.name));
  if (!allowed.ok() && (!import_replaces(allowed.error()) || !request.after.empty())) return allowed;
  TRY(check_position(files, request, context.node));  // and again under the write lock
  const bool is_proved = is_proved_state(files, request);
  TRY(context.check_interrupted());
  const auto open_source = [&](const std::string& staging) {
    return ImportSource::open(files, request.file, staging, request.wait, context);
  };
  // If the node is another user's, so is its data directory. Root then reads the file, and does the rest as that user.
  TemporaryDirectory private_staging;
  std::unique_ptr<ImportSource> file;
  std::unique_ptr<EffectiveUser> node_user;
  const FileInfo socket = TRY(files.info(sockets_dir(context.node.data_dir()) + "/" + kStatusSocketName));
  if (geteuid() == 0 && socket.uid != 0) {
    const std::string staging = TRY(private_staging.make("import"));
    file = TRY(open_source(staging));
    node_user = TRY(EffectiveUser::become(socket.uid, socket.gid));
  }
  std::unique_ptr<VfsClient> client;
  const auto reach = [&] { return reach_destination(files, request.name, context.node, client); };
  if (allowed.ok()) TRY(reach());  // before a large file is read
  // Other users may write the directory, so none of their links is followed.
  const SharedDirectory shared{.path = databases_dir(context.node.data_dir()),
                               .data_dir = GuardedDataDir::of(context.node.data_dir(), true)};
  const std::unique_ptr<FileSystem> place = posix_file_system(nullptr, shared);
  if (!file) file = TRY(open_source(context.node.data_dir() + "/import"));
  if (!is_proved) TRY(file->check());
  // A damaged definition or index can look like the work of a newer SQLite, so such an import must be reversible.
  ImportRequest checked = request;
  checked.keeps_present = request.keeps_present || (!is_proved && file->database().may_be_damaged());
  const auto remove = [&]() -> Status {
    if (!request.after.empty()) return Error(ErrorCode::kDiverged, "it has no position");
    if (checked.keeps_present)
      TRY(ReplacedState(*place, context.node.data_dir(), request.name).keep(*system_clock(), *system_random()));
    TRY(delete_database(files, request.name, context));
    return {};
  };
  return import_file(*file, checked, {*place, context.node.data_dir(), reach, remove}, context);
}

Status write_as_application(FileSystem& files, const std::string& name, NodeClient& node,
                            const std::function<Status(ImportDestination&)>& write) {
  const FileInfo socket = TRY(files.info(sockets_dir(node.data_dir()) + "/" + kStatusSocketName));
  std::unique_ptr<EffectiveUser> node_user;
  if (geteuid() == 0 && socket.uid != 0) node_user = TRY(EffectiveUser::become(socket.uid, socket.gid));
  std::unique_ptr<VfsClient> client;
  const std::unique_ptr<ImportDestination> destination = TRY(reach_destination(files, name, node, client));
  return write(*destination);
}

}  // namespace litefs
