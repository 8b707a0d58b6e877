#include "fuse/databases/database_hooks.h"

#include <chrono>
#include <fstream>

#include "db/apply/replica_files.h"
#include "db/capture/wal_capture.h"
#include "db/lifecycle/lifecycle.h"
#include "db/store.h"
#include "fuse/kernel/cached_file.h"
#include "fuse/kernel/file_locks.h"
#include "fuse/kernel/mount_point.h"
#include "node/primary/tail_poller.h"
#include "tools/daemon/coverage_watch.h"

namespace litefs {

namespace {

// The kernel drops cached pages when no request has them locked.
constexpr std::chrono::seconds kPagesDroppedMax{2};
constexpr std::chrono::seconds kCopyTakenInMax{2};
constexpr std::chrono::milliseconds kCopyLookPause{1};

// Whether other containers may use the mount, and the next node will probably have a new PID namespace. From there it
// could not tell that this one has ended, unless this node is its first process. A namespace stays if the node has
// joined it, or systemd runs it. A wrong guess costs time, and no commit.
bool is_sidecar_under_init(const std::string& directory) {
  std::string init;
  std::ifstream("/proc/1/comm") >> init;
  if (process_id() == 1 || init == "systemd" || !descends_from(process_id(), 1)) return false;
  const Result<std::string> path = canonical_mount_point(directory);
  return path.ok() && is_shared_beyond_pid_namespace(path.value());
}

}  // namespace

DatabaseHooks::DatabaseHooks(Node& node, const Log& log)
    : node_(node),
      log_(log),
      is_sidecar_under_init_(is_sidecar_under_init(node.options().fuse_dir)),
      refusals_(log),
      access_(node, refusals_),
      copies_(
          node, log,
          [this](const Opening& opening, CopiesIn::Done done) { admission_.open_on_primary(opening, std::move(done)); },
          [this](const std::string& name) {
            Mount* mount = mount_;
            return mount && mount->make_ordinary(name);
          }),
      admission_(node, mount_, refusals_, access_, copies_),
      writes_(node, mount_, refusals_, access_, copies_),
      names_(node, mount_, refusals_, access_, copies_, log),
      virtual_files_(node, log) {}

// ---- MountHooks ----

// From the first request on, no index may be followed in its real file.
void DatabaseHooks::serves_from(const std::shared_ptr<PageCache>& cache) {
  cache_ = cache;
  node_.set_front_end(this);
}

bool DatabaseHooks::add_wal_user(uint32_t pid, bool writes_past_node) {
  if (pid == 0 && !has_told_of_outsider_.exchange(true)) {
    log_.info("a program in another PID namespace uses a database")
        .kv("effect", kOutsideUserRisk)
        .kv("to_mend", "start it by 'exec', or restart its container with the node's");
  }
  if (is_sidecar_under_init_ && pid != 0) return !writes_past_node;
  return node_.dead_mounts().add_wal_user(pid, writes_past_node);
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
    database->lifecycle().set_file_open(true);
    // Nothing is written through a file that can only read, or through the node's own, which takes locks. If those
    // counted, a new time of the real file would make its damage look like an application's commit.
    const bool may_write = how.write && !how.by_node;
    if (may_write || !how.passed_through) database->journal().set_writes_unseen(how.passed_through);
  }
  if (!node_.captures(*database)) return;
  if (file.kind == FileKind::kJournal) {
    static_cast<void>(refusals_.refused(file, database->journal().opened(how.passed_through)).ok());  // logged
    return;
  }
  if (file.kind == FileKind::kDatabase) {
    // By the node itself, which may hold the database's mutex while it waits for this.
    if (how.by_node) return;
    static_cast<void>(database->lifecycle().wake());  // it may have begun to rest since the open was admitted
    // The process may have its WAL elsewhere, so that nothing but the file tells of its commits.
    if (how.passed_through && how.write) node_.tail_poller().follow(std::move(database));
    return;
  }
  if (!how.write || how.by_node) return;
  Status attached = file.kind == FileKind::kShm ? database->wal_index().opened() : database->wal().wal_opened();
  if (!attached.ok()) log_.error("cannot follow a WAL").kv("database", file.database).error(attached.error());
  node_.tail_poller().follow(std::move(database));
}

// What fails here is told by `cp` and `mv`, which then keep their source.
Status DatabaseHooks::before_close(const FileName& file, uint32_t pid) {
  const pid_t thread = static_cast<pid_t>(pid);
  // Else it only wanted to empty the database.
  if (thread != 0 && is_failing(thread)) copies_.note_tried(file.database);
  const Status whole = copies_.before_close(file.database);
  Mount* mount = mount_;
  // A shell gives its file to one program after the other, each of which closes it.
  if (whole.ok() || !mount || mount->is_written(file.database)) return {};
  // Some shells close the file for a program that they have run, and do not look at the result.
  const pid_t writer = process_of(static_cast<pid_t>(copies_.writer(file.database)));
  if (writer != 0 && writer == process_of(thread) && !is_ending(thread)) copies_.note_told(file.database);
  return refusals_.refused(file, whole);
}

