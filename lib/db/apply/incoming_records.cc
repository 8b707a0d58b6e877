#include "db/apply/incoming_records.h"

#include <algorithm>

#include "base/check.h"
#include "base/planted_bug.h"
#include "changelog/file_record_source.h"

namespace litefs {
namespace {

LogEntryInfo info_of(const RecordReader& reader, const Position& before) {
  LogEntryInfo info;
  info.before_epoch = before.epoch;
  info.position = Position{reader.header().epoch, reader.header().txid_last, reader.after()};
  info.before = reader.header().before;
  info.txid_first = reader.header().txid_first;
  info.wall_ms = reader.header().wall_ms;
  return info;
}

}  // namespace

Status IncomingRecords::apply(const std::vector<Bytes>& records, std::optional<TxId> commit, bool defers) {
  CaptureLock lock(state_.mutex);
  TRY(state_.usable());
  size_t next = 0;
  // After a reconnection the first ones may be here already; whether the rest continues them is checked below.
  for (; next < records.size(); ++next) {
    MemoryRecordSource source{ByteView(records[next])};
    RecordReader reader = TRY(RecordReader::open(source));
    if (!TRY(have_already(reader))) break;
  }
  for (; snapshot_.is_loading() && next < records.size(); ++next) {
    MemoryRecordSource source{ByteView(records[next])};
    RecordReader reader = TRY(RecordReader::open(source));
    TRY(reader.verify());
    TRY(snapshot_.take(source));
  }
  std::vector<ChangeLog::Entry> entries;
  Position position = state_.received();
  for (; next < records.size(); ++next) {
    MemoryRecordSource source{ByteView(records[next])};
    RecordReader reader = TRY(RecordReader::open(source));
    TRY(reader.verify());
    if (entries.empty()) {
      TRY(applier_.check_follows(reader, position));
      take_id(reader);
    } else if (reader.header().before != position.checksum ||
               reader.header().txid_first.value != position.txid.value + 1) {
      return Error(ErrorCode::kDiverged, "records of '" + paths_.name() + "' do not follow each other");
    }
    // As on the primary, so that retention ends a deleted database's content.
    if ((reader.header().flags & RecordHeader::kDrop) != 0) state_.log().set_segment_bytes(0);
    entries.push_back(ChangeLog::Entry{info_of(reader, position), ByteView(records[next])});
    position = entries.back().info.position;
  }
  if (!entries.empty()) {
    snapshot_.partial().discard();
    const bool is_first = !state_.log().last();
    if (is_first) TRY(state_.sync_control());
    if (commit && *commit < position.txid) state_.set_log_uncommitted(true);
    TRY(state_.stop_if_log_broke(state_.log().append(entries)));
    CHECK(state_.received() == position);
    // The log begins where a copy has brought the database, which only control knows besides. Control goes on with what
    // is applied, and a power cut may leave it ahead of everything else.
    if (is_first) TRY(state_.sync_log());
    state_.publish_status();
    pass_on(entries);
  }
  if (snapshot_.is_loading()) return {};
  if (commit && *commit < position.txid) {
    state_.commit_through = std::max(state_.commit_through, *commit);
  } else {
    state_.set_log_uncommitted(false);
  }
  return defers || applier_.is_paused() ? Status() : applier_.catch_up();
}

// Other nodes are told of a first record also before it is applied.
void IncomingRecords::take_id(const RecordReader& first) {
  if (state_.received() != Position()) return;
  ControlState state = state_.control();
  state.id = first.header().database;
  state_.store(state);
}

void IncomingRecords::pass_on(const std::vector<ChangeLog::Entry>& entries) {
  if (!env_.observer.has_followers()) return;
  CommitBatch batch;
  for (const ChangeLog::Entry& entry : entries) {
    batch.records.push_back({entry.info, Bytes(entry.record.begin(), entry.record.end())});
    batch.bytes += batch.records.back().info.record_bytes = entry.record.size();
  }
  state_.tell_commits(std::move(batch));
}

Status IncomingRecords::sync() {
  CaptureLock lock(state_.mutex);
  if (state_.life.is_evicted()) return state_.status.not_stopped();
  TRY(state_.usable());
  if (PLANTED("unsynced-replica-log")) return {};
  return state_.sync_log();
}

Result<bool> IncomingRecords::have_already(RecordReader& reader) {
  const TxId txid = reader.header().txid_last;
  if (snapshot_.is_loading()) return txid <= snapshot_.txid();
  const Position last = state_.received();
  if (txid > last.txid) return false;
  Position here = last;
  if (txid < last.txid) {
    const std::optional<LogEntryInfo> entry = TRY(state_.log().find(txid));
    if (!entry) return true;  // the log does not reach back to it
    here = entry->position;
  }
  if (here.txid == txid && here.checksum == reader.after()) return true;
  TRY(reader.verify());
  return Error(ErrorCode::kDiverged, "record " + hex16(txid.value) + " of '" + paths_.name() +
                                         "' is another one than the one that is here: " + position_text(here));
}

Status IncomingRecords::begin_large() {
  CaptureLock lock(state_.mutex);
  TRY(state_.usable());
  incoming_ = TRY(env_.files.open(paths_.incoming(), OpenMode::kCreate));
  TRY(incoming_->truncate(0));
  incoming_bytes_ = 0;
  return {};
}

Result<uint64_t> IncomingRecords::resume_large(ByteView first_piece) {
  CaptureLock lock(state_.mutex);
  TRY(state_.usable());
  incoming_ = TRY(env_.files.open(paths_.incoming(), OpenMode::kCreate));
  incoming_bytes_ = first_piece.size();
  Bytes kept(first_piece.size());
  kept.resize(TRY(incoming_->read_at(0, kept)));
  if (std::ranges::equal(kept, first_piece)) return TRY(incoming_->info()).size_bytes;
  TRY(incoming_->truncate(0));
  TRY(incoming_->write_at(0, first_piece));
  return incoming_bytes_;
}

Status IncomingRecords::skip_large(uint64_t bytes) {
  CaptureLock lock(state_.mutex);
  if (!incoming_ || bytes > TRY(incoming_->info()).size_bytes - incoming_bytes_)
    return Error(ErrorCode::kCorrupt, "a piece of a record of '" + paths_.name() + "' was left out, and is not here");
  incoming_bytes_ += bytes;
  return {};
}

void IncomingRecords::suspend_large() {
  CaptureLock lock(state_.mutex);
  if (incoming_) snapshot_.partial().keep_record();
  incoming_.reset();
}

Result<std::unique_ptr<File>> IncomingRecords::open_scratch() {
  const std::string path = paths_.meta() + "/ahead";
  std::unique_ptr<File> file = TRY(env_.files.open(path, OpenMode::kCreate));
  TRY(env_.files.remove(path));
  return file;
}

Status IncomingRecords::append_large(ByteView piece) {
  CaptureLock lock(state_.mutex);
  if (!incoming_)
    return Error(ErrorCode::kInvalid, "a piece of a record of '" + paths_.name() + "' came without its beginning");
  TRY(incoming_->write_at(incoming_bytes_, piece));
  incoming_bytes_ += piece.size();
  return {};
}

Status IncomingRecords::finish_large(std::optional<TxId> commit) {
  Status finished;
  {
    CaptureLock lock(state_.mutex);
    if (!incoming_)
      return Error(ErrorCode::kInvalid, "the end of a record of '" + paths_.name() + "' came without its beginning");
    finished = take_large(commit);
  }
  abort_large();
  if (!finished.ok()) return finished;
  return apply({}, commit);
}

void IncomingRecords::abort_large() {
  CaptureLock lock(state_.mutex);
  if (!incoming_) return;
  std::string path = incoming_->path();
  incoming_.reset();
  Status removed = env_.files.remove_if_there(path);
  if (!removed.ok()) env_.log.warning("could not remove a partial record").error(removed.error());
}

Status IncomingRecords::take_large(std::optional<TxId> commit) {
  FileRecordSource source(*incoming_, incoming_bytes_);
  RecordReader reader = TRY(RecordReader::open(source));
  TRY(reader.verify());
  if (TRY(have_already(reader))) return {};
  if (snapshot_.is_loading()) return snapshot_.take(source);
  const Position position = state_.received();
  TRY(applier_.check_follows(reader, position));
  snapshot_.partial().discard();
  take_id(reader);
  const bool is_first = !state_.log().last();
  if (is_first) TRY(state_.sync_control());
  TRY(state_.stop_if_log_broke(state_.log().begin_large()));
  Bytes piece(256u << 10);
  for (uint64_t at = 0; at < incoming_bytes_; at += piece.size()) {
    piece.resize(static_cast<size_t>(std::min<uint64_t>(piece.size(), incoming_bytes_ - at)));
    Status copied = source.read(at, piece);
    if (copied.ok()) copied = state_.log().append_large(piece);
    if (!copied.ok()) {
      state_.log().abort_large();
      return copied;
    }
  }
  if (commit && *commit < reader.header().txid_last) state_.set_log_uncommitted(true);
  TRY(state_.stop_if_log_broke(state_.log().commit_large(info_of(reader, position))));
  state_.publish_status();
  return is_first ? state_.sync_log() : Status();
}

}  // namespace litefs
