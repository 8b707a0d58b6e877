#include "operations/kept/kept_export.h"

#include <sys/stat.h>

#include "base/text.h"
#include "db/kept/deleted_states.h"
#include "db/kept/replaced_state.h"
#include "operations/client/temporary_directory.h"
#include "operations/transfer/http_transfer.h"
#include "sql/sqlite_connection.h"

namespace litefs {
namespace {

// The database comes last, so that it never appears without its commits.
constexpr const char* kExportedSuffixes[] = {"-wal", "-journal", ""};

// A database's files in a private directory beside their target. They go unless they are published.
class PartialExport {
 public:
  PartialExport(FileSystem& files, std::string target) : files_(files), target_(std::move(target)) {}

  Status begin() {
    path_ = TRY(directory_.make_at(directory_of(target_) + "/.litefs-export")) + "/copy";
    return {};
  }

  const std::string& path() const { return path_; }

  Status check_room(uint64_t size_bytes) {
    TRY(check_room_for_copy(*TRY(files_.open(path_, OpenMode::kCreateNew)), size_bytes));
    return files_.remove(path_);
  }

  Status take_database(const std::string& source, bool needs_one_file) {
    TRY(copy_files(source));
    if (!TRY(files_.exists(path_ + "-wal")) && !TRY(files_.exists(path_ + "-journal"))) return {};
    const Status merged = merge();
    if (merged.ok()) return {};
    if (needs_one_file) return merged.error().with_context("SQLite cannot read the copy");
    clear();
    return copy_files(source);
  }

  Status publish() {
    for (const char* suffix : kExportedSuffixes) {
      const std::unique_ptr<File> file = TRY(files_.open_if_there(path_ + suffix, OpenMode::kReadOnly));
      if (!file) continue;
      fchmod(file->fd(), 0600);  // a file system that knows no permissions refuses
      TRY(files_.rename(path_ + suffix, target_ + suffix));
    }
    return files_.sync_directory(directory_of(target_));
  }

 private:
  Status copy_files(const std::string& source) {
    for (const char* suffix : {"-wal", "-journal"}) {
      const std::unique_ptr<File> file = TRY(files_.open_if_there(source + suffix, OpenMode::kReadOnly));
      if (file && TRY(file->info()).size_bytes != 0) TRY(write_synced_copy(files_, *file, path_ + suffix));
    }
    return write_synced_copy(files_, *TRY(files_.open(source, OpenMode::kReadOnly)), path_);
  }

  // SQLite rolls a hot journal back at the first read, and moves the WAL's commits into the file at a checkpoint.
  Status merge() {
    std::unique_ptr<SqliteConnection> connection =
        TRY(SqliteConnection::open(path_, SqliteConnection::Mode::kReadWrite));
    TRY(connection->exec("PRAGMA schema_version"));
    TRY(connection->exec("PRAGMA writable_schema=ON"));  // a checkpoint needs no definition that SQLite cannot parse
    TRY(connection->exec("PRAGMA wal_checkpoint(TRUNCATE)"));
    connection.reset();
    return files_.remove_if_there(path_ + "-journal");
  }

  void clear() {
    for (const char* suffix : {"", "-wal", "-shm", "-journal"})
      static_cast<void>(files_.remove_if_there(path_ + suffix).ok());
  }

  FileSystem& files_;
  const std::string target_;
  TemporaryDirectory directory_;
  std::string path_;
};

Status check_export_target(FileSystem& files, const std::string& target) {
  if (!TRY(files.exists(directory_of(target))))
    return Error(ErrorCode::kNotFound, "there is no directory " + directory_of(target));
  for (const char* suffix : {"", "-wal", "-journal"}) {
    if (TRY(files.exists(target + suffix)))
      return Error(ErrorCode::kExists, target + suffix + " exists, and an export replaces nothing");
  }
  return {};
}

// A salvaged directory may have the database's file beside its change log.
Result<std::string> database_file_of(FileSystem& files, const KeptCopy& copy) {
  if (!copy.is_directory()) return copy.path;
  const std::string path = copy.path + "/" + copy.name.substr(copy.name.rfind('/') + 1);
  if (copy.kind == KeptCopy::Kind::kSalvaged && TRY(files.exists(path))) return path;
  return Error(ErrorCode::kInvalid, copy.id + " is a directory, and has no database: run 'litefs kept export " +
                                        copy.id + " DIR' on its node's machine");
}

}  // namespace

Result<Pgno> export_kept_copy(FileSystem& files, const KeptCopy& copy, const KeptExport& request,
                              OperationContext& context) {
  Pgno missing = 0;
  TRY(check_export_target(files, request.target));
  if (copy.is_directory() && !request.needs_one_file && !context.node.is_remote()) {
    TRY(context.export_files(copy.path, request.target));
    return missing;
  }
  if (copy.is_unreadable && !copy.path.ends_with(".db")) return Error(ErrorCode::kCorrupt, copy.why);
  PartialExport partial(files, request.target);
  TRY(partial.begin());
  if (context.node.is_remote()) {
    const std::unique_ptr<File> file = TRY(files.open(partial.path(), OpenMode::kCreateNew));
    TRY(download_file("/kept/export?id=" + percent_encode(copy.id), copy.name, *file, context));
  } else if (copy.kind == KeptCopy::Kind::kLost && !copy.is_unreadable) {
    TRY(partial.check_room(copy.size_bytes));
    missing = TRY(export_lost_state(files, copy.data_dir, copy.name, copy.state_id, partial.path(), request.lost));
  } else {
    const std::unique_ptr<File> hold = TRY(hold_deleted_states(files, copy.data_dir));
    TRY(partial.take_database(TRY(database_file_of(files, copy)), request.needs_one_file));
  }
  TRY(context.check_interrupted());
  TRY(check_export_target(files, request.target));
  TRY(partial.publish());
  return missing;
}

std::string exported_copy_text(const std::string& name, const std::string& target, Pgno missing_pages) {
  const std::string zeros =
      ", but for " + std::to_string(missing_pages) + " pages of zeros: read it with sqlite3's .recover";
  return target + " holds '" + name + "' as it was" + (missing_pages == 0 ? "" : zeros);
}

}  // namespace litefs
