#include "operations/transfer/import_source.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <optional>

#include "base/error_cause.h"
#include "base/text_table.h"
#include "env/descriptor.h"
#include "env/process.h"
#include "sqlite/locks.h"

namespace litefs {
namespace {

constexpr size_t kCopyBytes = 1u << 20;
constexpr std::chrono::milliseconds kSourceLockRetry{50};
constexpr std::chrono::milliseconds kInputPoll{200};

// How a file stood when it was looked at; nothing when it is not there.
std::optional<FileInfo> look(FileSystem& files, const std::string& path) {
  Result<FileInfo> info = files.info(path);
  return info.ok() ? std::optional<FileInfo>(info.value()) : std::nullopt;
}

// SQLite has the WAL and the journal beside the file that a link leads to.
std::string behind_link(const std::string& path) {
  std::error_code failed;
  if (!std::filesystem::is_symlink(path, failed)) return path;
  const std::string target = std::filesystem::canonical(path, failed);
  return failed ? path : target;
}

bool same_file_unchanged(const std::optional<FileInfo>& a, const std::optional<FileInfo>& b) {
  if (!a || !b) return !a && !b;
  return a->inode == b->inode && a->size_bytes == b->size_bytes && a->mtime_ns == b->mtime_ns;
}

}  // namespace

Error ImportSource::locked(const Files& from) {
  const std::string who = process_list_text(processes_with_open({from.database, from.wal, from.journal}));
  return Error(ErrorCode::kBusy, from.database + " is being written" + (who.empty() ? "" : " by " + who));
}

Result<std::unique_ptr<ImportSource>> ImportSource::open(FileSystem& files, const std::string& given,
                                                         const std::string& staging_dir, std::chrono::milliseconds wait,
                                                         OperationContext& context) {
  std::unique_ptr<ImportSource> source(new ImportSource(files, context));
  source->shown_name_ = given == "-" ? "standard input" : given;
  const std::string file = given == "-" || litefs_files_at(files, given) ? given : behind_link(given);
  TRY(source->take_staging(staging_dir));
  struct stat info = {};
  if (file == "-") {
    TRY(source->stage_stream(context.in_fd));
  } else if (stat(file.c_str(), &info) != 0) {
    return errno_error(errno, "open " + file);
  } else if (std::optional<LitefsFiles> litefs = litefs_files_at(files, file)) {
    TRY(source->stage_litefs(*litefs, wait));
  } else if (S_ISDIR(info.st_mode)) {
    const bool all = is_litefs_data_dir(files, file);
    return Error(ErrorCode::kInvalid, file + (all ? " is a data directory of LiteFS: 'litefs migrate " + file +
                                                        "' brings all of its databases in"
                                                  : " is a directory"));
  } else if (!S_ISREG(info.st_mode)) {
    Descriptor pipe(::open(file.c_str(), O_RDONLY | O_CLOEXEC));
    if (pipe.get() < 0) return errno_error(errno, "open " + file);
    TRY(source->stage_stream(pipe.get()));
  } else if (TRY(source->needs_copy(file))) {
    TRY(source->stage_file(file, wait));
  } else {
    Status begun = source->begin(file, SqliteConnection::Mode::kReadOnly);
    // What cannot be read without writing beside it (a read-only directory, a journal that came
    // this moment).
    if (!begun.ok() && begun.error().code() == ErrorCode::kReadOnly) begun = source->stage_file(file, wait);
    TRY(begun);
    return source;
  }
  if (!source->database_) TRY(source->begin(source->staged(), SqliteConnection::Mode::kReadWrite));
  return source;
}

ImportSource::~ImportSource() {
  database_.reset();
  // The next import removes what cannot be removed now.
  if (staging_lock_) static_cast<void>(clear_staging());
}

Status ImportSource::take_staging(const std::string& directory) {
  staging_dir_ = directory;
  TRY(files_.make_directories(directory));
  std::unique_ptr<File> lock = TRY(files_.open(directory + "/lock", OpenMode::kCreate));
  Status taken = lock->try_lock(0, 1, LockKind::kExclusive);
  if (!taken.ok()) {
    if (taken.error().code() != ErrorCode::kBusy) return taken;
    return Error(ErrorCode::kBusy, "another import is under way on this node");
  }
  staging_lock_ = std::move(lock);
  return clear_staging();
}

Status ImportSource::clear_staging() {
  for (const char* suffix : {"", "-wal", "-shm", "-journal"}) {
    TRY(files_.remove_if_there(staged() + suffix));
  }
  return {};
}

// What SQLite would have to recover, which it does by writing.
Result<bool> ImportSource::needs_copy(const std::string& file) {
  if (std::optional<FileInfo> journal = look(files_, file + "-journal"); journal && journal->size_bytes > 0)
    return true;
  // An index beside a WAL: somebody has it open, and reads and writes it with us by SQLite's rules.
  if (look(files_, file + "-shm")) return false;
  if (std::optional<FileInfo> wal = look(files_, file + "-wal"); wal && wal->size_bytes > 0) return true;
  // SQLite makes a -wal and a -shm to read such a file.
  return TRY(read_source_header(files_, file)).is_wal();
}

Status ImportSource::stage_stream(int fd) {
  is_staged_ = true;
  std::unique_ptr<File> copy = TRY(files_.open(staged(), OpenMode::kCreate));
  TRY(copy->truncate(0));
  WorkStep progress(context_, "reading " + shown_name_);
  Bytes buffer(kCopyBytes);
  for (uint64_t at = 0;;) {
    TRY(context_.check_interrupted());
    struct pollfd ready = {fd, POLLIN, 0};
    if (poll(&ready, 1, static_cast<int>(kInputPoll.count())) == 0) continue;
    ssize_t n = read(fd, buffer.data(), buffer.size());
    if (n < 0 && (errno == EINTR || errno == EAGAIN)) continue;
    if (n < 0) return errno_error(errno, "read " + shown_name_);
    if (n == 0) return at > 0 ? Status() : bad_import(ErrorCode::kInvalid, shown_name_ + " is empty");
    TRY(copy->write_at(at, ByteView(buffer.data(), static_cast<size_t>(n))));
    at += static_cast<uint64_t>(n);
    progress.update(at, 0);
  }
}

Status ImportSource::stage_file(const std::string& file, std::chrono::milliseconds wait) {
  is_staged_ = true;
  database_.reset();
  TRY(copy_under_lock({file, file + "-wal", file + "-journal"}, wait));
  return begin(staged(), SqliteConnection::Mode::kReadWrite);
}

Status ImportSource::stage_litefs(const LitefsFiles& from, std::chrono::milliseconds wait) {
  is_staged_ = true;
  TRY(copy_under_lock({from.database(), from.wal(), from.journal()}, wait));
  return context_.recover_litefs(files_, staged(), from);
}

std::string ImportSource::release() {
  database_.reset();
  return is_staged_ ? staged() : "";
}

// unixLock's protocol: PENDING first, so that a writer who waits for its readers is let through.
Status ImportSource::wait_for_lock(File& database, const Files& from, std::chrono::milliseconds wait) {
  const auto until = std::chrono::steady_clock::now() + wait;
  for (;;) {
    Status taken = database.try_lock(kPendingByte, 1, LockKind::kShared);
    if (taken.ok()) taken = database.try_lock(kSharedFirst, kSharedSize, LockKind::kShared);
    TRY(database.try_lock(kPendingByte, 1, LockKind::kNone));
    if (taken.ok() || taken.error().code() != ErrorCode::kBusy) return taken;
    if (std::chrono::steady_clock::now() >= until) return locked(from);
    TRY(context_.wait(kSourceLockRetry));
  }
}

Status ImportSource::copy_under_lock(const Files& source, std::chrono::milliseconds wait) {
  // A replica of LiteFS may have died before it had written any.
  std::unique_ptr<File> database = TRY(files_.open_if_there(source.database, OpenMode::kReadOnly));
  if (database) TRY(wait_for_lock(*database, source, wait));
  const std::string paths[] = {source.database, source.wal, source.journal};
  const std::string names[] = {"", "-wal", "-journal"};
  std::optional<FileInfo> before[std::size(names)];
  uint64_t total = 0;
  for (size_t i = 0; i < std::size(names); ++i) {
    before[i] = look(files_, paths[i]);
    if (before[i]) total += before[i]->size_bytes;
  }
  WorkStep progress(context_, "reading " + shown_name_);
  Bytes buffer(kCopyBytes);
  uint64_t done = 0;
  for (size_t i = 0; i < std::size(names); ++i) {
    if (!before[i]) continue;
    std::unique_ptr<File> from = TRY(files_.open(paths[i], OpenMode::kReadOnly));
    std::unique_ptr<File> to = TRY(files_.open(staged() + names[i], OpenMode::kCreate));
    for (uint64_t at = 0;;) {
      TRY(context_.check_interrupted());
      size_t n = TRY(from->read_at(at, buffer));
      if (n == 0) break;
      TRY(to->write_at(at, ByteView(buffer).first(n)));
      at += n;
      done += n;
      progress.update(done, total);
    }
  }
  // A WAL is written without the lock that we hold.
  for (size_t i = 0; i < std::size(names); ++i) {
    if (!same_file_unchanged(before[i], look(files_, paths[i]))) return locked(source);
  }
  return {};
}

Status ImportSource::begin(const std::string& path, SqliteConnection::Mode mode) {
  database_.reset();
  database_ = TRY(SourceDatabase::open(files_, path, mode, shown_name_));
  return {};
}

Status ImportSource::check() {
  const std::string warning = TRY(context_.check_source(*database_));
  if (!warning.empty()) context_.warn(printable(warning));
  return {};
}

}  // namespace litefs
