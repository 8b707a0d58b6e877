#include "backup/service/snapshot_worker.h"

#include <algorithm>

#include "base/file_choice.h"

namespace litefs {
namespace {

// Small databases share objects, and a pack names their snapshots, after this much at the latest.
constexpr uint64_t kBatchDatabaseBytes = 256u << 20;
// Each attempt may upload most of a database.
// No database's name has a control character.
constexpr const char* kMaintenanceSubject = "\nmaintenance";

std::string snapshot_subject(const std::string& name) { return name + "\nsnapshot"; }

bool ends_run(const Error& error) {
  return error.code() == ErrorCode::kCancelled || error.code() == ErrorCode::kDiverged;
}

// The newest snapshot of which ranges can be used again.
std::optional<BackupSnapshot> reusable_snapshot(const BackupCatalog& catalog, const std::string& name,
                                                uint32_t page_size) {
  const std::vector<Timeline>& timelines = catalog.databases.at(name).timelines;
  for (auto timeline = timelines.rbegin(); timeline != timelines.rend(); ++timeline) {
    // Ranges of a deleted database must expire with it.
    if (timeline->size_pages == 0 || BackupSchedule::is_damaged(catalog, *timeline)) break;
    if (timeline->page_size == page_size && !timeline->snapshots.empty()) return timeline->snapshots.back();
  }
  return std::nullopt;
}

}  // namespace

SnapshotWorker::SnapshotWorker(const PackUploader::Parts& parts, const BackupSchedule& schedule)
    : parts_(parts),
      env_(parts.run.environment()),
      schedule_(schedule),
      maintenance_(parts.run, schedule, [this] { return parts_.queue.hand_over({}); }) {}

Status SnapshotWorker::run() {
  publish_status();
  want_all();
  TRY(take_snapshots(std::exchange(wanted_, {})));
  // A node that never runs for long has no other time for it.
  if (maintenance_.is_due()) TRY(maintain());
  Runtime::TimePoint idle_end = env_.runtime.now() + maintenance_.idle_period();
  for (;;) {
    TRY(take_snapshots(std::exchange(wanted_, {})));
    Runtime::TimePoint deadline = idle_end;
    for (const auto& [name, retry] : retries_) deadline = std::min(deadline, retry.at);
    std::optional<UploadQueue::SnapshotWork> work = parts_.queue.wait_for_snapshot_work(deadline);
    if (!work) return {};
    wanted_ = std::move(work->names);
    for (const auto& [name, retry] : retries_) wanted_.insert(name);
    if (work->erasure) TRY(erase(*work->erasure));
    if (work->has_damage) {
      publish_status();
      want_all();
    }
    if (work->winds_up) {
      TRY(wind_up());
    } else if (env_.runtime.now() >= idle_end || (work->has_packs && maintenance_.is_due())) {
      TRY(maintain());
      idle_end = env_.runtime.now() + maintenance_.idle_period();
    }
  }
}

Status SnapshotWorker::erase(BackupErasure& erasure) {
  const auto pause = [&] {
    parts_.queue.wait_closed(env_.runtime.now() + std::chrono::milliseconds(erasure.pause_ms));
  };
  const bool is_known = erasure.deletion != Position() || parts_.run.with_catalog([&](const BackupCatalog& catalog) {
    return catalog.databases.contains(erasure.name);
  });
  erasure.has_deleted_archive = parts_.run.with_catalog([](const BackupCatalog& catalog) {
    const auto archive = catalog.databases.find(kArchiveName);
    const auto ends_deleted = [](const Timeline& one) { return one.size_pages == 0 && !one.is_erased(); };
    return archive != catalog.databases.end() && std::ranges::any_of(archive->second.timelines, ends_deleted);
  });
  Status done = is_known ? maintenance_.erase(erasure.name, erasure.deletion, pause)
                         : Error(ErrorCode::kNotFound, "no such database");
  if (is_known && !done.ok() && done.error().code() == ErrorCode::kNotFound)
    done = Error(ErrorCode::kCorrupt, done.error().message());  // an object is missing
  publish_status();
  want_all();
  erasure.outcome = done;
  erasure.is_done = true;
  return !done.ok() && ends_run(done.error()) ? done : Status();
}

Status SnapshotWorker::wind_up() {
  TRY(maintenance_.leave_catalog());
  parts_.queue.wound_up();
  return {};
}

Status SnapshotWorker::maintain() {
  Status done = maintenance_.run();
  if (!done.ok() && ends_run(done.error())) return done;
  if (!done.ok()) env_.log.warning("the backup's maintenance has failed").error(done.error());
  parts_.progress.set_error(kMaintenanceSubject, done.ok() ? "" : "maintenance: " + done.error().message());
  publish_status();
  want_all();
  return {};
}

void SnapshotWorker::want_all() {
  parts_.run.with_catalog([&](const BackupCatalog& catalog) {
    for (const auto& [name, database] : catalog.databases) {
      wanted_.insert(name);
      if (BackupSchedule::is_damaged(catalog, database.timelines.back())) maintenance_.unsound().insert(name);
    }
  });
  parts_.progress.set_unsound(maintenance_.unsound());
}

bool SnapshotWorker::is_due(const std::string& name) {
  const auto retry = retries_.find(name);
  if (retry != retries_.end() && env_.runtime.now() < retry->second.at) return false;
  const bool is_wanted =
      maintenance_.unsound().contains(name) || parts_.run.with_catalog([&](const BackupCatalog& catalog) {
        return schedule_.wants_snapshot(catalog, name, env_.clock.wall_ms());
      });
  if (!is_wanted && retry != retries_.end()) note_attempt(name, {});
  return is_wanted;
}

void SnapshotWorker::note_attempt(const std::string& name, const Status& outcome) {
  parts_.progress.set_error(snapshot_subject(name),
                            outcome.ok() ? "" : "a snapshot of " + name + ": " + outcome.error().message());
  if (outcome.ok()) {
    maintenance_.unsound().erase(name);
    retries_.erase(name);
    return;
  }
  env_.log.warning("a snapshot for the backup has failed").kv("database", name).error(outcome.error());
  Retry& retry = retries_[name];
  retry.at = env_.runtime.now() + retry.pause.next();
}

Status SnapshotWorker::take_snapshots(const std::set<std::string>& names) {
  for (auto name = names.begin(); name != names.end();) {
    std::optional<DataWriter> writer;
    SnapshotBatch batch;
    for (uint64_t bytes = 0; name != names.end() && bytes < kBatchDatabaseBytes; ++name) {
      if (!is_due(*name)) continue;
      if (!writer) writer.emplace(parts_.run);
      Result<std::optional<SnapshotBatch::Taken>> taken = take_snapshot(*name, *writer);
      if (!taken.ok() && taken.error().code() == ErrorCode::kCancelled) return taken.error();
      note_attempt(*name, taken.ok() ? Status() : taken.error());
      if (!taken.ok() || !taken.value()) continue;
      bytes += uint64_t{taken.value()->snapshot.size_pages} * taken.value()->page_size;
      batch.snapshots.push_back(std::move(*taken.value()));
    }
    if (writer) batch.objects = TRY(writer->flush());
    if (!batch.objects.empty()) TRY(parts_.queue.hand_over(std::move(batch)));
    if (writer) parts_.progress.set_unsound(maintenance_.unsound());
  }
  return {};
}

Result<std::optional<SnapshotBatch::Taken>> SnapshotWorker::take_snapshot(const std::string& name, DataWriter& writer) {
  SnapshotSource source{parts_.databases.find(name), {}, 0};
  if (!source.database) return std::optional<SnapshotBatch::Taken>();
  source.page_size = source.database->info().page_size;
  const std::optional<BackupSnapshot> earlier = parts_.run.with_catalog([&](const BackupCatalog& catalog) {
    return maintenance_.unsound().contains(name) || !catalog.last_timeline(name)
               ? std::nullopt
               : reusable_snapshot(catalog, name, source.page_size);
  });
  if (earlier) {
    // If the table is damaged, every range is copied. The next verification names the object.
    Result<std::vector<StoredRange>> table = parts_.run.fetcher().fetch_table(*earlier);
    if (table.ok()) source.earlier = std::move(table).value();
    parts_.run.fetcher().take_faulty();
  }
  std::optional<BackupSnapshot> snapshot = TRY(copy_snapshot(source, writer, parts_.queue, env_));
  if (!snapshot) return std::optional<SnapshotBatch::Taken>();
  env_.log.debug("snapshot for the backup taken").kv("database", name).kv("position", snapshot->consistent);
  return std::optional(SnapshotBatch::Taken{name, source.page_size, std::move(*snapshot)});
}

void SnapshotWorker::publish_status() {
  std::string warning;
  if (!parts_.run.has_conditional_writes()) {
    warning = "the store has no conditional writes, so each upload takes a second request";
  }
  if (!maintenance_.delete_refusal().empty()) {
    warning += (warning.empty() ? "" : "; ") + ("expired objects cannot be deleted: " + maintenance_.delete_refusal());
  }
  const auto facts = parts_.run.with_catalog(
      [](const BackupCatalog& catalog) { return std::pair(catalog.upkeep, catalog.stored_bytes()); });
  parts_.progress.update([&](BackupStatus& status) {
    status.warning = warning;
    status.damage = facts.first.damage;
    status.verified_at_ms = facts.first.verified_ms;
    status.gap_at_ms = facts.first.gap_ms;
    status.stored_bytes = facts.second;
  });
}

}  // namespace litefs
