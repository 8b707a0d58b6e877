#include "repl/sent_ahead.h"

#include <algorithm>
#include <optional>

#include "changelog/record.h"

namespace litefs {
namespace {

constexpr uint64_t kNoMorePages = UINT64_MAX;
// A reference to a shorter page saves nothing.
constexpr size_t kPageBytesWorthSending = 16;

uint64_t key_of(const RecordPageHead& head) {
  return head.hash.value ^ (uint64_t{head.total_bytes - head.gap_bytes} << 8 | head.encoding);
}

}  // namespace

Bytes SentAhead::add(ByteView pages) {
  Bytes news;
  while (const std::optional<RecordPageHead> head = RecordPageHead::parse(pages)) {
    if (head->total_bytes > pages.size()) break;
    const ByteView page = pages.first(head->total_bytes);
    pages = pages.subspan(page.size());
    if (page.size() < kPageBytesWorthSending || !offsets_.emplace(key_of(*head), size_bytes_).second) continue;
    news.insert(news.end(), page.begin(), page.end());
    size_bytes_ += page.size();
  }
  return news;
}

// False: no further page's head ends within this piece.
bool SentAhead::look_up_next_page(ByteView piece) {
  if (page_at_ >= piece_at_ + piece.size()) return false;
  const ByteView rest = piece.subspan(page_at_ + head_.size() - piece_at_);
  const ByteView more = rest.first(std::min(rest.size(), RecordPageHead::kBytesMax - head_.size()));
  head_.insert(head_.end(), more.begin(), more.end());
  const std::optional<RecordPageHead> head = RecordPageHead::parse(head_);
  if (!head && head_.size() == RecordPageHead::kBytesMax) page_at_ = kNoMorePages;
  if (!head) return false;
  head_.clear();
  found_ = {};
  if (const auto sent = offsets_.find(key_of(*head)); sent != offsets_.end()) {
    // The replica has each page with a gap of 1, so a run of pages is one stretch.
    const bool has_gap = head->gap == 1 && head->gap_bytes == 1;
    found_ = {.begin = page_at_ + (has_gap ? 0 : head->gap_bytes),
              .end = page_at_ + head->total_bytes,
              .ahead_offset_bytes = sent->second + (has_gap ? 0 : 1)};
  }
  page_at_ += head->total_bytes;
  return true;
}

wire::LogSplice SentAhead::splice(ByteView piece) {
  if (piece_at_ == 0) {
    const Result<size_t> header_bytes = record_header_bytes(piece);
    page_at_ = header_bytes.ok() ? header_bytes.value() : kNoMorePages;
  }
  wire::LogSplice splice;
  const uint64_t piece_end = piece_at_ + piece.size();
  uint64_t done = piece_at_;
  const auto take_own = [&](uint64_t until) {
    const ByteView own = piece.subspan(done - piece_at_, until - done);
    splice.own.insert(splice.own.end(), own.begin(), own.end());
  };
  for (bool has_page = true; has_page; has_page = look_up_next_page(piece)) {
    const uint64_t begin = std::max(found_.begin, done);
    const uint64_t end = std::min(found_.end, piece_end);
    if (begin >= end) continue;
    const uint64_t offset_bytes = found_.ahead_offset_bytes + (begin - found_.begin);
    const bool goes_on = begin == done && !splice.parts.empty() &&
                         splice.parts.back().ahead_offset_bytes + splice.parts.back().ahead_bytes == offset_bytes;
    if (!goes_on) splice.parts.push_back({.own_bytes = begin - done, .ahead_offset_bytes = offset_bytes});
    splice.parts.back().ahead_bytes += end - begin;
    take_own(begin);
    done = end;
  }
  take_own(piece_end);
  piece_at_ = piece_end;
  return splice;
}

}  // namespace litefs
