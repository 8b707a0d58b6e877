#include "import/database_import.h"

#include <sys/stat.h>

#include <algorithm>

#include "base/error_cause.h"
#include "env/beneath.h"
#include "env/data_layout.h"
#include "env/process.h"
#include "node/database_catalog.h"
#include "sql/sqlite_api.h"
#include "sqlite/page_checksums.h"

namespace litefs {
namespace {

constexpr std::chrono::milliseconds kLockRetry{50};
constexpr int kStepBytes = 1 << 20;

bool has_room_for_checksums(SqliteConnection& connection) {
  int reserved_bytes = -1;  // asks, and changes nothing
  sqlite3_file_control(connection.handle(), "main", SQLITE_FCNTL_RESERVE_BYTES, &reserved_bytes);
  return reserved_bytes == kPageChecksumBytes;
}

// It reads through SQLite's own descriptor, as closing another one would end this process's locks on the file.
Status check_source_has_no_checksums(SourceDatabase& source) {
  sqlite3_file* file = nullptr;
  sqlite3_file_control(source.connection().handle(), "main", SQLITE_FCNTL_FILE_POINTER, &file);
  Bytes page(source.page_size());
  if (!file || file->pMethods->xRead(file, page.data(), static_cast<int>(page.size()), 0) != SQLITE_OK)
    return Error(ErrorCode::kIo, "cannot read the first page of " + source.shown_name());
  const Status checked = check_no_page_checksums(page);
  return checked.ok() ? checked : bad_import(ErrorCode::kInvalid, checked.error().message());
}

Status keep_present(ReplacedState& present, const ImportOptions& options) {
  return options.stay ? present.keep(*options.stay, *system_clock(), *system_random()) : Status();
}

class DatabaseImport {
 public:
  DatabaseImport(ImportDestination& destination, SourceDatabase& source, const ImportOptions& options,
                 ReplacedState& present)
      : destination_(destination), source_(source), options_(options), present_(present), path_(destination.path()) {}

  // `succeed` is given if the database takes the place of a deleted one. It is called before any content is written.
  Result<std::string> run(const std::function<void()>& succeed) {
    TRY(check_source_has_no_checksums(source_));
    if (const Status opened = open_destination(); !opened.ok()) {
      const ErrorCode code = opened.error().code();
      const bool is_unreadable = code == ErrorCode::kInvalid || code == ErrorCode::kCorrupt;
      return is_unreadable && !is_refused_ ? as_broken_database(opened.error()) : opened.error();
    }
    if (succeed) {
      succeed();
      wal_after_ = true;
    }
    TRY(copy());
    set_mode();
    connection_.reset();
    Result<std::string> position = destination_.position();
    if (position.ok()) return position;
    return Error(position.error().code(),
                 "'" + options_.name + "' has the new content on this node, but its position cannot be had: " +
                     position.error().message(),
                 ErrorCause::kImported);
  }

 private:
  // Asked again and again, as long as SQLite says that somebody is in the way.
  template <class Try>
  Status until_free(Try attempt) {
    const auto until = std::chrono::steady_clock::now() + options_.wait;
    for (;;) {
      Status tried = attempt();
      if (tried.ok() || tried.error().code() != ErrorCode::kBusy) return tried;
      if (std::chrono::steady_clock::now() >= until) return in_the_way();
      TRY(options_.pause(kLockRetry));
      const Status asked = options_.ask_node();  // a node that has become a replica keeps the lock itself
      is_refused_ = !asked.ok();
      TRY(asked);
    }
  }

  Error in_the_way() const {
    std::string who =
        process_list_text(processes_with_open({path_, path_ + "-wal", path_ + "-shm", path_ + "-journal"}));
    std::string text = "'" + options_.name + "' is in use";
    if (!who.empty()) text += " by " + who;
    if (needs_alone_) {
      text += "; it has pages of " + std::to_string(page_size_before_) + " bytes and " + source_.shown_name() + " of " +
              std::to_string(source_.page_size()) + ", so nobody else may have it open";
    }
    return Error(ErrorCode::kBusy, text + ". Nothing was changed");
  }

