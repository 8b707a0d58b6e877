#include "serve/database/plain_sharing.h"

#include <sys/stat.h>

#include <algorithm>
#include <chrono>
#include <memory>
#include <utility>

#include "config/options.h"
#include "db/apply/last_state.h"
#include "db/capture/lineage.h"
#include "db/database.h"
#include "db/files/companion_owners.h"
#include "db/state/set_aside.h"
#include "env/lock_kinds.h"
#include "preload/protocol.h"
#include "serve/database/other_engines.h"
#include "sqlite/header.h"
#include "sqlite/page_checksums.h"

namespace litefs {
namespace {

constexpr int64_t kEmptiedPatienceNs = OverwrittenFile::kEmptiedPatienceMs * 1'000'000;
// A file may be locked for good, and writes to all databases wait meanwhile.
constexpr int64_t kNewFilePatienceNs = 1'000'000'000;
// For so long a connection may take to lock a file that is lent to it.
constexpr int64_t kLoanTakenMaxNs = 5'000'000'000;
// A shorter exclusive connection, such as a migration's, is recorded when it closes.
constexpr int64_t kLoanLastingNs = 1'000'000'000;
// Each last close takes a nanosecond off the time of a file that has just been written.
constexpr int64_t kBackdatedMaxNs = 1000;
// Nothing tells when a checkpoint or a replica's turn to write ends.
constexpr std::chrono::milliseconds kRepeatMax{5000};
constexpr std::chrono::milliseconds kRepeatPause{1};

constexpr const char* kKeptLockedText = "a connection keeps it locked, by locking_mode=EXCLUSIVE";

// `rm -r` may take the WAL first, and the file while the node starts the database anew and has no pin. So the file
// stays open until a start has pinned it again.
void hold_or_keep(CommittedState& state, OpenFiles& files, const std::shared_ptr<File>& file, File* wal)
    REQUIRES(capture_mutex) {
  const Result<bool> has_name = file->has_name();
  if (!has_name.ok() || has_name.value()) {
    if (!state.life.is_open()) files.file = file;
    return;
  }
  LastState last(state, LastState::cause_of_unlink(state));
  if (wal) last.add_wal(*wal, state.current().anchor);
  last.keep_copy(*file);
}

OtherEngines other_engines(const CommittedState& state) {
  return {state.env.files, state.env.data_dir, state.paths.name()};
}

// Whether a whole start would not refuse the file for its engine or its page checksums.
bool is_supported(const CommittedState& state, File& file) {
  return other_engines(state).check_not_turso().ok() && check_no_page_checksums(file).ok();
}

}  // namespace

Sharing plain_sharing(const Options& options, FileSystem& files, HoldTransactions hold_transactions) {
  const ServeOptions& serve = options.program.serve;
  const auto plain = std::make_shared<PlainFiles>();
  plain->switches_to_wal = serve.switches_to_wal;
  plain->wal_bytes_max = serve.wal_bytes_max;
  plain->hold_transactions = std::move(hold_transactions);
  plain->parking_places = parked_databases_max(files);
  return {.make = [plain](DatabaseParts& parts) { return std::make_unique<PlainSharing>(parts, plain); },
          .writes_unasked = true,
          .pins_wal = true,
          .finds_databases = true,
          .evicts = true,
          .keeps_locks = true,
          .is_foreign_directory = !serve.dir.empty(),
          .choice = serve.choice,
          .bars_writers = [all = options.durability](
                              const std::string& name) { return all.refuses_unguarded && all.of(name).waits(); }};
}

PlainSharing& PlainSharing::of(Database& database) { return dynamic_cast<PlainSharing&>(database.sharing()); }

Status PlainSharing::start(Epoch epoch) {
  if (env_.make_room) env_.make_room();
  const std::string& name = paths_.name();
  // Connections on a dead mount take locks that nobody else sees.
  const bool has_strangers = env_.dead_mounts && !env_.dead_mounts->holders({name, name + "-wal"}).empty();
  if (has_strangers) TRY(fence_.close(epoch.value == 0));
  CaptureLock lock(state_.mutex);
  TRY(state_.status.not_stopped());
  if (!state_.life.is_started() || loan_) {
    // A new file that is being written is started empty, and follow_file() comes back to it.
    const bool is_patient = epoch.value != 0 && !state_.status.exists();
    return run_start({.epoch = epoch, .is_running = was_started_, .is_patient = is_patient});
  }
  if (state_.life.is_evicted() || state_.status.state() != DatabaseState::kFenced) return {};
  if (state_.life.is_replica() && epoch.value != 0) return Promotion(parts_).begin_capture(epoch);
  state_.life.on(Life::kServe);
  return {};
}

// The files are compared twice, as applications can write until the locks are there.
void PlainSharing::start_evicted(Epoch epoch) {
  const std::string& name = paths_.name();
  if (env_.dead_mounts && !env_.dead_mounts->holders({name, name + "-wal"}).empty()) return;
  if (env_.sharing.choice.finds_by_use && is_set_aside(env_.files, paths_))
    return;  // only a whole start ends that mark
  CaptureLock lock(state_.mutex);
  if (state_.life.is_started() || !state_.status.not_stopped().ok()) return;
  const ControlState& control = state_.control();
  const bool is_replica = epoch.value == 0 && control.applied_last != 0;
  // As in PlainStart, a database that this node has captured last goes on so, until the node demotes it.
  if (!is_replica && epoch.value == 0) epoch = std::max(state_.last_epoch(), Epoch{1});
  const bool may_rest = control.wal_in_file && !control.log_uncommitted && control.current.size_pages != 0 &&
                        is_settled() && is_as_left(is_replica, true) && files_.open().ok() &&
                        is_supported(state_, *files_.file) && clear_companions(env_, paths_).ok();
  const bool is_parked = may_rest && parking_.begin_unopened(is_replica);
  files_.close();
  if (!is_parked) return;
  state_.start_epoch = epoch;
  state_.epoch = is_replica ? state_.last_epoch() : epoch;
  if (!is_replica) parts_.wal.note_application_sync();
  was_started_ = true;
  take_role_evicted(is_replica);
}

Status PlainSharing::run_start(PlainStart::Settings settings) {
  TRY(state_.status.not_stopped());
  if (loan_ && settings.epoch.value == 0) settings.epoch = loan_->epoch;
  if (loan_ && !overwritten_ && state_.status.exists() && is_loan_lasting()) return follow_lent_file(settings.epoch);
  if (loan_) state_.life.on(Life::kClose);
  lent_file_.forget();
  is_on_loan = false;
  Status started = overwritten_ ? overwritten_->finish(settings.is_patient) : Status();
  if (overwritten_ && overwritten_->has_resumed()) settings.is_patient = false;
  if (settings.epoch.value == 0) started = {};  // a replica gets its content from the primary
  if (started.ok()) overwritten_.reset();
  if (started.ok() && settings.epoch.value != 0) started = check_not_just_emptied();
  if (is_lent()) started = Error(ErrorCode::kBusy, kKeptLockedText);
  if (started.ok()) started = state_.open_files();
  if (started.ok()) {
    const std::shared_ptr<File> former = std::exchange(files_.file, nullptr);
    Result<std::unique_ptr<File>> wal = std::unique_ptr<File>();
    if (former) wal = env_.files.open(paths_.wal(), OpenMode::kReadOnly);
    PlainStart::Settings found = settings;
    found.is_overwritten = overwrite_.has_value();
    found.was_lent = loan_.has_value();
    started = PlainStart(parts_, checkpointer_, *plain_, found).run();
    if (former && !files_.pin && settings.epoch.value != 0 && state_.status.exists()) {
      hold_or_keep(state_, files_, former, wal.ok() ? wal.value().get() : nullptr);
    }
  }
  was_started_ = was_started_ || state_.life.is_open();
  if (state_.life.is_open()) loan_.reset();
  if (files_.writer) static_cast<void>(is_written_past_wal().ok());  // the first look
  if (files_.pin) awaited_since_ns_ = locked_since_ns_ = std::nullopt;
  if (state_.life.is_open() && overwrite_) {
    if (!state_.life.is_replica()) parts_.foreign.note_outside_change(overwrite_->after);
    overwrite_.reset();
  }
  if (started.ok() || started.error().code() != ErrorCode::kBusy) return started;
  if (takes_locked_new_file(settings.epoch)) return follow_lent_file(settings.epoch);
  if (!state_.life.is_open()) state_.close_files();
  if (!state_.life.is_open() || state_.status.exists()) state_.life.on(Life::kUnfollow, started.error().message());
  return started;
}

// Before the node gives up its locks on a primary's file that was written in place.
Status PlainSharing::take_wal_from_overwritten(const FileInfo& as_left) {
  if (overwritten_) return {};
  std::unique_ptr<OverwrittenFile> file = TRY(OverwrittenFile::lock(state_, as_left));
  // A checkpoint that had just begun may have changed the size meanwhile.
  if (!file || (files_.pin && files_.pin->file_as_left().size_bytes != as_left.size_bytes)) return {};
  TRY(take_published_commit());
  TRY(file->empty_wal());
  overwritten_ = std::move(file);
  return {};
}

// `cp` empties a file before it writes it, and that must not delete the database on all nodes. The file's own time does
// not tell for how long it has been empty: the kernel sets it when the truncation ends.
Status PlainSharing::check_not_just_emptied() {
  if (!overwrite_ || env_.clock.monotonic_ns() - overwrite_->seen_ns >= kEmptiedPatienceNs) return {};
  const Result<FileInfo> there = env_.files.info(paths_.database());
  if (!there.ok() || there.value().size_bytes != 0) return {};
  return Error(ErrorCode::kBusy, "its file has just been emptied");
}

Result<bool> PlainSharing::follow_file(bool is_patient) {
  if (state_.life.is_evicted() && env_.make_room) env_.make_room();
  CaptureLock lock(state_.mutex);
  TRY(state_.status.not_stopped());
  const Position before = state_.status.info().position;
  if (state_.life.is_evicted() && (TRY(parking_.is_touched()) || other_engines(state_).has_turso_index()))
    TRY(state_.usable());
  TRY(take_file_back());
  if (overwrite_ && !state_.life.is_started() && state_.captures())
    TRY(run_start({.epoch = state_.start_epoch, .is_running = true, .is_patient = is_patient}));
  // The housekeeper starts the others that are not started.
  if (!state_.life.is_open() || parts_.snapshot.is_loading()) return state_.status.info().position != before;
  if (!TRY(is_file_changed()) && !(files_.writer && TRY(is_written_past_wal())))
    return state_.status.info().position != before;
  const FileChange change = files_.pin ? TRY(files_.pin->check_file()) : FileChange::kReplaced;
  // The commit has begun before the change, and a start would forget it. It could not get the write lock either.
  if (change == FileChange::kWritten && parts_.recorder.has_prepared() && !TRY(has_published_commit()) &&
      TRY(files_.pin->has_writer()))
    return Error(ErrorCode::kBusy, "its file has changed under a commit that still waits");
  TRY(restart({.epoch = state_.start_epoch, .is_patient = is_patient}, change));
  return state_.status.info().position != before;
}

Result<bool> PlainSharing::is_file_changed() {
  if (overwritten_) return true;  // only a start ends its locks, even if the file has got its time back
  if ((files_.pin || files_.writer) && other_engines(state_).has_turso_index()) return true;
  if (files_.pin) return TRY(files_.pin->check_file()) != FileChange::kNone || !TRY(files_.pin->has_files());
  const Result<FileInfo> there = env_.files.info(paths_.database());
  if (files_.writer) files_.noted_removal.see_file(there.ok(), state_.received());
  // A primary's housekeeper records the deletion. A replica's makes a removed file anew, from the writer's descriptor.
  // But `rm` may have taken the index first, and the file while the node was opening it again.
  if (!there.ok() && there.error().code() == ErrorCode::kNotFound)
    return state_.life.is_replica() && !files_.writer && state_.current().size_pages != 0;
  if (!there.ok() || !S_ISREG(there.value().mode)) return false;
  if (files_.writer) return !there.value().is_same_file(TRY(files_.writer->database_file().info()));
  return state_.status.exists() || (there.value().size_bytes != 0 && !is_set_aside(env_.files, paths_));
}

// A replica has no pin, so applications may checkpoint its file. Any other write since the last look is another
// program's, such as `cp`. If a checkpoint may have written too, only a verification can tell.
Result<bool> PlainSharing::is_written_past_wal() {
  const std::optional<Sighting> before = std::exchange(sighting_, std::nullopt);
  const std::unique_ptr<File> shm = TRY(env_.files.open_if_there(paths_.shm(), OpenMode::kReadOnly));
  const Result<FileInfo> file = env_.files.info(paths_.database());
  if (!shm || !file.ok() || TRY(shm->is_locked(kWalCheckpointLock, 1))) return false;
  const std::optional<WalProgress> wal = TRY(read_wal_progress(*shm));
  const FileChange meanwhile = TRY(find_file_change(env_.files, paths_.database(), file.value()));
  if (!wal || meanwhile != FileChange::kNone) {
    sighting_ = before;
    return false;
  }
  sighting_ = Sighting{file.value(), *wal, state_.current().position};
  if (!before || !before->file.is_same_file(file.value())) return false;
  // A last close between the first look and the demotion may have backdated the file (WalPin::backdate_file).
  const int64_t backdated_ns = before->file.mtime_ns - file.value().mtime_ns;
  if (backdated_ns >= 0 && backdated_ns <= kBackdatedMaxNs) return false;
  const bool had_no_frames = before->wal.frames_left() == 0 && before->position == sighting_->position;
  // An emptied WAL has no salts, so two of them look alike although a checkpoint lies between them.
  const bool is_same_wal = wal->header.max_frame != 0 && before->wal.header.salts == wal->header.salts;
  return had_no_frames || (is_same_wal && before->wal.backfilled == wal->backfilled);
}

// The writer may have replaced the file right after its commit, before the capture has seen that published. The start
// would then take the commit for one that the new file has missed, and lay it over that file.
Status PlainSharing::take_published_commit() {
  return TRY(has_published_commit()) ? parts_.recorder.commit_prepared() : Status();
}

Result<bool> PlainSharing::has_published_commit() {
  if (!files_.pin || !parts_.recorder.has_prepared()) return false;
  const std::optional<WalProgress> wal = TRY(files_.pin->index());
  return wal && wal->header.anchor() == parts_.recorder.prepared_anchor();
}

Status PlainSharing::restart(PlainStart::Settings settings, FileChange change) {
  settings.is_running = true;
  TRY(take_published_commit());
  if (files_.pin && change == FileChange::kWritten) TRY(take_wal_from_overwritten(files_.pin->file_as_left()));
  sighting_.reset();
  if (files_.pin && !files_.file) static_cast<void>(files_.open().ok());
  std::shared_ptr<File> former = state_.life.is_replica() ? nullptr : files_.file;
  if (files_.pin) TRY(checkpointer_.let_go());
  parts_.snapshot.abort_locked();
  parts_.replica.end_writer();
  files_.close();
  files_.file = std::move(former);
  state_.life.on(Life::kClose);
  if (state_.status.exists() && change == FileChange::kWritten && !state_.life.is_replica()) {
    overwrite_ = Overwrite{.after = state_.current().position, .seen_ns = env_.clock.monotonic_ns()};
  }
  if (state_.status.exists() && TRY(env_.files.exists(paths_.database()))) parts_.wal.suspect_file(true);
  Status started = run_start(settings);
  const bool is_failed = !started.ok() && started.error().code() != ErrorCode::kBusy && !state_.life.is_open();
  // Such as a full disk. The housekeeper tries again.
  if (is_failed) state_.life.on(Life::kUnfollow, started.error().message());
  return started;
}

Status PlainSharing::repeat(const std::function<Result<bool>()>& step) {
  const Runtime::TimePoint until = env_.runtime->now() + kRepeatMax;
  while (!TRY(step())) {
    if (env_.runtime->now() >= until) return Error(ErrorCode::kBusy, "the node itself is using the file");
    env_.runtime->sleep_for(kRepeatPause);
  }
  return {};
}

Status PlainSharing::finish_close() {
  return repeat([this] {
    const Result<bool> finished = try_finishing_close();
    return !finished.ok() && finished.error().code() == ErrorCode::kBusy ? Result<bool>(false) : finished;
  });
}

Result<bool> PlainSharing::try_finishing_close() {
  Result<bool> followed = state_.life.is_replica() ? Result<bool>(false) : follow_file(false);
  {
    CaptureLock lock(state_.mutex);
    // The node has no lock on a file that is not whole yet, and the caller may be the one that writes it.
    if (overwrite_ && !state_.life.is_started()) return true;
    if (!followed.ok()) return followed;
    if (state_.life.is_replica()) return checkpoint_closed_replica();
    // The lock in the way was that of a start, which the housekeeper repeats.
    if (!state_.life.is_started()) return false;
  }
  return checkpointer_.finish_close();
}

Result<bool> PlainSharing::checkpoint_closed_replica() {
  if (!state_.life.is(Life::kReplica) || !files_.writer || TRY(files_.writer->has_connections())) return true;
  if (parts_.replica.is_on_loan() || !parts_.records.is_idle()) return false;
  parts_.applier.try_checkpoint();
  return true;
}

Status PlainSharing::lend_file(const std::function<bool()>& has_tried) {
  if (state_.life.is_evicted() && env_.make_room) env_.make_room();
  return repeat([&] {
    CaptureLock lock(state_.mutex);
    return try_lending(has_tried);
  });
}

// False: a checkpoint is under way.
Result<bool> PlainSharing::try_lending(const std::function<bool()>& has_tried) {
  if (state_.life.is_evicted()) TRY(state_.usable());
  const Loan loan{has_tried, loan_ ? loan_->epoch : state_.start_epoch.load(), env_.clock.monotonic_ns()};
  if (loan_) loan_ = loan;
  if (!files_.pin) return true;
  if (TRY(files_.pin->database().is_locked(kSharedLockLastByte, 1)))
    return Error(ErrorCode::kBusy, "another connection has the database open");
  const FileChange change = TRY(files_.pin->check_file());
  if (change == FileChange::kNone) TRY(parts_.wal.drain_locked(true));
  TRY(state_.sync_log());
  loan_ = loan;
  const Status closed = restart({.epoch = loan.epoch}, change);
  if (!files_.pin) return true;
  loan_.reset();
  if (!closed.ok() && closed.error().code() != ErrorCode::kBusy) return closed.error();
  return false;
}

bool PlainSharing::is_lent() {
  if (!loan_) return false;
  if (env_.clock.monotonic_ns() - loan_->began_ns < kLoanTakenMaxNs && !loan_->has_tried()) return true;
  return is_kept_out_of_wal() || is_kept_locked();
}

// To try a lock would fail a writer that has no busy timeout.
bool PlainSharing::is_kept_locked() {
  if (!files_.file) return false;
  const Result<bool> is_locked = has_exclusive_lock(*files_.file, kSharedFirst, 1);
  return !is_locked.ok() || is_locked.value();
}

bool PlainSharing::is_loan_lasting() {
  if (is_kept_out_of_wal()) return true;
  return env_.clock.monotonic_ns() - loan_->began_ns >= kLoanLastingNs && loan_->has_tried() && is_kept_locked();
}

// A connection with exclusive locking that makes its database never asks for a loan, as the node has no lock yet.
bool PlainSharing::takes_locked_new_file(Epoch epoch) {
  if (epoch.value == 0 || !state_.life.is(Life::kPrimary) || state_.status.exists() || files_.pin) return false;
  const int64_t now_ns = env_.clock.monotonic_ns();
  const bool is_locked = files_.open().ok() && is_kept_locked() && is_supported(state_, *files_.file);
  locked_since_ns_ = is_locked ? std::optional(locked_since_ns_.value_or(now_ns)) : std::nullopt;
  const bool is_due = is_locked && now_ns - *locked_since_ns_ >= kLoanLastingNs &&
                      env_.files.sync_directory(directory_of(paths_.database())).ok();
  if (is_due) static_cast<void>(lent_file_.capture().ok());
  if (!state_.status.exists()) {
    files_.close();
    return false;
  }
  loan_ = Loan{[] { return true; }, epoch, *std::exchange(locked_since_ns_, std::nullopt)};
  parts_.wal.suspect_file(true);
  return true;
}

// Back in WAL mode, the next connection that chooses its journal would fail beside those that are open.
bool PlainSharing::is_kept_out_of_wal() {
  const Result<bool> is_chosen = files_.file ? files_.file->is_locked(kJournalChoiceByte, 1) : false;
  uint8_t first[kDatabaseHeaderBytes];
  if (!is_chosen.ok() || !is_chosen.value() || !files_.file->read_exactly(0, first).ok()) return false;
  const Result<DatabaseHeader> header = DatabaseHeader::parse(first);
  return header.ok() && !header.value().is_wal();
}

Error PlainSharing::follow_lent_file(Epoch epoch) {
  Status captured = state_.life.is_open() ? Status() : state_.open_files();
  if (captured.ok()) {
    state_.epoch = std::max(epoch, state_.last_epoch());
    if (!state_.life.is_open()) state_.life.on(Life::kOpen);
    captured = lent_file_.capture();
  }
  copied_ns = lent_file_.copied_ns();
  is_on_loan = true;
  const std::string fate = captured.ok() ? "are copied late" : "are not copied (" + captured.error().message() + ")";
  const bool has_journal = is_kept_out_of_wal();
  const std::string cause = has_journal ? "the application has chosen a rollback journal" : kKeptLockedText;
  Error why(ErrorCode::kBusy, cause + ", so its commits " + fate + ", and handoffs fail until it closes the " +
                                  "database; let it use " + (has_journal ? "journal_mode=WAL" : "locking_mode=NORMAL"));
  state_.life.on(Life::kUnfollow, why.message());
  return why;
}

PlainSharing::Use PlainSharing::probe_use(bool watches) {
  CaptureLock lock(state_.mutex);
  if (!state_.life.is(Life::kReplica) || !files_.writer || parts_.replica.is_on_loan() || !parts_.records.is_idle())
    return Use::kNoConnection;
  const Result<bool> has_connections = files_.writer->has_connections();
  const bool is_open = has_connections.ok() && has_connections.value();
  if (is_open && watches) return files_.writer->probe_transactions() ? Use::kTransactions : Use::kIdle;
  files_.writer->end_probe();
  return is_open ? Use::kIdle : Use::kNoConnection;
}

Status PlainSharing::take_file_back() {
  if (!loan_) return {};
  Status started = run_start({.epoch = state_.start_epoch, .is_running = true});
  if (is_lent() || (loan_ && state_.life.is_open())) return started;
  loan_.reset();  // the housekeeper starts a file that has another fault
  return {};
}

// Only the start that ends a loan keeps a copy of the removed file.
Result<bool> PlainSharing::take_removal(std::optional<int64_t> seen_ns) {
  return loan_ ? Result<bool>(false) : FileSharing::take_removal(seen_ns);
}

Status PlainSharing::start_replica() {
  TRY(state_.status.not_stopped());  // it may have no control file
  // A database that is new to this replica is no primary's, whatever an application has put there.
  TRY(run_start({.epoch = Epoch(), .is_running = was_started_ || !state_.control_existed()}));
  return state_.captures() ? state_.no_replica_error() : Status();
}

Status PlainSharing::start_announced() {
  CaptureLock lock(state_.mutex);
  return state_.life.is_started() || state_.captures() ? Status() : start_replica();
}

Status PlainSharing::restart_missing() {
  TRY(forget_missing());
  return start_replica();
}

bool PlainSharing::evict() {
  const bool is_evicted = evict_if([this]() NO_THREAD_SAFETY_ANALYSIS {
    if (!state_.status.not_stopped().ok() || !parts_.records.is_idle() || !parts_.recorder.is_idle()) return false;
    if (overwritten_ || loan_) return false;
    const Result<bool> parked = parking_.begin();
    if (!parked.ok()) env_.log.debug("no rest yet").kv("database", paths_.name()).error(parked.error());
    return parked.ok() && parked.value();
  });
  if (is_evicted) env_.observer.changed(paths_.name());  // the front end watches for the next commit
  return is_evicted;
}

Status PlainSharing::reopen() {
  TRY(open_own_files());
  const bool is_written =
      !state_.life.is_replica() && parking_.is_touched().ok() && parking_.change() == FileChange::kWritten;
  Status locked = is_written ? take_wal_from_overwritten(parking_.file_as_left()) : Status();
  if (locked.ok()) locked = parking_.end();
  if (locked.ok()) return {};
  if (locked.error().code() != ErrorCode::kDiverged) return stay_evicted(locked.error());
  return restart({.epoch = state_.start_epoch, .is_patient = true}, parking_.change());
}

bool PlainSharing::change_role_evicted(bool may_be_changed) {
  const DatabaseInfo info = state_.status.info();
  if (!state_.life.is_evicted() || info.state != DatabaseState::kReady || info.diverged) return false;
  if (!parking_.change_role(may_be_changed)) return false;
  parts_.wal.note_application_sync();
  state_.commit_through = TxId();
  return true;
}

Status PlainSharing::prepare_demotion() {
  TRY(state_.usable());  // an evicted database has a primary's locks
  if (state_.life.is_open() && files_.pin && TRY(is_file_changed())) {
    const FileChange change = TRY(files_.pin->check_file());
    TRY(restart({.epoch = state_.start_epoch}, change));
  }
  if (state_.life.is_open() && !files_.pin && !state_.status.exists() && TRY(is_file_changed()))
    TRY(adopt_before_demotion());
  if (files_.pin) static_cast<void>(is_written_past_wal().ok());  // the replica's first look
  // Without a pin there is no file to demote, or one that is not the database's.
  return state_.life.is_open() && !files_.pin ? restart({.epoch = Epoch()}, FileChange::kNone) : Status();
}

// On a replica the file would end as a lost state. kBusy: it is worth another try.
Status PlainSharing::adopt_before_demotion() {
  Status adopted = restart({.epoch = state_.start_epoch}, FileChange::kReplaced);
  if (adopted.ok() || adopted.error().code() != ErrorCode::kBusy) return adopted;
  const int64_t now_ns = env_.clock.monotonic_ns();
  if (!awaited_since_ns_) awaited_since_ns_ = now_ns;
  if (now_ns - *awaited_since_ns_ < kNewFilePatienceNs) return adopted;
  awaited_since_ns_.reset();  // the next handoff waits again
  env_.log.warning("the change of role does not wait any longer for a new file")
      .kv("database", paths_.name())
      .error(adopted.error());
  return {};
}

// The file is noted while the node still has its locks: applications go on the moment that it has not.
Status PlainSharing::stop() {
  if (loan_) {
    state_.life.on(Life::kClose);
    return state_.log().sync();
  }
  const Result<bool> drained = state_.life.is_replica() ? Result<bool>(false) : parts_.wal.drain_locked(true);
  const Result<bool> finished = checkpointer_.finish(true);
  if (!finished.ok()) env_.log.debug("no checkpoint at stop").kv("database", paths_.name()).error(finished.error());
  note_lineage(state_, files_);
  TRY(state_.log().sync());
  TRY(record_stop());
  return drained.ok() ? Status() : drained.error().with_context("the last commits are not captured");
}

}  // namespace litefs
