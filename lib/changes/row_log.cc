#include "changes/row_log.h"

#include <zstd.h>

#include <algorithm>

#include "changelog/page_codec.h"
#include "changes/event_lines.h"

namespace litefs::changes {
namespace {

constexpr const char* kSegmentPrefix = "rows-";
constexpr uint64_t kSegmentBytesMax = 4u << 20;
// Events expire a segment at a time, so a segment spans only this part of the retention and of the size limit.
constexpr int64_t kSegmentsMin = 16;
// A log takes at most one of so many parts of its disk.
constexpr uint64_t kDiskParts = 10;
constexpr size_t kBlockHeaderBytes = 24;
// A block keeps so much room for the commit line.
constexpr size_t kCommitBytesMax = 256;
constexpr size_t kCompressedBytesMin = 1024;

Error events_expired() {
  return {ErrorCode::kNotFound, "the events that follow are no longer kept (changes.retention, changes.max-size)"};
}

Error events_damaged() { return {ErrorCode::kNotFound, "the stored events that follow are damaged"}; }

}  // namespace

// Goes through the blocks of one segment.
class RowLog::BlockReader {
 public:
  std::shared_ptr<File> file;  // null: it is gone
  uint64_t segment_bytes;      // these three are offsets in the log
  uint64_t offset_bytes;
  uint64_t end_bytes;

