#include "db/capture/spill_reader.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "changelog/record.h"
#include "db/state/page_hashes.h"
#include "sqlite/wal_index.h"

namespace litefs {
namespace {

// The capture of the transaction itself holds the mutex for long, and other databases need the workers meanwhile.
constexpr int kLockTriesMax = 20;
constexpr std::chrono::microseconds kLockPause{100};

}  // namespace

void SpillReader::announce_if_large() {
  if (!state_.env.observer.has_followers()) return;
  CaptureLock lock(state_.mutex);
  const Result<std::optional<Spill>> spill = find_large();
  if (spill.ok() && spill.value()) announce();
}

Result<std::optional<SpillReader::Spill>> SpillReader::find_large() {
  const std::optional<Spill> none;
  WalTail& tail = files_.tail;
  if (!state_.life.is(Life::kPrimary) || state_.status.state() != DatabaseState::kReady || !tail.has_wal()) return none;
  // A commit that waits for replicas has its record already, though the wal-index shows it as open.
  if (state_.received() != state_.current().position || tail.anchor() != state_.current().anchor) return none;
  const std::optional<WalTail::Index> index = TRY(tail.index());
  if (!index) return none;
  const uint32_t committed = index->header.max_frame;
  if (committed != 0 && index->header.anchor() != tail.anchor()) return none;  // a commit is not captured yet
  const uint32_t frames = TRY(last_entered_frame(*tail.shm(), committed)) - committed;
  if (uint64_t{frames} * state_.control().page_size < kLargeBytes) return none;
  uint8_t bytes[kWalHeaderBytes];
  TRY(tail.wal()->read_exactly(0, bytes));
  const std::optional<WalHeader> header = TRY(WalHeader::parse(bytes));
  if (!header || header->page_size != state_.control().page_size) return none;
  // A restart of the WAL leaves its header, frames and entries until the next write.
  if (committed == 0 && tail.anchor().frame != 0 && header->salts == tail.anchor().salts) return none;
  return std::optional(Spill{.header = *header, .committed = committed, .frames = frames});
}

Status SpillReader::read_pages(const Position& after, uint32_t& frames, std::vector<Page>& pages) {
  const std::optional<Spill> spill = TRY(find_large());
  if (!spill || state_.current().position != after) return {};
  const WalHeader& header = spill->header;
  if (frames > spill->frames) frames = 0;
  const size_t count = std::min<size_t>(spill->frames - frames, SpilledPages::kReadBytes / header.page_size);
  Bytes bytes(count * header.frame_bytes());
  TRY(files_.tail.wal()->read_exactly(header.frame_offset(spill->committed + frames + 1), bytes));
  for (size_t i = 0; i < count; ++i, ++frames) {
    const uint8_t* const frame = bytes.data() + i * header.frame_bytes();
    // Once it has overwritten a frame, SQLite writes no salts until the commit (walEncodeFrame).
    const WalSalts salts = load_salts(frame + 8);
    const bool is_commit = load_be32(frame + 4) != 0;
    if (is_commit || (salts != header.salts && salts != WalSalts())) break;
    Page& page = pages.emplace_back();
    page.pgno = load_be32(frame);
    page.image.assign(frame + kWalFrameHeaderBytes, frame + header.frame_bytes());
    page.captured = state_.sums().get(page.pgno);
    if (page.captured.value == 0 || !files_.file) continue;
    page.previous.resize(header.page_size);
    // Until its first commit in a new generation, the tail knows only the frames that are being overwritten.
    if (spill->committed == 0) TRY(files_.read_file_page(page.pgno, page.previous));
    if (spill->committed != 0) TRY(files_.read_current_page(page.pgno, page.previous));
  }
  return {};
}

SpilledPages SpillReader::read(const Position& after, uint32_t frames) {
  SpilledPages spilled{.frames = frames};
  for (int tries = 1; !state_.mutex.try_lock(); ++tries) {
    if (tries == kLockTriesMax) return spilled;
    state_.env.runtime->sleep_for(kLockPause);
  }
  std::vector<Page> pages;
  const bool has_read = read_pages(after, frames, pages).ok();
  state_.mutex.unlock();
  if (!has_read) return spilled;
  spilled.frames = frames;
  PageCodec codec;
  Bytes encoded;
  for (Page& page : pages) {
    const Checksum hash = masked_hash(page.pgno, page.image);
    if (hash == page.captured) continue;
    if (!page.previous.empty() && masked_hash(page.pgno, page.previous) != page.captured) page.previous.clear();
    encoded.clear();
    const PageEncoding encoding = codec.encode(page.image, page.previous, encoded);
    append_record_page(spilled.pages, 1, {.pgno = page.pgno, .encoding = encoding, .hash = hash, .bytes = encoded});
  }
  return spilled;
}

}  // namespace litefs
