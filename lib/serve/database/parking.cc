#include "serve/database/parking.h"

#include <algorithm>
#include <charconv>

#include "env/lock_kinds.h"
#include "env/process.h"
#include "serve/database/mixed_file.h"
#include "serve/database/orphaned_wal.h"

namespace litefs {
namespace {

constexpr int64_t kMappingsByDefault = 65'530;
// For the databases that are open, threads, libraries and the heap.
constexpr int64_t kMappingsReserved = 20'000;

}  // namespace

int64_t parked_databases_max(FileSystem& files) {
  int64_t mappings = kMappingsByDefault;
  const Result<std::unique_ptr<File>> limit = files.open("/proc/sys/vm/max_map_count", OpenMode::kReadOnly);
  uint8_t text[32] = {};
  if (limit.ok() && limit.value()->read_at(0, text).ok()) {
    const char* begin = reinterpret_cast<const char*>(text);
    std::from_chars(begin, begin + sizeof text, mappings);
  }
  // Half of the twins are left for the databases that are open.
  return std::min((mappings - kMappingsReserved) / 2, TwinLock::count_max() / 2);
}

// The parked locks, and the files as they were then.
class Parking::Locks {
 public:
  explicit Locks(std::shared_ptr<PlainFiles> plain) : plain_(std::move(plain)) { --plain_->parking_places; }
  ~Locks() { ++plain_->parking_places; }
  Locks(const Locks&) = delete;
  Locks& operator=(const Locks&) = delete;

  // The node can take these locks again before it lets go of them here.
  Status take(const DatabaseEnvironment& env, const DatabasePaths& paths, uint64_t role_lock) {
    FileSystem& files = env.files;
    const std::unique_ptr<File> database_file = TRY(files.open(paths.database(), OpenMode::kReadOnly));
    has_bar = role_lock != kWalWriteLock && env.sharing.bars_writers(paths.name());
    const std::unique_ptr<File> shm_file =
        TRY(files.open(paths.shm(), has_bar ? OpenMode::kReadWrite : OpenMode::kReadOnly));
    if (has_bar) TRY(raise_parked_bar(*shm_file));
    TRY(database_file->try_lock(kSharedFirst, kSharedSize, LockKind::kShared));
    TRY(shm_file->try_lock(kDmsByte, 1, LockKind::kShared));
    TRY(shm_file->try_lock(role_lock, 1, LockKind::kShared));
    database = TRY(database_file->info());
    // Only address space, of which there may be too little.
    auto whole = database_file->map(0, database.size_bytes, false);
    database_mapping_ = whole.ok() ? std::move(whole).value() : TRY(database_file->map(0, 1, false));
    shm_mapping_ = TRY(shm_file->map(0, 1, false));
    shm = TRY(shm_file->info());
    wal = TRY(files.info(paths.wal()));
    return {};
  }

  void replace_shm(std::unique_ptr<Mapping> mapping) { shm_mapping_ = std::move(mapping); }
  std::string database_path() { return path_of_mapping(database_mapping_->data()); }
  // The lock on the database's file goes with it.
  std::unique_ptr<Mapping> take_database() { return std::move(database_mapping_); }

  FileInfo database;
  FileInfo wal;
  FileInfo shm;
  bool has_bar = false;