  // The text of the next block. It is empty if the block's TXID is below `txid_min`.
  Result<std::string> next(TxId txid_min = {}) {
    if (!file) return events_expired();
    const uint64_t at = offset_bytes - segment_bytes;
    Bytes block(kBlockHeaderBytes);
    if (!file->read_exactly(at, block).ok()) return events_damaged();
    const size_t text_bytes = load_le32(&block[16]), stored_bytes = load_le32(&block[20]);
    if (text_bytes == 0 || text_bytes > kBlockTextBytesMax || stored_bytes > text_bytes) return events_damaged();
    offset_bytes += kBlockHeaderBytes + stored_bytes;
    if (load_le64(&block[8]) < txid_min.value) return std::string();
    block.resize(kBlockHeaderBytes + stored_bytes);
    const MutableByteView stored = MutableByteView(block).subspan(kBlockHeaderBytes);
    if (!file->read_exactly(at + kBlockHeaderBytes, stored).ok() ||
        page_hash(0, ByteView(block).subspan(8)).value != load_le64(block.data()))
      return events_damaged();
    if (stored_bytes == text_bytes) return std::string(stored.begin(), stored.end());
    std::string text(text_bytes, 0);
    if (ZSTD_decompress(text.data(), text_bytes, stored.data(), stored_bytes) != text_bytes) return events_damaged();
    return text;
  }
};

Result<std::shared_ptr<RowLog>> RowLog::open(FeedDirectory& directory, const ChangesOptions& options,
                                             const FeedState& state) {
  auto log = std::make_shared<RowLog>(directory, options);
  TRY(log->load_segments(state));
  return log;
}

Result<std::shared_ptr<RowLog>> RowLog::scratch(FeedDirectory& directory, const ChangesOptions& options) {
  auto log = std::make_shared<RowLog>(directory, options);
  log->file_ = log->scratch_ = TRY(directory.open_scratch());
  MutexLock lock(log->mutex_);
  log->segments_.emplace_back();
  return log;
}

std::string RowLog::path_of(const Segment& segment) const {
  return directory_.path(kSegmentPrefix + hex16(segment.offset_bytes) + "-" + hex16(segment.before.txid.value) + "-" +
                         hex16(segment.before.checksum.value));
}

// Keeps the segments that lead to the state's end without a hole.
Status RowLog::load_segments(const FeedState& state) {
  std::vector<std::string> names = TRY(directory_.list(kSegmentPrefix));
  std::ranges::reverse(names);
  std::deque<Segment> kept = {{state.log_end_bytes, state.position, directory_.wall_ms()}};
  for (const std::string& name : names) {
    const auto number = [&](size_t index) {
      const Result<uint64_t> read =
          parse_hex16(name.substr(std::min(name.size(), name.find('-') + 1 + 17 * index), 16));
      return read.ok() ? read.value() : 0;
    };
    const std::string path = directory_.path(name);
    const FileInfo info = TRY(directory_.files().info(path));
    const Segment segment{number(0), {{}, {number(1)}, {number(2)}}, info.mtime_ns / 1'000'000};
    const uint64_t end = kept.front().offset_bytes;
    if (path == path_of(segment) && segment.offset_bytes < end && segment.offset_bytes + info.size_bytes >= end) {
      kept.push_front(segment);
    } else {
      TRY(directory_.files().remove(path));
    }
  }
  last_ = kept.back();
  written_bytes_ = state.log_end_bytes;
  MutexLock lock(mutex_);
  segments_ = std::move(kept);
  newest_ = head_ = {state.position, state.time_ms, written_bytes_};
  return {};
}

Status RowLog::open_last() {
  if (!file_) file_ = TRY(directory_.files().open(path_of(last_), OpenMode::kCreate));
  return {};
}

void RowLog::close() {
  file_.reset();
  committed_.shrink_to_fit();
  open_.shrink_to_fit();
}

Status RowLog::rotate() {
  TRY(flush());
  if (written_bytes_ == last_.offset_bytes) return {};
  TRY(sync());
  file_.reset();
  MutexLock lock(mutex_);
  segments_.push_back(last_ = {written_bytes_, head_.position, directory_.wall_ms()});
  return {};
}

// A gap that leads back to an earlier TXID has a segment of its own.
Status RowLog::begin(const FeedTransaction& transaction) {
  const uint64_t bytes_max = std::min(kSegmentBytesMax, bytes_max_ / kSegmentsMin);
  const bool leads_back = transaction.position.txid <= newest_.position.txid;
  if (!scratch_ && (ends_segment_ || leads_back || written_bytes_ - last_.offset_bytes > bytes_max)) TRY(rotate());
  ends_segment_ = leads_back;
  is_within_line_ = false;
  return add(boundary_line("begin", transaction), true);
}

Status RowLog::add(const std::string& text, bool ends_line) {
  const bool is_whole = !std::exchange(is_within_line_, !ends_line) && ends_line;
  const auto fits = [&] {
    return is_whole && committed_.size() + open_.size() + text.size() < kBlockTextBytesMax - kCommitBytesMax;
  };
  if (!fits()) TRY(flush());
  if (!fits()) TRY(spill(std::exchange(open_, {})));
  if (fits()) {
    open_.append(text).append("\n");
    return {};
  }
  TRY(spill(text));
  return spill(ends_line ? "\n" : "");
}

void RowLog::commit(const FeedTransaction& transaction) {
  committed_.append(open_).append(boundary_line("commit", transaction)).append("\n");
  open_.clear();
  newest_ = {transaction.position, transaction.time_ms};
}

// A transaction spills only after all earlier ones are flushed.
void RowLog::abort() {
  open_.clear();
  if (!committed_.empty()) return;
  written_bytes_ = head().offset_bytes;
  if (file_) static_cast<void>(file_->truncate(written_bytes_ - last_.offset_bytes).ok());  // only frees the room
}

Status RowLog::spill(std::string_view text) {
  for (size_t at = 0; at < text.size(); at += kBlockTextBytesMax)
    TRY(write_block(text.substr(at, kBlockTextBytesMax), {}));
  return {};
}

Status RowLog::write_block(std::string_view text, TxId txid) {
  CHECK_LE(text.size(), kBlockTextBytesMax);
  Bytes block(kBlockHeaderBytes + text.size());
  uint8_t* const stored = &block[kBlockHeaderBytes];
  size_t size =
      text.size() < kCompressedBytesMin ? 0 : ZSTD_compress(stored, text.size() - 1, text.data(), text.size(), 1);
  if (size == 0 || ZSTD_isError(size)) size = std::ranges::copy(as_bytes(text), stored).out - stored;
  block.resize(kBlockHeaderBytes + size);
  store_le64(&block[8], txid.value);
  store_le32(&block[16], static_cast<uint32_t>(text.size()));
  store_le32(&block[20], static_cast<uint32_t>(size));
  store_le64(block.data(), page_hash(0, ByteView(block).subspan(8)).value);
  TRY(open_last());
  TRY(directory_.write(*file_, written_bytes_ - last_.offset_bytes, block));
  written_bytes_ += block.size();
  return {};
}

Status RowLog::flush() {
  if (committed_.empty()) return {};
  TRY(write_block(committed_, newest_.position.txid));
  committed_.clear();
  MutexLock lock(mutex_);
  head_ = {newest_.position, newest_.time_ms, written_bytes_};
  segments_.back().written_ms = directory_.wall_ms();
  return {};
}

Status RowLog::sync() {
  TRY(flush());
  TRY(open_last());
  return file_->sync();
}

// A segment goes for its size only if the later ones reach the limit. So a transaction above the limit can be read.
Status RowLog::trim(const FeedDirectory::Room& room) {
  bytes_max_ = std::min(options_.log_bytes_max, room.capacity_bytes / kDiskParts);
  const int64_t now_ms = directory_.wall_ms();
  for (uint64_t free_bytes = room.free_bytes;;) {
    std::string path;
    {
      MutexLock lock(mutex_);
      if (segments_.size() == 1) break;
      const bool is_old = now_ms - segments_[0].written_ms > options_.retention_ms;
      const bool is_beyond = head_.offset_bytes - segments_[1].offset_bytes >= bytes_max_;
      if (!is_old && !is_beyond && free_bytes >= room.spared_bytes()) break;
      free_bytes += segments_[1].offset_bytes - segments_[0].offset_bytes;
      path = path_of(segments_[0]);
      segments_.pop_front();
    }
    TRY(directory_.files().remove_if_there(path));
  }
  return now_ms - last_.written_ms > options_.retention_ms / kSegmentsMin ? rotate() : Status();
}

RowLog::Head RowLog::head() {
  MutexLock lock(mutex_);
  return head_;
}

Position RowLog::oldest() {
  MutexLock lock(mutex_);
  return segments_.front().before;
}

uint64_t RowLog::size_bytes() {
  MutexLock lock(mutex_);
  return head_.offset_bytes - segments_.front().offset_bytes;
}

Result<RowLog::BlockReader> RowLog::reader_at(uint64_t offset_bytes) {
  Segment segment;
  uint64_t end_bytes = 0;
  {
    MutexLock lock(mutex_);
    const auto next = std::ranges::upper_bound(segments_, offset_bytes, {}, &Segment::offset_bytes);
    if (next == segments_.begin()) return events_expired();
    segment = *std::prev(next);
    end_bytes = next == segments_.end() ? head_.offset_bytes : next->offset_bytes;
  }
  std::shared_ptr<File> file = scratch_;
  if (!file) file = TRY(directory_.files().open_if_there(path_of(segment), OpenMode::kReadOnly));
  return BlockReader{file, segment.offset_bytes, offset_bytes, end_bytes};
}

// After a failover the log may have a position twice. The later one spares the client the lost transactions.
Result<std::optional<RowLog::Place>> RowLog::find(const Position& position) {
  std::vector<Segment> bounds;
  {
    MutexLock lock(mutex_);
    bounds.assign(segments_.begin(), segments_.end());
    bounds.push_back({head_.offset_bytes, head_.position});
  }
  const std::string wanted = "\n" + boundary_start("commit", position);
  for (size_t i = bounds.size(); i-- > 0;) {
    if (bounds[i].offset_bytes < intact_from_bytes_) return events_damaged();
    if (is_same_state(bounds[i].before, position)) return std::optional(Place{bounds[i].offset_bytes});
    if (i == 0 || position.txid <= bounds[i - 1].before.txid || position.txid >= bounds[i].before.txid) continue;
    BlockReader blocks = TRY(reader_at(bounds[i - 1].offset_bytes));
    Place place;
    std::string text;
    while (text.empty() && blocks.offset_bytes < blocks.end_bytes) {
      place.offset_bytes = blocks.offset_bytes;
      text = TRY(blocks.next(position.txid));
    }
    const size_t line = ("\n" + text).find(wanted);
    if (place.offset_bytes < intact_from_bytes_) return events_damaged();
    if (line != std::string::npos) return std::optional(Place{place.offset_bytes, text.find('\n', line) + 1});
  }
  return std::optional<Place>();
}

Result<std::string> RowLog::read(Place& place, uint64_t end_bytes) {
  BlockReader blocks = TRY(reader_at(place.offset_bytes));
  std::string text;
  while (blocks.offset_bytes < std::min(end_bytes, blocks.end_bytes) && text.size() < kBlockTextBytesMax) {
    Result<std::string> next = blocks.next();
    if (!next.ok()) intact_from_bytes_ = std::max(intact_from_bytes_.load(), blocks.end_bytes);
    text += TRY(std::move(next));
  }
  text.erase(0, place.skipped_bytes);
  place = {blocks.offset_bytes};
  return text;
}

}  // namespace litefs::changes
