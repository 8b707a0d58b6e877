#include "node/replica/apply_queue.h"

#include <utility>

#include "db/apply/incoming_records.h"
#include "db/lifecycle/lifecycle.h"
#include "node/replica/ahead_file.h"

namespace litefs {
namespace {

constexpr int64_t kApplyDelayMs = 2;
// In a stream of commits that wait.
constexpr int64_t kBatchApplyDelayMs = 10;
constexpr int64_t kStandbyApplyDelayMs = 25;
constexpr uint64_t kStreamLengthMin = 16;
// A job takes splices until they reach one of these. Waiting jobs are limited too, and 4 GiB make 16,384 splices.
constexpr size_t kSplicesInJobMax = 16;
constexpr size_t kSpliceBytesInJob = 4096;

size_t memory_of(const std::vector<wire::LogSplice>& splices) {
  size_t bytes = 0;
  for (const wire::LogSplice& one : splices) bytes += one.own.size() + one.parts.size() * sizeof(wire::LogSplice::Part);
  return bytes;
}

}  // namespace

Status ApplyQueue::open(Store& store) {
  if (database_) return {};
  database_ = TRY(store.find_or_create(name_));
  strand_ = Strand::create(threads_.workers);
  return {};
}

void ApplyQueue::begin(const Start& start) {
  start_ = start;
  broken_ = std::make_shared<std::atomic<bool>>(false);
  forget_records();
}

void ApplyQueue::end_session() {
  forget_records();
  start_.stream_id = 0;
}

void ApplyQueue::forget_records() {
  records_.clear();
  bytes_ = 0;
  has_news_ = is_apply_due_ = false;
  sync_ = TxId();
  partial_ = Bytes();
  large_ = false;
  drop_ahead();
}

// On a worker, as closing a large file takes time.
void ApplyQueue::drop_ahead() {
  splices_.clear();
  if (ahead_) strand_->post([ahead = std::move(ahead_)]() mutable { ahead.reset(); });
}

void ApplyQueue::add(const wire::Ahead& ahead) {
  if (ahead.offset_bytes == 0) drop_ahead();
  if (ahead.bytes.empty()) return;
  if (!ahead_) ahead_ = std::make_shared<AheadFile>([db = database_] { return db->records().open_scratch(); });
  auto bytes = std::make_shared<Bytes>(ahead.bytes.begin(), ahead.bytes.end());
  run({.bytes = bytes->size(), .brings_data = true},
      [this, file = ahead_, bytes, offset_bytes = ahead.offset_bytes, start = start_](Database&) {
        if (!file->append(offset_bytes, *bytes)) threads_.loop.post([this, start] { listener_.lost_ahead(start); });
        return Status();
      });
}

void ApplyQueue::add_splice(const wire::LogSplice& splice) {
  splices_.push_back(splice);
  if (splices_.size() == kSplicesInJobMax || memory_of(splices_) >= kSpliceBytesInJob) flush_splices();
}

// The job counts by its memory, not by the pieces that it makes. A few bytes on the line stand for a whole piece, so a
// pause of the connection would keep other databases' commits behind most of the record.
void ApplyQueue::flush_splices() {
  if (splices_.empty()) return;
  auto splices = std::make_shared<std::vector<wire::LogSplice>>(std::exchange(splices_, {}));
  run({.bytes = memory_of(*splices), .brings_data = true}, [file = ahead_, splices](Database& database) -> Status {
    if (!file) return Error(ErrorCode::kCorrupt, "a record refers to pages that have not come ahead of it");
    for (const wire::LogSplice& splice : *splices) {
      const Bytes piece = TRY(file->piece_of(splice));
      TRY(database.records().append_large(piece));
    }
    return {};
  });
}

bool ApplyQueue::add_record(Bytes record) {
  bytes_ += record.size();
  records_.push_back(std::move(record));
  return !std::exchange(has_news_, true);
}

bool ApplyQueue::add(const wire::Commit& commit) {
  commit_ = commit.commit;
  sync_ = std::max(sync_, commit.sync);
  return !std::exchange(has_news_, true);
}

bool ApplyQueue::add(const IncomingPiece& piece) {
  if (!piece.splice) flush_splices();
  if (piece.ends) drop_ahead();
  if (piece.ends) commit_ = piece.committed ? std::nullopt : std::optional(piece.commit.value_or(TxId()));
  if (piece.begins && piece.ends) return add_record(Bytes(piece.bytes.begin(), piece.bytes.end()));
  if (piece.begins) {
    flush();
    large_ = piece.record_bytes > wire::kLargeRecordBytes;
    partial_.clear();
    Result<RecordHeader> header = decode_record_header(piece.bytes);
    large_through_ = header.ok() ? header.value().txid_last : TxId{};
    if (large_) {
      begin_large(piece.bytes);
      return false;
    }
  }
  if (piece.splice) {
    add_splice(*piece.splice);
    return false;
  }
  if (piece.held_bytes != 0) {
    run({.brings_data = true}, [bytes = piece.held_bytes](Database& db) { return db.records().skip_large(bytes); });
    return false;
  }
  if (!large_) {
    partial_.insert(partial_.end(), piece.bytes.begin(), piece.bytes.end());
    return piece.ends && add_record(std::exchange(partial_, Bytes()));
  }
  auto bytes = std::make_shared<Bytes>(piece.bytes.begin(), piece.bytes.end());
  run({.bytes = bytes->size(), .through = large_through_, .brings_data = true},
      [bytes, ends = piece.ends, commit = commit_](Database& database) -> Status {
        TRY(database.records().append_large(*bytes));
        return ends ? database.records().finish_large(commit) : Status();
      });
  large_ = !piece.ends;
  return false;
}

void ApplyQueue::begin_large(ByteView first_piece) {
  auto bytes = std::make_shared<Bytes>(first_piece.begin(), first_piece.end());
  run({.bytes = bytes->size(), .brings_data = true},
      [this, bytes, start = start_, txid = large_through_](Database& database) -> Status {
        const uint64_t held = TRY(database.records().resume_large(*bytes));
        if (held > bytes->size()) threads_.loop.post([=, this] { listener_.holds_part(start, txid, held); });
        return {};
      });
}

void ApplyQueue::flush() {
  if (!std::exchange(has_news_, false) || is_broken()) return;
  auto records = std::make_shared<std::vector<Bytes>>(std::exchange(records_, {}));
  Load load{.bytes = std::exchange(bytes_, 0), .brings_data = true};
  load.through = load.durable = std::exchange(sync_, TxId());
  if (!records->empty()) {
    // A record that does not decode is refused by apply().
    const Result<RecordHeader> last = decode_record_header(records->back());
    if (last.ok()) logged_ = load.through = last.value().txid_last;
  }
  // A writer waits for these: what has been committed before them is applied behind the acknowledgement.
  const bool defers = (commit_ || pace_ != Pace::kAtOnce) && !records->empty();
  if (defers) apply_soon();
  const std::optional<TxId> commit = defers && commit_ ? TxId() : commit_;
  load.commit = commit.value_or(defers ? TxId() : logged_);
  // Each database gets a COMMIT at the beginning of a session, and may go on resting.
  const std::optional<Position> at_rest = records->empty() ? position_at_rest() : std::nullopt;
  if (at_rest && at_rest->txid >= std::max(load.commit, load.durable))
    return load.durable.value != 0 ? pass(load) : void();
  run(load, [records, load, commit, defers_all = defers && !commit](Database& database) -> Status {
    const bool is_applied = records->empty() && database.position().txid >= load.commit;
    const Status applied = is_applied ? Status() : database.records().apply(*records, commit, defers_all);
    // The log takes records also while an application has borrowed the write lock.
    const bool waits = !applied.ok() && applied.error().code() == ErrorCode::kBusy &&
                       database.replica().lends_write_lock() && database.info().received.txid >= load.through;
    if (!waits) TRY(applied);
    return load.durable.value != 0 ? database.records().sync() : Status();
  });
}

void ApplyQueue::apply_soon() {
  const int64_t now_ms = threads_.loop.now_ms();
  stream_length_ = now_ms - std::exchange(deferred_ms_, now_ms) <= kApplyDelayMs ? stream_length_ + 1 : 0;
  if (std::exchange(is_apply_due_, true)) return;
  if (!apply_timer_) apply_timer_ = threads_.loop.timer([this] { apply_deferred(); });
  const int64_t delay_ms = stream_length_ >= kStreamLengthMin ? kBatchApplyDelayMs : kApplyDelayMs;
  apply_timer_->start(pace_ == Pace::kStandby ? kStandbyApplyDelayMs : delay_ms);
}

void ApplyQueue::apply_deferred() {
  if (!std::exchange(is_apply_due_, false) || (!commit_ && pace_ == Pace::kAtOnce)) return;
  if (large_) return;  // its end brings a later commit
  has_news_ = true;
  flush();
}

void ApplyQueue::run(Load load, std::function<Status(Database&)> job) {
  CHECK(database_ && strand_);
  load.start = start_;
  ++jobs_;
  listener_.queued(load);
  strand_->post([this, database = database_, broken = broken_, load, job = std::move(job)] {
    std::optional<Status> done;
    if (!load.brings_data || !*broken) {
      done = database->lifecycle().ensure_replica();
      if (done->ok()) done = job(*database);
      if (!done->ok() && load.brings_data) *broken = true;
    }
    threads_.loop.post([this, load, done] {
      --jobs_;
      listener_.finished(*this, load, done);
    });
  });
}

bool ApplyQueue::is_settled() const { return jobs_ == 0 && !is_broken() && database_ && database_->is_replica(); }

std::optional<Position> ApplyQueue::position_at_rest() const {
  if (!is_settled() || !database_->is_resting()) return {};
  const DatabaseInfo info = database_->info();
  // The second look excludes a reopening whose position the first one has missed.
  const bool is_at_rest =
      info.state == DatabaseState::kReady && info.position == info.received && database_->is_resting();
  return is_at_rest ? std::optional(info.position) : std::nullopt;
}

void ApplyQueue::pass(Load load) {
  CHECK_EQ(jobs_, 0U);
  load.start = start_;
  listener_.queued(load);
  listener_.finished(*this, load, Status());
}

void ApplyQueue::end_stream() {
  partial_ = Bytes();
  large_ = false;
  drop_ahead();
  if (!commit_) apply_deferred();
  if (is_settled() && database_->is_resting()) return;
  strand_->post([database = database_, broken = broken_] {
    *broken ? database->snapshot().abort() : database->snapshot().suspend();
    *broken ? database->records().abort_large() : database->records().suspend_large();
  });
}

}  // namespace litefs
