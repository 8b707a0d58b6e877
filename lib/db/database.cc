#include "db/database.h"

#include "db/apply/page_repair.h"
#include "db/capture/group_commit.h"
#include "db/capture/spill_reader.h"
#include "db/lifecycle/database_parts.h"
#include "db/lifecycle/file_sharing.h"
#include "db/lifecycle/lifecycle.h"
#include "db/lifecycle/log_repair.h"

namespace litefs {

Database::Database(const DatabaseEnvironment& environment, const std::string& name)
    : parts_(new DatabaseParts{.state{environment, name}}),
      state_(parts_->state),
      sharing_(environment.sharing.make(*parts_)),
      lifecycle_(std::make_unique<Lifecycle>(*parts_, *sharing_)) {}

Database::~Database() = default;

Result<std::shared_ptr<Database>> Database::open(const DatabaseEnvironment& environment, const std::string& name,
                                                 How how) {
  TRY(check_database_name(name));
  auto database = std::shared_ptr<Database>(new Database(environment, name));
  database->state_.self = std::shared_ptr<CommittedState>(database, &database->state_);
  CaptureLock lock(database->state_.mutex);
  // The front end comes back to a plain file that the node does not know, as when the disk has room again.
  const Result<bool> is_known =
      environment.sharing.finds_databases ? environment.files.exists(database->paths().meta()) : true;
  Status opened = LogRepair(database->state_, database->parts_->files, database->parts_->applier).open_own_files();
  const bool is_new = how == How::kNew || (is_known.ok() && !is_known.value());
  if (opened.ok() && (how != How::kClosed || is_new)) {
    opened = database->state_.open_files();
    // The start opens them again, and waits for free space.
    if (!opened.ok() && !is_new && opened.error().code() == ErrorCode::kNoSpace) opened = {};
  }
  if (how == How::kClosed && database->state_.is_open()) database->state_.close_files();
  if (!opened.ok() && is_new) {
    database->state_.remove_files();
    return opened.error();
  }
  if (!opened.ok()) static_cast<void>(database->state_.stop_with(opened.error()));  // shown, and refuses work
  database->parts_->files.permissions.refresh();
  return database;
}

void Database::checkpoint_if_quiet() {
  if (!parts_->applier.is_quiet()) return;
  CaptureLock lock(state_.mutex);
  if (state_.life.is(Life::kReplica) && parts_->files.writer && parts_->records.is_idle())
    parts_->applier.try_checkpoint();
}

Status Database::update_position() {
  if (captures() && is_resting()) TRY(sharing_->follow_file(false));
  if (!captures() || is_resting()) return {};
  const bool was_used = lifecycle_->take_used();
  const Status drained = parts_->wal.drain(false);
  state_.used = was_used;
  return drained;
}

void Database::lend_write_lock() {
  if (!parts_->replica.lends_write_lock()) return;
  CaptureLock lock(state_.mutex);
  if (parts_->files.writer) parts_->files.writer->lend();
}

void Database::take_permissions(const Permissions& permissions) {
  CaptureLock lock(state_.mutex);
  parts_->files.permissions.take(permissions);
}

const std::string& Database::name() const { return state_.paths.name(); }
const DatabasePaths& Database::paths() const { return state_.paths; }
DatabaseInfo Database::info() { return state_.status.info(); }
DatabaseState Database::state() { return state_.status.state(); }
bool Database::captures() const { return state_.captures(); }
Epoch Database::capture_epoch() const { return state_.start_epoch; }
bool Database::is_replica() const { return state_.life.is_replica(); }
bool Database::is_resting() const { return state_.life.is_evicted(); }
void Database::stop_for(const Error& why) { state_.stop_for(why); }
void Database::set_detail(const std::string& text) { state_.status.set_detail(text); }
bool Database::attached() const { return parts_->replica.attached() || !state_.life.is_awake(); }
bool Database::readable() const { return attached() && parts_->replica.shown(); }
History& Database::history() { return parts_->history; }
OpenFiles& Database::files() { return parts_->files; }
SuperJournal& Database::super_journal() { return parts_->super; }
JournalCapture& Database::journal() { return parts_->journal; }
WalIndexUse& Database::wal_index() { return parts_->wal_index; }
WalCapture& Database::wal() { return parts_->wal; }
ForeignWrites& Database::foreign_writes() { return parts_->foreign; }
CaptureGate& Database::gate() { return parts_->gate; }
PreparedCommit& Database::commit() { return parts_->commit; }
ReplicaFiles& Database::replica() { return parts_->replica; }
PageReader& Database::pages() { return parts_->pages; }
SpillReader Database::spill() { return {state_, parts_->files}; }
Divergence& Database::divergence() { return parts_->divergence; }
SnapshotReceiver& Database::snapshot() { return parts_->snapshot; }
IncomingRecords& Database::records() { return parts_->records; }
WriterLoan& Database::loan() { return parts_->loan; }
Proposals Database::proposals() { return {state_, parts_->files, parts_->applier}; }
Removal& Database::removal() { return parts_->removal; }
Adoption& Database::adoption() { return parts_->adoption; }
PageRepair Database::page_repair() { return {state_, parts_->files, parts_->wal, parts_->foreign, parts_->pages}; }
GroupMember Database::group_member() {
  return {state_, parts_->files, parts_->super, parts_->recorder, parts_->journal};
}

}  // namespace litefs
