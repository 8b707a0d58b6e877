#include "db/files/open_files.h"

#include <sys/stat.h>

#include <cstring>

namespace litefs {
namespace {
constexpr uint64_t kChangeCounterOffset = 24;
}  // namespace

void OpenFiles::bar_writers() {
  if (pin && env_.sharing.bars_writers(paths_.name())) pin->bar().raise();
}

Result<bool> OpenFiles::lacks_pinned_file() {
  return lacks_pin() || (pin && TRY(pin->check_file()) != FileChange::kNone);
}

Result<FileInfo> OpenFiles::open() {
  Result<FileInfo> there = env_.files.info(paths_.database());
  if (file && on_name_lost && (!there.ok() || !file_at_open_.is_same_file(there.value()))) on_name_lost();
  if (!there.ok()) {
    file.reset();
    return there;
  }
  if (!S_ISREG(there.value().mode)) {
    // Databases live in a directory of the name that this one had.
    file.reset();
    return Error(ErrorCode::kNotFound, paths_.database() + " is no file");
  }
  const bool is_pinned = pin && pin->file_as_left().is_same_file(there.value());
  if (file && file_at_open_.is_same_file(there.value())) {
    if (is_pinned) file = pin->shared_database();
    return there;
  }
  if (replaces_guarded(there.value()) && state_.current().size_pages != 0) return stop_as_replaced();
  const bool is_captured =
      env_.shares_directory.now && state_.life.is(Life::kPrimary) && state_.current().size_pages != 0;
  // The database is about to be stopped, and nothing of that file may be recorded until then.
  if (is_captured && place.is_lost()) return Error(ErrorCode::kBusy, paths_.root() + " is another directory now");
  file.reset();
  std::shared_ptr<File> opened = is_pinned ? pin->shared_database() : nullptr;
  if (!opened) opened = TRY(env_.files.open(paths_.database(), OpenMode::kReadOnly));
  file_at_open_ = TRY(opened->info());
  file = std::move(opened);
  if (!place.is_noted() || state_.current().size_pages == 0) place.note();
  guard();
  permissions.refresh();
  return file_at_open_;
}

// Applications lock the mount's files. A plain SQLite connection to the real ones, below the data directory, would find
// nobody there: the first to open -shm truncates it under those who have it mapped, and the last to close the database
// removes -wal and -shm. It would also move the read marks of others, who could not tell. So no lock that it shares
// with the node would do: the node holds the file as a writer in a rollback mode does, and such a connection is told
// "database is locked". It is the file that is locked, whatever the name by which it is opened.
Status OpenFiles::try_guard() {
  if (env_.sharing.uses_real_files) return {};
  const Result<FileInfo> there = env_.files.info(paths_.database());
  if (!there.ok() || !S_ISREG(there.value().mode)) {
    end_guard();
    return {};
  }
  if (guarded_inode_ == there.value().inode) return {};
  end_guard();
  std::unique_ptr<File> file = TRY(env_.files.open(paths_.database(), OpenMode::kReadWrite));
  const Status locked = file->try_lock(kPendingByte, kAllLockBytes, LockKind::kExclusive);
  if (!locked.ok()) return locked.error().with_context("a program uses the file itself, past the mount");
  guarded_inode_ = TRY(file->info()).inode;  // on overlayfs the open may have made it a copy
  guard_ = std::move(file);
  return {};
}

void OpenFiles::guard() {
  const Status locked = state_.life.is_open() ? try_guard() : Status();
  if (locked.ok()) return;
  env_.log
      .warning(
          "a program has the database open below the data directory, past the mount: close it, or connections on the "
          "mount may fail")
      .kv("database", paths_.name())
      .error(locked.error());
}

// The guard has its file open, so no other one gets its number.
bool OpenFiles::replaces_guarded(const FileInfo& there) const {
  const uint64_t guarded = guarded_inode_;
  return guarded != 0 && S_ISREG(there.mode) && there.inode != guarded && there.inode != expected_inode_;
}

void OpenFiles::stop_if_replaced() {
  if (guarded_inode_ == 0) return;
  const Result<FileInfo> there = env_.files.info(paths_.database());
  if (!there.ok() || !replaces_guarded(there.value())) return;
  CaptureLock lock(state_.mutex);
  if (guard_) static_cast<void>(open().ok());  // which looks again, and stops it
}

Error OpenFiles::stop_as_replaced() {
  ControlState state = state_.control();
  (state_.life.is_replica() ? state.sums_in_doubt : state.file_suspect) = true;
  state_.store(state);
  if (const Status running = state_.status.not_stopped(); !running.ok()) return running.error();
  return state_.stop_with(
      Error(ErrorCode::kIo,
            paths_.database() +
                " was replaced past the mount while the node had it open (to replace a database use 'litefs import')"));
}

Result<bool> OpenFiles::read_current_page(Pgno pgno, MutableByteView page) {
  if (writer) {
    TRY(writer->read_page(pgno, page));
    return true;
  }
  if (tail.has_wal() && TRY(tail.read_delivered(pgno, page))) return true;
  if (!file) return false;
  size_t n = TRY(file->read_at(static_cast<uint64_t>(pgno - 1) * page.size(), page));
  return n == page.size();
}

Status OpenFiles::read_file_page(Pgno pgno, MutableByteView page) {
  size_t got = TRY(file->read_at(static_cast<uint64_t>(pgno - 1) * page.size(), page));
  std::memset(page.data() + got, 0, page.size() - got);
  return {};
}

Result<std::optional<DatabaseHeader>> OpenFiles::read_file_header() {
  Result<FileInfo> opened = open();
  if (!opened.ok()) {
    if (opened.error().code() == ErrorCode::kNotFound) return std::optional<DatabaseHeader>();
    return opened.error();
  }
  return read_header();
}

Result<std::optional<DatabaseHeader>> OpenFiles::read_header() {
  uint8_t first[kDatabaseHeaderBytes];
  size_t n = TRY(file->read_at(0, first));
  if (n == 0) return std::optional<DatabaseHeader>();
  Result<DatabaseHeader> header = DatabaseHeader::parse(ByteView(first, n));
  if (!header.ok()) return header.error().with_context(paths_.database());
  return std::optional<DatabaseHeader>(header.value());
}

bool OpenFiles::in_wal_mode() {
  if (!tail.has_wal()) return false;
  Result<FileInfo> info = tail.wal()->info();
  return info.ok() && info.value().size_bytes > kWalHeaderBytes && info.value().links > 0;
}

bool OpenFiles::in_rollback_mode() {
  Result<std::optional<DatabaseHeader>> header = read_file_header();
  if (!header.ok()) return header.error().code() != ErrorCode::kInvalid;
  return !header.value() || !header.value()->is_wal();
}

Status OpenFiles::write_mode(Mode mode) {
  std::unique_ptr<File> database = TRY(env_.files.open(paths_.database(), OpenMode::kReadWrite));
  const uint32_t page_size = state_.control().page_size;
  Bytes page(page_size);
  size_t n = TRY(database->read_at(0, page));
  Result<DatabaseHeader> header = DatabaseHeader::parse(ByteView(page).first(std::min<size_t>(n, 100)));
  if (!header.ok()) return header.error().with_context(paths_.database());
  if (header.value().is_wal() == (mode == Mode::kWal)) return {};
  mask_local_bytes(page);
  set_local_bytes(page, mode == Mode::kWal, header.value().change_counter + 1, state_.current().size_pages);
  TRY(database->write_at(0, page));
  return database->sync();
}

void OpenFiles::note_at_rest(bool synced) {
  ControlState state = state_.control();
  Result<FileInfo> info = open();
  if (!info.ok()) return;
  state.clean_size_bytes = info.value().size_bytes;
  state.clean_mtime_ns = info.value().mtime_ns;
  state.clean_unsynced = !synced;
  std::optional<uint32_t> counter = read_change_counter();
  if (counter && *counter != state.change_counter) {
    state.change_counter_before = state.change_counter;
    state.change_counter = *counter;
  }
  state_.store(state);
}

std::optional<uint32_t> OpenFiles::read_change_counter() {
  uint8_t counter[4];
  Result<size_t> got = file->read_at(kChangeCounterOffset, counter);
  if (!got.ok() || got.value() != sizeof counter) return std::nullopt;
  return load_be32(counter);
}

bool OpenFiles::at_rest_as_noted() {
  const ControlState& state = state_.control();
  if (state.clean_mtime_ns == 0) return false;
  Result<FileInfo> info = open();
  if (!info.ok() || info.value().size_bytes != state.clean_size_bytes ||
      info.value().mtime_ns != state.clean_mtime_ns) {
    return false;
  }
  // A clock of some milliseconds gives two writes one time.
  std::optional<uint32_t> counter = read_change_counter();
  return counter == state.change_counter || (!counter && state.change_counter == 0);
}

Result<DatabaseHeader> read_database_header(File& file) {
  uint8_t first[kDatabaseHeaderBytes];
  return DatabaseHeader::parse(ByteView(first, TRY(file.read_at(0, first))));
}

Result<std::unique_ptr<File>> open_shared_index(const CommittedState& state, bool is_locked) {
  return state.env.observer.shared_index(TRY(state.env.files.open(state.paths.shm(), OpenMode::kReadWrite)), is_locked);
}

Result<bool> OpenFiles::journal_is_hot_now() { return journal_is_hot(env_.files, paths_.journal()); }

Result<std::optional<JournalIndex>> OpenFiles::open_journal() {
  std::unique_ptr<File> journal = TRY(env_.files.open_if_there(paths_.journal(), OpenMode::kReadOnly));
  return journal ? JournalIndex::read(std::move(journal)) : std::optional<JournalIndex>();
}

Result<bool> OpenFiles::transaction_undone() {
  std::optional<JournalIndex> journal = TRY(open_journal());
  if (!journal) return true;
  if (!file) TRY(open());
  // Of what it has made no page was journaled; SQLite would have cut it off.
  if (journal->header().original_size == 0 && TRY(file->info()).size_bytes > 0) return false;
  Bytes original(journal->header().page_size), now(journal->header().page_size);
  for (const auto& [pgno, offset] : journal->places()) {
    TRY(journal->original(pgno, original));
    size_t got = TRY(file->read_at(static_cast<uint64_t>(pgno - 1) * now.size(), now));
    if (got != now.size() || now != original) return false;
  }
  return true;
}

Status OpenFiles::check_room(uint64_t size_bytes) {
  std::unique_ptr<File> file = TRY(env_.files.open(paths_.room(), OpenMode::kCreate));
  Status allocated = file->allocate(0, size_bytes);
  TRY(env_.files.remove(paths_.room()));
  return allocated;
}

Status OpenFiles::remove_file() {
  const Result<FileInfo> there = env_.files.info(paths_.database());
  if (there.ok() && S_ISDIR(there.value().mode)) return {};
  return env_.files.remove_if_there(paths_.database());
}

Status OpenFiles::sync_removal() {
  std::string directory = directory_of(paths_.database());
  Status synced = env_.files.sync_directory(directory);
  // An application may have removed the directory, too.
  while (!synced.ok() && synced.error().code() == ErrorCode::kNotFound && directory != paths_.root()) {
    directory = directory_of(directory);
    synced = env_.files.sync_directory(directory);
  }
  return synced;
}

Status OpenFiles::remove_companions(std::optional<int64_t> until_ns) {
  for (const char* suffix : {"-wal", "-shm", "-journal"}) {
    const std::string path = paths_.database() + suffix;
    if (until_ns) {
      const Result<FileInfo> info = env_.files.info(path);
      // An application may be putting the next database's files in place, so a name that is free now is left alone.
      if (!info.ok() && info.error().code() == ErrorCode::kNotFound) continue;
      if (!info.ok()) return info.error();
      if (info.value().ctime_ns > *until_ns && !tail.has_followed(info.value())) continue;
    }
    Status removed = env_.files.remove(path);
    if (removed.ok()) env_.observer.file_removed(paths_.name() + suffix);
    if (!removed.ok() && removed.error().code() != ErrorCode::kNotFound) return removed;
  }
  return {};
}

DatabaseDirectories OpenFiles::directories() {
  return {env_.files, paths_.root(), [this](const std::string& name) { env_.observer.file_created(name); },
          env_.sharing.is_foreign_directory};
}

}  // namespace litefs
