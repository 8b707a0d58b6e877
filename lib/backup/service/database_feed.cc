#include "backup/service/database_feed.h"

#include <algorithm>

#include "backup/service/fork_point.h"

namespace litefs {
namespace {

// A database that is older than the backup is uploaded from its first record, if the log has that and is this small.
constexpr uint64_t kLogInsteadOfSnapshotBytes = 16u << 20;
// So much of a large record is stored between two packs.
constexpr size_t kLargePiecesAtOnce = 2;
constexpr int64_t kGroupRoomBytes = 2 << 20;
// A time that is further ahead was a wrong clock's, and later records do not follow it.
constexpr int64_t kFutureMsMax = 3'600'000;

Error log_does_not_continue() { return {ErrorCode::kNotFound, "the log does not continue the backup"}; }

}  // namespace

Status DatabaseFeed::read(FeedRound& round, bool is_awaited) {
  // A database without any transaction is about to be made or adopted. That is no deletion of one that the backup has.
  has_more_ = read_end() != Position();
  if (!has_more_) return {};
  if (!is_attached_) attach(round, database_->info());
  Status done = is_lost_ ? Status() : read_log(round, is_awaited);
  if (!done.ok() && database_->state() == DatabaseState::kReady && !large_) {
    const ErrorCode code = done.error().code();
    if (code == ErrorCode::kCorrupt) {
      round.run.environment()
          .log.error("the backup passes over a damaged part of the change log")
          .kv("database", database_->name())
          .error(done.error());
    }
    is_lost_ = code == ErrorCode::kNotFound || code == ErrorCode::kCorrupt;
    // kDiverged: the log was cut, and the next cursor tells whether that matters.
    if (is_lost_ || code == ErrorCode::kDiverged) done = {};
    cursor_.reset();
  }
  // reattach() goes by the catalog, which must have all that this feed has read.
  if (is_lost_ && pending_.empty()) {
    done = reattach(round);
    if (done.ok()) done = read_log(round, is_awaited);
  }
  has_failed_ = !done.ok();
  if (has_failed_) {
    cursor_.reset();
    large_.reset();
    round.large_records.discard();
  }
  if (floor_ms_ > round.run.environment().clock.wall_ms() + kFutureMsMax) floor_ms_ = 0;
  return done;
}

// A prepared record may also have been stored by an earlier run.
Position DatabaseFeed::read_end() const {
  const DatabaseInfo info = database_->info();
  const bool takes_last = info.received != Position() && (info.received == prepared_ || info.received == read_);
  return takes_last ? info.received : info.position;
}

void DatabaseFeed::begin_at(const Position& position, bool exists) {
  CHECK(pending_.empty());
  read_ = taken_ = position;
  exists_ = exists;
  is_lost_ = false;
}

void DatabaseFeed::attach(FeedRound& round, const DatabaseInfo& info) {
  is_attached_ = true;
  const bool is_known = round.run.with_catalog([&](const BackupCatalog& catalog) {
    const Timeline* timeline = catalog.last_timeline(info.name);
    if (!timeline) return false;
    begin_at(timeline->last(), timeline->size_pages != 0);
    floor_ms_ = timeline->last_ms;
    return true;
  });
  // If the log has lost its first record, reattach() follows.
  if (is_known || !round.is_first) return;
  if (info.size_pages != 0) {
    is_lost_ = info.log_bytes > kLogInsteadOfSnapshotBytes;
    return;
  }
  // Only the log has a deleted database. One that has expired from the backup must not come back.
  const std::optional<LogEntryInfo> deletion = database_->history().find(info.position.txid);
  is_lost_ = !deletion || round.run.with_catalog([&](const BackupCatalog& catalog) {
    return deletion->wall_ms <= catalog.upkeep.horizon_ms;
  });
}

Status DatabaseFeed::reattach(FeedRound& round) {
  const std::string& name = database_->name();
  const std::optional<Timeline> timeline = round.run.with_catalog([&](const BackupCatalog& catalog) {
    const Timeline* last = catalog.last_timeline(name);
    return last ? std::optional(*last) : std::nullopt;
  });
  // This fails unless the database is started, and its position is known. Or the log's first record is damaged.
  const Result<std::optional<Position>> oldest = database_->history().oldest();
  if (!oldest.ok() && (oldest.error().code() != ErrorCode::kCorrupt || database_->state() != DatabaseState::kReady))
    return oldest.error();
  std::optional<ForkPoint> fork;
  if (timeline && oldest.ok()) fork = TRY(find_fork_point(*database_, *timeline, round.run.fetcher()));
  round.has_progress = is_confirmed_ = true;
  if (!fork) {
    skip_to_present(round, timeline ? Timeline::Begin::kGap : Timeline::Begin::kSnapshot);
    return {};
  }
  const BackupEnvironment& env = round.run.environment();
  const std::optional<LogEntryInfo> next = database_->history().find(TxId{fork->position.txid.value + 1});
  floor_ms_ = std::max(timeline->last_ms + 1, next ? next->wall_ms : env.clock.wall_ms());
  round.edits.push_back({name, ForkEdit{{fork->position, floor_ms_}, fork->size_pages}});
  begin_at(fork->position, true);
  env.log.warning("the backup has transactions that this primary lacks; they stay restorable")
      .kv("database", name)
      .kv("after", fork->position)
      .kv("through", timeline->last());
  return {};
}

void DatabaseFeed::skip_to_present(FeedRound& round, Timeline::Begin begin) {
  const BackupEnvironment& env = round.run.environment();
  const DatabaseInfo info = database_->info();
  const bool needs_timeline = exists_ || info.size_pages != 0;
  if (needs_timeline && begin == Timeline::Begin::kGap) {
    env.log.error("the backup has a gap: the change log does not continue it, so it goes on with a snapshot")
        .kv("database", info.name)
        .kv("after", read_)
        .kv("now", info.position);
  }
  begin_at(info.position, info.size_pages != 0);
  if (!needs_timeline) return;
  // The records from here on keep their own times: the snapshot's decides what can be restored.
  if (!exists_) floor_ms_ = std::max(floor_ms_, env.clock.wall_ms());
  round.edits.push_back(
      {info.name, BeginEdit{begin, info.position, {info.position, floor_ms_}, info.page_size, info.size_pages}});
  round.edits.push_back({info.name, FileEdit{info.id, info.permissions}});
}

Status DatabaseFeed::read_log(FeedRound& round, bool is_awaited) {
  const Position committed = read_end();
  // Records that wait for their group are in memory. What that group waits for has room of its own.
  uint64_t waiting_bytes = 0;
  for (const Record& record : pending_) waiting_bytes += record.size_bytes;
  const int64_t room_end = is_awaited ? std::min<int64_t>(0, round.room_bytes - kGroupRoomBytes) : 0;
  while (read_ != committed) {
    if (read_.txid >= committed.txid) return log_does_not_continue();
    if (round.room_bytes <= room_end || waiting_bytes > kGroupRoomBytes) return {};
    if (!large_) TRY(read_record(round));
    if (large_) TRY(store_large(round));
    round.has_progress = is_confirmed_ = true;
    if (large_) return {};
  }
  is_confirmed_ = true;
  has_more_ = false;
  return {};
}

Status DatabaseFeed::read_record(FeedRound& round) {
  if (!cursor_) cursor_ = TRY(database_->history().read_after(read_));
  if (!TRY(cursor_->next())) return log_does_not_continue();
  Record record;
  record.before = read_;
  record.after = cursor_->info().position;
  record.size_bytes = cursor_->info().record_bytes;
  const bool is_large = record.size_bytes > Section::kContentBytes;
  if (!is_large) {
    record.bytes.resize(record.size_bytes);
    TRY(cursor_->record().read(0, record.bytes));
  }
  MemoryRecordSource in_memory(record.bytes);
  RecordReader reader = TRY(RecordReader::open(is_large ? cursor_->record() : in_memory));
  TRY(reader.verify());
  record.header = reader.header();
  if (!exists_ && (record.header.flags & RecordHeader::kCreate) == 0) return log_does_not_continue();
  if (is_large) {
    large_ = std::move(record);
  } else {
    round.room_bytes -= static_cast<int64_t>(record.size_bytes + sizeof(Record));
    add_pending(std::move(record));
  }
  return {};
}

Status DatabaseFeed::store_large(FeedRound& round) {
  Bytes piece;
  const auto done_bytes = [&] { return large_->pieces.size() * uint64_t{Section::kContentBytes}; };
  for (size_t count = 0; count < kLargePiecesAtOnce && done_bytes() < large_->size_bytes; ++count) {
    piece.resize(std::min<uint64_t>(Section::kContentBytes, large_->size_bytes - done_bytes()));
    TRY(cursor_->record().read(done_bytes(), piece));
    large_->pieces.push_back(TRY(round.large_records.add(piece, Compression::kFast)));
    round.room_bytes -= static_cast<int64_t>(piece.size());
  }
  for (const ObjectBytes& object : TRY(round.large_records.flush())) large_->objects.push_back(object);
  if (done_bytes() >= large_->size_bytes) add_pending(*std::exchange(large_, std::nullopt));
  return {};
}

void DatabaseFeed::add_pending(Record record) {
  CHECK(record.before == read_);
  read_ = record.after;
  exists_ = record.header.size_after != 0;
  pending_.push_back(std::move(record));
}

std::vector<DatabaseFeed::Record> DatabaseFeed::take(size_t count) {
  CHECK_LE(count, pending_.size());
  std::vector<Record> taken = std::move(pending_);
  pending_ = {std::make_move_iterator(taken.begin() + static_cast<ptrdiff_t>(count)),
              std::make_move_iterator(taken.end())};
  taken.resize(count);
  if (!taken.empty()) {
    CHECK(taken.front().before == taken_);
    taken_ = taken.back().after;
    floor_ms_ = taken.back().time_ms;
  }
  return taken;
}

uint64_t DatabaseFeed::first_unnamed_object() const {
  for (const Record& record : pending_) {
    if (!record.pieces.empty()) return record.pieces.front().object.number();
  }
  return large_ && !large_->pieces.empty() ? large_->pieces.front().object.number() : UINT64_MAX;
}

void DatabaseFeed::close_cursor() {
  if (!large_) cursor_.reset();
}

std::optional<Position> DatabaseFeed::hold_log() {
  if (!is_confirmed_) return std::nullopt;
  database_->history().hold(History::kBackupHold, taken_.txid);
  return taken_;
}

}  // namespace litefs
