#include "node/failover/database_roles.h"

#include <algorithm>
#include <functional>

#include "db/apply/replica_files.h"
#include "db/capture/prepared_commit.h"
#include "db/lifecycle/lifecycle.h"
#include "env/worker_pool.h"

namespace litefs {
namespace {

// To promote so many evicted databases takes about as long as the election.
constexpr size_t kEvictedAtOnceMax = 256;
constexpr std::chrono::milliseconds kClaimAgainAfter{1};

}  // namespace

void DatabaseRoles::set_epoch(Epoch epoch) {
  set_due();  // before, for may_capture(); and behind, for an align() that is just beginning
  epoch_ = epoch;
  keeps_capturing_ = false;
  set_due();
}

void DatabaseRoles::notice_capturing() {
  if (!may_capture() && std::ranges::any_of(store_.open_ones(), &Database::captures)) set_due();
}

std::string DatabaseRoles::held_back() {
  for (const std::shared_ptr<Database>& database : store_.open_ones()) {
    const DatabaseInfo info = database->info();
    if (info.position != info.received && database->is_replica() && info.state != DatabaseState::kStopped)
      return info.name;
  }
  return "";
}

bool DatabaseRoles::claim(const std::string& name, bool is_promotion) {
  MutexLock lock(mutex_);
  return claimed_.emplace(name, is_promotion).second;
}

bool DatabaseRoles::is_being_promoted(const std::string& name) {
  MutexLock lock(mutex_);
  const auto found = claimed_.find(name);
  return found != claimed_.end() && found->second;
}

void DatabaseRoles::release(const std::string& name) {
  MutexLock lock(mutex_);
  claimed_.erase(name);
}

bool DatabaseRoles::reserve_creation(const std::string& name) {
  constexpr int64_t kReservedNs = 1'000'000'000;
  const int64_t now_ns = env_.clock.monotonic_ns();
  MutexLock lock(mutex_);
  if (claimed_.contains(name)) return false;
  std::erase_if(reserved_until_ns_, [now_ns](const auto& one) { return one.second < now_ns; });
  reserved_until_ns_[name] = now_ns + kReservedNs;
  return true;
}

bool DatabaseRoles::is_reserved(const std::string& name) {
  MutexLock lock(mutex_);
  const auto found = reserved_until_ns_.find(name);
  return found != reserved_until_ns_.end() && env_.clock.monotonic_ns() <= found->second;
}

Status DatabaseRoles::lend(const std::shared_ptr<Database>& database, Epoch epoch) {
  const Error busy(ErrorCode::kBusy, "its role is changing, or a commit of it is in doubt");
  if (gate_.is_paused(database->name()) || !claim(database->name(), false)) return busy;
  if (!database->exists() && is_reserved(database->name())) {
    release(database->name());
    return Error(ErrorCode::kBusy, "it is being created");
  }
  const bool is_ready = epoch == this->epoch() && gate_.doubt_of(*database) == CommitGate::Doubt::kNone;
  database->replica().wal_users().keep_lock(true);
  Status lent = is_ready ? database->lifecycle().become_replica() : busy;
  if (lent.ok()) lent = database->lifecycle().ensure_replica();
  if (lent.ok() && database->position() != database->info().received) {
    gate_.begin_doubt(*database);
    lent = busy;
  }
  if (!lent.ok()) take_back(database);
  return lent;
}

void DatabaseRoles::take_back(const std::shared_ptr<Database>& database) {
  if (!align(database, epoch()).ok()) set_due();
  database->replica().wal_users().keep_lock(false);
  release(database->name());
}

// The epoch is read under the claim, so that a demotion cannot pass the database meanwhile. Another thread's
// promotion is waited for, as a writer that has read would fail at the replica's lock.
void DatabaseRoles::promote_now(const std::string& name) {
  const std::shared_ptr<Database> database = is_due() ? store_.find(name) : nullptr;
  while (database && is_primary() && is_due() && (!database->captures() || is_being_promoted(name))) {
    if (claim(name, true)) {
      if (const Epoch now = epoch(); now.value != 0) static_cast<void>(align(database, now).ok());  // align() reports
      return release(name);
    }
    if (!is_being_promoted(name)) return;  // it may be lent, and for long
    env_.runtime.sleep_for(kClaimAgainAfter);
  }
}

Status DatabaseRoles::align() {
  const uint64_t asked = asked_;
  Status all;
  if (std::exchange(listed_, asked) != asked) due_ = store_.all();
  std::vector<std::shared_ptr<Database>> due = std::exchange(due_, {});
  if (std::exchange(puts_off_evicted_, false)) {
    const auto evicted = std::ranges::stable_partition(due, std::not_fn(&Database::is_resting));
    if (evicted.size() > kEvictedAtOnceMax) due_.assign(evicted.begin(), evicted.end());
    due.resize(due.size() - due_.size());
    if (!due_.empty()) late_epoch_ = epoch();
  }
  std::vector<Status> outcomes(due.size());
  // An open database syncs its control file.
  share_out(env_.runtime, due.size(), [&](size_t i) {
    if (!claim(due[i]->name(), !due[i]->captures()))
      return void(outcomes[i] = Error(ErrorCode::kBusy, "a replica has its turn to write"));
    outcomes[i] = align(due[i], epoch());
    release(due[i]->name());
  });
  for (size_t i = 0; i < due.size(); ++i) {
    const std::shared_ptr<Database>& database = due[i];
    const Status& aligned = outcomes[i];
    if (aligned.ok() || database->state() == DatabaseState::kStopped) continue;
    due_.push_back(database);
    all = aligned.error().with_context("'" + database->name() + "'");
    const ErrorCode code = aligned.error().code();
    if (code == ErrorCode::kBusy) continue;
    repeats_
        .line(LogLevel::kWarning, "a database cannot change its role yet", database->name(), error_code_name(code),
              env_.clock.monotonic_ns() / 1'000'000)
        .error(all.error());
  }
  if (due_.empty()) aligned_ = asked;
  return all;
}

Status DatabaseRoles::align(const std::shared_ptr<Database>& database, Epoch epoch) {
  using Doubt = CommitGate::Doubt;
  if (keeps_capturing_ && epoch.value == 0) return {};
  if (epoch.value == 0 || gate_.is_paused(database->name())) return database->lifecycle().become_replica();
  if (const Doubt doubt = gate_.doubt_of(*database); doubt != Doubt::kNone) {
    if (const Status follows = database->lifecycle().become_replica(); !follows.ok()) {
      database->set_detail("its last commit has failed, and cannot be settled while a connection keeps the write lock");
      return follows;
    }
    if (doubt == Doubt::kSettled) database->set_detail("");
    if (doubt == Doubt::kOpen) {
      database->set_detail("it takes no writes until replicas have its last commit, whose outcome is unknown");
      return Error(ErrorCode::kBusy, "a commit waits for replicas");
    }
  }
  if (database->capture_epoch() == epoch && database->replica().shown()) {
    return is_elected_ ? database->lifecycle().leave_epoch_zero() : Status();
  }
  const bool was_replica = database->is_replica();
  TRY(database->lifecycle().become_primary(epoch, epoch == late_epoch_.load()));
  if (was_replica && !database->is_resting()) begins_capture_(database);
  if (database->commit().is_open()) gate_.watch(database);
  // Replicas that stayed connected through a cancelled handoff hear of a diverged database only by a commit.
  return is_elected_ || was_replica ? database->lifecycle().leave_epoch_zero() : Status();
}

}  // namespace litefs
