#include "db/files/outgoing_file.h"

#include <sys/stat.h>

#include <algorithm>
#include <chrono>
#include <set>
#include <utility>

#include "db/files/retired_files.h"
#include "env/lock_table.h"
#include "env/sole_opener.h"
#include "sqlite/locks.h"
#include "sqlite/wal_index.h"

namespace litefs {
namespace {

constexpr std::chrono::milliseconds kPollPause{1};
// Reading the kernel's list of locks holds up all locking on the machine.
constexpr std::chrono::milliseconds kListPause{10};

// Bytes of the database's header (SQLite's file format, section 1.3). An unknown schema format is the one fault there
// that SQLite reports as a plain SQLITE_ERROR.
constexpr uint64_t kVersionsOffset = 18;
constexpr uint8_t kReadOnlyWithoutWal[] = {3, 1};
constexpr uint64_t kCounterHighOffset = 24;
constexpr uint64_t kCookieHighOffset = 40;
constexpr uint64_t kSchemaFormatLowOffset = 47;
constexpr uint8_t kUnknownSchemaFormat = 0x7f;

// Another counter and cookie make SQLite drop what it has cached, and ignore the header's size, which may be beyond
// the end of a file that lacks its WAL.
Status refuse_schema(File& file) {
  uint8_t header[kSchemaFormatLowOffset + 1] = {};
  TRY(file.read_at(0, header));
  if (std::exchange(header[kSchemaFormatLowOffset], kUnknownSchemaFormat) == kUnknownSchemaFormat) return {};
  header[kCounterHighOffset] ^= 0x40;
  header[kCookieHighOffset] ^= 0x40;
  return file.write_at(0, header);
}

}  // namespace

OutgoingFile::OutgoingFile(CommittedState& state, OpenFiles& files) : state_(state), files_(files) {
  if (!state.env.sharing.uses_real_files) return;
  const Result<FileInfo> named = state.env.files.info(state.paths.database());
  if (!named.ok() || !S_ISREG(named.value().mode) || named.value().size_bytes == 0 || named.value().links > 1) return;
  Result<std::unique_ptr<File>> file = state.env.files.open(state.paths.database(), OpenMode::kReadWrite);
  if (file.ok()) file_ = std::move(file).value();
  Result<std::unique_ptr<File>> index = state.env.files.open(state.paths.shm(), OpenMode::kReadWrite);
  if (index.ok() && index.value()->try_lock(kDmsByte, 1, LockKind::kShared).ok()) index_ = std::move(index).value();
}

Status OutgoingFile::poison() {
  const Result<std::unique_ptr<File>> shm = open_shared_index(state_);
  if (!shm.ok()) return shm.error().code() == ErrorCode::kNotFound ? Status() : shm.error();
  TRY(poison_wal_index(*shm.value(), *state_.env.runtime));
  return {};
}

Status OutgoingFile::prepare_removal() { return file_ ? state_.sync_control() : files_.remove_companions(); }

// A crash before the rename leaves the file without its WAL: an earlier state, or none at all.
Status OutgoingFile::prepare_replacement() {
  TRY(prepare_removal());
  if (!file_) return {};
  TRY(refuse_schema(*file_));
  TRY(state_.env.files.remove_if_there(state_.paths.wal()));
  return state_.env.files.remove_if_there(state_.paths.journal());
}

Status OutgoingFile::lock_successor(const std::string& path) {
  successor_.reset();
  successor_ = TRY(state_.env.files.open(path, OpenMode::kReadWrite));
  return successor_->try_lock(kPendingByte, 1, LockKind::kExclusive);
}

Status OutgoingFile::lock_and_remove_companions() {
  if (file_) lock();
  return files_.remove_companions();
}

Status OutgoingFile::finish(const std::function<void()>& unname) {
  if (!file_) return {};
  const bool has_companions = !is_locked_;
  const Result<FileInfo> own = file_->info();
  const Result<FileInfo> named = state_.env.files.info(state_.paths.database());
  const bool has_left = own.ok() && !(named.ok() && named.value().is_same_file(own.value()));
  const auto is_closed = [this] { return !is_open_elsewhere(*file_).value_or(true); };
  if (has_left && !wait_until(is_locked_ ? 0 : kCloseMaxMs, is_closed)) {
    const Status retired = retire(unname);
    if (!retired.ok()) {
      state_.env.log.warning("connections to a database's former file may not notice that it is gone")
          .kv("database", state_.paths.name())
          .error(retired.error());
    }
  }
  file_.reset();
  return has_companions ? files_.remove_companions() : Status();
}

bool OutgoingFile::wait_until(int64_t max_ms, const std::function<bool()>& is_done) const {
  Runtime& runtime = *state_.env.runtime;
  const Runtime::TimePoint until = runtime.now() + std::chrono::milliseconds(max_ms);
  while (!is_done()) {
    if (runtime.now() >= until) return false;
    runtime.sleep_for(kPollPause);
  }
  return true;
}

void OutgoingFile::lock() {
  if (std::exchange(is_locked_, true)) return;
  // Connections of our VFS notice a former file themselves, and may be waiting for the capture mutex.
  const bool is_patient = state_.env.sharing.writes_unasked;
  // A connection has the PENDING byte only while it takes its SHARED lock, or closes.
  const bool has_lock = wait_until(is_patient ? kSeenAttachMaxMs : kCloseMaxMs,
                                   [this] { return file_->try_lock(kPendingByte, 1, LockKind::kExclusive).ok(); });
  // An idle connection keeps its SHARED lock too. In another container nothing tells it from one that is attaching.
  wait_until(kAttachMaxMs, [this] {
    const Result<bool> is_read = file_->is_locked(kSharedFirst, kSharedSize);
    return !is_read.ok() || !is_read.value();
  });
  const auto have_attached = [this] {
    const Result<bool> is_awaited = is_attaching();
    if (is_awaited.ok() && !is_awaited.value()) return true;
    state_.env.runtime->sleep_for(kListPause);
    return false;
  };
  if (!is_patient || (has_lock && wait_until(kSeenAttachMaxMs, have_attached))) return;
  state_.env.log.warning("a connection keeps a database's former file locked, and may find it damaged; reconnect it")
      .kv("database", state_.paths.name());
}

// The connections of one process share their wal-index.
Result<bool> OutgoingFile::is_attaching() {
  if (!index_ || !TRY(file_->is_locked(kSharedFirst, kSharedSize))) return false;
  if (!TRY(index_->is_locked(kDmsByte, 1))) return true;
  // Devices are not compared, as btrfs and overlays list other numbers than stat gives.
  const uint64_t file = TRY(file_->info()).inode, index = TRY(index_->info()).inode;
  const std::optional<std::vector<ListedLock>> locks = listed_locks();
  if (!locks) return Error(ErrorCode::kIo, "cannot read /proc/locks");
  std::set<int> readers, attached;
  for (const ListedLock& lock : *locks) {
    if (lock.inode == file && lock.first == kSharedFirst) readers.insert(lock.pid);
    if (lock.inode == index) attached.insert(lock.pid);
  }
  return !std::ranges::includes(attached, readers);
}

Status OutgoingFile::retire(const std::function<void()>& unname) {
  lock();
  if (unname) unname();
  Status spoiled = spoil();
  if (state_.env.retired) state_.env.retired->add(std::move(file_));
  return spoiled;
}

Status OutgoingFile::spoil() {
  if (TRY(file_->info()).links != 0) return {};
  // Else a power cut may give the spoiled file its name back.
  TRY(files_.sync_removal());
  TRY(refuse_schema(*file_));
  return file_->write_at(kVersionsOffset, kReadOnlyWithoutWal);
}

Status remove_outgoing_index(CommittedState& state, OpenFiles& files) {
  const std::unique_ptr<File> shm = TRY(state.env.files.open_if_there(state.paths.shm(), OpenMode::kReadOnly));
  return shm && TRY(is_poisoned(*shm)) ? files.remove_companions() : Status();
}

}  // namespace litefs
