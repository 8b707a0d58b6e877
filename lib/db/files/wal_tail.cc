#include "db/files/wal_tail.h"

#include <algorithm>
#include <chrono>
#include <cstring>
#include <memory>
#include <optional>

#include "changelog/page_codec.h"
#include "db/state/page_hashes.h"
#include "sqlite/header.h"

namespace litefs {
namespace {

// A writer publishes a header in well under a microsecond; a recovery takes as long as its WAL is large.
constexpr int64_t kPatienceNs = 20'000'000;
constexpr auto kRereadAfter = std::chrono::microseconds(30);

// What a frame below mxFrame says, whatever its salts and checksum. SQLite 3.40 publishes frames without them when a
// savepoint takes back changes that had spilled into the WAL and overwritten earlier ones (walRewriteChecksums then
// begins too late): every reader sees these frames, and SQLite's own recovery would end before them.
std::optional<WalFrame> published_frame(ByteView frame, WalChecksum& running) {
  WalFrame meaning;
  meaning.pgno = load_be32(frame.data());
  meaning.commit_size = load_be32(frame.data() + 4);
  if (meaning.pgno == 0) return std::nullopt;
  running = WalChecksum{load_be32(frame.data() + 16), load_be32(frame.data() + 20)};
  return meaning;
}

// Reading a transaction again and again while it is being written takes at most a fifth of a
// processor.
constexpr uint64_t kLongChainBytes = 1u << 20;
constexpr int64_t kRestFactor = 4;

}  // namespace

// A window of frames read from the WAL, and the generation they are of. It lives for one drain, so that a database
// keeps no memory between two.
class WalTail::Frames {
 public:
  // A transaction that does not fit is read twice, the second time page by page.
  static constexpr size_t kWindowBytesMax = 1u << 20;
  // Where it is not known how many frames there are, what is read beyond the last one is read in vain.
  static constexpr size_t kGuessedBytes = 256u << 10;

  // `expected`: how many frames will be asked for; nothing: it is not known.
  Frames(File& wal, const WalHeader& header, std::optional<uint32_t> expected)
      : wal_(wal),
        header_(header),
        capacity_(capacity_for(header, expected)),
        buffer_(std::make_unique_for_overwrite<uint8_t[]>(capacity_ * header.frame_bytes())) {}

  // The frame, read with those behind it up to `last`; nothing where the file ends before its end.
  // Frames from `keep_from` on stay in the window where they take no more than half of it.
  Result<std::optional<ByteView>> get(uint32_t frame, uint32_t last, uint32_t keep_from) {
    if (frame < first_ || frame >= first_ + count_) {
      uint32_t kept = 0;
      if (frame == first_ + count_ && keep_from >= first_ && keep_from < frame && frame - keep_from <= capacity_ / 2) {
        kept = frame - keep_from;
        std::memmove(buffer_.get(), at(keep_from), kept * header_.frame_bytes());
      }
      uint32_t want = std::min(capacity_ - kept, last - frame + 1);
      MutableByteView out(buffer_.get() + kept * header_.frame_bytes(), want * header_.frame_bytes());
      size_t got = TRY(wal_.read_at(header_.frame_offset(frame), out));
      first_ = frame - kept;
      count_ = kept + static_cast<uint32_t>(got / header_.frame_bytes());
      if (frame >= first_ + count_) return std::optional<ByteView>();
    }
    return std::optional<ByteView>(ByteView(at(frame), header_.frame_bytes()));
  }

  File& wal() { return wal_; }
  const WalHeader& header() const { return header_; }
  uint32_t first() const { return first_; }
  ByteView window() const { return ByteView(buffer_.get(), count_ * header_.frame_bytes()); }

 private:
  static uint32_t capacity_for(const WalHeader& header, std::optional<uint32_t> expected) {
    const auto fitting = static_cast<uint32_t>((expected ? kWindowBytesMax : kGuessedBytes) / header.frame_bytes());
    return std::clamp(expected.value_or(fitting), 1u, fitting);
  }
  uint8_t* at(uint32_t frame) { return buffer_.get() + (frame - first_) * header_.frame_bytes(); }

