#include "operations/transfer/export.h"

#include <poll.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <filesystem>

#include "base/error_cause.h"
#include "db/state/paths.h"
#include "node/admin/export_stream.h"
#include "operations/client/temporary_directory.h"
#include "operations/transfer/http_transfer.h"

namespace litefs {
namespace {

constexpr size_t kExportCopyBytes = 1u << 20;
constexpr std::chrono::milliseconds kOutputPoll{200};
// A database that is replaced or whose log is cut in the middle is copied again.
constexpr int kTries = 3;
constexpr std::chrono::seconds kTriesMax{30};

// Whether the file is below DATA/db of any node, also of another one than the one that is asked.
bool lies_in_a_node(const std::string& file) {
  namespace fs = std::filesystem;
  std::error_code unknown;
  for (fs::path path = fs::canonical(file, unknown); path.has_relative_path(); path = path.parent_path()) {
    if (path.filename() == "db" && fs::exists(path / "../node", unknown) && fs::exists(path / "../meta", unknown))
      return true;
  }
  return false;
}

class Export {
 public:
  Export(FileSystem& files, const ExportRequest& request, OperationContext& context)
      : files_(files), request_(request), context_(context), to_output_(request.file == "-") {}

  Result<std::string> run() {
    TRY(check_database_name(request_.name));
    if (to_output_) {
      copy_path_ = TRY(directory_.make("export")) + "/copy";
    } else {
      TRY(check_target());
      copy_path_ = TRY(directory_.make_at(directory_of(request_.file) + "/.litefs-export")) + "/copy";
    }
    const auto began = std::chrono::steady_clock::now();
    for (int i = 1;; ++i) {
      Status received = context_.node.is_remote() ? download() : receive();
      if (received.ok()) break;
      // The node's reasons may pass, but those for which it has waited itself; what happened here does not.
      const bool waited = std::chrono::steady_clock::now() - began > kTriesMax;
      const bool is_damaged = received.error().cause() == ErrorCause::kDamagedPage;
      const bool may_pass = received.error().code() == ErrorCode::kUnavailable && !waited && !is_damaged;
      if (i == kTries || !may_pass) return received.error();
      TRY(context_.wait(std::chrono::milliseconds(100)));
    }
    if (to_output_) {
      TRY(copy_to_output());
    } else {
      TRY(check_target());
      if (replaced_) keep_permissions();
      TRY(files_.rename(copy_path_, request_.file));
      TRY(files_.sync_directory(directory_of(request_.file)));
    }
    return "exported " + context_.report(request_.name, size_bytes_, position_);
  }

 private:
  Status check_target() {
    const std::string& file = request_.file;
    const std::string directory = directory_of(file);
    if (!files_.info(directory + "/.").ok()) {
      return Error(ErrorCode::kNotFound, "there is no directory " + directory);
    }
    TRY(check_replaced());
    for (const char* suffix : {"-wal", "-journal"}) {
      if (!TRY(files_.exists(file + suffix))) continue;
      return Error(ErrorCode::kExists, file + suffix + " exists, and SQLite would take it for a part of the new " +
                                           file + ": remove it first");
    }
    return {};
  }

  // What is in FILE's place is replaced by a rename, which must not take away anything else than a file.
  Status check_replaced() {
    const std::string& file = request_.file;
    Result<FileInfo> there = files_.info(file);
    if (!there.ok()) {
      return there.error().code() == ErrorCode::kNotFound ? Status() : Status(there.error());
    }
    if (S_ISLNK(there.value().mode)) {
      return Error(ErrorCode::kExists,
                   file + " is a symbolic link: name the file that it leads to, or '-' for standard output");
    }
    if (!S_ISREG(there.value().mode)) {
      return Error(ErrorCode::kExists,
                   file + " is no regular file, and is not replaced; '-' writes to standard output");
    }
    if (!request_.force) return Error(ErrorCode::kExists, file + " exists; -force replaces it");
    if (lies_in_a_node(file))
      return Error(ErrorCode::kExists, file + " is a database of a node; 'litefs import' replaces one");
    replaced_ = there.value().permissions();
    return {};
  }

  // A user who may not give the file away keeps it private.
  void keep_permissions() {
    chmod(copy_path_.c_str(), 0600);
    static_cast<void>(files_.set_owner(copy_path_, replaced_->uid, replaced_->gid, replaced_->mode));
  }

  Status receive() {
    ExportReceiver receiver(files_, copy_path_);
    WorkStep progress(context_, "exporting " + request_.name);
    // Also while the node waits for a transaction's end.
    auto show = [&] {
      progress.update(receiver.received_bytes(), std::max(receiver.received_bytes(), receiver.total_bytes()));
      return context_.check_interrupted();
    };
    auto take = [&](ByteView bytes) -> Status {
      TRY(receiver.take(bytes));
      return show();
    };
    TRY(context_.node.receive(op::Export{request_.name}, take, show));
    TRY(receiver.finish());
    size_bytes_ = static_cast<uint64_t>(receiver.size_pages()) * receiver.page_size();
    position_ = position_text(receiver.position());
    return {};
  }

  Status download() {
    TRY(files_.remove_if_there(copy_path_));
    std::unique_ptr<File> copy = TRY(files_.open(copy_path_, OpenMode::kCreateNew));
    position_ = TRY(download_database(request_.name, *copy, context_));
    size_bytes_ = TRY(copy->info()).size_bytes;
    return {};
  }

  Status copy_to_output() {
    std::unique_ptr<File> copy = TRY(files_.open(copy_path_, OpenMode::kReadOnly));
    // Its name goes now, so that nothing stays when whoever reads our output leaves.
    directory_.remove();
    WorkStep progress(context_, "writing " + request_.name);
    Bytes buffer(kExportCopyBytes);
    for (uint64_t at = 0;;) {
      size_t n = TRY(copy->read_at(at, buffer));
      if (n == 0) return {};
      TRY(write_output(ByteView(buffer).first(n)));
      at += n;
      progress.update(at, size_bytes_);
    }
  }

  Status write_output(ByteView bytes) {
    while (!bytes.empty()) {
      TRY(context_.check_interrupted());
      struct pollfd ready = {context_.out_fd, POLLOUT, 0};
      if (poll(&ready, 1, static_cast<int>(kOutputPoll.count())) == 0) continue;
      // A pipe that has room takes at least this much without blocking.
      ssize_t n = write(context_.out_fd, bytes.data(), std::min<size_t>(bytes.size(), 4096));
      if (n < 0 && (errno == EINTR || errno == EAGAIN)) continue;
      if (n < 0) return errno_error(errno, "write to standard output");
      bytes = bytes.subspan(static_cast<size_t>(n));
    }
    return {};
  }

  FileSystem& files_;
  const ExportRequest& request_;
  OperationContext& context_;
  const bool to_output_;
  TemporaryDirectory directory_;  // of the copy, which no other user may read before it has its permissions
  std::string copy_path_;
  std::optional<Permissions> replaced_;  // of the file in whose place the copy comes
  std::string position_;
  uint64_t size_bytes_ = 0;
};

}  // namespace

Result<std::string> export_database(FileSystem& files, const ExportRequest& request, OperationContext& context) {
  return Export(files, request, context).run();
}

}  // namespace litefs