  Status open_destination() {
    connection_ = TRY(destination_.connect());
    // With this SQLite overlooks a damaged schema, which the import overwrites anyway.
    TRY(connection_->exec("PRAGMA writable_schema=ON"));
    std::string mode;
    TRY(until_free([&] { return look_at_destination(&mode); }));
    wal_after_ = is_new_ ? source_.is_wal() : mode == "wal";
    // Durable before it is said to be done; and not one write a page where the cache can hold them.
    TRY(connection_->exec("PRAGMA synchronous=FULL"));
    TRY(connection_->exec("PRAGMA cache_size=-65536"));
    // The node would take such a transaction for one that turns page checksums on, and stop the database.
    if (mode == "wal" && has_room_for_checksums(source_.connection()) && !has_room_for_checksums(*connection_)) {
      return Error(ErrorCode::kUnsupported, source_.shown_name() + " reserves 8 bytes in each page, and '" +
                                                options_.name +
                                                "' does not: run 'litefs delete' first. Nothing was changed");
    }
    if (mode != "wal" || page_size_before_ == source_.page_size()) return {};
    if (!destination_.can_leave_wal()) {
      return Error(
          ErrorCode::kUnsupported,
          "'" + options_.name + "' has pages of " + std::to_string(page_size_before_) + " bytes and " +
              source_.shown_name() + " of " + std::to_string(source_.page_size()) +
              ", and a plain file cannot change its page size: run 'litefs delete' first. Nothing was changed");
    }
    // A WAL holds pages of one size. Leaving WAL needs the database alone, which is what a new size
    // needs anyway.
    needs_alone_ = true;
    TRY(until_free([&] { return connection_->exec("PRAGMA journal_mode=DELETE"); }));
    needs_alone_ = false;
    left_wal_ = true;
    return {};
  }

  Status look_at_destination(std::string* mode) {
    // It reads a file that may be locked, so it may be asked again.
    Result<std::string> pages = connection_->value("PRAGMA page_count");
    if (!pages.ok()) return pages.error();
    is_new_ = pages.value() == "0";
    *mode = TRY(connection_->value("PRAGMA journal_mode"));
    page_size_before_ = static_cast<uint32_t>(std::stoul(TRY(connection_->value("PRAGMA page_size"))));
    return {};
  }

  Status copy() {
    sqlite3_backup* raw = sqlite3_backup_init(connection_->handle(), "main", source_.connection().handle(), "main");
    if (!raw) return connection_->error(sqlite3_errcode(connection_->handle()));
    Status copied = lock_and_keep(raw);
    const int pages = std::max(1, kStepBytes / static_cast<int>(source_.page_size()));
    bool more = true;
    while (copied.ok() && more) {
      copied = until_free([&]() -> Status {
        int code = sqlite3_backup_step(raw, pages);
        more = code == SQLITE_OK;
        return more || code == SQLITE_DONE ? Status() : Status(backup_error(code));
      });
      if (copied.ok() && more) copied = options_.pause(std::chrono::milliseconds(0));
      uint64_t left = static_cast<uint64_t>(sqlite3_backup_remaining(raw)) * source_.page_size();
      options_.progress(source_.size_bytes() - std::min(left, source_.size_bytes()));
    }
    // Of a copy that is not complete this rolls back.
    int finished = sqlite3_backup_finish(raw);
    if (copied.ok() && finished != SQLITE_OK) copied = backup_error(finished);
    return copied.ok() ? copied : Status(not_done(copied.error()));
  }

  // A step of no pages takes the destination's write lock, and keeps it until the backup ends.
  Status lock_and_keep(sqlite3_backup* backup) {
    TRY(until_free([&] {
      const int code = sqlite3_backup_step(backup, 0);
      return code == SQLITE_OK ? Status() : Status(backup_error(code));
    }));
    TRY(options_.before_change());
    return keep_present(present_, options_);
  }

  // The backup's own code: the connections' may be of another call.
  Error backup_error(int code) const {
    const int kind = code & 0xff;
    ErrorCode means = kind == SQLITE_BUSY || kind == SQLITE_LOCKED ? ErrorCode::kBusy
                      : kind == SQLITE_FULL                        ? ErrorCode::kNoSpace
                      : kind == SQLITE_CORRUPT                     ? ErrorCode::kCorrupt
                                                                   : ErrorCode::kIo;
    return Error(means, path_ + ": " + sqlite3_errstr(code) + " (" + std::to_string(code) + ")");
  }

  Error not_done(const Error& error) {
    std::string text = error.message();
    if (error.code() == ErrorCode::kCancelled || error.code() == ErrorCode::kNoSpace ||
        error.code() == ErrorCode::kDiverged) {
      text += "; '" + options_.name + "' is as it was";
      static_cast<void>(present_.discard().ok());  // a copy that stays is listed, and does no harm
    } else if (error.code() != ErrorCode::kBusy) {
      // SQLite reports an I/O error also where the node died with the commit on its way.
      text +=
          "; '" + options_.name + "' is as it was, or wholly the new one where the node ended. The node's log says why";
    }
    if (left_wal_ && !connection_->exec("PRAGMA journal_mode=WAL").ok()) {
      text += ". It has left WAL for this import and is in DELETE mode now";
    }
    return Error(error.code(), text, error.code() == ErrorCode::kBusy ? error.cause() : ErrorCause::kNone);
  }

