#include "embed/embedded_node.h"

#include "db/capture/wal_capture.h"
#include "embed/cancellation.h"
#include "embed/vfs_sharing.h"
#include "env/process.h"
#include "node/database_catalog.h"
#include "node/primary/tail_poller.h"
#include "sqlite/locks.h"

namespace litefs {
namespace {

// Clients that have databases open may commit before they send a request.
void follow_all(EmbeddedNode& owner) {
  for (const std::shared_ptr<Database>& database : owner.node().store().all()) {
    database->journal().set_writes_unseen(true);
    Result<bool> wal = owner.files().exists(owner.root() + "/" + database->name() + "-wal");
    if (!wal.ok() || wal.value()) owner.node().tail_poller().watch_writes(database);
  }
}

}  // namespace

Result<std::unique_ptr<EmbeddedNode>> EmbeddedNode::open(const Options& options, const Log& log, NodeListener& listener,
                                                         const StartContext& context) try {
  auto self = std::unique_ptr<EmbeddedNode>(new EmbeddedNode(listener, context.files, options.data_dir + "/db"));
  NodeEnvironment environment{self->files_, *self->clock_, *self->random_, system_runtime(), log, context.metrics};
  environment.witness = context.witness;
  environment.sharing = [](const Options&) { return vfs_sharing(); };
  NodeServices::Settings settings{.importer = context.importer, .has_log = context.has_log};
  settings.run_operation = context.run_operation;
  if (cancel_in_use()) settings.is_cancelled = is_wait_cancelled;
  self->services_ = TRY(NodeServices::create(environment, options, settings));
  self->node_ = &self->services_->node();
  const OtherProcesses others = TRY(context.taken());
  self->node_->set_front_end(self.get());
  TRY(self->node_->open_databases(others.clients || others.orphans));
  if (others.clients && self->node_->may_capture()) follow_all(*self);
  TRY(self->services_->serve());
  return self;
} catch (const std::system_error& error) {
  return Error(ErrorCode::kUnavailable, std::string("the node cannot start: ") + error.what());
}

// Connections that were opened on the replica tell nothing of their commits.
void EmbeddedNode::begins_capture(const std::shared_ptr<Database>& database) {
  database->journal().set_writes_unseen(true);
  node_->tail_poller().watch_writes(database);
  const uint64_t opens = database->wal_index().opens();
  const Result<bool> used = index_in_use(database->name());
  if (used.ok() && !used.value()) database->wal_index().unused(opens);
}

bool EmbeddedNode::has_users() {
  std::vector<std::string> files;
  for (const std::shared_ptr<Database>& database : node_->store().all()) {
    files.push_back(database->paths().database());
    if (files_.is_used(files.back())) return true;
  }
  return !processes_with_open(files).empty();
}

// A failure must not hold up the application's own commits. The housekeeper tries again, and logs it.
void EmbeddedNode::catch_up() { node_->store().capture_bypassing(); }

EmbeddedNode::~EmbeddedNode() {
  if (!node_) return;
  stop();
  node_->set_front_end(nullptr);
}

void EmbeddedNode::stop() { services_->stop(); }

Result<bool> EmbeddedNode::index_in_use(const std::string& name) {
  std::unique_ptr<File> index = TRY(files_.open_if_there(root_ + "/" + name + "-shm", OpenMode::kReadOnly));
  return index ? index->is_locked(kDmsByte, 1) : Result<bool>(false);
}

void EmbeddedNode::position_moved(const std::string& name) {
  note_change();
  listener_.position_moved(name);
}

Result<std::unique_ptr<LockClient>> EmbeddedNode::lock_client(const std::string& name) {
  return direct_lock_client(files_, root_ + "/" + name);
}

Status EmbeddedNode::capture(const std::string& name) {
  if (const std::shared_ptr<Database> database = node_->store().find(name)) TRY(database->wal().drain(false));
  return {};
}

Status EmbeddedNode::delete_database(const std::string& name) {
  TRY(check_database_name(name));
  if (!node_->takes_writes()) return node_->read_only();
  std::shared_ptr<Database> database = node_->store().find(name);
  if (!database) return no_database(name);
  const DatabaseInfo info = database->info();
  const bool stopped = info.state == DatabaseState::kStopped;
  // An empty file is an empty database.
  if (!stopped && info.size_pages == 0 && !TRY(files_.exists(root_ + "/" + name))) return no_database(name);
  if (!stopped && info.state != DatabaseState::kReady) {
    return Error(ErrorCode::kBusy, "'" + name + "' is " + database_state_name(info.state) + ": " + info.detail);
  }
  TRY(check_closed(*database));
  return node_->catalog().delete_closed(*database);
}

// A process that has the database open would go on with a file that has no name any more.
Status EmbeddedNode::check_closed(const Database& database) {
  const std::string& path = database.paths().database();
  std::vector<ProcessName> users = processes_with_open({path, path + "-wal", path + "-shm", path + "-journal"});
  if (files_.is_used(path)) users.insert(users.begin(), this_process());
  if (users.empty() && !TRY(index_in_use(database.name()))) return {};
  const std::string who = users.empty() ? "another process" : process_list_text(users);
  return Error(ErrorCode::kBusy, "'" + database.name() + "' is open in " + who + ": close it there, then delete it");
}

}  // namespace litefs
