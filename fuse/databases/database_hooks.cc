#include "fuse/databases/database_hooks.h"

#include <filesystem>

namespace litefs {
namespace {

// The same refusal within this time is logged once.
constexpr auto kSameRefusal = std::chrono::seconds(1);
constexpr size_t kRefusalsMax = 64;

}  // namespace

DatabaseHooks::DatabaseHooks(Node& node, const Log& log)
    : node_(node),
      log_(log),
      copies_(
          node, log, [this](const Opening& opening, CopiesIn::Done done) { open_on_primary(opening, std::move(done)); },
          [this](const std::string& name) {
            Mount* mount = mount_;
            return mount && mount->make_ordinary(name);
          }) {}

// Logs what an application is refused, as all it sees is an errno.
Status DatabaseHooks::refused(const FileName& file, Status status) {
  if (status.ok()) return status;
  {
    // SQLite asks three times, for writing, for reading, and to say what is wrong.
    const std::string what = file.text() + ": " + status.error().message();
    const auto now = std::chrono::steady_clock::now();
    MutexLock lock(mutex_);
    std::erase_if(refusals_, [&](const auto& last) { return now - last.second >= kSameRefusal; });
    if (!refusals_.insert_or_assign(what, now).second) return status;
    if (refusals_.size() > kRefusalsMax) refusals_.erase(what);
  }
  log_.warning("request refused").kv("file", file.text()).error(status.error());
  return status;
}

// ---- opening ----

void DatabaseHooks::take_opens() {
  std::vector<std::function<void()>> opens;
  {
    MutexLock lock(mutex_);
    takes_opens_ = true;
    opens = std::move(early_opens_);
  }
  for (const std::function<void()>& open : opens) open();
}

void DatabaseHooks::before_open(const Opening& opening, std::function<void(Status)> done) {
  // An open for writing alone begins a copy, which must not happen for an application that has given up meanwhile.
  if (!opening.create && !opening.write_only) {
    MutexLock lock(mutex_);
    if (!takes_opens_) return early_opens_.push_back([this, opening, done] { before_open(opening, done); });
  }
  // Else it could commit what no replica gets.
  if (node_.is_stopping()) return done(Error(ErrorCode::kBusy, "the node stops"));
  const bool brings_file = opening.file.kind == FileKind::kDatabase && (opening.create || opening.write_only);
  const std::shared_ptr<Database> database = node_.store().find(opening.file.database);
  if (database && opening.file.kind == FileKind::kDatabase && !opening.create) database->files().stop_if_replaced();
  if (database && !brings_file ? node_.captures(*database) : node_.takes_writes()) {
    open_on_primary(opening, std::move(done));
  } else {
    open_on_replica(opening, std::move(done));
  }
}

void DatabaseHooks::open_on_primary(const Opening& opening, std::function<void(Status)> done) {
  if (opening.file.kind == FileKind::kDatabase) {
    if (copies_.before_open(opening, &done)) return;
  } else if (opening.write_only) {
    // SQLite opens everything that it writes for reading, too. A file that goes past it could be half of anything.
    Error error(ErrorCode::kReadOnly,
                "only SQLite may write it; to bring in a database with its -wal or -journal use 'litefs import'");
    return done(refused(opening.file, error));
  }
  Status allowed = may_open_on_primary(opening);
  if (allowed.ok() && opening.write && opening.file.kind != FileKind::kDatabase && copies_.has(opening.file.database)) {
    allowed = Error(ErrorCode::kBusy, "'" + opening.file.database + "' is just being copied in");
  }
  std::shared_ptr<Database> database = node_.store().find(opening.file.database);
  auto woken = [this, opening, done = std::move(done)](const Status& woken) {
    const Status allowed = refused(opening.file, woken);
    const bool begins_wal = opening.file.kind == FileKind::kWal && opening.write;
    if (!allowed.ok() || !begins_wal) return done(allowed);
    open_wal_on_primary(opening, done);
  };
  if (!allowed.ok()) return woken(allowed);
  // What was changed past the mount is compared then, which may take minutes. (A creation cannot wait: the directory is
  // locked. It finds a database that is open, or empty.)
  if (database->is_awake() || opening.create) return woken(database->wake());
  node_.wake_database(std::move(database), std::move(woken));
}

Status DatabaseHooks::may_open_on_primary(const Opening& opening) {
  const std::string& name = opening.file.database;
  std::shared_ptr<Database> database = node_.store().find(name);
  if (opening.file.kind == FileKind::kDatabase && opening.create) {
    const bool is_new = !database || database->info().state == DatabaseState::kOpening;
    if (is_new || database->is_replica()) TRY(node_.create_database(name));
    database = node_.store().find(name);
  }
  if (!database) {
    const std::string companion =
        opening.file.kind == FileKind::kDatabase ? "" : ", beside which SQLite keeps such a file";
    return Error(ErrorCode::kNotFound, "there is no database '" + name + "'" + companion);
  }
  DatabaseInfo info = database->info();
  if (info.state == DatabaseState::kStopped) return Error(ErrorCode::kIo, "'" + name + "' is stopped: " + info.detail);
  if (info.state == DatabaseState::kReady) return {};
  return Error(ErrorCode::kBusy,
               "'" + name + "' is " + std::string(database_state_name(info.state)) + ": " + info.detail);
}

// Who opens -wal under locking_mode=EXCLUSIVE uses no wal-index. The one that was in use may be a killed process's: the
// kernel tells of its end only some time later, and until then it would be taken for everybody's.
void DatabaseHooks::open_wal_on_primary(const Opening& opening, std::function<void(Status)> done) {
  std::shared_ptr<Database> database = node_.store().find(opening.file.database);
  Mount* mount = mount_;
  if (!database || !mount || !database->wal_index().may_be_in_use()) return done({});
  const uint64_t opens = database->wal_index().opens();
  if (opening.create) {
    // The index of a WAL that is gone. (And the mount must not be asked: the kernel has the directory locked.)
    database->wal_index().note_unused(opens);
    return done({});
  }
  auto answered = [database, opens, done](const Result<bool>& used) {
    if (!used.ok()) return done(used.error());
    if (!used.value()) database->wal_index().note_unused(opens);
    done({});
  };
  mount->client().ask_index_in_use(opening.file.database, answered);
}

void DatabaseHooks::open_on_replica(const Opening& opening, std::function<void(Status)> done) {
  const std::string& name = opening.file.database;
  const FileKind kind = opening.file.kind;
  std::shared_ptr<Database> database = node_.store().find(name);
  if (kind == FileKind::kJournal || kind == FileKind::kSuperJournal) return done(node_.read_only());
  // Not even where the mode is writable: a plain write would go past SQLite.
  if (opening.write_only) return done(node_.read_only());
  if (kind == FileKind::kDatabase && (opening.create || (opening.write && replica_is_read_only())))
    return done(node_.read_only());
  if (!database) return done(Error(ErrorCode::kNotFound, "no database '" + name + "'"));
  DatabaseInfo info = database->info();
  if (info.state == DatabaseState::kFenced || info.state == DatabaseState::kStopped) {
    return done(Error(info.state == DatabaseState::kFenced ? ErrorCode::kBusy : ErrorCode::kIo,
                      "'" + name + "' is " + database_state_name(info.state) + ": " + info.detail));
  }
  // The node lends its write lock before the connection's first statement.
  const bool borrows =
      kind == FileKind::kWal && opening.write && !opening.create && wants_guard(opening.file, *database);
  if (borrows) database->replica().open_guarded_wal();
  if (database->readable() && database->is_awake() && !borrows) return done({});
  if (database->readable() && !opening.create) return wake_on_replica(std::move(database), {std::move(done)});
  if (opening.create) {
    // Where a database can be read its -wal and -shm are there. A creation cannot wait, either: the directory is
    // locked.
    return done(Error(ErrorCode::kNotFound, "'" + name + "' has just been removed or replaced"));
  }
  wait_readable(name, {std::move(done)});
}

// It can be read as soon as it is as on the primary; the mount answers EBUSY if that takes too long.
void DatabaseHooks::wait_readable(const std::string& name, const Opens& opens) {
  {
    MutexLock lock(mutex_);
    Opens& waiting = waiting_[name];
    waiting.insert(waiting.end(), opens.begin(), opens.end());
  }
  database_changed(name);  // as it may have, since it was asked
}

void DatabaseHooks::wake_on_replica(std::shared_ptr<Database> database, const Opens& opens) {
  node_.wake_database(database, [this, database, opens](const Status& woken) {
    // Its files were changed: the node compares them with the primary's.
    if (!woken.ok() && !database->is_resting()) return wait_readable(database->name(), opens);
    for (const std::function<void(Status)>& done : opens) done(woken);
  });
}

void DatabaseHooks::database_changed(const std::string& name) {
  std::shared_ptr<Database> database = node_.store().find(name);
  if (!database) return;
  Opens ready;
  Status answer;
  {
    MutexLock lock(mutex_);
    auto it = waiting_.find(name);
    if (it == waiting_.end()) return;
    if (!database->readable()) {
      const DatabaseState state = database->info().state;
      if (state == DatabaseState::kStopped || state == DatabaseState::kFenced) {
        answer = Error(ErrorCode::kBusy, "'" + name + "' is " + database_state_name(state));
      } else if (state == DatabaseState::kReady && !database->exists()) {
        answer = Error(ErrorCode::kNotFound, "'" + name + "' has been removed");
      } else if (state != DatabaseState::kReady || !database->captures()) {  // else the node has been elected
        return;
      }
    }
    ready = std::move(it->second);
    waiting_.erase(it);
  }
  if (answer.ok() && !database->is_awake()) return wake_on_replica(std::move(database), ready);
  for (const std::function<void(Status)>& done : ready) done(answer);
}

void DatabaseHooks::not_opened(const Opening& opening) {
  if (opening.file.kind == FileKind::kDatabase && opening.write_only) copies_.not_opened(opening.file.database);
}

void DatabaseHooks::opened(const FileName& file, const HowOpened& how) {
  if (file.kind == FileKind::kDatabase && !how.by_node) copies_.opened(file.database, how);
  std::shared_ptr<Database> database = node_.store().find(file.database);
  if (!database || file.kind == FileKind::kSuperJournal) return;
  if (file.kind == FileKind::kDatabase) {
    // On a replica, too, which may become the primary.
    database->set_file_open(true);
    database->journal().set_writes_unseen(how.passed_through);
  }
  if (!node_.captures(*database)) return;
  if (file.kind == FileKind::kJournal) {
    static_cast<void>(refused(file, database->journal().opened(how.passed_through)).ok());  // logged
    return;
  }
  if (file.kind == FileKind::kDatabase) {
    // By the node itself, which may hold the database's mutex while it waits for this.
    if (how.by_node) return;
    static_cast<void>(database->wake());  // it may have begun to rest since the open was admitted
    // The process may have its WAL elsewhere, so that nothing but the file tells of its commits.
    if (how.passed_through && how.write) node_.follow_tail(std::move(database));
    return;
  }
  if (!how.write || how.by_node) return;
  Status attached = file.kind == FileKind::kShm ? database->wal_index().opened() : database->wal().wal_opened();
  if (!attached.ok()) log_.error("cannot follow a WAL").kv("database", file.database).error(attached.error());
  node_.follow_tail(std::move(database));
}

void DatabaseHooks::one_closed(const FileName& file, const HowOpened& how) {
  std::shared_ptr<void> kept_out;
  if (file.kind != FileKind::kDatabase || !copies_.one_closed(file.database, how, &kept_out)) return;
  // What was no database has gone from under those who have it open. They find it locked until the kernel knows that,
  // else they would read what it has in its cache.
  Mount* mount = mount_;
  if (!mount) return;
  const Status posted = mount->notifier().post(Notifier::Change::kData, file.database, std::move(kept_out));
  if (!posted.ok()) log_.warning("the kernel was not told of a file").kv("file", file.text()).error(posted.error());
}

void DatabaseHooks::closed(const FileName& file) {
  if (file.kind == FileKind::kDatabase) copies_.closed(file.database);
  std::shared_ptr<Database> database = node_.store().find(file.database);
  if (!database || file.kind == FileKind::kSuperJournal) return;
  if (file.kind == FileKind::kDatabase) {
    database->journal().set_writes_unseen(false);
    return database->set_file_open(false);
  }
  if (file.kind == FileKind::kWal) database->replica().wal_closed();
  if (!node_.captures(*database)) return;
  if (file.kind == FileKind::kWal) return database->wal().wal_closed();
  if (file.kind == FileKind::kJournal) {
    static_cast<void>(refused(file, database->journal().closed()).ok());  // logged
    return;
  }
  database->wal_index().closed();
  // Whoever had it open may have been killed with a commit that it had not published.
  node_.follow_tail(std::move(database));
}

// ---- changing ----

// The database of a request that changes a file of it, or why it may not.
std::shared_ptr<Database> DatabaseHooks::started(const FileName& file, Status* why) {
  std::shared_ptr<Database> database = node_.store().find(file.database);
  if (!database) {
    *why = Error(ErrorCode::kNotFound, "no database '" + file.database + "'");
    return nullptr;
  }
  DatabaseInfo info = database->info();
  if (info.state == DatabaseState::kFenced || info.state == DatabaseState::kOpening) {
    *why =
        Error(ErrorCode::kBusy, "'" + file.database + "' is " + database_state_name(info.state) + ": " + info.detail);
    return nullptr;
  }
  return database;
}

Status DatabaseHooks::before_write(const FileName& file, uint64_t offset_bytes, ByteView data) {
  Status why;
  std::shared_ptr<Database> database = started(file, &why);
  if (!database) return refused(file, why);
  TRY(check_captured(file, *database));
  if (file.kind == FileKind::kDatabase) return refused(file, before_database_write(*database, offset_bytes, data));
  if (file.kind == FileKind::kJournal && copies_.has(file.database)) {
    // Of a connection from before the copy, which has kept its journal open.
    return refused(file, Error(ErrorCode::kBusy, "'" + file.database + "' is just being copied in"));
  }
  if (file.kind == FileKind::kJournal && JournalCapture::finalizes(offset_bytes, data))
    TRY(commit_journal(file, database));
  TRY(refused(file, database->gate().before_write(file.kind, offset_bytes, data)));
  const bool names_super = file.kind == FileKind::kJournal && ends_super_name(offset_bytes, data);
  if (!names_super || database->super_journal().elsewhere().empty()) return {};
  if (!node_.commits().has_lease()) return refused(file, node_.read_only());
  if (!node_.options().durability.of(file.database).waits()) return {};
  return refused(file, Error(ErrorCode::kUnsupported, kCannotWaitElsewhere));
}

Status DatabaseHooks::before_database_write(Database& database, uint64_t offset_bytes, ByteView data) {
  const std::string& name = database.name();
  if (!copies_.has(name)) {
    Status allowed = database.gate().before_write(FileKind::kDatabase, offset_bytes, data);
    if (allowed.ok() || database.exists()) return allowed;
    // No journal tells of it. SQLite in journal_mode MEMORY or OFF has its locks; whoever has none is copying a file.
    Mount* mount = mount_;
    if (!mount || mount->writer_of(name) != 0) return allowed;
    TRY(begin_copy_over(database));
  }
  return copies_.before_write(name, offset_bytes, data);
}

Status DatabaseHooks::before_resize(const FileName& file, uint64_t size_bytes) {
  Status why;
  std::shared_ptr<Database> database = started(file, &why);
  if (!database) return refused(file, why);
  if (file.kind == FileKind::kDatabase && copies_.has(file.database)) {
    return refused(file, copies_.before_resize(file.database, size_bytes));
  }
  // Where applications can write on a replica, their checkpoints are SQLite's own business. SQLite cuts no wal-index
  // that the node has locked and mapped: that would end the node by SIGBUS.
  const bool is_harmless = file.kind == FileKind::kShm ? !database->is_wal_writer() : !replica_is_read_only();
  if (!node_.captures(*database) && is_harmless) return {};
  TRY(check_captured(file, *database));
  if (file.kind == FileKind::kJournal && size_bytes == 0) TRY(commit_journal(file, database));
  return refused(file, database->gate().before_resize(file.kind, size_bytes));
}

void DatabaseHooks::after_resize(const FileName& file, uint64_t size_bytes) {
  if (std::shared_ptr<Database> database = captured(file)) database->gate().resized(file.kind, size_bytes);
}

void DatabaseHooks::after_chmod(const FileName& file) {
  if (file.kind != FileKind::kDatabase) return;
  if (std::shared_ptr<Database> database = node_.store().find(file.database)) database->files().permissions.refresh();
}

Status DatabaseHooks::before_sync(const FileName& file) {
  std::shared_ptr<Database> database = told_of_sync(file);
  if (!database) return {};
  if (file.kind == FileKind::kDatabase && copies_.has(file.database)) {
    database->wal().note_application_sync();
    return {};
  }
  return refused(file, database->gate().before_sync(file.kind));
}

void DatabaseHooks::after_sync(const FileName& file, const Status& synced) {
  if (std::shared_ptr<Database> database = told_of_sync(file)) {
    database->gate().synced(file.kind, synced);
    // The commit is published after the sync, which may have taken longer than the WAL was followed.
    if (file.kind == FileKind::kWal) node_.follow_tail(std::move(database));
  }
}

Status DatabaseHooks::before_unlink(const FileName& file) {
  Status why;
  std::shared_ptr<Database> database = started(file, &why);
  if (!database) return refused(file, why);
  TRY(file.kind == FileKind::kDatabase ? check_primary(file) : check_captured(file, *database));
  if (file.kind == FileKind::kJournal) TRY(commit_journal(file, database));
  if (file.kind == FileKind::kSuperJournal) TRY(refused(file, node_.commits().commit_group(file.text(), {})));
  switch (file.kind) {
    case FileKind::kDatabase: return refused(file, node_.delete_database(*database));
    case FileKind::kWal:
    case FileKind::kShm:
    case FileKind::kJournal: return refused(file, database->gate().before_unlink(file.kind));
    case FileKind::kSuperJournal: return refused(file, node_.store().capture_group(file.text()));
  }
  return {};
}

void DatabaseHooks::after_unlink(const FileName& file) {
  std::shared_ptr<Database> database = captured(file);
  if (!database) return;
  database->gate().unlinked(file.kind);
  if (file.kind == FileKind::kDatabase) {
    database->removal().removed();
    database->set_file_open(false);  // of a deleted one nothing is told any more
    copies_.unlinked(file.database);
  }
}

Status DatabaseHooks::may_rename(const Renaming& renaming) {
  TRY(check_primary(renaming.from));
  return refused(renaming.from, check_database_name(renaming.to.database));
}

Status DatabaseHooks::before_rename(const Renaming& renaming) { return refused(renaming.from, make_renamed(renaming)); }

// Makes the database under its new name, then drops it under the old one: a crash in between leaves both.
Status DatabaseHooks::make_renamed(const Renaming& renaming) {
  Status why;
  std::shared_ptr<Database> from = started(renaming.from, &why);
  if (!from) return why;
  std::shared_ptr<Database> to = TRY(node_.create_database(renaming.to.database));
  if (!from->exists()) return to->exists() ? node_.delete_database(*to) : Status();  // an empty file
  TRY(from->wal().drain(true));
  TRY(to->adoption().become_copy_of(from->paths().database()));
  // The deletion would reach replicas first.
  Status dropped = node_.commits().wait_replicated(to);
  if (dropped.ok()) dropped = from->removal().drop();
  if (!dropped.ok()) file_created(renaming.to.database);  // both are there now
  return dropped;
}

void DatabaseHooks::after_rename(const Renaming& renaming) {
  if (std::shared_ptr<Database> from = node_.store().find(renaming.from.database)) from->removal().removed();
  if (std::shared_ptr<Database> to = node_.store().find(renaming.to.database)) {
    to->removal().removed();
    to->adoption().file_replaced();
  }
}

// ---- names ----

Status DatabaseHooks::before_mkdir(const std::string& name) {
  TRY(check_primary({name}));
  return refused({name}, check_database_name(name));
}

Status DatabaseHooks::before_rmdir(const std::string& name) { return check_primary({name}); }

bool DatabaseHooks::is_visible(const FileName& file) { return !node_.store().is_foreign(file.database); }

// Until it is ready the node itself recovers or replaces it.
bool DatabaseHooks::is_settled(const FileName& file) {
  const std::shared_ptr<Database> database = node_.store().find(file.database);
  return !database || database->state() == DatabaseState::kReady;
}

// ---- FrontEnd ----

Result<std::unique_ptr<LockClient>> DatabaseHooks::lock_client(const std::string& name) {
  Mount* mount = mount_;
  if (!mount) return Error(ErrorCode::kBusy, "the mount does not stand yet");
  return mount->client().lock_client(name);
}

Status DatabaseHooks::file_resized(const std::string& file_name) {
  Mount* mount = mount_;
  if (!mount) return {};
  return mount->notifier().tell_attributes(file_name);
}

void DatabaseHooks::file_created(const std::string& file_name) {
  Mount* mount = mount_;
  if (!mount) return;
  Status posted = mount->notifier().post(Notifier::Change::kEntry, file_name);
  if (!posted.ok()) log_.warning("the kernel was not told of a file").kv("file", file_name).error(posted.error());
}

void DatabaseHooks::begins_capture(const std::shared_ptr<Database>& database) {
  Mount* mount = mount_;
  if (!mount) return;
  const uint64_t opens = database->wal_index().opens();
  mount->client().ask_index_in_use(database->name(), [database, opens](const Result<bool>& used) {
    if (used.ok() && !used.value()) database->wal_index().closed(opens);
  });
}

void DatabaseHooks::file_removed(const std::string& file_name) { file_created(file_name); }

}  // namespace litefs