 private:
  const std::shared_ptr<PlainFiles> plain_;
  std::unique_ptr<Mapping> database_mapping_;
  std::unique_ptr<Mapping> shm_mapping_;
};

bool Parking::has_place() {
  if (plain_->parking_places > 0) return true;
  if (!plain_->has_told_of_places.exchange(true)) {
    env_.log
        .warning(
            "further databases stay open, and at the limit of open files they are not replicated: raise "
            "vm.max_map_count by two for each, and restart the node")
        .kv("evicted", parked_databases_max(env_.files));
  }
  return false;
}

Result<bool> Parking::begin() {
  if (state_.current().size_pages == 0) return true;
  if (!has_place()) return false;
  if (!TRY(checkpointer_.finish(false))) return false;
  const auto locks = std::make_shared<Locks>(plain_);
  if (state_.life.is_replica()) TRY(files_.writer->share_write_lock());
  TRY(locks->take(env_, paths_, state_.life.is_replica() ? kWalWriteLock : wal_read_lock(0)));
  const FileInfo held =
      TRY((state_.life.is_replica() ? files_.writer->database_file() : files_.pin->database()).info());
  if (!held.is_same_file(locks->database)) return false;
  locks_ = locks;
  replica_.end_writer();
  return true;
}

// With DMS held, connections trust the index. So it must be the WAL's before that lock is taken.
bool Parking::begin_unopened(bool as_replica) {
  const auto holds = [](const Result<bool>& found) { return found.ok() && found.value(); };
  if (!has_place() || !holds(has_noted_wal())) return false;
  const auto locks = std::make_shared<Locks>(plain_);
  if (!locks->take(env_, paths_, as_replica ? kWalWriteLock : wal_read_lock(0)).ok()) return false;
  locks_ = locks;
  const Result<bool> are_changed = are_files_changed();
  const Result<FileInfo> noted = files_.open();
  if (are_changed.ok() && !are_changed.value() && holds(has_noted_wal()) && noted.ok() &&
      noted.value().is_same_file(locks->database) && files_.at_rest_as_noted()) {
    return true;
  }
  locks_.reset();
  change_ = FileChange::kNone;
  return false;
}

// Control names a primary before applications can write, and a replica only when they cannot any more.
bool Parking::change_role(bool may_be_changed) {
  if (!locks_ || !state_.control().wal_in_file) return false;
  const Result<FileChange> change =
      may_be_changed ? find_file_change(env_.files, paths_.database(), locks_->database) : FileChange::kNone;
  const bool is_changed = change.ok() && change.value() != FileChange::kNone;
  if (!is_changed && env_.sharing.bars_writers(paths_.name())) return false;
  Result<std::unique_ptr<Mapping>> locked = lock_for_other_role(is_changed);
  change_ = FileChange::kNone;
  const bool is_locked = locked.ok() && locked.value();
  if (!is_locked && !is_changed) return false;
  const Status noted = state_.change_evicted([this]() NO_THREAD_SAFETY_ANALYSIS {
    // As in Demotion::become_replica().
    if (!state_.life.is_replica()) return replica_.shown() ? replica_.go_on_showing() : replica_.take_shown(false);
    ControlState control = state_.control();
    control.applied_last = 0;
    if (control.current.anchor.frame == 0) control.current.anchor = WalAnchor();
    state_.store(control);
  });
  if (noted.ok() && is_locked) locks_->replace_shm(std::move(locked).value());
  return noted.ok();
}

// Null: the files are not as they were parked, or their permissions have to be put right.
Result<std::unique_ptr<Mapping>> Parking::lock_for_other_role(bool is_changed) {
  const bool is_demotion = !state_.life.is_replica();
  const std::unique_ptr<File> shm = TRY(env_.files.open(paths_.shm(), OpenMode::kReadWrite));
  if (is_demotion) TRY(shm->try_lock(kWalWriteLock, 1, LockKind::kExclusive));
  const FileInfo opened = TRY(shm->info());
  const bool is_as_parked = opened.is_same_file(locks_->shm) && (is_changed || !TRY(are_files_changed())) &&
                            (!is_demotion || TRY(has_noted_wal())) && !state_.control().sums_in_doubt;
  const std::optional<Permissions> wanted = state_.status.info().permissions;
  const bool is_writable = opened.permissions() == locks_->wal.permissions() &&
                           opened.permissions() == locks_->database.permissions() && opened.permissions() == wanted;
  if (!is_as_parked || (!is_demotion && !is_writable)) return std::unique_ptr<Mapping>();
  TRY(shm->try_lock(kDmsByte, 1, LockKind::kShared));
  TRY(shm->try_lock(is_demotion ? kWalWriteLock : wal_read_lock(0), 1, LockKind::kShared));
  return shm->map(0, 1, false);
}

// Whether the WAL and its index end where control says, and all frames are in the database's file.
Result<bool> Parking::has_noted_wal() {
  const std::unique_ptr<File> shm = TRY(env_.files.open(paths_.shm(), OpenMode::kReadOnly));
  const std::optional<WalProgress> progress = TRY(read_wal_progress(*shm));
  if (!progress || progress->frames_left() != 0) return false;
  const WalAnchor& anchor = state_.current().anchor;
  const uint64_t size_bytes = TRY(env_.files.info(paths_.wal())).size_bytes;
  if (progress->header.max_frame == 0) return anchor.frame == 0 && size_bytes == 0;
  if (progress->header.anchor() != anchor) return false;
  uint8_t bytes[kWalHeaderBytes];
  const size_t count = TRY(TRY(env_.files.open(paths_.wal(), OpenMode::kReadOnly))->read_at(0, bytes));
  const std::optional<WalHeader> header = TRY(WalHeader::parse(ByteView(bytes, count)));
  return header && header->salts == anchor.salts && size_bytes >= header->frame_offset(anchor.frame + 1);
}

Result<bool> Parking::are_files_changed() {
  change_ = TRY(find_file_change(env_.files, paths_.database(), locks_->database));
  if (change_ != FileChange::kNone) return true;
  for (const auto& [path, before] : {std::pair{paths_.wal(), locks_->wal}, std::pair{paths_.shm(), locks_->shm}}) {
    const FileChange change = TRY(find_file_change(env_.files, path, before));
    if (change == FileChange::kRemoved || change == FileChange::kReplaced) return true;
  }
  return false;
}

FileInfo Parking::file_as_left() const { return locks_->database; }

Result<bool> Parking::is_touched() {
  if (!locks_) {
    change_ = FileChange::kNone;
    const Result<FileInfo> file = env_.files.info(paths_.database());
    return file.ok() && file.value().size_bytes != 0;
  }
  if (TRY(are_files_changed())) return true;
  if (state_.life.is_replica()) return false;
  // The lock first: a writer that has left it has published its commit.
  const std::unique_ptr<File> shm = TRY(env_.files.open(paths_.shm(), OpenMode::kReadOnly));
  const bool has_writer = TRY(locks_->has_bar ? has_write_turn(*shm) : shm->is_locked(kWalWriteLock, 1));
  if (has_writer || TRY(shm->is_locked(kWalCheckpointLock, 1))) return true;
  const std::optional<WalProgress> progress = TRY(read_wal_progress(*shm));
  return !progress || progress->frames_left() != 0;
}

Status Parking::end() {
  change_ = FileChange::kNone;
  if (!locks_) return {};
  Status ended = Error(ErrorCode::kDiverged, "another program has changed its files");
  if (!TRY(are_files_changed()) && !state_.control().sums_in_doubt) {
    ended = state_.life.is_replica() ? end_as_replica() : end_as_primary();
  } else if (!state_.life.is_replica()) {
    TRY(let_go());
  }
  if (ended.ok() || ended.error().code() == ErrorCode::kDiverged) locks_.reset();
  return ended;
}

// As Checkpointer::let_go().
Status Parking::let_go() {
  const std::unique_ptr<File> wal = TRY(env_.files.open_if_there(paths_.wal(), OpenMode::kReadWrite));
  const std::unique_ptr<File> shm = TRY(env_.files.open_if_there(paths_.shm(), OpenMode::kReadWrite));
  const bool has_wal =
      wal && shm && TRY(wal->info()).is_same_file(locks_->wal) && TRY(shm->info()).is_same_file(locks_->shm);
  const FileInfo as_left = locks_->database;
  const Result<std::unique_ptr<File>> moved = env_.files.open(locks_->database_path(), OpenMode::kReadWrite);
  const bool is_found = moved.ok() && TRY(moved.value()->info()).is_same_file(as_left);
  // For the start that follows, during which the file may be removed too.
  if (is_found && change_ == FileChange::kNone) static_cast<void>(files_.open().ok());
  change_ = TRY(find_file_change(env_.files, paths_.database(), as_left));
  if (!has_wal && change_ == FileChange::kReplaced) {
    // The new file's last close removes the WAL, after it has copied all frames.
    const std::unique_ptr<File> successor = TRY(env_.files.open_if_there(paths_.database(), OpenMode::kReadOnly));
    if (successor) TRY(note_mixing(state_, *successor, Mixing::kPossible));
  }
  const bool has_name = is_found && TRY(moved.value()->has_name());
  const bool is_unlinked = !has_name && (change_ == FileChange::kRemoved || change_ == FileChange::kReplaced);
  const std::unique_ptr<Mapping> content = is_unlinked ? locks_->take_database() : nullptr;
  LastState last(state_, LastState::cause_of_unlink(state_));
  if (has_wal) {
    OrphanedWal(state_,
                {.wal = *wal, .shm = *shm, .database = is_found ? moved.value().get() : nullptr, .as_left = as_left})
        .dispose([this]() NO_THREAD_SAFETY_ANALYSIS { locks_.reset(); }, content ? &last : nullptr);
  }
  if (content && content->size() == as_left.size_bytes) {
    last.keep_content(ByteView(content->data(), content->size()), as_left.permissions());
  }
  return {};
}

Status Parking::end_as_primary() {
  files_.pin = TRY(WalPin::take(env_.files, *env_.runtime, paths_.database()));
  files_.bar_writers();
  if (TRY(are_files_changed())) return Error(ErrorCode::kDiverged, "another program has changed its files");
  TRY(files_.open());
  files_.tail.set_anchor(state_.current().anchor);
  TRY(files_.tail.refresh());
  wal_index_.succeed();
  env_.observer.changed(paths_.name());
  return {};
}

Status Parking::end_as_replica() {
  std::unique_ptr<LockClient> client = TRY(env_.lock_provider.open(paths_.name()));
  TRY(client->try_lock(LockFile::kDatabase, kSharedFirst, kSharedSize, LockKind::kShared));
  TRY(client->try_lock(LockFile::kShm, kWalWriteLock, 1, LockKind::kShared));
  // Else the writer would take itself for the index's first user, and recover it.
  const std::unique_ptr<File> user = TRY(env_.files.open(paths_.shm(), OpenMode::kReadOnly));
  TRY(user->try_lock(kDmsByte, 1, LockKind::kShared));
  locks_.reset();
  Result<std::unique_ptr<WalWriter>> writer = replica_.open_writer(state_.control().page_size, std::move(client));
  if (!writer.ok()) return Error(ErrorCode::kDiverged, writer.error().message());
  files_.writer = std::move(writer).value();
  replica_.use_writer();
  return {};
}

}  // namespace litefs
