#include "fuse/databases/open_admission.h"

#include <utility>

#include "db/apply/replica_files.h"
#include "db/capture/wal_index_use.h"
#include "db/lifecycle/lifecycle.h"
#include "node/database_catalog.h"
#include "node/forward/forwarding.h"

namespace litefs {
namespace {

constexpr int64_t kCreationMaxMs = 20'000;
// For so long a creation that has failed is refused, so that each who has waited for it hears of that.
constexpr int64_t kCreationRefusedMs = 500;

}  // namespace

void OpenAdmission::take_opens() {
  std::vector<std::function<void()>> opens;
  {
    MutexLock lock(mutex_);
    takes_opens_ = true;
    opens = std::move(early_opens_);
  }
  for (const std::function<void()>& open : opens) open();
}

void OpenAdmission::before_open(const Opening& opening, std::function<void(Status)> done) {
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

bool OpenAdmission::awaits_creation(const FileName& file) {
  if (file.kind != FileKind::kDatabase || !node_.options().replica_writes.forwards) return false;
  const std::shared_ptr<Database> database = node_.store().find(file.database);
  const bool exists = database && database->exists();
  if (exists && database->readable()) return false;
  if (!node_.forwarding().forwards()) return !node_.catalog().reserve_creation(file.database);
  const auto now_ms = [&clock = node_.environment().clock] { return clock.monotonic_ns() / 1'000'000; };
  std::shared_ptr<Creation> creation;
  {
    MutexLock lock(mutex_);
    std::erase_if(creations_, [&](const auto& one) { return now_ms() > one.second->until_ms + kCreationRefusedMs; });
    std::shared_ptr<Creation>& known = creations_[file.database];
    if (!known) {
      known = std::make_shared<Creation>();
      known->until_ms = now_ms() + kCreationMaxMs;
    }
    creation = known;
    if (exists || std::exchange(creation->is_asked, true)) return now_ms() < creation->until_ms;
  }
  const auto done = [creation, now_ms](const Status& made) { creation->until_ms = made.ok() ? 0 : now_ms(); };
  node_.forwarding().begin(file.database, {.kind = Borrower::Kind::kCreation, .done = done});
  return true;
}

void OpenAdmission::open_on_primary(const Opening& opening, std::function<void(Status)> done) {
  if (opening.file.kind == FileKind::kDatabase) {
    if (copies_.before_open(opening, &done)) return;
  } else if (opening.write_only) {
    // SQLite opens everything that it writes for reading, too. A file that goes past it could be half of anything.
    Error error(ErrorCode::kReadOnly,
                "only SQLite may write it; to bring in a database with its -wal or -journal use 'litefs import'");
    return done(refusals_.refused(opening.file, error));
  }
  Status allowed = may_open_on_primary(opening);
  if (allowed.ok() && opening.write && opening.file.kind != FileKind::kDatabase && copies_.has(opening.file.database)) {
    allowed = Error(ErrorCode::kBusy, "'" + opening.file.database + "' is just being copied in");
  }
  std::shared_ptr<Database> database = node_.store().find(opening.file.database);
  auto woken = [this, opening, done = std::move(done)](const Status& woken) {
    const Status allowed = refusals_.refused(opening.file, woken);
    const bool begins_wal = opening.file.kind == FileKind::kWal && opening.write;
    if (!allowed.ok() || !begins_wal) return done(allowed);
    open_wal_on_primary(opening, done);
  };
  if (!allowed.ok()) return woken(allowed);
  // What was changed past the mount is compared then, which may take minutes. (A creation cannot wait: the directory is
  // locked. It finds a database that is open, or empty.)
  if (database->lifecycle().is_awake() || opening.create) return woken(database->lifecycle().wake());
  node_.catalog().wake_database(database, std::move(woken));
}

Status OpenAdmission::may_open_on_primary(const Opening& opening) {
  const std::string& name = opening.file.database;
  std::shared_ptr<Database> database = node_.store().find(name);
  if (opening.file.kind == FileKind::kDatabase && opening.create) {
    const bool is_new = !database || database->info().state == DatabaseState::kOpening;
    if (is_new || database->is_replica()) TRY(node_.catalog().create_database(name));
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
void OpenAdmission::open_wal_on_primary(const Opening& opening, const std::function<void(Status)>& done) {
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

void OpenAdmission::open_on_replica(const Opening& opening, std::function<void(Status)> done) {
  const std::string& name = opening.file.database;
  const FileKind kind = opening.file.kind;
  std::shared_ptr<Database> database = node_.store().find(name);
  if (kind == FileKind::kJournal || kind == FileKind::kSuperJournal) return done(node_.read_only());
  // Not even where the mode is writable: a plain write would go past SQLite.
  if (opening.write_only) return done(node_.read_only());
  if (kind == FileKind::kDatabase && (opening.create || (opening.write && access_.replica_is_read_only())))
    return done(node_.read_only());
  if (!database) return done(Error(ErrorCode::kNotFound, "no database '" + name + "'"));
  DatabaseInfo info = database->info();
  if (info.state == DatabaseState::kFenced || info.state == DatabaseState::kStopped) {
    return done(Error(info.state == DatabaseState::kFenced ? ErrorCode::kBusy : ErrorCode::kIo,
                      "'" + name + "' is " + database_state_name(info.state) + ": " + info.detail));
  }
  // The node lends its write lock before the connection's first statement.
  const bool borrows =
      kind == FileKind::kWal && opening.write && !opening.create && access_.wants_guard(opening.file, *database);
  if (borrows) database->replica().wal_users().open_guarded();
  if (database->readable() && database->lifecycle().is_awake() && !borrows) return done({});
  if (database->readable() && !opening.create) return wake_on_replica(database, {std::move(done)});
  if (opening.create) {
    // Where a database can be read its -wal and -shm are there. A creation cannot wait, either: the directory is
    // locked.
    return done(Error(ErrorCode::kNotFound, "'" + name + "' has just been removed or replaced"));
  }
  wait_readable(name, {std::move(done)});
}

// It can be read as soon as it is as on the primary; the mount answers EBUSY if that takes too long.
void OpenAdmission::wait_readable(const std::string& name, const Opens& opens) {
  {
    MutexLock lock(mutex_);
    Opens& waiting = waiting_[name];
    waiting.insert(waiting.end(), opens.begin(), opens.end());
  }
  database_changed(name);  // as it may have, since it was asked
}

void OpenAdmission::wake_on_replica(const std::shared_ptr<Database>& database, const Opens& opens) {
  node_.catalog().wake_database(database, [this, database, opens](const Status& woken) {
    // Its files were changed: the node compares them with the primary's.
    if (!woken.ok() && !database->is_resting()) return wait_readable(database->name(), opens);
    for (const std::function<void(Status)>& done : opens) done(woken);
  });
}

void OpenAdmission::database_changed(const std::string& name) {
  std::shared_ptr<Database> database = node_.store().find(name);
  if (!database) return;
  Opens ready;
  Status answer;
  {
    MutexLock lock(mutex_);
    auto it = waiting_.find(name);
    if (it == waiting_.end()) return;
    if (!database->readable()) {
      const DatabaseInfo info = database->info();
      const DatabaseState state = info.state;
      if (state == DatabaseState::kStopped || state == DatabaseState::kFenced) {
        answer = Error(ErrorCode::kBusy, "'" + name + "' is " + database_state_name(state));
      } else if (state == DatabaseState::kReady && info.size_pages == 0) {
        if (info.received != info.position) return;  // a new one has its name before its position
        answer = Error(ErrorCode::kNotFound, "'" + name + "' has been removed");
      } else if (state != DatabaseState::kReady || !database->captures()) {  // else the node has been elected
        return;
      }
    }
    ready = std::move(it->second);
    waiting_.erase(it);
  }
  if (answer.ok() && !database->lifecycle().is_awake()) return wake_on_replica(database, ready);
  for (const std::function<void(Status)>& done : ready) done(answer);
}

}  // namespace litefs