  File& wal_;
  const WalHeader& header_;
  const uint32_t capacity_;
  const std::unique_ptr<uint8_t[]> buffer_;
  uint32_t first_ = 1;
  uint32_t count_ = 0;
};

Status WalTail::Transaction::read(const Page& page, MutableByteView out) const {
  size_t frame_bytes = header_->frame_bytes();
  uint32_t in_memory = static_cast<uint32_t>(buffer_.size() / frame_bytes);
  if (page.frame >= buffer_first_ && page.frame < buffer_first_ + in_memory) {
    const uint8_t* p = buffer_.data() + (page.frame - buffer_first_) * frame_bytes + kWalFrameHeaderBytes;
    std::memcpy(out.data(), p, out.size());
    return {};
  }
  return wal_->read_exactly(header_->frame_offset(page.frame) + kWalFrameHeaderBytes, out);
}

WalTail::WalTail(const DatabaseEnvironment& environment, const DatabasePaths& paths)
    : files_(environment.files),
      observer_(environment.observer),
      clock_(environment.clock),
      runtime_(*environment.runtime),
      paths_(paths) {}

Status WalTail::reopen(const std::string& path, std::unique_ptr<File>& held) {
  Result<FileInfo> there = files_.info(path);
  if (!there.ok()) {
    // An unlinked file stays held: what it had is drained before the unlink, forget() drops it after.
    if (there.error().code() == ErrorCode::kNotFound) return {};
    return there.error();
  }
  if (held) {
    FileInfo ours = TRY(held->info());
    if (ours.inode == there.value().inode && ours.device == there.value().device) return {};
  }
  held = TRY(files_.open(path, OpenMode::kReadOnly));
  if (&held == &shm_) held = observer_.shared_index(std::move(held), false);
  return {};
}

Status WalTail::refresh() {
  TRY(reopen(paths_.wal(), wal_));
  return reopen(paths_.shm(), shm_);
}

bool WalTail::has_followed(const FileInfo& file) {
  for (const std::unique_ptr<File>* held : {&wal_, &shm_}) {
    if (!*held) continue;
    const Result<FileInfo> ours = (*held)->info();
    if (ours.ok() && ours.value().is_same_file(file)) return true;
  }
  return false;
}

void WalTail::forget() {
  wal_.reset();
  shm_.reset();
  index_in_use_ = false;
  holds_commit_ = false;
  ahead_.clear();
  map_ = WalMap();
  map_valid_ = true;
  header_ = WalHeader();
}

void WalTail::set_anchor(const WalAnchor& anchor) {
  anchor_ = anchor;
  ahead_.clear();
  map_.clear();
  map_valid_ = false;
  header_ = WalHeader();
}

Result<std::optional<WalHeader>> WalTail::read_wal_header() {
  if (!wal_) return std::optional<WalHeader>();
  uint8_t bytes[kWalHeaderBytes];
  size_t n = TRY(wal_->read_at(0, bytes));
  return WalHeader::parse(ByteView(bytes, n));
}

Result<std::optional<WalIndexHeader>> WalTail::read_index_header() {
  if (!shm_) return std::optional<WalIndexHeader>();
  uint8_t bytes[2 * kWalIndexHeaderBytes];
  size_t n = TRY(shm_->read_at(0, bytes));
  if (n != sizeof bytes) return std::optional<WalIndexHeader>();
  return WalIndexHeader::parse(bytes);
}

Result<std::optional<WalTail::Index>> WalTail::index() {
  if (follows_chain()) return std::optional<Index>();
  uint8_t bytes[2 * kWalIndexHeaderBytes + kWalCheckpointInfoBytes];
  if (TRY(shm_->read_at(0, bytes)) != sizeof bytes) return std::optional<Index>();
  std::optional<WalIndexHeader> header = WalIndexHeader::parse(ByteView(bytes).first(2 * kWalIndexHeaderBytes));
  if (!header) return std::optional<Index>();
  const WalCheckpointInfo info = WalCheckpointInfo::load(bytes + 2 * kWalIndexHeaderBytes);
  return std::optional<Index>({*header, {header->salts, info.backfilled, info.backfill_attempted}});
}

Result<TailInput> WalTail::look() {
  TailInput input;
  input.index_in_use = index_in_use_ && shm_ != nullptr;
  input.anchor = anchor_;
  if (input.index_in_use) {
    input.index = TRY(read_index_header());
    // The hot path: nothing new, or more of the generation whose header is known.
    if (!input.index || input.index->anchor() == anchor_) return input;
    if (header_.page_size != 0 && input.index->salts == header_.salts) {
      input.wal = header_;
      return input;
    }
  }
  input.wal = TRY(read_wal_header());
  if (!input.index_in_use && last_index_ && input.wal && input.wal->salts == last_index_->salts) {
    const bool ahead = !(anchor_.salts == last_index_->salts) || last_index_->max_frame > anchor_.frame;
    if (ahead && last_index_->max_frame > 0) {
      input.index_in_use = true;
      input.index = last_index_;
    }
  }
  if (!input.index_in_use) TRY(look_at_anchor(input));
  return input;
}

bool WalTail::is_at_end() {
  if (follows_chain()) return false;
  const Result<TailInput> input = look();
  return input.ok() && decide_tail(input.value()).action == TailAction::kNothing;
}

Result<WalTail::Outcome> WalTail::drain(const Deliver& deliver, const DrainOptions& options) {
  int64_t give_up_ns = options.patient ? clock_.monotonic_ns() + kPatienceNs : 0;
  holds_commit_ = false;
  unchecked_frames_ = 0;
  ahead_.clear();
  for (;;) {
    TailInput input = TRY(look());
    TailDecision decision = decide_tail(input);
    switch (decision.action) {
      case TailAction::kNothing: return Outcome::kIdle;
      case TailAction::kMismatch: return Error(ErrorCode::kDiverged, paths_.wal() + ": " + decision.why);
      case TailAction::kWait:
        if (!options.patient || clock_.monotonic_ns() >= give_up_ns) return Outcome::kWait;
        runtime_.sleep_for(kRereadAfter);
        continue;
      case TailAction::kFollowChain:
      case TailAction::kDeliver: {
        TRY(build_map());
        if (input.wal->salts != anchor_.salts) {
          // A new generation: the old one is in the database file as a whole, or it would not have begun.
          map_.clear();
        }
        header_ = *input.wal;
        if (decision.action == TailAction::kFollowChain) return deliver_chain(decision.from, deliver, options);
        return deliver_published(decision, deliver);
      }
    }
  }
}

Result<WalTail::Outcome> WalTail::deliver_published(const TailDecision& decision, const Deliver& deliver) {
  Frames frames(*wal_, header_, decision.to_frame - decision.from.frame);
  WalChecksum running = decision.from.checksum;
  uint32_t first = decision.from.frame + 1;  // of the transaction being read
  std::vector<Transaction::Page> pages;
  Outcome outcome = Outcome::kIdle;
  for (uint32_t at = first; at <= decision.to_frame; ++at) {
    std::optional<ByteView> bytes = TRY(frames.get(at, decision.to_frame, first));
    std::optional<WalFrame> frame;
    if (bytes) frame = WalFrame::verify(header_, *bytes, running);
    if (bytes && !frame) {
      frame = published_frame(*bytes, running);
      if (frame) ++unchecked_frames_;
    }
    if (!frame) {
      return Error(ErrorCode::kCorrupt, paths_.wal() + ": frame " + std::to_string(at) + " of " +
                                            std::to_string(decision.to_frame) + " published ones does not verify");
    }
    pages.push_back({frame->pgno, at});
    if (frame->commit_size == 0) continue;
    // SQLite goes on from the index's checksum, whatever the frames' own say.
    if (at == decision.to_frame && unchecked_frames_ > 0) running = decision.expected;
    TRY(deliver_one(frames, pages, frame->commit_size, WalAnchor{header_.salts, at, running}, deliver));
    outcome = Outcome::kDelivered;
    pages.clear();
    first = at + 1;
  }
  if (!(running == decision.expected)) {
    return Error(ErrorCode::kCorrupt, paths_.wal() + ": the checksum at frame " + std::to_string(decision.to_frame) +
                                          " is not the wal-index's");
  }
  return outcome;
}

WalTail::Transaction WalTail::transaction_of(Frames& frames, std::vector<Transaction::Page> pages, Pgno size_after,
                                             const WalAnchor& end) {
  // The last frame of a page is its image: spilled pages come more than once.
  std::sort(pages.begin(), pages.end(),
            [](const auto& a, const auto& b) { return a.pgno != b.pgno ? a.pgno < b.pgno : a.frame < b.frame; });
  size_t kept = 0;
  for (size_t i = 0; i < pages.size(); ++i) {
    if (i + 1 < pages.size() && pages[i + 1].pgno == pages[i].pgno) continue;
    pages[kept++] = pages[i];
  }
  pages.resize(kept);
  Transaction transaction;
  transaction.pages_ = std::move(pages);
  transaction.size_after_ = size_after;
  transaction.end_ = end;
  transaction.header_ = &frames.header();
  transaction.wal_ = &frames.wal();
  transaction.buffer_ = frames.window();
  transaction.buffer_first_ = frames.first();
  return transaction;
}

Status WalTail::deliver_one(Frames& frames, std::vector<Transaction::Page>& pages, Pgno size_after,
                            const WalAnchor& end, const Deliver& deliver) {
  Transaction transaction = transaction_of(frames, std::move(pages), size_after, end);
  delivering_ = &transaction;
  const struct Reset {
    const Transaction*& pointer;
    ~Reset() { pointer = nullptr; }
  } reset{delivering_};
  Status delivered = deliver(transaction);
  if (delivered.ok()) {
    anchor_ = end;
    for (const Transaction::Page& page : transaction.pages_) map_.set(page.pgno, page.frame);
  }
  pages = std::move(transaction.pages_);
  return delivered;
}

Status WalTail::build_map() {
  if (map_valid_) return {};
  map_.clear();
  std::optional<WalHeader> header = TRY(read_wal_header());
  if (header && header->salts == anchor_.salts) {
    header_ = *header;
    for (uint32_t frame = 1; frame <= anchor_.frame; ++frame) {
      uint8_t pgno[4];
      TRY(wal_->read_exactly(header->frame_offset(frame), pgno));
      map_.set(load_be32(pgno), frame);
    }
  }
  map_valid_ = true;
  return {};
}

Result<bool> WalTail::read_delivered(Pgno pgno, MutableByteView out) {
  TRY(build_map());
  uint32_t frame = map_.get(pgno);
  if (frame == 0 || !wal_) return false;
  // In a batch of commits, a page's previous image is often among the frames in memory.
  TRY(delivering_ ? delivering_->read({pgno, frame}, out)
                  : wal_->read_exactly(header_.frame_offset(frame) + kWalFrameHeaderBytes, out));
  return true;
}

Result<uint32_t> WalTail::delivered_frame(Pgno pgno) {
  TRY(build_map());
  return map_.get(pgno);
}

Result<std::optional<WalSalts>> WalTail::generation() {
  std::optional<WalHeader> header = TRY(read_wal_header());
  return header ? std::optional<WalSalts>(header->salts) : std::optional<WalSalts>();
}

Status WalTail::for_each_delivered_page(const std::function<Status(Pgno)>& visit) {
  TRY(build_map());
  return map_.for_each(visit);
}

Result<uint32_t> WalTail::frames_in_file(const WalHeader& header) {
  FileInfo info = TRY(wal_->info());
  if (info.size_bytes < kWalHeaderBytes) return 0u;
  return static_cast<uint32_t>((info.size_bytes - kWalHeaderBytes) / header.frame_bytes());
}

Result<bool> WalTail::published_beyond(Pgno pgno) {
  // Without an index nobody but the WAL's one user checkpoints, and only behind the drain that has this page.
  if (follows_chain()) return false;
  std::optional<WalHeader> header = TRY(read_wal_header());
  std::optional<WalIndexHeader> index = TRY(read_index_header());
  if (!header || !index || index->salts != header->salts) return false;
  TRY(ahead_.read_on(*wal_, *header, anchor_, index->max_frame));
  return ahead_.find(pgno, [&](uint32_t frame) { return frame > anchor_.frame || header->salts != anchor_.salts; });
}

// Only a page without a delivered frame is taken from the database file, and what a checkpoint has moved there in the
// meantime has a committed frame that is not delivered yet.
Result<bool> WalTail::holds_image(Pgno pgno, Checksum hash) {
  if (map_.get(pgno) != 0) return true;
  std::optional<WalHeader> header = TRY(read_wal_header());
  if (!header) return false;
  std::optional<WalIndexHeader> index;
  if (!follows_chain()) index = TRY(read_index_header());
  const bool published = index && index->salts == header->salts;
  TRY(ahead_.read_on(*wal_, *header, anchor_, published ? index->max_frame : TRY(frames_in_file(*header))));
  Bytes page(header->page_size);
  const bool held = TRY(ahead_.find(pgno, [&](uint32_t frame) -> Result<bool> {
    TRY(wal_->read_exactly(header->frame_offset(frame) + kWalFrameHeaderBytes, page));
    return masked_hash(pgno, page) == hash;
  }));
  // Frames that are not published may have been overwritten since they were read: so the next question reads them
  // again.
  if (!held && !published) ahead_.clear();
  return held;
}

// ---- no wal-index is in use ----
//
// The chain of frame checksums says what is committed (sqlite/tail.h).

bool WalTail::index_unlinked() {
  if (!shm_) return false;
  Result<FileInfo> info = shm_->info();
  return info.ok() && info.value().links == 0;
}

Status WalTail::look_at_anchor(TailInput& input) {
  if (!input.wal || input.wal->salts != anchor_.salts || anchor_.frame == 0) return {};
  uint8_t bytes[kWalFrameHeaderBytes];
  size_t n = TRY(wal_->read_at(input.wal->frame_offset(anchor_.frame), bytes));
  if (n == sizeof bytes) input.at_anchor = WalChecksum{load_be32(bytes + 16), load_be32(bytes + 20)};
  if (input.at_anchor == anchor_.checksum) return {};
  // Has the WAL been truncated or begun anew between the two reads? Its header goes first.
  input.wal = TRY(read_wal_header());
  return {};
}

Result<WalTail::Outcome> WalTail::deliver_chain(const WalAnchor& from, const Deliver& deliver,
                                                const DrainOptions& options) {
  const int64_t began_ns = clock_.monotonic_ns();
  if (!options.patient && began_ns < chain_not_before_ns_) {
    holds_commit_ = true;
    return Outcome::kIdle;
  }
  uint8_t header[kWalFrameHeaderBytes];
  size_t n = TRY(wal_->read_at(header_.frame_offset(from.frame + 1), header));
  if (n != sizeof header || load_salts(header + 8) != header_.salts) return Outcome::kIdle;

  Frames frames(*wal_, header_, std::nullopt);
  WalChecksum running = from.checksum;
  uint32_t first = from.frame + 1;  // of the transaction being read
  std::vector<Transaction::Page> pages;
  WalAnchor end;  // of the transaction being read, once its commit frame has been: frame 0 before
  Pgno size_after = 0;
  Outcome outcome = Outcome::kIdle;
  uint32_t at = first;
  for (; at != 0; ++at) {
    std::optional<ByteView> bytes = TRY(frames.get(at, UINT32_MAX, first));
    std::optional<WalFrame> frame;
    if (bytes) frame = WalFrame::verify(header_, *bytes, running);
    if (!frame) break;
    // A frame that goes on from a commit says that SQLite does, too. Not so a commit frame that
    // repeats the one before it: that is padding up to a sector, written before the sync.
    if (end.frame != 0 && !(frame->commit_size == size_after && frame->pgno == pages.back().pgno &&
                            TRY(repeats_frame_before(at, *bytes)))) {
      TRY(deliver_one(frames, pages, size_after, end, deliver));
      outcome = Outcome::kDelivered;
      pages.clear();
      first = at;
      end = WalAnchor();
    }
    pages.push_back({frame->pgno, at});
    if (frame->commit_size == 0) continue;
    end = WalAnchor{header_.salts, at, running};
    size_after = frame->commit_size;
  }
  const int64_t now_ns = clock_.monotonic_ns();
  if (end.frame == 0) {
    const bool is_long = static_cast<uint64_t>(at - first) * header_.frame_bytes() > kLongChainBytes;
    if (is_long) chain_not_before_ns_ = now_ns + kRestFactor * (now_ns - began_ns);
    return outcome;
  }
  if (end == options.withheld) return outcome;
  if (!trust_.accepts(end, options.chain_end, options.syncing, now_ns)) {
    holds_commit_ = !trust_.refuses(end) && !options.syncing;
    return outcome;
  }
  TRY(deliver_one(frames, pages, size_after, end, deliver));
  return Outcome::kDelivered;
}

Result<bool> WalTail::repeats_frame_before(uint32_t frame, ByteView bytes) {
  Bytes before(header_.page_size);
  TRY(wal_->read_exactly(header_.frame_offset(frame - 1) + kWalFrameHeaderBytes, before));
  return std::memcmp(before.data(), bytes.data() + kWalFrameHeaderBytes, before.size()) == 0;
}

Status WalTail::for_each_unchained_page(const std::function<void(Pgno)>& visit) {
  std::optional<WalHeader> header = TRY(read_wal_header());
  if (!header || !follows_chain()) return {};
  const uint32_t last = TRY(frames_in_file(*header));
  uint32_t from = header->salts == anchor_.salts ? anchor_.frame : 0;
  for (uint32_t frame = from + 1; frame <= last; ++frame) {
    uint8_t bytes[kWalFrameHeaderBytes];
    TRY(wal_->read_exactly(header->frame_offset(frame), bytes));
    // While it has frames overwritten SQLite writes new ones without salts (walEncodeFrame). Other
    // salts: nothing has been written here since the WAL began anew.
    WalSalts salts = load_salts(bytes + 8);
    if (salts != header->salts && salts != WalSalts()) break;
    if (Pgno pgno = load_be32(bytes)) visit(pgno);
  }
  return {};
}

void WalTail::moved_to_file(Pgno pgno) {
  if (map_.get(pgno) != 0) map_.set(pgno, 0);
}

// ---- a transaction that is written whole, and not published yet ----
//
// Its writer waits, with the lock, so its frames stay as they are. They may have no checksums yet
// (sqlite/commit_frame.h).

Status WalTail::read_frame_header(uint64_t offset_bytes, MutableByteView out) {
  if (offset_bytes != withheld_.offset_bytes) return wal_->read_exactly(offset_bytes, out);
  std::memcpy(out.data(), withheld_.bytes.data(), out.size());
  return {};
}

Result<WalAnchor> WalTail::commit_at(uint64_t offset_bytes, const WithheldHeader& withheld) {
  withheld_ = withheld;
  const std::optional<WalHeader> header = TRY(read_wal_header());
  if (!header || offset_bytes < kWalHeaderBytes || (offset_bytes - kWalHeaderBytes) % header->frame_bytes() != 0) {
    return Error(ErrorCode::kInvalid, paths_.wal() + " has no frame at byte " + std::to_string(offset_bytes));
  }
  uint8_t bytes[kWalFrameHeaderBytes];
  TRY(read_frame_header(offset_bytes, bytes));
  const auto frame = static_cast<uint32_t>((offset_bytes - kWalHeaderBytes) / header->frame_bytes() + 1);
  return WalAnchor{header->salts, frame, WalChecksum{load_be32(bytes + 16), load_be32(bytes + 20)}};
}

Result<bool> WalTail::is_padding(const WalAnchor& commit, const WalAnchor& end) {
  const std::optional<WalHeader> header = TRY(read_wal_header());
  if (!header || commit.salts != end.salts || commit.frame == 0 || end.frame <= commit.frame) return false;
  uint8_t first[8], other[8];  // page number and commit size
  TRY(wal_->read_exactly(header->frame_offset(commit.frame), first));
  for (uint32_t frame = commit.frame + 1; frame <= end.frame; ++frame) {
    TRY(read_frame_header(header->frame_offset(frame), other));
    if (std::memcmp(first, other, sizeof first) != 0) return false;
  }
  return true;
}

Status WalTail::peek(const WalAnchor& end, const Deliver& deliver) {
  const std::optional<WalHeader> header = TRY(read_wal_header());
  const auto gone = [&] { return Error(ErrorCode::kBusy, paths_.wal() + " has changed under a commit"); };
  if (!header || header->salts != end.salts) return gone();
  const bool is_new = end.salts != anchor_.salts;
  if (is_new) forget_frames();
  const uint32_t first = is_new ? 1 : anchor_.frame + 1;
  if (first > end.frame) return {};  // the chain of checksums has delivered it
  Frames frames(*wal_, *header, end.frame - first + 1);
  std::vector<Transaction::Page> pages;
  Pgno size_after = 0;
  WalChecksum running = first == 1 ? header->checksum : anchor_.checksum;
  bool has_checksums = true;
  for (uint32_t at = first; at <= end.frame; ++at) {
    const std::optional<ByteView> bytes = TRY(frames.get(at, end.frame, first));
    if (!bytes) return gone();
    const uint8_t* head = header->frame_offset(at) == withheld_.offset_bytes ? withheld_.bytes.data() : bytes->data();
    if (load_be32(head) == 0) return gone();
    pages.push_back({load_be32(head), at});
    size_after = load_be32(head + 4);
    has_checksums = has_checksums && load_salts(head + 8) != WalSalts();
    running = wal_checksum(header->big_endian, ByteView(head, 8), running);
    running = wal_checksum(header->big_endian, bytes->subspan(kWalFrameHeaderBytes), running);
  }
  if (size_after == 0) return gone();
  if (has_checksums && running != end.checksum) {
    return Error(ErrorCode::kInvalid,
                 paths_.wal() + ": a commit frame was written before the other frames of its transaction");
  }
  return deliver(transaction_of(frames, std::move(pages), size_after, end));
}

}  // namespace litefs
