#include "sqlite/wal_pin.h"

#include <sys/stat.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <numeric>
#include <utility>

#include "base/planted_bug.h"
#include "env/birth_time.h"
#include "env/sole_opener.h"
#include "sqlite/empty_wal_index.h"
#include "sqlite/file_owner.h"
#include "sqlite/wal_checkpoint.h"

namespace litefs {
namespace {

// A busy writer leaves its lock for microseconds, and nothing tells when.
constexpr std::chrono::microseconds kPinPause{20};
constexpr std::chrono::milliseconds kPinWaitMax{50};

// As SQLite makes them: with the database's mode, and with its owner if this process may give files away.
Result<std::unique_ptr<File>> open_companion(FileSystem& files, const std::string& path, const FileInfo& database) {
  Result<std::unique_ptr<File>> made = files.open(path, OpenMode::kCreateNew);
  if (!made.ok() && made.error().code() == ErrorCode::kExists) return files.open(path, OpenMode::kReadWrite);
  if (!made.ok()) return made;
  const FileInfo own = TRY(made.value()->info());
  const Permissions wanted = database.permissions();
  if (own.permissions() != wanted) TRY(give_permissions(files, path, wanted));
  return made;
}

template <class Lock>
auto try_for_a_moment(Runtime& runtime, const Lock& lock) {
  const Runtime::TimePoint until = runtime.now() + kPinWaitMax;
  for (;;) {
    auto locked = lock();
    if (locked.ok() || locked.error().code() != ErrorCode::kBusy || runtime.now() >= until) return locked;
    runtime.sleep_for(kPinPause);
  }
}

// If the node cannot examine a file that it has just written, it tries again before it compares. Otherwise its own
// checkpoint would look like another program's copy, and the WAL's commits would be dropped.
constexpr int64_t kUnknownTimeNs = -1;

Status note_if_unknown(File& file, FileInfo& noted) {
  if (noted.mtime_ns == kUnknownTimeNs) noted = TRY(file.info());
  return {};
}

}  // namespace

Result<FileChange> find_file_change(FileSystem& files, const std::string& path, const FileInfo& before) {
  const Result<FileInfo> now = files.info(path);
  if (!now.ok() && now.error().code() != ErrorCode::kNotFound) return now.error();
  if (!now.ok() || !S_ISREG(now.value().mode)) return FileChange::kRemoved;
  if (!now.value().is_same_file(before)) return FileChange::kReplaced;
  const bool is_same = now.value().mtime_ns == before.mtime_ns && now.value().size_bytes == before.size_bytes;
  return is_same ? FileChange::kNone : FileChange::kWritten;
}

Result<std::shared_ptr<WalPin>> WalPin::take(FileSystem& files, Runtime& runtime, const std::string& path) {
  std::shared_ptr<WalPin> pin(new WalPin(files, runtime, path));
  pin->database_ = TRY(files.open(path, OpenMode::kReadWrite));
  // SHARED first: it keeps a closing connection from unlinking the other two files.
  pin->shared_.emplace(TRY(take_shared(*pin)));
  const FileInfo database = TRY(pin->database_->info());
  pin->wal_ = TRY(open_companion(files, path + "-wal", database));
  pin->shm_ = TRY(open_companion(files, path + "-shm", database));
  pin->bar_ = std::make_unique<WriteBar>(*pin->shm_);
  TRY(pin->join_index());
  pin->pause_.emplace(*pin->shm_, *pin->index_, runtime);
  TRY(pin->accept_file());
  return pin;
}

WalPin::~WalPin() {
  if (!database_) return;
  unblock_opens();
  static_cast<void>(database_->try_lock(0, 0, LockKind::kNone).ok());
}

// The first user of an index recovers it. With DMS held exclusively meanwhile, connections that open wait without an
// error, even if they have no busy timeout.
Status WalPin::join_index() {
  Result<HeldLock> alone = HeldLock::take(*this, LockFile::kShm, kDmsByte, 1, LockKind::kExclusive);
  if (!alone.ok() && alone.error().code() != ErrorCode::kBusy) return alone.error();
  if (alone.ok()) {
    dms_.emplace(std::move(alone).value());
    TRY(shm_->truncate(kTruncatedShmBytes));
    index_ = TRY(WalIndexWriter::open(*shm_));
    TRY(rebuild_index());
    read0_.emplace(TRY(lock_soon(wal_read_lock(0), LockKind::kShared)));
    return dms_->convert(LockKind::kShared);
  }
  dms_.emplace(TRY(lock_soon(kDmsByte, LockKind::kShared)));
  const Runtime::TimePoint until = runtime_.now() + kPinWaitMax;
  while (!TRY(index())) {
    if (runtime_.now() >= until) return Error(ErrorCode::kBusy, "a connection is recovering " + shm_->path());
    runtime_.sleep_for(kPinPause);
  }
  index_ = TRY(WalIndexWriter::open(*shm_));
  read0_.emplace(TRY(lock_soon(wal_read_lock(0), LockKind::kShared)));
  return {};
}

Status WalPin::rebuild_index() {
  uint8_t bytes[kWalHeaderBytes];
  const size_t n = TRY(wal_->read_at(0, bytes));
  TRY(rebuild_wal_index(*index_, *wal_, TRY(WalHeader::parse(ByteView(bytes, n)))));
  return {};
}

Status WalPin::try_lock(LockFile file, uint64_t start, uint64_t length, LockKind kind) {
  return (file == LockFile::kDatabase ? *database_ : *shm_).try_lock(start, length, kind);
}

Result<HeldLock> WalPin::lock_soon(uint64_t byte, LockKind kind) {
  return try_for_a_moment(runtime_, [&] { return HeldLock::take(*this, LockFile::kShm, byte, 1, kind); });
}

Result<HeldLock> WalPin::lock_generation() { return lock_soon(wal_read_lock(kWalReaders - 1), LockKind::kShared); }

Result<HeldLock> WalPin::lock_writers() {
  return try_for_a_moment(runtime_, [this] { return bar_->lock_writers(); });
}

Status WalPin::hand_over_writing(LockClient& heir) {
  return try_for_a_moment(runtime_, [&] { return bar_->hand_over(heir); });
}

Status WalPin::refuse_checkpoints() {
  if (!checkpoint_) checkpoint_.emplace(TRY(lock_soon(kWalCheckpointLock, LockKind::kExclusive)));
  return {};
}

Result<FileChange> WalPin::check_file() {
  MutexLock lock(mutex_);
  TRY(note_if_unknown(*database_, file_));
  const FileChange change = TRY(find_file_change(files_, path_, file_));
  return is_copying_ && change == FileChange::kWritten ? FileChange::kNone : change;
}

FileInfo WalPin::file_as_left() {
  MutexLock lock(mutex_);
  static_cast<void>(note_if_unknown(*database_, file_).ok());  // check_file() reports that
  return file_;
}

bool WalPin::block_opens() {
  MutexLock dms_lock(dms_mutex_), lock(mutex_);
  if (opens_blocked_since_) return true;
  if (!dms_ || !litefs::block_opens(*database_)) return false;
  if (dms_->convert(LockKind::kExclusive).ok()) {
    opens_blocked_since_ = runtime_.now();
  } else {
    litefs::unblock_opens(*database_);
  }
  return opens_blocked_since_.has_value();
}

std::optional<Runtime::TimePoint> WalPin::opens_blocked_since() {
  MutexLock lock(mutex_);
  return opens_blocked_since_;
}

void WalPin::unblock_opens() {
  MutexLock dms_lock(dms_mutex_), lock(mutex_);
  if (!std::exchange(opens_blocked_since_, std::nullopt)) return;
  if (dms_) static_cast<void>(dms_->convert(LockKind::kShared).ok());
  litefs::unblock_opens(*database_);
}

void WalPin::release() {
  MutexLock dms_lock(dms_mutex_);
  static_cast<void>(pause_->forbid_brake().ok());
  bar_->lower();
  for (std::optional<HeldLock>* lock : {&mark_, &checkpoint_, &read0_, &dms_, &shared_}) lock->reset();
}

Status WalPin::accept_file() {
  MutexLock lock(mutex_);
  is_copying_ = false;
  file_.mtime_ns = kUnknownTimeNs;
  return note_if_unknown(*database_, file_);
}

Status WalPin::backdate_file() {
  MutexLock lock(mutex_);
  if (TRY(find_file_change(files_, path_, file_)) != FileChange::kNone) return {};
  TRY(set_modification_time(*database_, file_.mtime_ns - 1));
  file_.mtime_ns = kUnknownTimeNs;
  return note_if_unknown(*database_, file_);
}

// With WAL_CKPT held and nBackfill below mxFrame, no writer can restart the WAL: so the numbers stay those of one
// generation until nBackfill is stored.
Result<bool> WalPin::backfill(const WalAnchor& end, Pgno size_pages) {
  CHECK(checkpoint_.has_value());
  const std::optional<WalProgress> progress = TRY(index());
  if (!progress || is_yielding()) return false;
  // A restart comes only after a complete checkpoint.
  if (progress->header.salts != end.salts || progress->backfilled >= end.frame) return true;
  if (progress->header.max_frame < end.frame) return false;
  const uint32_t wanted = PLANTED("checkpoint-past-capture") ? progress->header.max_frame : end.frame;
  const uint32_t safe = TRY(pause_->prepare_copy(*this, wanted));
  if (safe <= progress->backfilled) return false;
  // READ0 is also held by readers that look at the database alone.
  if (const Status alone = read0_->convert(LockKind::kExclusive); !alone.ok()) {
    return alone.error().code() == ErrorCode::kBusy ? Result<bool>(false) : alone.error();
  }
  {
    MutexLock lock(mutex_);
    is_copying_ = true;
  }
  const Status copied = copy_and_sync(end, size_pages, *progress, safe);
  const Status accepted = accept_file();
  if (copied.ok() && accepted.ok()) index_->set_backfilled(safe);
  // The writer that gets READ0 now can restart the WAL only if the brake has let go of the other read locks.
  const Status released =
      safe == index_->header().value_or(WalIndexHeader()).max_frame ? pause_->release_brake() : Status();
  if (!pause_->is_complete()) TRY(read0_->convert(LockKind::kShared));
  TRY(copied);
  TRY(accepted);
  TRY(released);
  return safe == end.frame;
}

Status WalPin::copy_and_sync(const WalAnchor& end, Pgno size_pages, const WalProgress& progress, uint32_t to) {
  // A writer may overwrite the frames that are in the file, so only captured ones may get there.
  CHECK(progress.header.salts == end.salts);
  CHECK_LE(to, end.frame);
  CHECK_LT(progress.backfilled, to);
  const uint32_t page_size = progress.header.page_size;
  index_->set_backfill_attempted(to);
  TRY(wal_->sync());
  TRY(copy_frames(*index_, *wal_, *database_,
                  {.page_size = page_size,
                   .max_frame = end.frame,
                   .size_pages = size_pages,
                   .from = progress.backfilled,
                   .to = to}));
  // Every snapshot that is open, and every later one, finds the pages beyond this size in the WAL.
  const uint64_t size_bytes = uint64_t{size_pages} * page_size;
  if (to == end.frame && TRY(database_->info()).size_bytes != size_bytes) TRY(database_->truncate(size_bytes));
  return PLANTED("unsynced-checkpoint") ? Status() : database_->sync();
}

bool WalPin::is_index_current() {
  const Result<bool> has_name = shm_->has_name();
  return has_name.ok() && has_name.value();
}

Result<bool> WalPin::cut_if_alone(const WalIndexHeader& expected, uint64_t wal_bytes) {
  MutexLock dms_lock(dms_mutex_);
  if (const Status alone = dms_->convert(LockKind::kExclusive); !alone.ok()) {
    return alone.error().code() == ErrorCode::kBusy ? Result<bool>(false) : alone.error();
  }
  Status cut = pause_->forbid_brake();
  const bool is_expected = cut.ok() && index_->header() == expected && is_index_current();
  if (is_expected) {
    // Without a valid header the next connection recovers the index itself, should this process die here.
    index_->reset();
    cut = wal_->truncate(wal_bytes);
    if (cut.ok() && wal_bytes != 0) cut = wal_->sync();
    const Status rebuilt = rebuild_index();
    if (cut.ok()) cut = rebuilt;
  }
  if (!is_yielding()) pause_->allow_brake();
  TRY(dms_->convert(LockKind::kShared));
  TRY(cut);
  return is_expected;
}

Status WalPin::begin_yield(uint32_t frame, const std::function<Status()>& before) {
  TRY(pause_->forbid_brake());
  Status begun = swap_read0_for_mark(frame, before);
  if (!begun.ok()) pause_->allow_brake();
  return begun;
}

Status WalPin::swap_read0_for_mark(uint32_t frame, const std::function<Status()>& before) {
  // The checkpoint may be sleeping until a slot is free whose mark was old, and does not read that mark again. It goes
  // through the slots upwards, and never waits for an unused one.
  TRY(index_->refresh());
  const WalCheckpointInfo marks = index_->checkpoint_info();
  std::array<int, kWalReaders - 1> slots{};
  std::iota(slots.rbegin(), slots.rend(), 1);
  std::ranges::stable_partition(slots, [&](int i) { return marks.read_marks[i] == kReadMarkUnused; });
  for (const int i : slots) {
    if (mark_) break;
    Result<HeldLock> slot = HeldLock::take(*this, LockFile::kShm, wal_read_lock(i), 1, LockKind::kExclusive);
    if (!slot.ok()) continue;
    index_->set_read_mark(i, frame);
    TRY(slot.value().convert(LockKind::kShared));
    mark_.emplace(std::move(slot).value());
  }
  if (!mark_) return Error(ErrorCode::kBusy, "readers hold all read marks of " + shm_->path());
  if (Status ready = before(); !ready.ok()) {
    mark_.reset();
    return ready;
  }
  MutexLock lock(mutex_);
  is_copying_ = true;
  read0_.reset();
  return {};
}

Status WalPin::end_yield(const std::function<void()>& after) {
  read0_.emplace(TRY(HeldLock::take(*this, LockFile::kShm, wal_read_lock(0), 1, LockKind::kShared)));
  Status accepted = accept_file();
  after();
  mark_.reset();
  pause_->allow_brake();
  return accepted;
}

}  // namespace litefs
