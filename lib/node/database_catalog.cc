#include "node/database_catalog.h"

#include "base/error_cause.h"
#include "db/kept/deleted_states.h"
#include "db/lifecycle/adoption.h"
#include "db/lifecycle/file_sharing.h"
#include "db/lifecycle/lifecycle.h"
#include "env/data_layout.h"
#include "node/cluster/start_role.h"
#include "node/core/database_relay.h"
#include "node/core/front_end.h"
#include "node/database_starter.h"
#include "node/failover/role_machine.h"
#include "node/housekeeper.h"
#include "sqlite/whole_database.h"

namespace litefs {

Error as_broken_database(const Error& error) {
  return {error.code(), error.message() + "; an import has to delete it first", ErrorCause::kBrokenDatabase};
}

Result<std::shared_ptr<Database>> DatabaseCatalog::create_database(const std::string& name) {
  if (phase_.is_stopping) return Error(ErrorCode::kBusy, "the node is stopping");
  if (!takes_writes()) return read_only();
  if (!reserve_creation(name)) return Error(ErrorCode::kBusy, "a replica has its turn to write '" + name + "'");
  parts_.store.open_databases().make_room();
  std::shared_ptr<Database> database = TRY(parts_.store.find_or_create(name));
  if (!database->is_replica()) TRY(starter_.start(*database));
  if (!database->captures()) return Error(ErrorCode::kBusy, "'" + name + "' cannot be written here now");
  return database;
}

bool DatabaseCatalog::reserve_creation(const std::string& name) {
  return !parts_.options.replica_writes.forwards || parts_.databases.reserve_creation(name);
}

void DatabaseCatalog::wake_database(const std::shared_ptr<Database>& database,
                                    std::function<void(const Status&)> done) {
  const std::string& name = database->name();
  {
    MutexLock lock(mutex_);
    std::vector<std::function<void(const Status&)>>& waiting = waking_[name];
    waiting.push_back(std::move(done));
    if (waiting.size() > 1) return;
  }
  parts_.threads.workers.post([this, database] {
    const Status woken = database->lifecycle().wake();
    if (woken.ok()) database->lend_write_lock();
    if (!woken.ok() && !parts_.databases.is_primary() && !database->is_resting()) {
      // Its files were changed. The primary knows nothing of that, and may have nothing to send for long.
      parts_.threads.loop.post(
          [this, name = database->name(), error = woken.error()] { compare_with_primary(name, error); });
    }
    std::vector<std::function<void(const Status&)>> waiting;
    {
      MutexLock lock(mutex_);
      waiting = std::move(waking_.extract(database->name()).mapped());
    }
    for (const std::function<void(const Status&)>& done : waiting) done(woken);
  });
}

Status DatabaseCatalog::follow_file(const std::string& name, bool is_patient) {
  parts_.databases.promote_now(name);
  std::shared_ptr<Database> database = parts_.store.find(name);
  if (!database) {
    if (!parts_.databases.is_primary()) return Error(ErrorCode::kReadOnly, "it was made on a replica");
    parts_.store.open_databases().make_room();
    database = TRY(parts_.store.find_or_create(name));
  }
  // A replica's databases are started as their records come.
  if (database->state() == DatabaseState::kOpening && parts_.databases.is_primary() && !database->is_replica()) {
    TRY(starter_.start_fenced(*database));
  }
  const bool has_moved = TRY(database->sharing().follow_file(is_patient));
  if (has_moved && database->is_replica()) {
    parts_.threads.loop.post(
        [this, name] { compare_with_primary(name, Error(ErrorCode::kBusy, "another program has changed its file")); });
  }
  return {};
}

Status DatabaseCatalog::delete_database(Database& database) {
  const bool stopped = database.info().state == DatabaseState::kStopped;
  // Connections go on writing a file that they have open.
  const Keep keep = database.lifecycle().is_file_open() ? Keep::kCopy : Keep::kMove;
  return parts_.reserve.lend(
      [&] { return stopped ? database.removal().drop_stopped(keep) : database.removal().drop(keep); });
}

Status DatabaseCatalog::empty_database(Database& database) {
  return parts_.reserve.lend([&] { return database.adoption().empty_file(); });
}

Status DatabaseCatalog::delete_closed(Database& database) {
  return parts_.reserve.lend([&] { return database.removal().remove_closed(); });
}

Status DatabaseCatalog::free_name(Database& database) {
  if (parts_.databases.is_primary()) TRY(housekeeper_.take_removal(database, std::nullopt));
  return {};
}

bool DatabaseCatalog::wait_readable(std::chrono::milliseconds deadline) {
  auto until = parts_.env.runtime.now() + deadline;
  for (;;) {
    const uint64_t seen = relay_.changes();
    bool all = true;
    for (const std::shared_ptr<Database>& database : parts_.store.all()) {
      DatabaseState state = database->info().state;
      bool readable = parts_.databases.is_primary() || !database->exists() || database->attached();
      if (state != DatabaseState::kStopped && (!readable || state == DatabaseState::kFenced)) all = false;
    }
    if (all) return true;
    if (!relay_.wait_change(seen, parts_.env.runtime, until)) return false;
  }
}

Error DatabaseCatalog::read_only() {
  if (parts_.databases.is_primary())
    return Error(ErrorCode::kReadOnly, "this primary waits for replicas, or for its lease");
  if (parts_.node.is_superseded()) return Error(ErrorCode::kReadOnly, kSupersededText);
  const std::string hostname = roles_.primary_hostname(), url = roles_.primary_url();
  const std::string primary = url.empty() ? "not known" : hostname.empty() ? url : hostname + " (" + url + ")";
  return Error(ErrorCode::kReadOnly, "this node is a replica; the primary is " + primary);
}

Error DatabaseCatalog::not_the_primary(const std::string& what) {
  if (roles_.primary_url().empty() || parts_.node.is_superseded()) return read_only();
  const std::string hostname = roles_.primary_hostname();
  return Error(ErrorCode::kReadOnly, "this node is a replica; " + what + " on the primary, " +
                                         (hostname.empty() ? "" : hostname + " ") + "(" + roles_.primary_url() + ")");
}

Result<std::string> DatabaseCatalog::captured_position(const std::string& name) {
  TRY(check_database_name(name));
  if (parts_.options.program.serve.is_on) TRY(follow_file(name, false));
  const std::shared_ptr<Database> database = parts_.store.find(name);
  if (!database) return Error(ErrorCode::kNotFound, "there is no database '" + name + "'");
  TRY(database->update_position());
  return position_text(database->position());
}

// Whether waiting does not help. `litefs serve` keeps trying a file that has no header or is cut short.
bool DatabaseCatalog::is_broken(Database& database) const {
  if (database.state() == DatabaseState::kStopped) return true;
  if (database.state() != DatabaseState::kFenced || !parts_.options.program.serve.is_on) return false;
  const auto check_file = [&]() -> Status {
    const std::unique_ptr<File> file = TRY(parts_.env.files.open(database.paths().database(), OpenMode::kReadOnly));
    uint8_t first[kDatabaseHeaderBytes];
    const size_t first_bytes = TRY(file->read_at(0, first));
    const DatabaseHeader header = TRY(DatabaseHeader::parse(ByteView(first, first_bytes)));
    return check_whole(header, TRY(file->info()).size_bytes);
  };
  const Status checked = check_file();
  return !checked.ok() &&
         (checked.error().code() == ErrorCode::kInvalid || checked.error().code() == ErrorCode::kCorrupt);
}

Status DatabaseCatalog::may_import(const std::string& name) {
  TRY(check_database_name(name));
  if (!parts_.databases.is_primary()) return not_the_primary("import");
  parts_.databases.promote_now(name);
  if (!parts_.options.program.serve.choice.takes(name))
    return Error(ErrorCode::kInvalid, "'" + name + "' is left out by serve.databases or serve.exclude");
  if (parts_.store.is_foreign(name)) {
    return Error(ErrorCode::kExists,
                 database_path(parts_.options.data_dir, name) + " is no SQLite database and in the way");
  }
  const std::shared_ptr<Database> database = parts_.store.find(name);
  if (!database) return {};
  const DatabaseInfo info = database->info();
  // One that does not exist yet, or was deleted, is opened by its creation.
  if (info.state == DatabaseState::kReady || (info.state == DatabaseState::kOpening && info.size_pages == 0)) return {};
  const Error busy(ErrorCode::kBusy, "'" + name + "' is " + database_state_name(info.state) +
                                         (info.detail.empty() ? "" : ": " + info.detail));
  return is_broken(*database) ? as_broken_database(busy) : busy;
}

Status DatabaseCatalog::check_keepable(const std::string& name) {
  TRY(check_database_name(name));
  DeletedStates& deleted = parts_.store.deleted_states();
  if (!deleted.is_on() || !parts_.databases.is_primary()) return {};
  const DatabasePaths paths(parts_.options.data_dir, name);
  const Result<FileInfo> file = parts_.env.files.info(paths.database());
  if (!file.ok() || file.value().size_bytes == 0) return {};
  const Result<FileInfo> wal = parts_.env.files.info(paths.wal());
  const uint64_t wal_bytes = wal.ok() ? wal.value().size_bytes : 0;
  const Status kept = deleted.check_room(file.value().size_bytes + wal_bytes, wal_bytes);
  if (kept.ok()) return {};
  return Error(ErrorCode::kNoSpace,
               "'" + name + "' is not deleted, as its last state cannot be kept: " + kept.error().message() +
                   "; 'litefs delete -force' deletes it for good",
               ErrorCause::kNotKept);
}

Result<std::string> DatabaseCatalog::delete_named(const std::string& name) {
  TRY(check_database_name(name));
  if (!parts_.databases.is_primary()) return not_the_primary("delete '" + name + "'");
  FrontEnd* front_end = relay_.front_end();
  if (!front_end) return Error(ErrorCode::kBusy, "the node is starting");
  const Options& options = parts_.options;
  if (options.fuse_dir.empty()) {
    TRY(front_end->delete_database(name));
    return std::string();
  }
  const std::shared_ptr<Database> database = parts_.store.find(name);
  if (TRY(parts_.env.files.exists(database_path(options.data_dir, name)))) return options.fuse_dir + "/" + name;
  // The kernel would refuse to unlink a file that is not there.
  if (!database || database->state() != DatabaseState::kStopped) {
    return Error(ErrorCode::kNotFound, "there is no database '" + name + "'");
  }
  TRY(delete_closed(*database));
  return std::string();
}

void DatabaseCatalog::compare_with_primary(const std::string& name, const Error& why) {
  if (roles_.replica()) roles_.replica()->files_changed(name, why);
}

}  // namespace litefs
