#include "backup/service/backup_service.h"

#include <algorithm>
#include <cstdlib>

#include "backup/service/snapshot_worker.h"
#include "backup/store/retrying_store.h"
#include "config/backup_keys.h"
#include "node/node.h"

namespace litefs {
namespace {

using BackupState = BackupStatus::State;

// A request is repeated for as long as the node is the primary.
constexpr std::chrono::hours kRetriesForEver{24 * 365 * 100};
constexpr std::chrono::milliseconds kRunPauseFirst{250};
constexpr std::chrono::milliseconds kRunPauseMax{30'000};
constexpr std::chrono::milliseconds kRefusedPauseMax{600'000};
constexpr std::chrono::milliseconds kSyncLookEvery{100};
constexpr const char* kSyncCancelled = "the wait for the backup is cancelled";
constexpr int kLastUploadsMax = 5;

bool is_refusal(const Error& error) {
  const ErrorCode code = error.code();
  return code == ErrorCode::kDiverged || code == ErrorCode::kInvalid || code == ErrorCode::kUnsupported ||
         code == ErrorCode::kCorrupt;
}

BackupProgress::Positions positions_of(const std::vector<std::shared_ptr<Database>>& databases) {
  BackupProgress::Positions positions;
  positions.reserve(databases.size());
  for (const std::shared_ptr<Database>& database : databases)
    positions.emplace_back(database->name(), database->position());
  return positions;
}

// Goes on after an error, and answers the first.
Status drain_databases(const std::vector<std::shared_ptr<Database>>& databases) {
  Status outcome;
  for (const std::shared_ptr<Database>& database : databases) {
    if (database->state() != DatabaseState::kReady) continue;
    const Status drained = database->update_position();
    if (outcome.ok() && !drained.ok()) outcome = drained.error().with_context(database->name());
  }
  return outcome;
}

// Empty: the node replicates all database files.
std::string unreplicated_text(FrontEnd* front_end) {
  if (!front_end) return "";
  const std::map<std::string, std::string> files = front_end->unreplicated();
  if (files.empty()) return "";
  const std::string others = files.size() == 1 ? "" : " (" + std::to_string(files.size()) + " files in all)";
  return files.begin()->first + " is not replicated, and so not backed up" + others + ": " + files.begin()->second;
}

class NodeBackup final : public BackupService, private NodeWatcher {
 public:
  struct Setup {
    BackupEnvironment environment;
    BackupOptions options;
    std::vector<std::string> keys;
    BackupSchedule schedule;
    std::string url;
  };

  explicit NodeBackup(Setup setup) : setup_(std::move(setup)), env_(setup_.environment) {}

  void start(Node& node, Superseded superseded) override {
    superseded_ = std::move(superseded);
    node_ = &node;
    node.watchers().add(*this);
    thread_ = env_.runtime.start_thread("backup", [this] { run_terms(); });
  }

  BackupStatus status() override {
    Node* const node = node_;
    const int64_t now_ms = env_.clock.wall_ms();
    const bool is_primary = node && node->role() == NodeRole::kPrimary;
    BackupStatus status =
        progress_.status(is_primary ? positions_of(node->store().all()) : BackupProgress::Positions(), now_ms);
    if (is_primary && status.state == BackupState::kStandby) status.state = BackupState::kStarting;
    if (const int64_t oldest_ms = queue_.oldest_commit_ms(); oldest_ms != 0 && status.databases_behind != 0) {
      status.lag_ms = std::max(status.lag_ms, now_ms - oldest_ms);
    }
    if (std::string reason = trouble_.reason(); !reason.empty() && status.state != BackupState::kRefused)
      status.error = std::move(reason);
    if (status.error.empty() && is_primary) status.error = unreplicated_text(node->front_end());
    if (!status.error.empty() && status.state != BackupState::kRefused) status.state = BackupState::kFailing;
    status.url = setup_.url;
    status.is_encrypted = !setup_.keys.empty();
    status.uploaded_bytes = counters_.uploaded_bytes;
    status.puts = counters_.puts;
    status.gets = counters_.gets;
    status.lists = counters_.lists;
    status.deletes = counters_.deletes;
    status.failed_requests = counters_.failures;
    return status;
  }

  std::optional<Position> stored_position(const std::string& name) override { return progress_.stored(name); }

  Status sync(const Wait& wait) override {
    Node* const node = node_;
    if (!node) return Error(ErrorCode::kReadOnly, "the node is starting or stopping, and uploads nothing");
    if (node->role() != NodeRole::kPrimary) return node->read_only();
    const auto is_primary = [&] { return node->role() == NodeRole::kPrimary ? Status() : Status(node->read_only()); };
    const Runtime::TimePoint until = env_.runtime.now() + std::chrono::milliseconds(wait.timeout_ms);
    // A file that the node has not taken in yet has no position to wait for. It does not hold up the others' upload.
    for (uint64_t seen = 0;; progress_.wait(seen, std::min(until, env_.runtime.now() + kSyncLookEvery))) {
      FrontEnd* const front_end = node->front_end();
      const Status followed = front_end && !node->is_stopping() ? front_end->catch_up_with(wait.name) : Status();
      if (followed.ok() || wait.name.empty()) {
        BackupProgress::Positions positions = TRY(positions_now(*node, wait));
        TRY(wait_stored(std::move(positions), wait, until, is_primary));
      }
      if (followed.ok()) return {};
      TRY(is_primary());
      if (wait.is_cancelled && wait.is_cancelled()) return Error(ErrorCode::kCancelled, kSyncCancelled);
      if (env_.runtime.now() < until) continue;
      return Error(ErrorCode::kTimedOut, "the backup lacks a database after " + std::to_string(wait.timeout_ms) +
                                             " ms: " + followed.error().message());
    }
  }

  void finish(const Status& followed) override {
    Node* const node = node_;
    if (!node) return;
    outcome_ = upload_the_rest(*node);
    if (outcome_.ok()) outcome_ = followed;
    node->watchers().remove(*this);
    {
      MutexLock lock(mutex_);
      is_finished_ = true;
      end_run();
    }
    thread_.reset();
    node_ = nullptr;
  }

  Status outcome(Node& node) override {
    for (const auto& [name, position] : final_ ? positions_of(node.store().all()) : BackupProgress::Positions()) {
      if (!outcome_.ok() || (*final_)[name].txid >= position.txid) continue;
      outcome_ =
          Error(ErrorCode::kBusy, name + " was written after the last upload; stop the applications before the node");
    }
    return outcome_;
  }

 private:
  void position_moved(const std::string& name, std::span<const TransactionInfo> steps) override {
    queue_.note_commit(name, steps.front().wall_ms);
  }

  void role_changed() override {
    MutexLock lock(mutex_);
    // A node that stops may have to upload what it has after it has given up the lease.
    if (node_.load()->role() != NodeRole::kPrimary && !node_.load()->is_stopping() && term_) {
      has_lost_role_ = true;
      end_run();
    }
    changed_.notify_all();
  }

  void end_run() REQUIRES(mutex_) {
    if (store_) store_->cancel();
    queue_.close();
    changed_.notify_all();
  }

  // Nothing: the service has finished.
  std::optional<BackupOwner> wait_for_term() {
    Node& node = *node_;
    MutexLock lock(mutex_);
    term_.reset();
    has_lost_role_ = false;
    for (; !is_finished_; changed_.wait(mutex_)) {
      const EpochsSeen epochs = node.node_file().epochs();
      // A primary that has heard of another node's later epoch is about to step down.
      if (node.role() != NodeRole::kPrimary ||
          (epochs.seen_of != NodeId() && epochs.seen_of != node.node_file().node()))
        continue;
      term_ = BackupOwner{node.node_file().cluster(), epochs.seen, node.node_file().node()};
      break;
    }
    return term_;
  }

  // Until a run has compared them, all databases count as behind from now on.
  void forget_stored(BackupState state, const std::string& error) {
    progress_.reset(state, error);
    const int64_t now_ms = env_.clock.wall_ms();
    for (const std::shared_ptr<Database>& database : node_.load()->store().all()) {
      if (database->position() != Position()) progress_.lacks(database->name(), now_ms);
    }
  }

  void run_terms() {
    while (const std::optional<BackupOwner> owner = wait_for_term()) {
      forget_stored(BackupState::kStarting, "");
      std::string told;
      for (std::chrono::milliseconds pause = kRunPauseFirst;;) {
        bool has_begun = false;
        const Status ended = run_once(*owner, has_begun);
        if (ended.ok() || ended.error().code() == ErrorCode::kCancelled) break;
        const bool is_refused = !has_begun && is_refusal(ended.error());
        forget_stored(is_refused ? BackupState::kRefused : BackupState::kFailing, ended.error().message());
        if (std::exchange(told, ended.error().message()) != ended.error().message())
          env_.log.error("the backup cannot go on").error(ended.error());
        if (has_begun) pause = kRunPauseFirst;
        const Runtime::TimePoint until = env_.runtime.now() + pause;
        pause = std::min(2 * pause, is_refused ? kRefusedPauseMax : kRunPauseMax);
        MutexLock lock(mutex_);
        while (!is_finished_ && !has_lost_role_ && env_.runtime.wait_until(changed_, mutex_, until)) {
        }
      }
      progress_.reset(BackupState::kStandby, "");
    }
  }

  Status run_once(const BackupOwner& owner, bool& has_begun) {
    const std::shared_ptr<ObjectStore> store = retrying_store(
        env_.runtime, TRY(open_object_store(env_, setup_.options)), {kRetriesForEver, true, &counters_, &trouble_});
    {
      MutexLock lock(mutex_);
      if (is_finished_ || has_lost_role_) return {};
      store_ = store;
      queue_.open();
    }
    std::optional<RunInfo> later;
    Result<std::unique_ptr<BackupRun>> run = BackupRun::begin(env_, *store, setup_.keys, owner, later);
    has_begun = run.ok();
    Status ended = has_begun ? upload(*run.value()) : run.error();
    if (later) {
      is_superseded_ = true;
      if (superseded_) superseded_(later->epoch, later->node);
    }
    MutexLock lock(mutex_);
    end_run();
    store_.reset();
    return ended;
  }

  Status upload(BackupRun& run) {
    env_.log.info("backing up").kv("url", setup_.url).kv("encrypted", setup_.keys.empty() ? "no" : "yes");
    if (!run.has_conditional_writes())
      env_.log.warning("the backup's store has no conditional writes").kv("url", setup_.url);
    is_superseded_ = false;
    progress_.reset(BackupState::kRunning, "");
    const PackUploader::Parts parts{run, node_.load()->store(), queue_, progress_};
    const auto until_ended = [this](Status ended) {
      MutexLock lock(mutex_);
      end_run();
      return ended;
    };
    Status of_worker;
    std::unique_ptr<Thread> worker = env_.runtime.start_thread(
        "backup-work", [&] { of_worker = until_ended(SnapshotWorker(parts, setup_.schedule).run()); });
    Status of_packs = until_ended(PackUploader(parts, setup_.options.interval_ms).run());
    worker.reset();
    return of_packs.ok() || of_packs.error().code() == ErrorCode::kCancelled ? of_worker : of_packs;
  }

  static Result<BackupProgress::Positions> positions_now(Node& node, const Wait& wait) {
    std::vector<std::shared_ptr<Database>> databases =
        wait.name.empty() ? node.store().all() : std::vector{node.store().find(wait.name)};
    if (!wait.name.empty() && !databases.front())
      return Error(ErrorCode::kNotFound, "there is no database " + wait.name);
    TRY(drain_databases(databases));
    BackupProgress::Positions positions = positions_of(databases);
    if (!wait.name.empty() && wait.txid) positions.front().second.txid = *wait.txid;
    return positions;
  }

  Status wait_stored(BackupProgress::Positions positions, const Wait& wait, Runtime::TimePoint until,
                     const std::function<Status()>& may_go_on) {
    queue_.hurry(true);
    Status outcome;
    for (uint64_t seen = 0;; progress_.wait(seen, std::min(until, env_.runtime.now() + kSyncLookEvery))) {
      progress_.keep_lacking(positions);
      if (positions.empty()) break;
      const BackupStatus now = progress_.status({}, 0);
      outcome = may_go_on();
      if (outcome.ok() && wait.is_cancelled && wait.is_cancelled())
        outcome = Error(ErrorCode::kCancelled, kSyncCancelled);
      if (outcome.ok() && now.state == BackupState::kRefused) outcome = Error(ErrorCode::kUnavailable, now.error);
      if (outcome.ok() && env_.runtime.now() >= until) {
        const std::string reason = status().error;
        outcome = Error(ErrorCode::kTimedOut, "transaction " + hex16(positions.front().second.txid.value) + " of " +
                                                  positions.front().first + " is not in the backup after " +
                                                  std::to_string(wait.timeout_ms) + " ms" +
                                                  (reason.empty() ? "" : ": " + reason));
      }
      if (!outcome.ok()) break;
    }
    queue_.hurry(false);
    return outcome;
  }

  Status upload_the_rest(Node& node) {
    std::optional<BackupOwner> term;
    {
      MutexLock lock(mutex_);
      if (!has_lost_role_) term = term_;
    }
    if (!term && node.role() != NodeRole::kPrimary) return {};
    // An elected successor has the commits in its log, and goes on with the same backup.
    const auto has_successor = [&] {
      return term && node.options().lease.elects() && (is_superseded_ || node.node_file().epoch() > term->epoch);
    };
    if (has_successor()) return {};
    const Runtime::TimePoint until = env_.runtime.now() + std::chrono::milliseconds(setup_.options.stop_timeout_ms);
    const auto may_go_on = [&]() -> Status {
      return has_successor() ? Error(ErrorCode::kCancelled, "another node has taken over") : Status();
    };
    // Applications that `exec` has not started may still be writing.
    for (int round = 0; round < kLastUploadsMax; ++round) {
      Status drained = drain_databases(node.store().all());
      BackupProgress::Positions positions = positions_of(node.store().all());
      final_ = {positions.begin(), positions.end()};
      progress_.keep_lacking(positions);
      if (positions.empty()) return drained;
      const int64_t left_ms = std::chrono::ceil<std::chrono::milliseconds>(until - env_.runtime.now()).count();
      Status stored =
          wait_stored(std::move(positions), {.timeout_ms = std::max<int64_t>(left_ms, 0)}, until, may_go_on);
      if (!stored.ok()) final_.reset();
      if (!stored.ok()) return has_successor() ? Status() : stored;
    }
    return {};
  }

  const Setup setup_;
  const BackupEnvironment& env_;
  StoreCounters counters_;
  StoreTrouble trouble_{env_.log};
  UploadQueue queue_{env_.runtime};
  BackupProgress progress_{env_.runtime};
  Superseded superseded_;
  std::atomic<Node*> node_{nullptr};  // from start() until finish()
  std::atomic<bool> is_superseded_{false};
  Status outcome_;
  std::optional<std::map<std::string, Position>> final_;  // what finish() has stored; nothing: it had no need to

  Mutex mutex_;  // behind the watchers', before the queue's and the node file's
  CondVar changed_;
  std::optional<BackupOwner> term_ GUARDED_BY(mutex_);
  bool has_lost_role_ GUARDED_BY(mutex_) = false;  // in this term
  bool is_finished_ GUARDED_BY(mutex_) = false;
  std::shared_ptr<ObjectStore> store_ GUARDED_BY(mutex_);  // of the run
  std::unique_ptr<Thread> thread_;
};

}  // namespace

Result<std::unique_ptr<BackupService>> BackupService::create(const NodeEnvironment& environment,
                                                             const Options& options) {
  NodeBackup::Setup setup{{environment.files, environment.clock, environment.random, environment.runtime,
                           environment.log, options.data_dir},
                          options.backup,
                          TRY(load_backup_keys(environment.files, options.backup)),
                          {.retention_ms = options.backup.retention_ms},
                          ""};
  setup.url = TRY(open_object_store(setup.environment, setup.options))->url();
  // NOLINTNEXTLINE(concurrency-mt-unsafe): the program changes its environment only before it has threads
  if (const char* schedule = std::getenv("LITEFS_TEST_BACKUP_SCHEDULE")) TRY(setup.schedule.override_by(schedule));
  return std::unique_ptr<BackupService>(std::make_unique<NodeBackup>(std::move(setup)));
}

}  // namespace litefs
