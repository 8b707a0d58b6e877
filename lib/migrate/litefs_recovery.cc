#include "migrate/litefs_recovery.h"

#include "sql/sqlite_connection.h"
#include "sqlite/wal.h"
#include "migrate/ltx.h"

namespace litefs {
namespace {

Status cut_wal(FileSystem& files, const std::string& wal, const LtxFile& newest) {
  std::unique_ptr<File> file = TRY(files.open_if_there(wal, OpenMode::kReadWrite));
  if (!file) return {};
  uint8_t header[kWalHeaderBytes];
  const size_t n = TRY(file->read_at(0, header));
  if (n < sizeof header || !newest.is_of_wal(header)) return files.remove(wal);
  const uint64_t size_bytes = TRY(file->info()).size_bytes;
  return size_bytes > newest.wal_end_bytes() ? file->truncate(newest.wal_end_bytes()) : Status();
}

// SQLite rolls back and checkpoints, the latter when its only connection closes.
Status recover_with_sqlite(FileSystem& files, const std::string& copy) {
  Result<FileInfo> there = files.info(copy);
  if (there.ok() && there.value().size_bytes > 0) {
    std::unique_ptr<SqliteConnection> connection =
        TRY(SqliteConnection::open(copy, SqliteConnection::Mode::kReadWrite));
    TRY(connection->value("PRAGMA schema_version"));
  }
  if (TRY(files.exists(copy + "-wal"))) return Error(ErrorCode::kIo, copy + "-wal cannot be brought into the database");
  return files.remove_if_there(copy + "-journal");
}

Status check(File& database, const LtxFile& newest, const LitefsFiles& from) {
  LtxChecksum checksum(newest.page_size());
  Bytes page(newest.page_size());
  for (Pgno pgno = 1; pgno <= newest.size_pages(); ++pgno) {
    TRY(database.read_exactly(static_cast<uint64_t>(pgno - 1) * page.size(), page));
    checksum.add(pgno, page);
  }
  if (newest.size_pages() == 0 || checksum.value() == newest.checksum_after()) return {};
  return Error(ErrorCode::kCorrupt, from.database() + " is damaged: it is not what transaction " +
                                        hex16(newest.txid().value) + ", its last, has left");
}

}  // namespace

Status recover_litefs_copy(FileSystem& files, const std::string& copy, const LitefsFiles& from) {
  std::unique_ptr<LtxFile> newest = TRY(LtxFile::open_newest(files, from.ltx()));
  if (newest) TRY(cut_wal(files, copy + "-wal", *newest));
  TRY(recover_with_sqlite(files, copy));
  std::unique_ptr<File> database = TRY(files.open(copy, OpenMode::kCreate));
  if (!newest) return {};
  TRY(newest->apply(*database));
  return check(*database, *newest, from);
}

}  // namespace litefs