void DatabaseHooks::one_closed(const FileName& file, const HowOpened& how) {
  std::shared_ptr<void> kept_out;
  if (file.kind != FileKind::kDatabase) return;
  const bool has_gone = copies_.one_closed(file.database, how, &kept_out);
  const std::shared_ptr<Database> database = node_.store().find(file.database);
  if (database && copies_.count_open(file.database) == 0) database->replica().wal_users().all_files_closed();
  if (!has_gone) return;
  // What was no database has gone from under those who have it open. They find it locked until the kernel knows that,
  // else they would read what it has in its cache.
  Mount* mount = mount_;
  if (!mount) return;
  const auto warn = [log = log_, name = file.text()](const Status& told) {
    if (!told.ok()) log.warning("the kernel was not told of a file").kv("file", name).error(told.error());
  };
  if (!cache_) return warn(mount->notifier().post(Notifier::Change::kData, file.database, std::move(kept_out)));
  warn(mount->notifier().tell_attributes(file.database));
  cache_->drop_pages_soon(file.database, [warn, kept_out](const Status& dropped) { warn(dropped); });
}

void DatabaseHooks::closed(const FileName& file) {
  if (file.kind == FileKind::kDatabase) copies_.closed(file.database);
  std::shared_ptr<Database> database = node_.store().find(file.database);
  if (!database || file.kind == FileKind::kSuperJournal) return;
  if (file.kind == FileKind::kDatabase) {
    database->journal().set_writes_unseen(false);
    database->replica().wal_users().all_files_closed();
    return database->lifecycle().set_file_open(false);
  }
  if (file.kind == FileKind::kWal) database->replica().wal_users().all_closed();
  if (!node_.captures(*database)) return;
  if (file.kind == FileKind::kWal) return database->wal().wal_closed();
  if (file.kind == FileKind::kJournal) {
    static_cast<void>(refusals_.refused(file, database->journal().closed()).ok());  // logged
    return;
  }
  database->wal_index().closed();
  // Whoever had it open may have been killed with a commit that it had not published.
  node_.tail_poller().follow(std::move(database));
}

bool DatabaseHooks::may_pass_through(const FileName& journal) {
  const std::shared_ptr<Database> database = access_.captured(journal);
  return database && database->journal().may_be_unseen() && access_.is_async(journal);
}

bool DatabaseHooks::guards_wal(const FileName& wal) {
  const std::shared_ptr<Database> database = node_.store().find(wal.database);
  if (!database) return false;
  if (!access_.wants_guard(wal, *database) && database->replica().wal_users().open_unguarded()) return false;
  database->replica().wal_users().open_guarded();
  return true;
}

bool DatabaseHooks::guards_database(const FileName& file) {
  const std::shared_ptr<Database> database = node_.store().find(file.database);
  return database && !database->replica().wal_users().open_file_unguarded();
}

// ---- FrontEnd ----

Status DatabaseHooks::catch_up_with(const std::string& name) {
  Runtime& runtime = node_.environment().runtime;
  for (const Runtime::TimePoint until = runtime.now() + kCopyTakenInMax;; runtime.sleep_for(kCopyLookPause)) {
    Status taken = copies_.check_taken_in(name);
    if (taken.ok() || runtime.now() >= until) return taken;
  }
}

bool DatabaseHooks::is_mounted_file(const std::string& file_name, const FileInfo& opened) {
  Mount* const mount = mount_;
  return mount && mount->is_file(file_name, opened.device, opened.inode);
}

void DatabaseHooks::header_withheld(const std::string& wal_name, const WithheldHeader& header) {
  if (Mount* const mount = mount_) mount->note_asked(wal_name, header);
}

Result<std::unique_ptr<LockClient>> DatabaseHooks::lock_client(const std::string& name) {
  Mount* mount = mount_;
  if (!mount) return Error(ErrorCode::kBusy, "the mount does not stand yet");
  return mount->client().lock_client(name, cache_);
}

Status DatabaseHooks::file_resized(const std::string& file_name) {
  Mount* mount = mount_;
  if (!mount) return {};
  return mount->notifier().tell_attributes(file_name);
}

Status DatabaseHooks::attributes_changed(const std::string& file_name) {
  Mount* mount = mount_;
  return mount ? mount->notifier().tell_permissions(file_name) : Status();
}

// A database that is not passed through is read through the kernel's cache.
Status DatabaseHooks::file_written(const std::string& name) {
  Mount* mount = mount_;
  const std::shared_ptr<Database> database = node_.store().find(name);
  if (!mount || !database || (!cache_ && database->journal().are_writes_unseen())) return {};
  if (!database->lifecycle().is_file_open()) return mount->notifier().tell_attributes(name);
  if (cache_) {
    TRY(mount->notifier().tell_attributes(name));
    return cache_->drop_pages(name);
  }
  TRY(mount->notifier().post(Notifier::Change::kData, name));
  if (mount->notifier().wait_told(deadline_in(kPagesDroppedMax))) return {};
  return Error(ErrorCode::kTimedOut, "the kernel does not drop its pages of '" + name + "'");
}

// The next file of this name may get the last one's inode number, and with it the kernel's pages of that one.
void DatabaseHooks::file_created(const std::string& file_name) {
  if (cache_) static_cast<void>(file_resized(file_name).ok());  // the pages are in doubt even if this fails
  names_.tell_kernel(file_name);
}

std::unique_ptr<File> DatabaseHooks::shared_index(std::unique_ptr<File> real, bool is_locked) {
  if (!cache_) return real;
  return cached_index(cache_, std::move(real),
                      is_locked ? PageCache::Wait::kUntilAnswered : PageCache::Wait::kUntilDeadline);
}

void DatabaseHooks::begins_capture(const std::shared_ptr<Database>& database) {
  Mount* mount = mount_;
  if (!mount) return;
  const uint64_t opens = database->wal_index().opens();
  mount->client().ask_index_in_use(database->name(), [database, opens](const Result<bool>& used) {
    if (used.ok() && !used.value()) database->wal_index().note_closed(opens);
  });
}

}  // namespace litefs
