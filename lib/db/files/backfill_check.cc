#include "db/files/backfill_check.h"

#include <utility>

#include "base/planted_bug.h"

namespace litefs {

// Nothing: there is nothing to be checked.
Result<std::optional<WalTail::Index>> BackfillCheck::look() {
  if (!state_.life.is(Life::kPrimary) || PLANTED("no-drains")) return std::optional<WalTail::Index>();
  const std::optional<WalTail::Index> index = TRY(files_.tail.index());
  saw_checkpoint_ = index && index->checkpointed.is_open();
  if (index && index->header.salts != generation_.salts) {
    generation_ = {.salts = index->header.salts,
                   .is_restart = index->header.salts.salt1 == generation_.salts.salt1 + 1};
  }
  return generation_.is_sound ? std::nullopt : index;
}

Status BackfillCheck::before_wal_sync() {
  const std::optional<WalTail::Index> index = TRY(look());
  if (!index || index->checkpointed.backfilled != 0) return {};
  if (!TRY(is_beyond_end(*index, index->checkpointed.attempted))) return {};
  // Nothing tells who syncs. If it may be a writer, the sign stays for one more sync: the checkpoint's comes next.
  if (TRY(has_unpublished_frame(*index)) && !std::exchange(generation_.kept_sign, true)) return refusal();
  TRY(reset(*index));  // or the next sync would be refused, too
  return refusal();
}

// A writer syncs its commit after it has written the frames, and before it publishes them.
Result<bool> BackfillCheck::has_unpublished_frame(const WalTail::Index& index) {
  if (!files_.tail.has_wal()) return false;
  return TRY(read_frame_salts(*files_.tail.wal(), state_.control().page_size, index.header.max_frame + 1)) ==
         index.header.salts;
}

Status BackfillCheck::before_truncation(uint64_t size_bytes) {
  const std::optional<WalTail::Index> index = TRY(look());
  if (!index) return {};
  const WalTail::Checkpointed& done = index->checkpointed;
  if (TRY(mend(*index, generation_.was_reset ? done.attempted : done.backfilled))) return refusal();
  const uint32_t end = index->header.max_frame;
  if (generation_.is_sound || !done.is_open() || done.attempted != end) return {};
  // A file that is made larger may get its pages only after that.
  if (files_.tail.anchor() != index->header.anchor() || size_bytes > TRY(files_.open()).size_bytes) return {};
  // A stale checkpoint that ends just where the WAL does has the old size, or has not seen the last frame.
  const bool is_short = size_bytes < uint64_t{index->header.size_pages} * index->header.page_size;
  if (generation_.is_restart && (is_short || TRY(lacks_frames(end, end)))) {
    generation_.is_restart = false;
    TRY(reset(*index));
    return refusal();
  }
  generation_.is_sound = true;
  return {};
}

Result<bool> BackfillCheck::mend() {
  const std::optional<WalTail::Index> index = TRY(look());
  if (!index) return false;
  return mend(*index, index->checkpointed.backfilled);
}

// The file should have all frames through `through_frame`.
Result<bool> BackfillCheck::mend(const WalTail::Index& index, uint32_t through_frame) {
  // A restart publishes the empty WAL before it resets nBackfill.
  if (through_frame == 0 || index.header.max_frame == 0) return false;
  if (!TRY(is_beyond_end(index, index.checkpointed.backfilled))) {
    const WalAnchor& captured = files_.tail.anchor();
    if (captured.salts != index.header.salts || captured.frame < through_frame) return false;  // after the next drain
    if (!TRY(lacks_frames(1, through_frame))) {
      generation_.is_sound = true;
      return false;
    }
  }
  generation_.was_reset = true;
  TRY(reset(index));
  return true;
}

// The header is read before the checkpoint's numbers, and a commit and a checkpoint may have come between the two.
Result<bool> BackfillCheck::is_beyond_end(const WalTail::Index& index, uint32_t frame) {
  if (frame <= index.header.max_frame) return false;
  const std::optional<WalTail::Index> again = TRY(files_.tail.index());
  return again && again->header == index.header;
}

// Whether the file lacks a page whose newest frame is one of these.
Result<bool> BackfillCheck::lacks_frames(uint32_t from_frame, uint32_t through_frame) {
  if (!files_.file) TRY(files_.open());
  bool lacks = false;
  TRY(files_.tail.for_each_delivered_page([&](Pgno pgno) NO_THREAD_SAFETY_ANALYSIS -> Status {
    if (lacks) return {};
    const uint32_t frame = TRY(files_.tail.delivered_frame(pgno));
    if (frame >= from_frame && frame <= through_frame) lacks = TRY(lacks_page(pgno));
    return {};
  }));
  return lacks;
}

Result<bool> BackfillCheck::lacks_page(Pgno pgno) {
  if (pgno > state_.current().size_pages) return false;
  Bytes in_file(state_.control().page_size);
  TRY(files_.read_file_page(pgno, in_file));
  if (state_.agrees(pgno, in_file)) return false;
  // A checkpoint passes over a page that has a newer frame, or has copied that frame.
  if (TRY(files_.tail.published_beyond(pgno))) return false;
  // To copy a frame again helps only where the frame is the captured page.
  Bytes in_wal(in_file.size());
  const Result<bool> read = files_.tail.read_delivered(pgno, in_wal);
  return read.ok() && read.value() && state_.agrees(pgno, in_wal);
}

// It needs no lock: an nBackfill that is too low costs SQLite work, and is never wrong.
Status BackfillCheck::reset(const WalTail::Index& index) {
  const std::unique_ptr<File> shm = TRY(open_shared_index(state_));
  TRY(reset_backfill(*shm));
  if (index.checkpointed.attempted > index.header.max_frame)
    TRY(store_backfill_attempted(*shm, index.header.max_frame));
  state_.env.log
      .warning(
          "a checkpoint raced with a restart of the WAL, which loses pages in SQLite before 3.51.3; the next "
          "checkpoint copies all frames. Upgrade the application's SQLite")
      .kv("database", state_.paths.name())
      .kv("frames", index.header.max_frame)
      .kv("backfilled", index.checkpointed.backfilled)
      .kv("attempted", index.checkpointed.attempted);
  return {};
}

Error BackfillCheck::refusal() const {
  return {ErrorCode::kIo, "this checkpoint of '" + state_.paths.name() + "' would lose pages; run it again"};
}

}  // namespace litefs
