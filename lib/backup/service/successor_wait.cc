#include "backup/service/successor_wait.h"

#include "backup/read/chain.h"
#include "backup/read/inventory.h"
#include "backup/write/schedule.h"

namespace litefs {
namespace {

constexpr std::chrono::milliseconds kSuccessorLookEvery{100};

// Whether the newest state has come by way of this position.
bool descends_from(const std::vector<Timeline>& timelines, const Position& position, bool is_peer) {
  for (auto timeline = timelines.rbegin(); timeline != timelines.rend(); ++timeline) {
    if (position.txid == timeline->last().txid) return position == timeline->last();
    if (position.txid >= timeline->start.txid) return timeline->contains(position);
    if (timeline->begin == Timeline::Begin::kGap) return is_peer;
  }
  return true;  // it is older than the retention, or than the first snapshot
}

// kUnavailable: the store may still get it.
Status check_commit(const BackupCatalog& catalog, const SuccessorWait::Commit& commit, const SuccessorWait& wait) {
  const bool is_peer = wait.is_peer;
  const Timeline* last = catalog.last_timeline(commit.name);
  if (!last && commit.is_deleted) return {};
  const bool descends = last && descends_from(catalog.databases.at(commit.name).timelines, commit.position, is_peer);
  if (descends && last->first && !BackupSchedule::is_damaged(catalog, *last)) return {};
  const bool may_come = descends || (is_peer && (!last || last->last().before(commit.position)));
  const std::string lacks =
      wait.successor == 0 ? "the store lacks" : "another node has taken the backup over, and has not stored";
  return Error(may_come ? ErrorCode::kUnavailable : ErrorCode::kDiverged,
               lacks + " transaction " + hex16(commit.position.txid.value) + " of " + commit.name);
}

Status check_chain(PieceFetcher& fetcher, const BackupChain& chain, const SuccessorWait& wait) {
  if (!chain.damage.empty()) return Error(ErrorCode::kUnavailable, chain.damage);
  // Without conditional writes, the last pack of this node may be one that the successor passes over.
  if (chain.catalog.run.id < wait.successor) {
    return Error(ErrorCode::kUnavailable, "another node has not finished taking the backup over");
  }
  for (const SuccessorWait::Commit& commit : wait.commits) TRY(check_commit(chain.catalog, commit, wait));
  const ObjectSizes needed = newest_objects(chain.catalog);
  for (const ObjectKind kind : {ObjectKind::kPack, ObjectKind::kData}) {
    const auto faults = TRY(find_faults(fetcher, needed, kind));
    if (!faults.empty()) return Error(ErrorCode::kUnavailable, faults.begin()->second);
  }
  return {};
}

// Ends with kCancelled at the latest. `verdict` gets the outcome of each look.
Status look_until_decided(const BackupEnvironment& environment, ObjectStore& store,
                          const std::vector<std::string>& keys, const SuccessorWait& wait, Status& verdict) {
  PieceFetcher fetcher(environment, store, TRY(fetch_format(store, keys)));
  for (BackupChain chain;; environment.runtime.sleep_for(kSuccessorLookEvery)) {
    chain = TRY(fetch_chain(fetcher, {.before = &chain}));
    verdict = check_chain(fetcher, chain, wait);
    if (verdict.ok() || !is_transient(verdict.error())) return {};
  }
}

}  // namespace

Status wait_for_successor(const BackupEnvironment& environment, ObjectStore& store,
                          const std::vector<std::string>& keys, const SuccessorWait& wait) try {
  Status verdict = Error(ErrorCode::kTimedOut, store.url() + " does not answer in time");
  Mutex mutex;
  CondVar ended;
  bool has_ended = false;
  std::unique_ptr<Thread> reader = environment.runtime.start_thread("backup-stop", [&] {
    const Status read = look_until_decided(environment, store, keys, wait, verdict);
    if (!read.ok() && read.error().code() != ErrorCode::kCancelled) verdict = read;
    MutexLock lock(mutex);
    has_ended = true;
    ended.notify_all();
  });
  {
    MutexLock lock(mutex);
    while (!has_ended && environment.runtime.wait_until(ended, mutex, wait.deadline)) {
    }
  }
  store.cancel();
  reader.reset();
  return verdict;
} catch (const std::system_error& error) {
  return Error(ErrorCode::kUnavailable, "no thread can be started to read " + store.url() + ": " + error.what());
}

}  // namespace litefs