  void set_mode() {
    Status set;
    if (wal_after_ && (is_new_ || left_wal_)) {
      set = until_free([&] { return connection_->exec("PRAGMA journal_mode=WAL"); });
    } else if (wal_after_) {
      // A WAL as large as the database need not wait for the next commit. Readers may be in the
      // way, and that is all.
      static_cast<void>(connection_->exec("PRAGMA wal_checkpoint(PASSIVE)").ok());
    }
    if (!set.ok())
      options_.warn("'" + options_.name + "' is imported, but could not be set to WAL: " + set.error().message());
  }

  ImportDestination& destination_;
  SourceDatabase& source_;
  const ImportOptions& options_;
  ReplacedState& present_;
  const std::string path_;
  std::unique_ptr<SqliteConnection> connection_;
  bool is_refused_ = false;  // by the node, and not by SQLite
  bool is_new_ = false;
  bool wal_after_ = false;
  bool left_wal_ = false;  // for the import alone
  bool needs_alone_ = false;
  uint32_t page_size_before_ = 0;
};

// `part` is a beginning of `name`.
Status check_directory(FileSystem& files, const std::string& top, const std::string& part, const std::string& name,
                       const std::string& where) {
  const Result<FileInfo> there = files.info(top + "/" + part);
  if (!there.ok() && there.error().code() == ErrorCode::kNotFound) {
    return bad_import(ErrorCode::kNotFound, "there is no directory '" + part + "' " + where +
                                                ": make it first, as by mkdir " + top + "/" + part);
  }
  if (!there.ok()) return there.error();
  if (S_ISDIR(there.value().mode)) return {};
  return bad_import(ErrorCode::kInvalid, "'" + part + "' is a database, and no directory for '" + name + "'");
}

}  // namespace

Status check_import_name(FileSystem& files, const std::string& top, const std::string& name, const std::string& where) {
  for (size_t end = name.find('/'); end != std::string::npos; end = name.find('/', end + 1)) {
    TRY(check_directory(files, top, name.substr(0, end), name, where));
  }
  const Result<FileInfo> there = files.info(top + "/" + name);
  if (there.ok() && S_ISDIR(there.value().mode))
    return bad_import(ErrorCode::kInvalid, "'" + name + "' is a directory");
  if (there.ok() && S_ISLNK(there.value().mode) && !is_trusted_user(there.value().uid)) {
    return Error(ErrorCode::kInvalid, "'" + name + "' is another user's symbolic link");
  }
  return {};
}

bool import_replaces(const Error& refusal) { return refusal.cause() == ErrorCause::kBrokenDatabase; }

Result<std::string> import_into(const ImportTarget& target, SourceDatabase& source, const ImportOptions& options) {
  const Result<FileInfo> former = target.files.info(database_path(target.data_dir, options.name));
  const auto attempt = [&](bool is_successor) -> Result<std::string> {
    const std::unique_ptr<ImportDestination> destination = TRY(target.reach());
    ReplacedState present(target.files, target.data_dir, options.name);
    const std::function<void()> succeed = [&] {
      if (!former.ok()) return;
      const Permissions had = former.value().permissions();
      const Status set = target.files.set_owner(destination->path(), had.uid, had.gid, had.mode);
      if (!set.ok()) options.warn("'" + options.name + "' lacks its former owner or mode: " + set.error().message());
    };
    std::string position =
        TRY(DatabaseImport(*destination, source, options, present).run(is_successor ? succeed : nullptr));
    const Status removed = options.stay ? present.remove_outdated(*system_clock()) : Status();
    if (!removed.ok()) options.warn("outdated copies of '" + options.name + "' remain: " + removed.error().message());
    return position;
  };
  Result<std::string> position = attempt(false);
  if (position.ok() || !import_replaces(position.error())) return position;
  // The node deletes no database that a process has open, as a ReplacedState has.
  Status removed = [&] {
    ReplacedState broken(target.files, target.data_dir, options.name);
    return keep_present(broken, options);
  }();
  if (removed.ok()) removed = target.remove();
  if (!removed.ok()) return removed.error().with_context(position.error().message());
  position = attempt(true);
  if (position.ok()) return position;
  return position.error().with_context("'" + options.name + "' could not be opened, and was deleted for this import");
}

}  // namespace litefs
