#include "serve/file_follower.h"

#include <sys/stat.h>

#include <algorithm>
#include <filesystem>
#include <utility>

#include "base/check.h"
#include "db/files/new_database.h"
#include "db/files/open_files.h"
#include "db/state/set_aside.h"
#include "env/data_layout.h"
#include "node/database_catalog.h"
#include "serve/database/wal_switch.h"
#include "sqlite/header.h"
#include "sqlite/journal.h"
#include "sqlite/locks.h"

namespace litefs {
namespace {

// One may be reading a large file for long.
constexpr int kFollowerThreads = 3;
// For so long a file that is being written is left alone, and nothing is reported.
constexpr std::chrono::milliseconds kPatientFor{1000};
constexpr std::chrono::milliseconds kLookAgainSoon{25};
constexpr std::chrono::milliseconds kLookAgainLater{500};
// Longer than the keeper of the files leaves one to the node after its journal has gone (lib/files/file_tree.cc).
constexpr int64_t kRightsAwaitedMs = 10'000;

Result<bool> has_database_header(FileSystem& files, const std::string& path) {
  const std::unique_ptr<File> file = TRY(files.open_if_there(path, OpenMode::kReadOnly));
  uint8_t first[kDatabaseHeaderBytes];
  return file && DatabaseHeader::parse(ByteView(first, TRY(file->read_at(0, first)))).ok();
}

// An encrypted database has whole pages, and its first bytes are no text.
Result<bool> may_be_encrypted(FileSystem& files, const std::string& path, uint64_t size_bytes) {
  uint8_t first[512];  // the smallest page
  const std::unique_ptr<File> file = TRY(files.open_if_there(path, OpenMode::kReadOnly));
  if (!file || size_bytes % sizeof first != 0) return false;
  const size_t count = TRY(file->read_at(0, first));
  return std::any_of(first, first + count, [](uint8_t c) { return c < '\t' || (c > '\r' && c < '\033'); });
}

// Whether one of a primary's three files is gone, and no WAL has commits that would need the node at once.
bool is_being_removed(FileSystem& files, Database& database) {
  if (!database.exists() || !database.captures() || database.state() != DatabaseState::kReady) return false;
  const Result<FileInfo> wal = files.info(database.paths().wal());
  const auto is_gone = [&](const std::string& path) { return !files.info(path).ok(); };
  return !wal.ok() ||
         (wal.value().size_bytes == 0 && (is_gone(database.paths().database()) || is_gone(database.paths().shm())));
}

}  // namespace

FileFollower::FileFollower(Node& node, Followed followed)
    : node_(node), env_(node.environment()), followed_(std::move(followed)) {}

void FileFollower::start() {
  for (int i = 0; i < kFollowerThreads; ++i) {
    threads_.push_back(env_.runtime.start_thread("follower-" + std::to_string(i), [this] { run(); }));
  }
}

void FileFollower::stop() {
  {
    MutexLock lock(mutex_);
    is_stopping_ = true;
    changed_.notify_all();
    looked_.notify_all();
  }
  threads_.clear();
}

void FileFollower::look_at(const std::string& name) {
  MutexLock lock(mutex_);
  const Runtime::TimePoint now = env_.runtime.now();
  const auto [entry, is_new] = pending_.try_emplace(name, Pending{.first = now, .due = now, .answered = flushes_});
  if (is_new) set_due(name, entry->second, now);
  // One that has failed has its time. Its own start may have caused this call.
  if (entry->second.is_running) entry->second.is_asked_again = true;
}

void FileFollower::note_use(const std::string& name) {
  MutexLock lock(mutex_);
  used_.insert(name);
}

void FileFollower::look_at_blank_files() {
  std::set<std::string> blank;
  {
    MutexLock lock(mutex_);
    blank = blank_;
  }
  for (const std::string& name : blank) {
    const Result<FileInfo> now = env_.files.info(database_path(node_.options().data_dir, name));
    if (!now.ok() || now.value().size_bytes != 0) look_at(name);
  }
}

// SQLite may write a new database's first page last.
bool FileFollower::is_blank(const std::string& name) {
  const std::string path = database_path(node_.options().data_dir, name);
  const Result<FileInfo> info = env_.files.info(path);
  if (!info.ok() || !S_ISREG(info.value().mode)) return false;
  if (info.value().size_bytes == 0) return true;
  uint8_t first[16] = {};
  const Result<std::unique_ptr<File>> file = env_.files.open(path, OpenMode::kReadOnly);
  return file.ok() && file.value()->read_at(0, first).ok() && std::ranges::count(first, 0) == std::ssize(first);
}

void FileFollower::note_blank(const std::string& name, bool is_blank) {
  MutexLock lock(mutex_);
  is_blank ? void(blank_.insert(name)) : void(blank_.erase(name));
}

void FileFollower::set_due(const std::string& name, Pending& pending, Runtime::TimePoint due) {
  queue_.erase({pending.due, name});
  pending.due = due;
  queue_.emplace(due, name);
  changed_.notify_one();
}

uint64_t FileFollower::flush(const std::string& name, Runtime::TimePoint deadline, bool is_last_chance) {
  MutexLock lock(mutex_);
  if (is_last_chance && !retries_until_) retries_until_ = env_.runtime.now() + kPatientFor;
  // A single file goes ahead of the others, which may be thousands.
  const Runtime::TimePoint due = name.empty() ? env_.runtime.now() : Runtime::TimePoint();
  auto [next, end] = name.empty() ? std::pair(pending_.begin(), pending_.end()) : pending_.equal_range(name);
  const uint64_t flush = ++flushes_;
  std::vector<std::string> awaited;
  for (; next != end; ++next) {
    auto& [each, pending] = *next;
    // The look that ends a file's trouble lets its writers in before it is over.
    const bool may_be_mended = pending.is_running && !name.empty();
    if (!pending.reason.empty() && !is_last_chance && !may_be_mended) continue;
    if (!pending.is_running && (!pending.is_awaited() || !name.empty())) set_due(each, pending, due);
    pending.awaited_by = flush;
    awaited.push_back(each);
  }
  while (!awaited.empty() && !is_stopping_) {
    const auto found = pending_.find(awaited.back());
    if (found == pending_.end() || found->second.answered >= flush) {
      awaited.pop_back();
    } else if (!env_.runtime.wait_until(looked_, mutex_, deadline)) {
      break;
    }
  }
  return flush;
}

bool FileFollower::is_idle() {
  MutexLock lock(mutex_);
  return pending_.empty() && blank_.empty();
}

Status FileFollower::Pending::check(const std::string& name, uint64_t flush) const {
  if (!last_look.ok()) return last_look.error().with_context(name + " is not replicated");
  return answered < flush ? Error(ErrorCode::kBusy, "the node is still reading " + name) : Status();
}

Status FileFollower::check_followed(const std::string& name, uint64_t flush) {
  MutexLock lock(mutex_);
  auto [next, end] = name.empty() ? std::pair(pending_.begin(), pending_.end()) : pending_.equal_range(name);
  for (; next != end; ++next) TRY(next->second.check(next->first, flush));
  return {};
}

Result<std::map<std::string, Error>> FileFollower::failed_looks(uint64_t flush) {
  MutexLock lock(mutex_);
  std::map<std::string, Error> failed;
  for (const auto& [name, pending] : pending_) {
    const Status followed = pending.check(name, flush);
    if (followed.ok()) continue;
    if (pending.last_look.ok()) return followed.error();
    failed.emplace(name, followed.error());
  }
  return failed;
}

std::map<std::string, std::string> FileFollower::unreplicated() {
  MutexLock lock(mutex_);
  std::map<std::string, std::string> files;
  for (const auto& [name, pending] : pending_) {
    if (!pending.reason.empty()) files[name] = pending.reason;
  }
  return files;
}

void FileFollower::run() {
  for (;;) {
    std::string name;
    bool is_patient = false;
    bool is_awaited = false;
    uint64_t flush = 0;  // the last one before this look
    {
      MutexLock lock(mutex_);
      while (!is_stopping_ && (queue_.empty() || env_.runtime.now() < queue_.begin()->first)) {
        if (queue_.empty()) {
          changed_.wait(mutex_);
        } else {
          env_.runtime.wait_until(changed_, mutex_, Runtime::TimePoint(queue_.begin()->first));
        }
      }
      if (is_stopping_) return;
      name = queue_.extract(queue_.begin()).value().second;
      Pending& pending = pending_.at(name);
      CHECK(!pending.is_running);  // one thread at a time starts a file
      pending.is_running = true;
      is_awaited = pending.is_awaited();
      flush = flushes_;
      is_patient = !is_awaited && !node_.is_stopping() && env_.runtime.now() < pending.first + kPatientFor;
    }
    finish(name, look(name, is_patient), flush, is_awaited);
  }
}

void FileFollower::finish(const std::string& name, const Status& looked, uint64_t flush, bool was_awaited) {
  const Runtime::TimePoint now = env_.runtime.now();
  {
    MutexLock lock(mutex_);
    Pending& pending = pending_.at(name);
    pending.is_running = false;
    pending.last_look = looked;
    const bool is_asked_again = std::exchange(pending.is_asked_again, false);
    const bool is_done = looked.ok() && !is_asked_again;
    const bool is_retried = was_awaited && !looked.ok() && retries_until_ && now < *retries_until_;
    if (pending.is_awaited()) looked_.notify_all();
    if (!is_retried) pending.answered = flush;
    if (is_done) {
      pending_.erase(name);
      return;
    }
    if (looked.ok()) {
      pending.first = now;
      pending.reason.clear();
    }
    const bool is_overdue = now >= pending.first + kPatientFor + kLookAgainSoon;
    const auto pause = is_overdue && !is_retried ? kLookAgainLater : kLookAgainSoon;
    set_due(name, pending, looked.ok() || (pending.is_awaited() && !is_retried) ? now : now + pause);
    if (looked.ok() || !is_overdue || !std::exchange(pending.reason, looked.error().message()).empty()) return;
  }
  env_.log.error("a database is not replicated").kv("database", name).error(looked.error());
}

Status FileFollower::look(const std::string& name, bool is_patient) {
  node_.promote_now(name);  // else the change would be undone, as on a replica
  std::shared_ptr<Database> database = node_.store().find(name);
  if (database && !database->exists() && is_set_aside(env_.files, database->paths()) &&
      node_.options().program.serve.choice.finds_by_use && !TRY(take_name_back(*database, is_patient)))
    return {};
  if (!database || (database->state() == DatabaseState::kReady && !database->exists())) {
    if (!TRY(is_to_adopt(name, !database, is_patient))) return {};
  } else {
    note_blank(name, false);
  }
  if (database && database->state() == DatabaseState::kStopped) {
    followed_(database);
    return {};  // the status says why, and the log has said it
  }
  // `rm -r` may be on its way through the application's directory, and would fail if the node added files now.
  if (is_patient && database && !node_.options().program.serve.dir.empty() && is_being_removed(env_.files, *database))
    return Error(ErrorCode::kBusy, "its files have just been removed");
  const Status followed = node_.catalog().follow_file(name, is_patient);
  database = node_.store().find(name);
  if (database) followed_(database);
  TRY(followed);
  const DatabaseInfo info = database->info();
  if (info.state != DatabaseState::kFenced) return {};
  return Error(ErrorCode::kBusy, info.why_unreplicated.empty() ? info.detail : info.why_unreplicated);
}

Result<bool> FileFollower::take_name_back(const Database& database, bool is_patient) {
  const std::string& name = database.name();
  const bool is_primary = node_.is_primary();
  bool was_used = false;
  {
    MutexLock lock(mutex_);
    // On a replica the node itself has removed the WAL, and the keeper undoes what others have written.
    was_used = used_.erase(name) != 0 && is_primary;
  }
  const auto shows_use = [this](const std::string& companion) {
    const std::string path = database_path(node_.options().data_dir, companion);
    return env_.files.info(path).ok() && shows_use_by_sqlite(env_.files, path);
  };
  if (!was_used && !node_.options().program.serve.choice.is_used(name, shows_use)) {
    note_blank(name, false);
    return false;
  }
  Result<bool> adopts = is_to_adopt(name, true, is_patient);
  if (adopts.ok() && adopts.value() && !is_primary) return Error(ErrorCode::kReadOnly, "it was made on a replica");
  const Status taken = !adopts.ok()     ? adopts.error()
                       : adopts.value() ? end_set_aside(env_.files, database.paths())
                                        : Status();
  MutexLock lock(mutex_);
  if (was_used && (!taken.ok() || blank_.contains(name))) used_.insert(name);  // for the look that follows
  TRY(taken);
  return adopts;
}

Result<bool> FileFollower::is_to_adopt(const std::string& name, bool is_new, bool is_patient) {
  const std::string path = database_path(node_.options().data_dir, name);
  const bool has_keeper = is_new && node_.options().program.serve.choice.finds_by_use && name != kArchiveName;
  const bool was_blank = is_blank(name);
  const Obstacle obstacle = has_keeper ? obstacle_to_adoption(env_.files, path, name) : Obstacle::kNone;
  const Result<FileInfo> file = env_.files.info(path);
  const int64_t age_ms = file.ok() ? std::abs(env_.clock.wall_ms() - file.value().ctime_ns / 1'000'000) : INT64_MAX;
  note_blank(name,
             obstacle == Obstacle::kRights ? age_ms < kRightsAwaitedMs : obstacle == Obstacle::kContent || was_blank);
  if (obstacle != Obstacle::kNone || !TRY(has_database_file(name))) return false;
  TRY(check_database_name(name));
  if (has_keeper && (TRY(is_unused_copy(name)) || TRY(is_left_to_keeper(name)))) return false;
  // The keeper never stores a name that the node knows, and a new copy may be about to be made read-only.
  if (!has_keeper || !is_patient || age_ms >= WalSwitch::kSettledAfterMs) return true;
  const std::unique_ptr<File> opened = TRY(env_.files.open(path, OpenMode::kReadOnly));
  const Result<DatabaseHeader> header = read_database_header(*opened);
  if (header.ok() && header.value().is_wal()) return true;
  return Error(ErrorCode::kBusy, "it is being written");
}

Result<bool> FileFollower::is_unused_copy(const std::string& name) {
  const std::string path = database_path(node_.options().data_dir, name);
  if (node_.options().program.serve.choice.names(name) || !is_written_once(env_.files, path)) return false;
  if (shows_use_by_sqlite(env_.files, path + "-wal")) return false;
  // Once the header is written, the copy's own journal is hot or gone. So a blank one is a connection's that goes on.
  const std::unique_ptr<File> journal = TRY(env_.files.open_if_regular(path + "-journal"));
  if (!journal) return true;
  uint8_t first[kJournalHeaderBytes] = {};
  TRY(journal->read_at(0, first));
  if (!journal_is_begun(first)) return !shows_use_by_sqlite(env_.files, path + "-journal");
  note_blank(name, true);  // a commit that keeps its journal raises no event
  return true;
}

Result<bool> FileFollower::is_left_to_keeper(const std::string& name) {
  const Options& options = node_.options();
  // The keeper places the journals of files that the primary cannot take in, and undoes what programs write here.
  // With either of these settings, such writes are to reach the cluster instead.
  const bool is_mirrored = node_.reaches_primary() && !node_.is_primary() && !options.lease.promotes_on_write &&
                           !options.durability.refuses_unguarded;
  if (!is_mirrored || options.program.serve.choice.names(name)) return false;
  // The locks come first, as a transaction removes its journal before it gives them back.
  const std::string path = database_path(options.data_dir, name);
  if (TRY(TRY(env_.files.open(path, OpenMode::kReadOnly))->is_locked(kPendingByte, kAllLockBytes))) return false;
  const bool has_companion = options.program.serve.choice.adopts(name, [&](const std::string& companion) {
    return shows_use_by_sqlite(env_.files, database_path(options.data_dir, companion));
  });
  note_blank(name, has_companion);  // this node may lead before that has gone
  return true;
}

// Takes no lock, and opens nothing for writing: most files are the application's own.
Result<bool> FileFollower::has_database_file(const std::string& name) {
  const std::string path = database_path(node_.options().data_dir, name);
  const Result<FileInfo> info = env_.files.info(path);
  if (!info.ok()) return false;
  // What is no database is stored as an ordinary file then.
  const bool is_among_uploads = node_.options().program.serve.choice.finds_by_use;
  if (S_ISLNK(info.value().mode)) return is_among_uploads ? false : refuse_link(path);
  if (!S_ISREG(info.value().mode) || info.value().size_bytes < kDatabaseHeaderBytes) return false;
  Result<bool> is_database = has_database_header(env_.files, path);
  if (is_database.ok() ? is_database.value() : is_database.error().code() != ErrorCode::kReadOnly) return is_database;
  if (!env_.files.info(path + "-wal").ok() && !env_.files.info(path + "-journal").ok()) return false;
  if (!is_database.ok()) return is_database;
  if (is_among_uploads || !TRY(may_be_encrypted(env_.files, path, info.value().size_bytes))) return false;
  return Error(ErrorCode::kInvalid, "it has no header of SQLite's; encrypted databases are not supported");
}

// SQLite follows the link, so a database that lies in DATA/db is replicated under its own name.
Result<bool> FileFollower::refuse_link(const std::string& path) {
  std::error_code error;
  const std::string root = std::filesystem::canonical(databases_dir(node_.options().data_dir), error);
  const std::string target = std::filesystem::canonical(path, error);
  const Result<FileInfo> info = env_.files.info(target);
  const size_t root_bytes = root == "/" ? 0 : root.size();
  const bool is_chosen = is_inside(target, root.substr(0, root_bytes)) && target.size() > root_bytes &&
                         node_.options().program.serve.choice.takes(target.substr(root_bytes + 1));
  if (error || is_chosen || !info.ok() || !S_ISREG(info.value().mode)) return false;
  const Result<bool> is_database = has_database_header(env_.files, target);
  if (!is_database.ok() || !is_database.value()) return false;
  return Error(ErrorCode::kInvalid, "it is a symbolic link to a file outside of the directory, or not chosen");
}

}  // namespace litefs
