#include "files/past_archive.h"

#include <sqlite3.h>

#include <algorithm>

#include "base/file_choice.h"
#include "operations/backup/backup_session.h"

namespace litefs {
namespace {

// A round that takes longer stores a very large file.
constexpr int64_t kRoundMaxMs = 600'000;

}  // namespace

// A VFS with one immutable file. Anything else, such as a sorter's file, is the default one's.
struct PastArchive::Vfs {
  struct OpenFile {
    sqlite3_file base;
    Vfs* vfs;
  };

  sqlite3_vfs table{};
  std::string name;
  std::shared_ptr<PastDatabase> state;
  std::optional<Error> failure;

  static Vfs& of(sqlite3_file* file) { return *reinterpret_cast<OpenFile*>(file)->vfs; }

  static int read(sqlite3_file* file, void* out, int size, sqlite3_int64 offset) {
    const MutableByteView bytes(static_cast<uint8_t*>(out), static_cast<size_t>(size));
    const Result<size_t> count = of(file).state->read(static_cast<uint64_t>(offset), bytes);
    if (!count.ok()) of(file).failure = count.error();
    if (!count.ok()) return SQLITE_IOERR_READ;
    std::ranges::fill(bytes.subspan(count.value()), 0);
    return count.value() == bytes.size() ? SQLITE_OK : SQLITE_IOERR_SHORT_READ;
  }

  static sqlite3_io_methods methods() {
    sqlite3_io_methods made{};
    made.iVersion = 1;
    made.xClose = [](sqlite3_file*) { return SQLITE_OK; };
    made.xRead = read;
    made.xFileSize = [](sqlite3_file* file, sqlite3_int64* size) {
      *size = static_cast<sqlite3_int64>(of(file).state->info().size_bytes());
      return SQLITE_OK;
    };
    made.xLock = made.xUnlock = [](sqlite3_file*, int) { return SQLITE_OK; };
    made.xFileControl = [](sqlite3_file*, int, void*) { return SQLITE_NOTFOUND; };
    made.xDeviceCharacteristics = [](sqlite3_file*) { return SQLITE_IOCAP_IMMUTABLE; };
    return made;
  }

  static int open(sqlite3_vfs* table, const char* path, sqlite3_file* file, int flags, int* out_flags) {
    static const sqlite3_io_methods kMethods = methods();
    sqlite3_vfs* const usual = sqlite3_vfs_find("unix");
    if ((flags & SQLITE_OPEN_MAIN_DB) == 0) return usual->xOpen(usual, path, file, flags, out_flags);
    *reinterpret_cast<OpenFile*>(file) = {{&kMethods}, static_cast<Vfs*>(table->pAppData)};
    if (out_flags) *out_flags = SQLITE_OPEN_READONLY;
    return SQLITE_OK;
  }
};

PastArchive::PastArchive() : vfs_(std::make_unique<Vfs>()) {}

PastArchive::~PastArchive() {
  archive_.reset();
  sqlite3_vfs_unregister(&vfs_->table);
}

Result<std::unique_ptr<PastArchive>> PastArchive::open(std::shared_ptr<PastDatabase> state) {
  std::unique_ptr<PastArchive> past(new PastArchive);
  Vfs& vfs = *past->vfs_;
  vfs.state = std::move(state);
  vfs.name = "litefs-past-" + hex16(reinterpret_cast<uintptr_t>(&vfs));
  vfs.table = *sqlite3_vfs_find("unix");
  vfs.table.zName = vfs.name.c_str();
  vfs.table.pAppData = &vfs;
  vfs.table.xOpen = Vfs::open;
  sqlite3_vfs_register(&vfs.table, 0);
  Result<std::unique_ptr<Archive>> opened =
      Archive::open_for_reading(std::string("/") + kArchiveName, vfs.name.c_str());
  if (!opened.ok()) return past->explained(opened.error());
  past->archive_ = std::move(opened).value();
  return past;
}

Error PastArchive::explained(const Error& error) const { return vfs_->failure.value_or(error); }

namespace {

// Nothing: the state does not have that round. 0 stands for its last one.
Result<std::optional<ArchiveRound>> round_in(const std::shared_ptr<PastDatabase>& state, int64_t number) {
  const std::unique_ptr<PastArchive> past = TRY(PastArchive::open(state));
  const auto read = [&]() -> Result<std::optional<ArchiveRound>> {
    return number == 0 ? std::optional(TRY(past->archive().head())) : past->archive().round(number);
  };
  Result<std::optional<ArchiveRound>> found = read();
  return found.ok() ? found : past->explained(found.error());
}

}  // namespace

Result<std::shared_ptr<PastDatabase>> open_past_state(BackupReader& reader, const std::string& name,
                                                      const RestorePoint& point, const RestoreProgress& progress) {
  Result<std::shared_ptr<PastDatabase>> then = reader.open(name, point, progress);
  if (name != kArchiveName || !point.time_ms || (!then.ok() && then.error().code() != ErrorCode::kNotFound))
    return then;
  const int64_t next = then.ok() ? TRY(round_in(then.value(), 0)).value_or(ArchiveRound()).number + 1 : 1;
  Result<std::shared_ptr<PastDatabase>> later = reader.open(name, {.time_ms = *point.time_ms + kRoundMaxMs}, progress);
  if (!later.ok()) return ends_all_restores(later.error()) ? later : then;
  const std::optional<ArchiveRound> round = TRY(round_in(later.value(), next));
  if (!round || round->began_ms > *point.time_ms) return then;
  // The first transaction that has it.
  for (uint64_t before = then.ok() ? then.value()->info().position.txid.value : 0;;) {
    const uint64_t middle = before + (later.value()->info().position.txid.value - before) / 2;
    if (later.value()->info().position.txid.value <= before + 1) return later;
    Result<std::shared_ptr<PastDatabase>> state = reader.open(name, {.txid = TxId{middle}}, progress);
    if (!state.ok() && ends_all_restores(state.error())) return state;
    state.ok() && TRY(round_in(state.value(), next)) ? void(later = std::move(state)) : void(before = middle);
  }
}

Status leave_wal_mode(const std::string& path) {
  const auto connection = TRY(SqliteConnection::open(path, SqliteConnection::Mode::kReadWrite));
  TRY(connection->load_schema());
  return connection->exec("PRAGMA synchronous = OFF; PRAGMA journal_mode = DELETE");
}

}  // namespace litefs
