#include "serve/plain_front_end.h"

#include <sys/stat.h>

#include "db/files/companion_owners.h"
#include "env/data_layout.h"
#include "env/process.h"
#include "node/database_catalog.h"
#include "node/primary/tail_poller.h"
#include "serve/database/plain_sharing.h"

namespace litefs {
namespace {

constexpr std::chrono::milliseconds kCatchUpMax{2000};
constexpr std::chrono::milliseconds kCatchUpAtStopMax{20'000};

}  // namespace

PlainFrontEnd::PlainFrontEnd(Node& node)
    : node_(node),
      root_(databases_dir(node.options().data_dir) + "/"),
      status_files_(node),
      checkpoints_(node),
      brakes_(node, &checkpoints_),
      follower_(node, [this](const std::shared_ptr<Database>& database) { follow(database); }) {}

Result<std::unique_ptr<PlainFrontEnd>> PlainFrontEnd::start(Node& node) {
  const std::string& chosen = node.options().program.serve.dir;
  const std::string shown = chosen.empty() ? node.options().data_dir + "/db" : chosen;
  TRY(node.environment().files.make_directories(databases_dir(node.options().data_dir)));
  const FileInfo directory = TRY(node.environment().files.info(databases_dir(node.options().data_dir) + "/."));
  if ((directory.mode & S_IWOTH) && !(directory.mode & S_ISVTX)) {
    node.environment()
        .log.warning("every user can remove or replace every database: give the directory to a group, or run chmod +t")
        .kv("directory", shown);
  }
  std::unique_ptr<PlainFrontEnd> self(new PlainFrontEnd(node));
  FileFollower& follower = self->follower_;
  const auto changed = [&follower](const std::string& name) { follower.look_at(name); };
  const auto used = [&follower](const std::string& name) { follower.note_use(name); };
  const auto closed = [front_end = self.get()](const std::string& name) { front_end->checkpoint_if_closed(name); };
  const auto scanned = [&follower] { follower.look_at_blank_files(); };
  self->watcher_ = TRY(TreeWatcher::create(node, {changed, used, closed, scanned}));
  node.set_front_end(self.get());
  // A program that meets the node's locks has to find its socket.
  if (node.options().lease.promotes_on_write) TRY(self->commits_.listen());
  TRY(node.open_databases());
  follower.start();
  self->watcher_->start();
  self->is_following_ = true;
  TRY(self->commits_.start());
  self->writers_.start();
  node.environment().log.info("serving plain files").kv("directory", shown);
  return self;
}

PlainFrontEnd::~PlainFrontEnd() {  // NOLINT(bugprone-exception-escape): only for lack of memory
  node_.stop();                    // after a start that failed
  node_.set_front_end(nullptr);
  stop();
}

void PlainFrontEnd::stop() {
  commits_.stop();
  writers_.stop();
  if (watcher_) watcher_->stop();
  follower_.stop();
  checkpoints_.stop();
  brakes_.stop();
  status_files_.stop();
}

void PlainFrontEnd::follow(const std::shared_ptr<Database>& database) {
  if (database->state() == DatabaseState::kReady && database->exists()) {
    tend_companions(node_.environment().files, node_.environment().log, database->paths(), database->captures());
  }
  // Each watch counts against a limit of the kernel, so an evicted file gets one only if copies are awaited.
  const bool is_awaited = node_.options().durability.wants_copies() || node_.environment().backup != nullptr;
  // An evicted database is promoted without a look.
  if (database->is_resting() && database->exists() && !database->captures()) {
    if (is_awaited) watcher_->watch_file(database->name());
    watcher_->watch_wal(database->name());
  }
  if (!database->captures() || !database->exists()) return;
  if (database->state() == DatabaseState::kStopped) return checkpoints_.schedule(database->name());  // ends the pin
  database->files().permissions.refresh();
  const bool was_unwatched = (is_awaited || !database->is_resting()) && watcher_->watch_file(database->name());
  if (database->is_resting()) {
    watcher_->watch_wal(database->name());
    // A commit before the watch has raised no event. If this wakes the database, that leads here again.
    if (!database->update_position().ok()) follower_.look_at(database->name());
    return;
  }
  if (was_unwatched && !database->sharing().follow_file(true).ok()) follower_.look_at(database->name());
  node_.tail_poller().follow(database);
  schedule_steps(database->name());
}

void PlainFrontEnd::schedule_steps(const std::string& name) {
  checkpoints_.schedule(name);  // first, as a brake stays awake only while a checkpoint is due
  brakes_.schedule(name);
}

void PlainFrontEnd::checkpoint_if_closed(const std::string& name) {
  const std::shared_ptr<Database> database = node_.store().find(name);
  if (!database || !database->captures() || node_.is_stopping() ||
      !PlainSharing::of(*database).checkpointer().block_opens_after_close())
    return;
  checkpoints_.schedule_now(name);
  brakes_.schedule(name);  // unblocks the opens if the checkpoint takes too long
}

void PlainFrontEnd::position_moved(const std::string& name) {
  if (node_.may_capture()) schedule_steps(name);
}

Result<std::unique_ptr<LockClient>> PlainFrontEnd::lock_client(const std::string& name) {
  return direct_lock_client(node_.environment().files, database_path(node_.options().data_dir, name));
}

Status PlainFrontEnd::catch_up_with(const std::string& name) {
  const uint64_t flushed = TRY(flush(name));
  return is_following_ ? follower_.check_followed(name, flushed) : Status();
}

Result<std::map<std::string, Error>> PlainFrontEnd::catch_up_with_readable() {
  return follower_.failed_looks(TRY(flush("")));
}

// Waits until the follower has looked at this file, or at all, if they have changed by now. Answers as
// FileFollower::flush() does.
Result<uint64_t> PlainFrontEnd::flush(const std::string& name) {
  if (!is_following_) return uint64_t{0};
  const Runtime::TimePoint deadline =
      node_.environment().runtime.now() + (node_.is_stopping() ? kCatchUpAtStopMax : kCatchUpMax);
  const bool has_all_events = watcher_->flush(deadline);
  follower_.look_at_blank_files();
  const uint64_t flushed = follower_.flush(name, deadline, node_.is_stopping() && node_.is_primary());
  if (!has_all_events) return Error(ErrorCode::kBusy, "the node is still looking through its directory");
  return flushed;
}

// Applications may open the files and commit at any time, also after the node has stopped.
bool PlainFrontEnd::has_users() {
  std::vector<std::string> files;
  for (const std::shared_ptr<Database>& database : node_.store().all()) {
    if (database->name() != kArchiveName) files.push_back(root_ + database->name());
  }
  return !processes_with_open(files).empty();
}

Status PlainFrontEnd::delete_database(const std::string& name) {
  if (!node_.takes_writes()) return node_.read_only();
  node_.promote_now(name);
  catch_up();  // the file may be new
  const std::shared_ptr<Database> database = node_.store().find(name);
  const bool is_stopped = database && database->state() == DatabaseState::kStopped;
  if (!database || (!is_stopped && !database->exists())) {
    return Error(ErrorCode::kNotFound, "there is no database '" + name + "'");
  }
  const std::string path = database_path(node_.options().data_dir, name);
  const std::vector<ProcessName> users = processes_with_open({path, path + "-wal", path + "-shm", path + "-journal"});
  if (!users.empty()) {
    return Error(ErrorCode::kBusy,
                 "'" + name + "' is open in " + process_list_text(users) + ": close it there, then delete it");
  }
  return node_.catalog().delete_closed(*database);
}

}  // namespace litefs
