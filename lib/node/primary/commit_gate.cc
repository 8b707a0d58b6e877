#include "node/primary/commit_gate.h"

#include <future>

#include "base/check.h"
#include "db/capture/prepared_commit.h"
#include "db/lifecycle/file_sharing.h"
#include "node/core/backup_control.h"

namespace litefs {
namespace {

// While an accepted commit is not published, the node checks so often whether its writer is gone.
constexpr int64_t kWriterCheckEveryMs = 1000;
// A checkpoint that is under way holds up the look at a changed file.
constexpr int kFollowTries = 5;
// So long has the standby before an upload is hurried, which costs a request.
constexpr std::chrono::milliseconds kStandbyHeadStart{200};
constexpr std::chrono::milliseconds kStandbyLookEvery{5};
// The commits of so many databases can share an upload.
constexpr size_t kUploadWaitsMax = 16;
// A wait for the backup gives its thread to the next one after this time, and is repeated.
constexpr int64_t kUploadTurnMs = 500;
constexpr std::chrono::milliseconds kUploadAgainAfter{20};

int64_t monotonic_ms(Clock& clock) { return clock.monotonic_ns() / 1'000'000; }

Error no_lease() { return Error(ErrorCode::kReadOnly, "the commit is refused: this node does not hold the lease"); }

bool is_busy(const Result<bool>& outcome) { return !outcome.ok() && outcome.error().code() == ErrorCode::kBusy; }

// Has the node examine a plain file whose time has changed. True: no page has, as after `touch`.
bool follows_same_content(Database& database) {
  const Position before = database.info().received;
  Result<bool> followed = database.sharing().follow_file(false);
  for (int tries = 1; is_busy(followed) && tries < kFollowTries; ++tries) {
    database.sharing().wait_until_followable();
    followed = database.sharing().follow_file(false);
  }
  return followed.ok() && database.info().received.checksum == before.checksum;
}

}  // namespace

CommitGate::CommitGate(const NodeEnvironment& environment, const Options& options, Store& store, Followers& followers,
                       WorkerPool& workers, Calls calls)
    : env_(environment),
      options_(options),
      store_(store),
      followers_(followers),
      workers_(workers),
      calls_(std::move(calls)),
      wants_quorum_(options.durability.has_level(Durability::Level::kQuorum)),
      uploads_(env_.runtime, "commit-backup", WorkerPool::Size{.max = kUploadWaitsMax}) {}

bool CommitGate::has_lease() {
  const int64_t end_ms = lease_end_ms_;
  return end_ms == kLeaseForEver || env_.clock.boottime_ms() < end_ms;
}

bool CommitGate::must_ask(Database& database) {
  return database.commit().is_open() || !has_lease() || durability_of(database.name()).waits();
}

Durability CommitGate::durability_of(const std::string& name) {
  return followers_.at_strictest(name, options_.durability.of(name));
}

bool CommitGate::passes_at_once(Database& database, const Request& request) {
  if (!request.durability) return !must_ask(database);
  return !request.durability->waits() && !database.commit().is_open() && has_lease();
}

CommitGate::Commit CommitGate::commit_of(const std::shared_ptr<Database>& database, const Request& request) {
  Durability durability = request.durability.value_or(durability_of(database->name()));
  if (durability.waits()) durability = followers_.at_strictest(database->name(), durability);
  // A connection's own durability comes as words, which lack this.
  if (durability.level == Durability::Level::kQuorum)
    durability.backs_lone_voter = options_.durability.wanted_of(database->name()).backs_lone_voter;
  return {database,
          request.point,
          {.name = database->name(), .durability = durability},
          monotonic_ms(env_.clock) + durability.timeout_ms};
}

Status CommitGate::commit(const std::shared_ptr<Database>& database, const Request& request) {
  if (passes_at_once(*database, request)) return {};
  Commit commit = commit_of(database, request);
  return run(commit);
}

void CommitGate::commit_later(const std::shared_ptr<Database>& database, const Request& request, Followers::Done done) {
  if (passes_at_once(*database, request)) return done({});
  run_later(std::make_shared<Commit>(commit_of(database, request)), {}, done);
}

// A connection's own durability cannot weaken that of the databases which it has attached.
Status CommitGate::commit_group(const std::string& super_journal, const Request& request) {
  const bool asks_more = request.durability && request.durability->waits();
  if (!asks_more && has_lease() && !options_.durability.wants_copies() && !followers_.do_voters_disagree()) return {};
  std::vector<Commit> commits;
  bool waits = false;
  const std::vector<std::shared_ptr<Database>> members = TRY(store_.group_members(super_journal));
  for (const std::shared_ptr<Database>& member : members) {
    if (member->commit().is_open()) begin_doubt(*member, options_.durability.of(member->name()));
    const Durability both = durability_of(member->name()).and_also(request.durability.value_or(Durability()));
    Commit& commit = commits.emplace_back(commit_of(member, {request.point, both}));
    if (TRY(admit(commit)) && TRY(go_on(commit, wait_connected(commit)))) {
      waits = true;
    } else {
      commit.need.durability = Durability();
    }
  }
  if (!waits) return {};
  TRY(store_.capture_group(super_journal, true));
  const bool asks_backup = std::ranges::any_of(commits, [](auto& one) { return one.need.durability.asks_backup(); });
  const auto has_ended = std::make_shared<std::atomic<bool>>(false);
  for (Commit& commit : commits) {
    commit.need.txid = commit.database->info().received.txid;
    if (!asks_backup || !env_.backup) continue;
    // The backup takes a group only as a whole.
    followers_.backed_up(commit.need.name, TxId());
    ask_backup(commit.need, env_.runtime.now(), [has_ended] { return has_ended->load(); });
  }
  Status all;
  Durability missed;
  for (Commit& commit : commits) {
    if (!all.ok()) continue;
    missed = commit.need.durability;
    commit.stage = Stage::kLogged;
    all = run(commit);
  }
  *has_ended = true;
  Status finished;
  for (Commit& commit : commits) {
    // So that none is applied long before the others.
    if (!all.ok()) commit.need.durability = missed;
    if (const Result<bool> one = finish(commit, all); !one.ok()) finished = one.error();
  }
  return finished;
}

Status CommitGate::wait_replicated(const std::shared_ptr<Database>& database) {
  Commit commit = commit_of(database, {});
  if (!commit.need.durability.waits()) return {};
  commit.need.txid = database->position().txid;
  commit.stage = Stage::kLogged;
  return run(commit);
}

void CommitGate::replicate_later(const std::shared_ptr<Database>& database, TxId txid, const Durability& durability,
                                 Followers::Done done) {
  Commit commit = commit_of(database, {.durability = followers_.at_strictest(database->name(), durability)});
  const Result<bool> waits = admit(commit);
  if (!waits.ok() || !waits.value()) return done(waits.ok() ? Status() : waits.error());
  commit.need.txid = txid;
  // The TXIDs of an erased database may begin anew, and a commit that has run ahead was not prepared.
  if (durability.backs_lone_voter && env_.backup && followers_.has_lone_voter() && followers_.is_met(commit.need)) {
    const Position stored = env_.backup->stored_position(database->name()).value_or(Position());
    if (stored.txid < txid) followers_.backed_up(database->name(), TxId());
  }
  commit.stage = Stage::kLogged;
  run_later(std::make_shared<Commit>(std::move(commit)), {}, done);
}

Status CommitGate::run(Commit& commit) {
  Status waited;
  while (TRY(advance(commit, waited)))
    waited = commit.stage == Stage::kConnecting ? wait_connected(commit) : wait(commit);
  return {};
}

void CommitGate::run_later(const std::shared_ptr<Commit>& commit, const Status& waited, const Followers::Done& done) {
  const Result<bool> waits = advance(*commit, waited);
  if (!waits.ok() || !waits.value()) return done(waits.ok() ? Status() : waits.error());
  if (commit->stage == Stage::kConnecting && followers_.is_met(commit->need)) return run_later(commit, {}, done);
  await(commit->need, commit->until_ms, [=, this](const Status& ended) {
    // A wait may end on the loop's thread. A worker takes over if the record has to be written, or falls in doubt.
    if (!commit->holds_writer || (commit->stage == Stage::kReplicating && ended.ok()))
      return run_later(commit, ended, done);
    workers_.post_or_run([=, this] { run_later(commit, ended, done); });
  });
}

// Takes the commit to its next wait. True: the caller waits for `commit.need`, and calls again with the outcome.
Result<bool> CommitGate::advance(Commit& commit, const Status& waited) {
  if (commit.stage == Stage::kNew) {
    commit.holds_writer = true;
    if (!TRY(begin(commit))) return false;
    if (!TRY(admit(commit))) return accept(commit);
    commit.stage = Stage::kConnecting;
    return true;
  }
  if (commit.stage == Stage::kReplicating) {
    if (waited.ok()) commit.stage = Stage::kReplicated;
    const Status replicated = falls_back(commit, waited) ? Status() : waited;
    if (commit.holds_writer) return finish(commit, replicated);
    TRY(replicated);
    return false;
  }
  const int64_t began_ms = monotonic_ms(env_.clock);
  if (commit.stage == Stage::kConnecting) {
    if (!TRY(go_on(commit, waited))) return accept(commit);
    commit.need.txid = TRY(commit.database->commit().prepare(commit.point));
    // The TXIDs of an erased database may begin anew.
    if (commit.need.durability.asks_backup()) followers_.backed_up(commit.need.name, TxId());
    commit.stage = Stage::kLogged;
  }
  CHECK(commit.stage == Stage::kLogged);
  if (const Status synced = sync(commit); !synced.ok())
    return commit.holds_writer ? finish(commit, synced) : synced.error();
  if (commit.holds_writer) commit.until_ms += monotonic_ms(env_.clock) - began_ms;  // the timeout is for the replicas
  commit.stage = Stage::kReplicating;
  return true;
}

Result<bool> CommitGate::begin(Commit& commit) {
  Result<bool> commits = commit.database->commit().begin(commit.point);
  if (is_busy(commits) && commit.point.wal && follows_same_content(*commit.database))
    commits = commit.database->commit().begin(commit.point);
  if (is_busy(commits)) begin_doubt(*commit.database, options_.durability.of(commit.need.name));
  return commits;
}

// Whether the commit is to wait.
Result<bool> CommitGate::admit(Commit& commit) {
  if (!has_lease()) return no_lease();
  const Durability& durability = commit.need.durability;
  if (durability.level == Durability::Level::kQuorum && !followers_.do_voters_disagree()) wants_quorum_ = true;
  if (durability.waits() && !has_waited_.exchange(true)) calls_.doubts_changed();
  if (!durability.waits() || !durability.falls_back) return durability.waits();
  MutexLock lock(mutex_);
  const auto fallen = fallen_back_.find(commit.need.name);
  if (fallen == fallen_back_.end()) return true;
  Followers::Need caught_up{commit.need.name, fallen->second, durability};
  caught_up.durability.durable = false;
  if (!followers_.is_met(caught_up)) {
    ++fallbacks_;
    return false;
  }
  fallen_back_.erase(fallen);
  env_.log.info("commits wait for replicas again").kv("database", commit.need.name);
  return true;
}

// Whether the commit is to be sent, behind the wait for replicas to be connected.
Result<bool> CommitGate::go_on(Commit& commit, const Status& connected) {
  if (!has_lease()) return no_lease();
  if (connected.ok()) return true;
  if (falls_back(commit, connected)) return false;
  const bool is_late = connected.error().code() == ErrorCode::kTimedOut;
  return Error(ErrorCode::kUnavailable, "the commit is refused, and has not happened: " +
                                            (is_late ? "too few replicas are connected" : connected.error().message()) +
                                            " (durability " + commit.need.durability.words() + ")");
}

Status CommitGate::sync(const Commit& commit) {
  if (!commit.need.durability.durable) return {};
  if (!followers_.is_met(commit.need)) calls_.want_sync(commit.need.name, commit.need.txid);
  return commit.database->commit().sync();
}

// In a rollback mode the wait keeps readers out, and on a mount all users of the directory. So it is not repeated while
// the replicas stay away.
Status CommitGate::wait_connected(const Commit& commit) {
  if (commit.point.frame_offset) return followers_.is_met(commit.need) ? Status() : wait(commit);
  bool was_in_vain;
  {
    MutexLock lock(mutex_);
    was_in_vain = waited_in_vain_.erase(commit.need.name) != 0;
  }
  if (followers_.is_met(commit.need)) return {};
  const Status connected = was_in_vain ? Error(ErrorCode::kTimedOut, "the replicas stay away") : wait(commit);
  MutexLock lock(mutex_);
  if (!connected.ok()) waited_in_vain_.insert(commit.need.name);
  return connected;
}

Status CommitGate::wait(const Commit& commit) {
  const auto ended = std::make_shared<std::promise<Status>>();
  std::future<Status> end = ended->get_future();
  await(commit.need, commit.until_ms, [ended](const Status& status) { ended->set_value(status); });
  return end.get();
}

void CommitGate::await(const Followers::Need& need, int64_t until_ms, Followers::Done done) {
  if (!need.durability.asks_backup() || !env_.backup) return followers_.wait(need, until_ms, std::move(done));
  const auto has_ended = std::make_shared<std::atomic<bool>>(false);
  const bool needs_only_backup = need.durability.level == Durability::Level::kAsync ||
                                 (need.durability.backs_lone_voter && followers_.has_lone_voter());
  followers_.wait(need, until_ms, [has_ended, needs_only_backup, done = std::move(done)](const Status& ended) {
    *has_ended = true;
    const bool is_backup_late = needs_only_backup && !ended.ok() && ended.error().code() == ErrorCode::kTimedOut;
    done(is_backup_late ? Error(ErrorCode::kTimedOut, "the backup has not stored it in time") : ended);
  });
  ask_backup(need, env_.runtime.now(), [has_ended] { return has_ended->load(); });
}

// `sent_bytes`: what the backup has uploaded during the turns so far.
void CommitGate::ask_backup(const Followers::Need& need, Runtime::TimePoint began,
                            const std::function<bool()>& is_needless, uint64_t sent_bytes) {
  if (is_needless()) return;
  uploads_.post([=, this] {
    if (need.durability.or_standby) give_standby_head_start(began, is_needless);
    if (is_needless()) return;
    if (need.durability.backs_lone_voter && !followers_.has_lone_voter()) {
      env_.runtime.sleep_for(kStandbyLookEvery);  // the other voters may yet be dropped
      return ask_backup(need, began, is_needless, sent_bytes);
    }
    const uint64_t before_bytes = env_.backup->status().uploaded_bytes;
    const Status uploaded = env_.backup->upload({{need.name, Position{Epoch(), need.txid, Checksum()}}},
                                                {.timeout_ms = kUploadTurnMs, .is_cancelled = is_needless});
    // An upload that a stopping node abandons succeeds too.
    if (uploaded.ok() && env_.backup->stored_position(need.name).value_or(Position()).txid >= need.txid)
      followers_.backed_up(need.name, need.txid);
    if (is_needless()) return;
    env_.runtime.sleep_for(kUploadAgainAfter);
    // A large record gets more time while it travels, and so does the database's first snapshot. Beyond the size
    // of both, the uploads are other databases'.
    const BackupStatus after = env_.backup->status();
    const std::shared_ptr<Database> database = store_.find(need.name);
    const DatabaseInfo info = database ? database->info() : DatabaseInfo();
    if (after.has_progressed(before_bytes) && sent_bytes < info.bytes_with_log()) followers_.progressed(need.name, 0);
    ask_backup(need, began, is_needless, sent_bytes + after.uploaded_bytes - before_bytes);
  });
}

void CommitGate::give_standby_head_start(Runtime::TimePoint began, const std::function<bool()>& is_needless) {
  while (!is_needless() && env_.runtime.now() < began + kStandbyHeadStart && followers_.has_all_voters())
    env_.runtime.sleep_for(kStandbyLookEvery);
}

// The only place where the gate lets a held writer publish.
Result<bool> CommitGate::accept(const Commit& commit) {
  const Durability& durability = commit.need.durability;
  CHECK(commit.stage == Stage::kReplicated || !durability.waits() || durability.falls_back);
  TRY(commit.database->commit().accept(commit.point));
  return false;
}

// Ends a commit whose record has been sent.
Result<bool> CommitGate::finish(const Commit& commit, const Status& replicated) {
  const Result<bool> done = replicated.ok() ? accept(commit) : replicated.error();
  if (done.ok()) {
    if (commit.point.frame_offset) watch(commit.database);
    return false;
  }
  ++unknown_outcomes_;
  begin_doubt(*commit.database, commit.need.durability);
  return Error(ErrorCode::kOutcomeUnknown,
               "the outcome of the commit is unknown, as it has been sent, and " + done.error().message());
}

bool CommitGate::falls_back(const Commit& commit, const Status& waited) {
  if (waited.ok() || waited.error().code() != ErrorCode::kTimedOut || !commit.need.durability.falls_back) return false;
  if (!has_lease()) return false;
  ++fallbacks_;
  env_.log.warning("commits do not wait for replicas until these have caught up").kv("database", commit.need.name);
  MutexLock lock(mutex_);
  fallen_back_[commit.need.name] = commit.database->info().received.txid;
  return true;
}

void CommitGate::begin_doubt(Database& database, const std::optional<Durability>& of_commit) {
  const DatabaseInfo info = database.info();
  if (info.position == info.received || (of_commit && followers_.has_waiting(info.name))) return;
  const Durability durability =
      followers_.at_strictest(info.name, of_commit.value_or(options_.durability.of(info.name)));
  const Followers::Need need{info.name, info.received.txid, durability.falls_back ? Durability() : durability};
  {
    MutexLock lock(mutex_);
    doubts_[info.name] = need;
  }
  calls_.doubts_changed();
  await(need, INT64_MAX, [this](const Status&) { calls_.doubts_changed(); });
}

bool CommitGate::has_unsettled(Database& database) {
  if (!database.commit().is_open()) return false;
  if (database.commit().is_abandoned()) begin_doubt(database, options_.durability.of(database.name()));
  const DatabaseInfo info = database.info();
  return info.position != info.received;
}

CommitGate::Doubt CommitGate::doubt_of(Database& database) {
  MutexLock lock(mutex_);
  const auto found = doubts_.find(database.name());
  if (found == doubts_.end()) return Doubt::kNone;
  if (database.position().txid >= found->second.txid) {
    doubts_.erase(found);
    return Doubt::kNone;
  }
  return followers_.is_met(found->second) ? Doubt::kSettled : Doubt::kOpen;
}

void CommitGate::forget_doubts() {
  MutexLock lock(mutex_);
  doubts_.clear();
  fallen_back_.clear();
  waited_in_vain_.clear();
}

void CommitGate::watch(const std::shared_ptr<Database>& database) {
  MutexLock lock(mutex_);
  watched_.try_emplace(database);
}

void CommitGate::tick() {
  const int64_t now = monotonic_ms(env_.clock);
  followers_.expire(now);
  std::vector<std::shared_ptr<Database>> unpublished;
  {
    MutexLock lock(mutex_);
    for (auto next = watched_.begin(); next != watched_.end();) {
      auto& [database, watched] = *next;
      const DatabaseInfo info = database->info();
      if (info.received.txid != watched.txid) watched = {info.received.txid, now};
      const bool is_open = database->captures() && info.position != info.received;
      const bool is_late =
          is_open && now - watched.since_ms >= kWriterCheckEveryMs && !followers_.has_waiting(info.name);
      if (is_late) unpublished.push_back(database);
      next = is_open && !is_late ? std::next(next) : watched_.erase(next);
    }
  }
  for (const auto& database : unpublished) {
    workers_.post([this, database] {
      if (!database->commit().is_abandoned()) return watch(database);
      begin_doubt(*database, options_.durability.of(database->name()));
    });
  }
}

}  // namespace litefs
