#include "repl/snapshot_transfer.h"

#include <algorithm>

namespace litefs {

SnapshotTransfer::SnapshotTransfer(ReplicaLink& link, std::string name, uint32_t stream_id, SnapshotStart& start)
    : link_(link), name_(std::move(name)), stream_id_(stream_id), feed_(std::move(start.feed)) {
  link_.send(wire::SnapshotBegin{.stream_id = stream_id_,
                                 .start = start.start,
                                 .estimated_bytes = start.estimated_bytes,
                                 .page_size = start.page_size,
                                 .size_pages = start.size_pages});
}

Result<SnapshotTransfer::Next> SnapshotTransfer::send(Result<SnapshotChunk> chunk) {
  if (!chunk.ok()) {
    if (chunk.error().code() == ErrorCode::kBusy) return wait_for_pages(chunk.error());
    return chunk.error();
  }
  pages_busy_since_ms_.reset();
  if (chunk.value().question) {
    question_ = std::move(*chunk.value().question);
    link_.send(wire::SumsWanted{.stream_id = stream_id_, .question = question_});
    return Next::kWaitForSums;
  }
  auto c = std::make_shared<const SnapshotChunk>(std::move(chunk).value());
  for (size_t at = 0; at < c->bytes.size(); at += wire::kSnapshotPieceMax) {
    size_t n = std::min(c->bytes.size() - at, wire::kSnapshotPieceMax);
    link_.send_piece(wire::SnapshotData{.stream_id = stream_id_, .bytes = ByteView(c->bytes).subspan(at, n)}, c);
  }
  if (!c->last) return Next::kRead;
  consistent_at_ = c->consistent_at;
  link_.send(wire::SnapshotEnd{.stream_id = stream_id_, .consistent_at = consistent_at_});
  return Next::kDone;
}

Result<SnapshotTransfer::Next> SnapshotTransfer::wait_for_pages(const Error& why) {
  const int64_t now_ms = link_.now_ms();
  if (!pages_busy_since_ms_) {
    pages_busy_since_ms_ = now_ms;
    link_.log().debug("a copy waits for a transaction's end").kv("database", name_).error(why);
  }
  if (now_ms - *pages_busy_since_ms_ > kPagesBusyMaxMs) return why;
  return Next::kWaitForPages;
}

bool SnapshotTransfer::take_sums(wire::Sums sums) {
  if (sums.of_pages != question_.of_pages || sums.sums.size() != question_.answer_sums()) return false;
  feed_->answer(std::move(sums.sums));
  return true;
}

}  // namespace litefs
