#include "backup/service/pack_uploader.h"

#include <algorithm>

#include "backup/write/audit.h"
#include "backup/write/schedule.h"
#include "base/planted_bug.h"
#include "env/worker_pool.h"

namespace litefs {
namespace {

constexpr int64_t kPackRoomBytes = 12 << 20;
// A busy writer gets the processors: packs of this size are compressed less.
constexpr size_t kBusySectionBytes = 1u << 20;
// After a longer pause a clock may have been corrected, and readers go by the first times of sections.
constexpr int64_t kSectionPauseMsMax = 3'600'000;
constexpr size_t kOpenCursorsMax = 32;
// How often positions and permissions are compared with the backup's. That takes no request.
constexpr std::chrono::seconds kSweepEvery{5};
constexpr std::chrono::milliseconds kFruitlessPause{20};
// How often an uploader that stores packs audits the store if nobody asks.
constexpr std::chrono::minutes kAuditEvery{5};

bool begins_timeline(const DatabaseFeed::Record& record) { return (record.header.flags & RecordHeader::kCreate) != 0; }

// How many of the records make the next section.
size_t section_length(std::span<const DatabaseFeed::Record> records) {
  size_t count = 1;
  for (uint64_t bytes = records[0].size_bytes; count < records.size(); ++count) {
    const int64_t pause_ms = records[count].time_ms - records[count - 1].time_ms;
    if (pause_ms < 0 || pause_ms > kSectionPauseMsMax) break;
    bytes += records[count].size_bytes;
    if (bytes > Section::kContentBytes || begins_timeline(records[count]) ||
        records[count].after.epoch != records[0].after.epoch)
      break;
  }
  return count;
}

// SQLite syncs the database's file itself, before it lets go of frames or of a journal.
Status sync_commits(Database& database, FileSystem& files) {
  TRY(database.history().sync());
  const std::unique_ptr<File> wal = TRY(files.open_if_there(database.paths().wal(), OpenMode::kReadOnly));
  return wal ? wal->sync() : Status();
}

}  // namespace

PackUploader::PackUploader(const Parts& parts, int64_t interval_ms)
    : parts_(parts),
      env_(parts.run.environment()),
      interval_(interval_ms),
      codec_(parts.run.fetcher().format()),
      large_records_(parts.run),
      groups_(parts.databases, feeds_),
      last_pack_(env_.runtime.now() - interval_),
      last_audit_(env_.runtime.now()) {}

Status PackUploader::run() {
  for (const std::shared_ptr<Database>& database : parts_.databases.all()) want(database->name());
  bool has_progress = TRY(store_round(true));
  parts_.queue.ask_audit();
  for (Runtime::TimePoint next_sweep = env_.runtime.now() + kSweepEvery;;) {
    TRY(audit_if_asked());
    const Runtime::TimePoint now = env_.runtime.now();
    std::optional<UploadQueue::PackWork> work =
        parts_.queue.wait_for_pack_work({.has_leftovers = !wanted_.empty(),
                                         .interval_end = has_backlog_ ? now : last_pack_ + interval_,
                                         .pause_end = has_progress || wanted_.empty() ? now : now + kFruitlessPause,
                                         .deadline = next_sweep});
    if (!work) return {};
    if (work->is_only_audit) continue;
    if (work->batch) batch_ = std::move(work->batch);
    for (const auto& [name, wall_ms] : work->commits) {
      parts_.progress.lacks(name, wall_ms);
      want(name);
    }
    for (const auto& [name, position] : work->prepared) {
      if (const std::shared_ptr<Database> database = parts_.databases.find(name))
        feeds_.try_emplace(name, database).first->second.admit_prepared(position);
    }
    if (env_.runtime.now() >= next_sweep) {
      want_lacking(parts_.databases.open_ones());
      next_sweep = env_.runtime.now() + kSweepEvery;
    }
    if (batch_ || !wanted_.empty()) has_progress = TRY(store_round(false));
  }
}

void PackUploader::want(const std::string& name) {
  if (is_wanted_.insert(name).second) wanted_.push_back(name);
}

void PackUploader::want_lacking(const std::vector<std::shared_ptr<Database>>& databases) {
  BackupProgress::Positions positions;
  for (const std::shared_ptr<Database>& database : databases) {
    const DatabaseInfo info = database->info();
    positions.emplace_back(info.name, info.position);
    if (has_other_permissions(info)) want(info.name);
  }
  parts_.progress.keep_lacking(positions);
  for (const auto& [name, position] : positions) want(name);
}

Result<bool> PackUploader::store_round(bool is_first) {
  const Runtime::TimePoint began = env_.runtime.now();
  Draft draft{parts_.run.next_pack_id(), {}, {}};
  if (batch_) add_snapshots(draft);
  const bool ends_batch = batch_ && batch_->snapshots.empty();

  FeedRound round{parts_.run, large_records_, draft.index.edits, kPackRoomBytes, is_first};
  const std::vector<DatabaseFeed*> feeds = TRY(read_feeds(round));
  const std::vector<size_t> counts = groups_.cut(feeds);
  CHECK_EQ(counts.size(), feeds.size());
  for (size_t i = 0; i < feeds.size(); ++i) TRY(add_records(draft, *feeds[i], counts[i]));

  const bool has_pack = ends_batch || !draft.index.edits.empty() || !draft.index.objects.empty();
  if (has_pack) TRY(store(std::move(draft)));
  // After a failure, too: what fails is not tried again before the interval is over.
  if (has_pack || !round.has_progress) last_pack_ = began;
  has_backlog_ = round.room_bytes <= 0 && round.has_progress;
  end_round(feeds);
  if (ends_batch) {
    batch_.reset();
    uint64_t unnamed = UINT64_MAX;
    for (const auto& [name, feed] : feeds_) unnamed = std::min(unnamed, feed.first_unnamed_object());
    parts_.run.set_first_unnamed(unnamed);
    parts_.queue.batch_done();
  }
  return has_pack || round.has_progress;
}

// A snapshot goes into the pack after the one that has its last record.
void PackUploader::add_snapshots(Draft& draft) {
  draft.index.objects = std::exchange(batch_->objects, {});
  parts_.run.with_catalog([&](const BackupCatalog& catalog) {
    std::erase_if(batch_->snapshots, [&](const SnapshotBatch::Taken& taken) {
      want(taken.name);
      BackupSnapshot snapshot = taken.snapshot;
      const Timeline* timeline = catalog.last_timeline(taken.name);
      if (!timeline) return true;
      if (timeline->last().txid < snapshot.consistent.txid) return !can_wait_for(taken);
      const bool fits = timeline->contains(snapshot.first) && timeline->contains(snapshot.consistent) &&
                        timeline->page_size == taken.page_size &&
                        !(timeline->has_creation && snapshot.first.txid == timeline->start.txid);
      if (!fits) return true;
      const auto section = timeline->section_after(TxId{snapshot.consistent.txid.value - 1});
      const bool has_section = section != timeline->sections.end() && section->first <= snapshot.consistent.txid;
      snapshot.time_ms = std::max(snapshot.time_ms, has_section ? section->last_ms : 0);
      if (!timeline->first && catalog.databases.at(taken.name).timelines.size() > 1) {
        snapshot.time_ms = std::max(snapshot.time_ms, std::prev(timeline)->last_ms + 1);
      }
      draft.index.edits.push_back({taken.name, std::move(snapshot)});
      return true;
    });
  });
}

bool PackUploader::can_wait_for(const SnapshotBatch::Taken& taken) const {
  const auto feed = feeds_.find(taken.name);
  return feed != feeds_.end() && !feed->second.has_failed();
}

Result<std::vector<DatabaseFeed*>> PackUploader::read_feeds(FeedRound& round) {
  std::vector<DatabaseFeed*> feeds;
  for (const std::string& name : wanted_) {
    const std::shared_ptr<Database> database = parts_.databases.find(name);
    if (!database) continue;
    feeds.push_back(&feeds_.try_emplace(name, database).first->second);
  }
  wanted_.clear();
  is_wanted_.clear();
  for (DatabaseFeed* feed : feeds) {
    const std::string& name = feed->database().name();
    const Status read = feed->read(round, groups_.awaited().contains(name));
    if (!read.ok() && read.error().code() == ErrorCode::kCancelled) return read.error();
    if (parts_.progress.set_error(name, read.ok() ? "" : name + ": " + read.error().message()) && !read.ok()) {
      env_.log.warning("a database cannot be backed up now").kv("database", name).error(read.error());
    }
    if (!feed->pending().empty()) parts_.progress.lacks(name, feed->pending().front().header.wall_ms);
    // Many databases must not have a descriptor each.
    if (feeds.size() > kOpenCursorsMax) feed->close_cursor();
  }
  return feeds;
}

Status PackUploader::add_records(Draft& draft, DatabaseFeed& feed, size_t count) {
  const std::vector<DatabaseFeed::Record> records = feed.take(count);
  const DatabaseInfo info = feed.database().info();
  for (std::span<const DatabaseFeed::Record> rest = records; !rest.empty();) {
    const DatabaseFeed::Record& first = rest.front();
    if (begins_timeline(first)) {
      draft.index.edits.push_back({info.name, BeginEdit{Timeline::Begin::kCreated,
                                                        first.before,
                                                        {first.after, first.time_ms},
                                                        first.header.page_size,
                                                        first.header.size_after}});
    }
    const size_t length = section_length(rest);
    TRY(add_section(draft, info.name, rest.first(length)));
    rest = rest.subspan(length);
  }
  const bool is_new = std::any_of(records.begin(), records.end(), begins_timeline);
  if (is_new || has_other_permissions(info))
    draft.index.edits.push_back({info.name, FileEdit{info.id, info.permissions}});
  return {};
}

bool PackUploader::has_other_permissions(const DatabaseInfo& info) {
  return info.permissions && info.size_pages != 0 && parts_.run.with_catalog([&](const BackupCatalog& catalog) {
    const auto stored = catalog.databases.find(info.name);
    return stored != catalog.databases.end() && stored->second.permissions != info.permissions &&
           catalog.last_timeline(info.name)->size_pages != 0;
  });
}

Status PackUploader::add_section(Draft& draft, const std::string& name, std::span<const DatabaseFeed::Record> records) {
  const DatabaseFeed::Record &first = records.front(), &last = records.back();
  CHECK(first.after.epoch == last.after.epoch);
  CHECK(first.pieces.empty() || records.size() == 1);  // a large record is a section by itself
  Section section{first.header.txid_first, last.after, first.time_ms, last.time_ms, first.size_bytes, first.pieces};
  draft.index.objects.insert(draft.index.objects.end(), first.objects.begin(), first.objects.end());
  if (section.pieces.empty()) {
    Bytes content;
    for (const DatabaseFeed::Record& record : records) {
      CHECK_EQ(record.bytes.size(), record.size_bytes);
      append_entry(content, {static_cast<uint64_t>(record.time_ms - record.header.wall_ms), record.bytes});
    }
    section.content_bytes = content.size();
    const Compression level = content.size() < kBusySectionBytes ? Compression::kUsual : Compression::kFast;
    section.pieces = {TRY(codec_.append(draft.id, draft.pack, content, level, env_.random))};
  }
  draft.index.edits.push_back({name, SectionEdit{std::move(section), last.header.size_after}});
  return {};
}

// A power cut must not leave the node behind the backup. If its files have later commits, or get some before the node
// starts, the two have forked, and one side's commits are set aside.
void PackUploader::sync_databases(const std::vector<CatalogEdit>& edits) {
  std::set<std::string> advanced;
  for (const CatalogEdit& edit : edits) {
    if (std::holds_alternative<SectionEdit>(edit.change) || std::holds_alternative<BeginEdit>(edit.change))
      advanced.insert(edit.name);
  }
  const std::vector<std::string> names(advanced.begin(), advanced.end());
  share_out(env_.runtime, names.size(), [&](size_t i) {
    const std::shared_ptr<Database> database = parts_.databases.find(names[i]);
    // On a failing disk the upload matters all the more.
    const Status synced = database ? sync_commits(*database, env_.files) : Status();
    if (!synced.ok() && synced.error().code() != ErrorCode::kBusy)
      env_.log.warning("commits are uploaded without a sync").kv("database", names[i]).error(synced.error());
  });
}

Status PackUploader::store(Draft draft) {
  if (parts_.syncs_first && !PLANTED("unsynced-upload")) sync_databases(draft.index.edits);
  if (env_.runtime.now() >= last_audit_ + kAuditEvery) parts_.queue.ask_audit();
  CHECK(draft.id == parts_.run.next_pack_id());  // its pieces name it
  std::vector<std::string> names;
  names.reserve(draft.index.edits.size());
  for (const CatalogEdit& edit : draft.index.edits) names.push_back(edit.name);
  uint64_t bytes = draft.pack.size();
  for (const ObjectBytes& object : draft.index.objects) bytes += object.bytes;
  TRY(parts_.run.store_pack(std::move(draft.pack), std::move(draft.index), codec_));
  if (names.empty()) return {};
  const int64_t gap_ms = parts_.run.with_catalog([](const BackupCatalog& catalog) { return catalog.upkeep.gap_ms; });
  parts_.progress.update([&](BackupStatus& status) {
    status.uploaded_at_ms = env_.clock.wall_ms();
    status.gap_at_ms = gap_ms;
    status.stored_bytes += bytes;
  });
  parts_.queue.note_pack(names);
  return {};
}

Status PackUploader::audit_if_asked() {
  const std::optional<uint64_t> request = parts_.queue.take_audit();
  if (!request) return {};
  const bool has_found_damage = TRY(audit_store(parts_.run, parts_.suspects));
  last_audit_ = env_.runtime.now();
  const std::string damage = parts_.run.with_catalog([&](const BackupCatalog& catalog) {
    damaged_.clear();
    for (const auto& [name, database] : catalog.databases) {
      if (BackupSchedule::is_damaged(catalog, database.timelines.back())) damaged_.insert(name);
    }
    return catalog.upkeep.damage;
  });
  for (const std::string& name : damaged_) parts_.progress.has_lost(name);
  if (has_found_damage) parts_.progress.update([&](BackupStatus& status) { status.damage = damage; });
  // After a failover a database may need objects again that were lost long ago.
  if (has_found_damage || !damaged_.empty()) parts_.queue.note_damage();
  if (parts_.suspects.all().empty()) {
    parts_.progress.has_audited(*request);
  } else {
    parts_.queue.ask_audit();
  }
  return {};
}

void PackUploader::end_round(const std::vector<DatabaseFeed*>& feeds) {
  // A database that is no longer busy gives its cursor back.
  for (DatabaseFeed* feed : with_cursors_) {
    if (std::find(feeds.begin(), feeds.end(), feed) == feeds.end()) feed->close_cursor();
  }
  with_cursors_ = feeds.size() > kOpenCursorsMax ? std::vector<DatabaseFeed*>() : feeds;
  for (const std::string& name : groups_.awaited()) want(name);
  // The last to read have had the least room.
  for (auto each = feeds.rbegin(); each != feeds.rend(); ++each) {
    DatabaseFeed& feed = **each;
    const std::string& name = feed.database().name();
    const bool has_more = feed.has_more() || !feed.pending().empty();
    if (has_more) want(name);
    const std::optional<Position> stored = feed.hold_log();
    const bool is_restorable = parts_.run.with_catalog([&](const BackupCatalog& catalog) {
      const Timeline* timeline = catalog.last_timeline(name);
      return !timeline ||
             (timeline->first && !(damaged_.contains(name) && BackupSchedule::is_damaged(catalog, *timeline)));
    });
    if (!stored || !is_restorable) continue;
    // The next commit is no older than the last one that was stored.
    parts_.progress.has_stored(name, *stored,
                               !has_more                ? 0
                               : feed.pending().empty() ? feed.time_floor_ms()
                                                        : feed.pending().front().header.wall_ms);
  }
}

}  // namespace litefs
