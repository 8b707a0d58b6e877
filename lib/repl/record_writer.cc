#include "repl/record_writer.h"

#include <utility>

namespace litefs {

bool RecordWriter::follows(const RecordPlace& place) const {
  return place.txid_first.value == sent_.txid.value + 1 && place.before == sent_.checksum &&
         place.after.txid >= place.txid_first && place.after.epoch >= sent_.epoch;
}

void RecordWriter::write_piece(wire::LogPiece piece, TxId txid, std::shared_ptr<const void> owner) {
  CHECK(txid > sent_.txid && !piece.bytes.empty());
  if (piece.ends) {
    piece.committed = txid <= commit_;
    if (!piece.committed) piece.commit = commit_;
    commit_sent_ = std::min(txid, commit_);
  }
  if (!piece.begins) source_.record_progressed(name_, piece.record_bytes);
  link_.send_piece(piece, std::move(owner));
}

void RecordWriter::record_sent(const RecordPlace& place) {
  CHECK(follows(place));
  sent_ = place.after;
  record_bytes_sent_ = 0;
  forget_ahead();
}

bool RecordWriter::send_ahead(uint32_t stream_id, ByteView pages) {
  CHECK(!is_within_record());
  if (!ahead_) ahead_ = std::make_unique<SentAhead>();
  if (ahead_->is_full()) return false;
  const uint64_t offset_bytes = ahead_->size_bytes();
  const Bytes news = ahead_->add(pages);
  if (!news.empty()) link_.send(wire::Ahead{.stream_id = stream_id, .offset_bytes = offset_bytes, .bytes = news});
  return true;
}

Status RecordWriter::send_piece(uint32_t stream_id, const FeedChunk& chunk, const FeedPiece& piece) {
  bool in_order = piece.offset_bytes == record_bytes_sent_ && !piece.bytes.empty() &&
                  piece.offset_bytes + piece.bytes.size() <= piece.place.record_bytes;
  if (!in_order || !follows(piece.place)) {
    return Error(ErrorCode::kCorrupt, "the log of " + name_ + " does not go on after " + position_text(sent_) +
                                          ": it has TXID " + hex16(piece.place.txid_first.value));
  }
  for (size_t at = 0; at < piece.bytes.size(); at += wire::kLogPieceMax) {
    wire::LogPiece out{.stream_id = stream_id,
                       .begins = record_bytes_sent_ == 0,
                       .record_bytes = piece.place.record_bytes,
                       .bytes = piece.bytes.subspan(at, std::min(piece.bytes.size() - at, wire::kLogPieceMax))};
    record_bytes_sent_ += out.bytes.size();
    out.ends = record_bytes_sent_ == piece.place.record_bytes;
    const TxId txid = piece.place.after.txid;
    const bool is_held = held_.stream_id == stream_id && held_.txid == txid && record_bytes_sent_ <= held_.bytes;
    wire::LogSplice splice;
    if (ahead_ && out.record_bytes > wire::kLargeRecordBytes) splice = ahead_->splice(out.bytes);
    splice.stream_id = stream_id;
    if (out.begins || out.ends || (!is_held && splice.parts.empty())) {
      write_piece(out, txid, chunk.owner);
      continue;
    }
    source_.record_progressed(name_, out.record_bytes);
    if (is_held) {
      link_.send(wire::LogHeld{.stream_id = stream_id, .txid = txid, .bytes = out.bytes.size()});
    } else {
      link_.send(splice);
    }
  }
  if (piece.ends()) record_sent(piece.place);
  return {};
}

bool RecordWriter::take_room(size_t bytes) {
  if (link_.stream().bytes_written() >= queue_end_) queued_bytes_max_ = 0;
  const size_t queued = link_.stream().queued_bytes();
  const size_t share = std::min(queued_bytes_max_, queued) + bytes;
  if (share > kQueueShareBytes || !link_.has_room_for_commits(bytes)) return false;
  queued_bytes_max_ = share;
  queue_end_ = link_.stream().bytes_written() + queued + bytes;
  return true;
}

bool RecordWriter::send_record(uint32_t stream_id, const std::shared_ptr<const CommitBatch>& batch,
                               const CommitBatch::Record& record) {
  const RecordPlace place = RecordPlace::of(record.info);
  if (!follows(place)) return false;
  for (size_t at = 0; at < record.bytes.size(); at += wire::kLogPieceMax) {
    size_t n = std::min(record.bytes.size() - at, wire::kLogPieceMax);
    bool ends = at + n == record.bytes.size();
    write_piece(wire::LogPiece{.stream_id = stream_id,
                               .begins = at == 0,
                               .ends = ends,
                               .record_bytes = record.bytes.size(),
                               .bytes = ByteView(record.bytes).subspan(at, n)},
                record.info.position.txid, batch);
  }
  record_sent(place);
  return true;
}

void RecordWriter::send_commit(uint32_t stream_id) {
  if (is_within_record()) return;
  const TxId commit = std::min(commit_, sent_.txid);
  const bool syncs = sync_sent_ < sync_wanted_ && sync_wanted_ <= sent_.txid;
  if (commit <= commit_sent_ && !syncs) return;
  commit_sent_ = commit;
  if (syncs) sync_sent_ = sync_wanted_;
  link_.send(wire::Commit{.stream_id = stream_id, .commit = commit, .sync = syncs ? sync_wanted_ : TxId()});
}

}  // namespace litefs
