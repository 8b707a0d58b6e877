#include "serve/tree_watcher.h"

#include <sys/stat.h>

#include <algorithm>
#include <utility>

#include "db/files/new_database.h"
#include "db/state/set_aside.h"
#include "db/store.h"
#include "env/data_layout.h"
#include "node/status/node_role.h"
#include "serve/database/other_engines.h"
#include "sqlite/file_name.h"

namespace litefs {
namespace {

constexpr std::chrono::milliseconds kScanEveryMin{1000};
// Scans take at most one part in this many of a processor.
constexpr int kScanPauseFactor = 200;
// Files' times come from a coarse clock.
constexpr int64_t kScanOverlapMs = 1000;
// After so many wake-ups in a row that brought nothing, events are read in batches.
constexpr int kIdleWakesMax = 16;
constexpr std::chrono::milliseconds kPauseInNoise{1};
constexpr std::chrono::milliseconds kBatchEvery{20};
// A bind mount may form a loop.
constexpr int kScanDepthMax = 32;

}  // namespace

Result<std::unique_ptr<TreeWatcher>> TreeWatcher::create(Node& node, Calls calls) {
  std::unique_ptr<DirectoryWatch> watch = TRY(DirectoryWatch::create());
  return std::unique_ptr<TreeWatcher>(new TreeWatcher(node, std::move(calls), std::move(watch)));
}

TreeWatcher::TreeWatcher(Node& node, Calls calls, std::unique_ptr<DirectoryWatch> watch)
    : node_(node),
      env_(node.environment()),
      root_(databases_dir(node.options().data_dir) + "/"),
      archive_root_(databases_dir(node.options().data_dir, kArchiveName) + "/"),
      calls_(std::move(calls)),
      watch_(std::move(watch)) {}

std::string TreeWatcher::path_of(const std::string& file) const {
  return (FileName::parse(file).database == kArchiveName ? archive_root_ : root_) + file;
}

void TreeWatcher::start() {
  thread_ = env_.runtime.start_thread("tree watcher", [this] { run(); });
}

void TreeWatcher::stop() {
  {
    MutexLock lock(mutex_);
    is_stopping_ = true;
    flushed_.notify_all();
  }
  watch_->wake();
  thread_.reset();
}

void TreeWatcher::watch_wal(const std::string& database) { watch_next_write(database + "-wal"); }

bool TreeWatcher::watch_file(const std::string& database) { return watch_next_write(database); }

bool TreeWatcher::watch_next_write(const std::string& file) {
  MutexLock lock(mutex_);  // so that the watch is known before its event is taken
  const Result<bool> is_new = tree_.add_file(path_of(file), file, TreeWatch::Use::kWrite);
  if (!is_new.ok()) note_refusal(is_new.error());
  return is_new.ok() && is_new.value();
}

void TreeWatcher::watch_directory(const std::string& real_path, const std::string& name) {
  MutexLock lock(mutex_);
  const Status added = tree_.add_directory(real_path, name, name.empty());
  if (!added.ok()) note_refusal(added.error());
}

void TreeWatcher::note_refusal(const Error& why) {
  if (why.code() == ErrorCode::kNoSpace && !std::exchange(told_of_limit_, true))
    env_.log.warning("cannot watch all files; some commits will be replicated seconds later").error(why);
}

// In this order, as the thread clears the flag before it takes events.
bool TreeWatcher::is_flushed() {
  if (watch_->has_events()) return false;
  MutexLock lock(mutex_);
  return has_told_all_ && !told_of_limit_;
}

bool TreeWatcher::flush(Runtime::TimePoint deadline) {
  if (is_flushed()) return true;
  MutexLock lock(mutex_);
  const uint64_t ticket = ++flushes_asked_;
  watch_->wake();
  while (flushes_done_ < ticket && !is_stopping_ && env_.runtime.wait_until(flushed_, mutex_, deadline)) {
  }
  return flushes_done_ >= ticket;
}

void TreeWatcher::run() {
  for (;;) {
    if (has_lost_track_ || env_.runtime.now() >= next_scan_) scan_all(std::exchange(has_lost_track_, false));
    uint64_t ticket = 0;
    bool is_flushing = false;
    bool lacks_watches = false;
    const Runtime::TimePoint due = written_.empty() ? next_scan_ : next_batch_;
    auto pause = std::chrono::ceil<std::chrono::milliseconds>(due - env_.runtime.now());
    {
      MutexLock lock(mutex_);
      if (is_stopping_) break;
      ticket = flushes_asked_;
      is_flushing = ticket != flushes_done_;
      if (is_flushing) pause = {};
      lacks_watches = told_of_limit_ && is_flushing;
    }
    if (lacks_watches) scan_all(false);
    std::set<std::string> names;
    watch_->wait(static_cast<int>(std::max<int64_t>(0, pause.count())));
    {
      MutexLock lock(mutex_);
      has_told_all_ = false;
    }
    const bool has_events = take_events(names);
    if (!written_.empty() && (is_flushing || env_.runtime.now() >= next_batch_)) {
      names.merge(std::exchange(written_, {}));
      next_batch_ = env_.runtime.now() + kBatchEvery;
    }
    for (const std::string& name : names) calls_.changed(name);
    if (has_lost_track_) continue;  // a flush waits for the scan
    {
      MutexLock lock(mutex_);
      has_told_all_ = written_.empty();
      if (std::exchange(flushes_done_, ticket) != ticket) flushed_.notify_all();
    }
    // Each short connection would wake this thread twice.
    if (has_events && names.empty()) idle_wakes_ = std::min(idle_wakes_ + 1, kIdleWakesMax);
    if (!has_events || !names.empty()) idle_wakes_ = 0;
    if (idle_wakes_ == kIdleWakesMax) env_.runtime.sleep_for(kPauseInNoise);
  }
  absent_.look(true);
}

void TreeWatcher::add_database_of(const std::string& file, std::set<std::string>& names) {
  const FileName parsed = FileName::parse(file);
  const std::string& name = parsed.database;
  if (parsed.kind == FileKind::kSuperJournal || !choice_.takes(name) || names.contains(name)) return;
  if (name == ".role" || name == ".lag" || name == ".primary" || name == ".status-pos") return;
  const auto has_existed = [&](const std::string& other) {
    const Result<FileInfo> info = env_.files.info(root_ + other);
    // On a replica the keeper removes a stored WAL, as the primary's has gone.
    if (!info.ok()) return other == file && !(with_stored_wal_.contains(name) && node_.role() == NodeRole::kReplica);
    const auto is_sqlites = [&] { return shows_use_by_sqlite(env_.files, root_ + other); };
    if (!S_ISREG(info.value().mode)) return false;
    if (is_sqlites()) return true;
    // SQLite takes over companions that were copied here, and then no name changes. A reader writes only the -shm.
    watch_next_write(other);
    if (env_.files.info(root_ + name + "-shm").ok()) watch_next_write(name + "-shm");
    if (is_sqlites()) return true;
    if (other.ends_with("-wal") && env_.files.info(root_ + other).ok()) with_stored_wal_.insert(name);
    return false;
  };
  const std::shared_ptr<Database> known = choice_.finds_by_use ? node_.store().find(name) : nullptr;
  if (known && !known->exists() && is_set_aside(env_.files, known->paths())) {
    if (!choice_.is_used(name, has_existed)) return;
    calls_.used(name);
  }
  if (!choice_.finds_by_use || known || choice_.adopts(name, has_existed)) names.insert(name);
}

// Among many uploads a whole scan would hold up the flushes, and new databases raise events.
void TreeWatcher::scan_known(int64_t since_ns, std::set<std::string>& names) {
  for (const std::shared_ptr<Database>& database : node_.store().all()) {
    for (const char* suffix : {"", "-wal", "-journal"}) {
      const Result<FileInfo> file = env_.files.info(path_of(database->name() + suffix));
      if (file.ok() && file.value().ctime_ns >= since_ns) names.insert(database->name());
    }
  }
}

bool TreeWatcher::take_events(std::set<std::string>& names) {
  std::vector<TreeEvent> events;
  const TreeWatch::Tell collect = [&](const TreeEvent& event) { events.push_back(event); };
  const bool has_any = watch_->take([&](const inotify_event& event) {
    MutexLock lock(mutex_);
    tree_.take(event, collect);
  });
  {
    MutexLock lock(mutex_);
    tree_.end_batch(collect);
  }
  for (const TreeEvent& event : events) take(event, names);
  return has_any;
}

void TreeWatcher::take(const TreeEvent& event, std::set<std::string>& names) {
  using Kind = TreeEvent::Kind;
  const FileName file = FileName::parse(event.path);
  const bool is_used = event.kind == Kind::kFileUsed || event.kind == Kind::kCame;
  if (file.kind == FileKind::kDatabase ? event.kind == Kind::kRemoved : is_used) with_stored_wal_.erase(file.database);
  if (event.kind == Kind::kLostTrack || event.kind == Kind::kTopGone) {
    has_lost_track_ = true;
  } else if (event.kind == Kind::kFileUsed || event.kind == Kind::kFileGone) {
    file.kind == FileKind::kDatabase ? void(written_.insert(file.database)) : add_database_of(event.path, names);
  } else if (event.kind == Kind::kClosed) {
    if (file.kind == FileKind::kDatabase) calls_.closed(file.database);
  } else if (event.kind == Kind::kAttributes) {
    // SQLite as root sets the owner of -wal and -shm at each open.
    const auto is_ordinary = [&] {
      const std::shared_ptr<Database> known = node_.store().find(file.database);
      return !known || (!known->exists() && is_set_aside(env_.files, known->paths()));
    };
    const bool matters = file.kind == FileKind::kDatabase || (choice_.finds_by_use && is_ordinary());
    if (!event.path.empty() && matters) take_name(event.path, event.is_directory, names);
  } else if (event.kind != Kind::kUnmounted) {
    if (event.kind == Kind::kMoved) take_name(event.from, event.is_directory, names);
    take_name(event.path, event.is_directory, names);
    if (event.kind == Kind::kCame && event.is_directory) take_lock_directory(event.path);
    if (event.path.ends_with(kTursoIndexSuffix))
      add_database_of(event.path.substr(0, event.path.size() - kTursoIndexSuffix.size()), names);
  }
}

// The directory NAME.lock may be gone again before the node looks at the database (serve/database/other_engines.h).
void TreeWatcher::take_lock_directory(const std::string& directory) {
  if (!directory.ends_with(kLockDirectorySuffix)) return;
  const std::string name = directory.substr(0, directory.size() - kLockDirectorySuffix.size());
  if (!choice_.takes(name) || !check_database_name(name).ok()) return;
  const Status noted = OtherEngines(env_.files, node_.options().data_dir, name).note_lock_directory();
  if (has_told_of_dotfile_) return;
  const std::shared_ptr<Database> database = node_.store().find(name);
  if (noted.ok() && !(database && database->exists())) return;
  has_told_of_dotfile_ = true;
  env_.log.warning("a program locks a database by a directory, which others ignore, so its writes can corrupt it")
      .kv("database", name)
      .kv("to_mend",
          "give the program a driver with SQLite's default VFS. To keep node-sqlite3-wasm or the VFS unix-dotfile, "
          "list "
          "the file in serve.exclude, restart the node, and run PRAGMA journal_mode=DELETE with sqlite3");
}

void TreeWatcher::take_name(const std::string& name, bool is_directory, std::set<std::string>& names) {
  if (!is_directory) return add_database_of(name, names);
  if (!choice_.may_contain(name)) return;
  // It has come with files, or has taken databases along.
  const std::string directory = name + "/";
  scan(directory, 0, 0, names);
  if (env_.files.info(root_ + directory).ok()) return;
  for (const std::shared_ptr<Database>& database : node_.store().all()) {
    if (database->name().starts_with(directory)) names.insert(database->name());
  }
}

void TreeWatcher::scan_all(bool tells_of_all) {
  const Runtime::TimePoint began = env_.runtime.now();
  const int64_t now_ms = env_.clock.wall_ms();
  const int64_t since_ms = std::min(std::exchange(scanned_wall_ms_, now_ms), now_ms) - kScanOverlapMs;
  // No event names the databases that have left with DATA/db itself.
  const Result<FileInfo> found = env_.files.info(root_ + ".");
  const FileInfo root = found.ok() ? found.value() : FileInfo();
  if (!std::exchange(scanned_root_, root).is_same_file(root)) tells_of_all = true;
  std::set<std::string> names;
  bool sees_new_files = false;
  {
    MutexLock lock(mutex_);
    sees_new_files = !told_of_limit_ && tree_.has_directories();
  }
  if (choice_.finds_by_use && sees_new_files && !tells_of_all) {
    scan_known(since_ms * 1'000'000, names);
    calls_.scanned();
  } else {
    scan("", tells_of_all ? 0 : since_ms * 1'000'000, 0, names);
  }
  if (archive_root_ != root_) scan_archive(tells_of_all ? 0 : since_ms * 1'000'000, names);
  if (tells_of_all) {
    for (const std::shared_ptr<Database>& database : node_.store().all()) names.insert(database->name());
  }
  const Runtime::TimePoint ended = env_.runtime.now();
  next_scan_ = ended + std::max<std::chrono::nanoseconds>(kScanEveryMin, (ended - began) * kScanPauseFactor);
  for (const std::string& name : names) calls_.changed(name);
  absent_.look(false);
}

// The names in the archive's own directory count as if they were in DATA/db.
void TreeWatcher::scan_archive(int64_t since_ns, std::set<std::string>& names) {
  watch_directory(archive_root_, "");
  for (const char* suffix : {"", "-wal"}) {
    const Result<FileInfo> file = env_.files.info(archive_root_ + kArchiveName + suffix);
    if (file.ok() && file.value().ctime_ns >= since_ns) add_database_of(kArchiveName, names);
  }
}

void TreeWatcher::scan(const std::string& directory, int64_t since_ns, int depth, std::set<std::string>& names) {
  watch_directory(root_ + directory, directory.substr(0, directory.rfind('/')));
  const Result<std::vector<std::string>> entries = env_.files.list(root_ + directory);
  if (!entries.ok()) return;
  for (const std::string& entry : entries.value()) {
    if (entry.ends_with("-shm")) continue;
    const std::string name = directory + entry;
    const bool may_enter = depth < kScanDepthMax && choice_.may_contain(name);
    if (!may_enter && !choice_.takes(FileName::parse(name).database)) continue;
    const Result<FileInfo> file = env_.files.info(root_ + name);
    if (!file.ok()) continue;
    if (S_ISDIR(file.value().mode) && may_enter) scan(name + "/", since_ns, depth + 1, names);
    if (!S_ISDIR(file.value().mode) && file.value().ctime_ns >= since_ns) add_database_of(name, names);
  }
}

}  // namespace litefs
