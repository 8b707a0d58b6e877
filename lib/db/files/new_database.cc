#include "db/files/new_database.h"

#include <sys/stat.h>

#include <algorithm>
#include <array>
#include <memory>

#include "db/files/companion_owners.h"
#include "db/state/paths.h"
#include "env/file_access.h"
#include "sqlite/file_name.h"
#include "sqlite/header.h"
#include "sqlite/locks.h"

namespace litefs {
namespace {

bool lacks_rights(FileSystem& files, const std::string& path, const FileInfo& file) {
  const auto is_in_the_way = [&](const char* suffix) {
    return is_false_companion(files, path + suffix) || is_write_access_denied(path + suffix);
  };
  return (file.mode & (S_IWUSR | S_IWGRP | S_IWOTH)) == 0 || is_write_access_denied(path) ||
         is_write_access_denied(directory_of(path)) || std::ranges::any_of(std::array{"-wal", "-shm"}, is_in_the_way);
}

// 0 if there is no such file.
Result<uint64_t> size_of(FileSystem& files, const std::string& path) {
  const Result<FileInfo> info = files.info(path);
  if (info.ok()) return info.value().size_bytes;
  return info.error().code() == ErrorCode::kNotFound ? Result<uint64_t>(0) : info.error();
}

Result<bool> is_damaged(FileSystem& files, const std::string& path) {
  uint8_t bytes[kDatabaseHeaderBytes] = {};
  const std::unique_ptr<File> file = TRY(files.open(path, OpenMode::kReadOnly));
  const ByteView first(bytes, TRY(file->read_at(0, bytes)));
  if (!has_sqlite_header(first)) return false;
  const Result<DatabaseHeader> header = DatabaseHeader::parse(first);
  if (!header.ok()) return true;
  // A commit and a checkpoint write the header before the pages that it counts.
  if (TRY(size_of(files, path + "-journal")) != 0) return false;
  const uint64_t wal_bytes = TRY(size_of(files, path + "-wal"));
  const uint64_t present_bytes = wal_bytes + TRY(file->info()).size_bytes;
  return uint64_t{header.value().effective_size(0)} * header.value().page_size > present_bytes;
}

// The offsets are those of SQLite's file format, sections 1.3 and 1.6.
Result<bool> has_copys_form(FileSystem& files, const std::string& path) {
  constexpr size_t kSchemaCookieAt = 40, kCellCountAt = 3;
  constexpr uint8_t kIndexLeaf = 0x0a, kTableLeaf = 0x0d;
  constexpr Pgno kEmptyTablePagesMax = 64;  // each UNIQUE constraint has a page
  uint8_t bytes[kDatabaseHeaderBytes] = {};
  const std::unique_ptr<File> file = TRY(files.open(path, OpenMode::kReadOnly));
  const DatabaseHeader header = TRY(DatabaseHeader::parse(ByteView(bytes, TRY(file->read_at(0, bytes)))));
  if (header.change_counter != 1) return false;
  // The backup API sets the cookie to 1, and keeps the source's WAL mode. VACUUM INTO adds 1 to the source's cookie.
  const Pgno size_pages = header.effective_size(TRY(file->info()).size_bytes);
  if (load_be32(bytes + kSchemaCookieAt) > (header.is_wal() ? 0U : 1U) || size_pages > kEmptyTablePagesMax) return true;
  for (Pgno pgno = 2; pgno <= size_pages; ++pgno) {
    uint8_t page[kCellCountAt + 2] = {};
    TRY(file->read_at(uint64_t{pgno - 1} * header.page_size, page));
    if ((page[0] != kIndexLeaf && page[0] != kTableLeaf) || page[kCellCountAt] != 0 || page[kCellCountAt + 1] != 0)
      return true;
  }
  return false;
}

}  // namespace

bool is_written_once(FileSystem& files, const std::string& path) {
  const Result<bool> is_copy = has_copys_form(files, path);
  return is_copy.ok() && is_copy.value();
}

Obstacle obstacle_to_adoption(FileSystem& files, const std::string& path, const std::string& name) {
  if (!check_database_name(name).ok()) return Obstacle::kName;
  const Result<FileInfo> file = files.info(path);
  if (!file.ok() || !S_ISREG(file.value().mode)) return Obstacle::kNone;
  if (lacks_rights(files, path, file.value())) return Obstacle::kRights;
  const Result<bool> damaged = is_damaged(files, path);
  return damaged.ok() && damaged.value() ? Obstacle::kContent : Obstacle::kNone;
}

bool shows_use_by_sqlite(FileSystem& files, const std::string& companion, bool is_first_start) {
  if (!may_be_sqlites_companion(files, companion)) return false;
  const FileName name = FileName::parse(companion);
  if (is_first_start || name.kind != FileKind::kWal) return true;
  // A connection in WAL mode has the SHARED lock from before it opens the WAL until it closes.
  const Result<std::unique_ptr<File>> main = files.open(name.database, OpenMode::kReadOnly);
  const Result<bool> is_open = main.ok() ? main.value()->is_locked(kSharedFirst, kSharedSize) : main.error();
  return !is_open.ok() || is_open.value();
}

bool may_be_file_of(const std::string& database, const std::string& path) {
  const std::string file = "/" + path;
  return std::ranges::any_of(std::array{"", "-wal", "-journal"}, [&](const char* suffix) {
    const std::string name = "/" + database + suffix;
    return file.ends_with(name) || name.ends_with(file);
  });
}

}  // namespace litefs
