#include "db/apply/divergence.h"

#include <algorithm>

#include "base/planted_bug.h"
#include "db/apply/lost_state.h"
#include "db/capture/lineage.h"
#include "db/capture/on_disk.h"
#include "db/state/last_loss.h"

namespace litefs {
namespace {
// Pages are written in runs of so many bytes.
constexpr size_t kRunBytes = 1u << 20;
constexpr Pgno kCopyProgressPages = 4096;
}  // namespace

// Of the present state, at its position.
Status Divergence::keep(const std::string& why) {
  const ControlPoint& current = state_.current();
  if (current.size_pages == 0) return {};
  Lost lost;
  lost.why = why;
  lost.position = current.position;
  lost.size_pages = current.size_pages;
  // The state is whole without them, and its log may be damaged.
  if (!find_own_transactions(lost).ok()) {
    lost.diverged_at.reset();
    lost.transactions.reset();
  }
  return write_lost(lost);
}

// The log's last transactions that were written by this node are those that others may not have.
Status Divergence::find_own_transactions(Lost& lost) {
  const std::optional<Position> oldest = TRY(state_.log().oldest_before());
  if (!oldest) return {};
  std::unique_ptr<LogCursor> cursor = TRY(state_.log().read_after(*oldest));
  Position before = *oldest;
  // What this node has written may have gone from here to the others. It is known to have been here alone only behind
  // what came from another: a record, or the copy with which the log began.
  bool follows_others = before.txid.value != 0 && !TRY(history_.has_past(before));
  while (TRY(cursor->next())) {
    if (TRY(read_record_header(cursor->record())).origin != env_.node) {
      lost.diverged_at.reset();
      lost.transactions.reset();
      follows_others = true;
    } else if (follows_others) {
      if (!lost.diverged_at) lost.diverged_at = before;
      lost.transactions = lost.transactions.value_or(0) + 1;
    }
    before = cursor->info().position;
  }
  return {};
}

Status Divergence::write_lost(const Lost& lost) {
  LostState state;
  state.database = paths_.name();
  state.database_id = state_.control().id;
  state.kept_wall_ms = env_.clock.wall_ms();
  state.why = lost.why;
  state.position = lost.position;
  state.diverged_at = lost.diverged_at;
  state.transactions = lost.transactions;
  state.page_size = state_.control().page_size;
  state.size_pages = lost.size_pages;
  const std::string manifest = lost_manifest_path(paths_.lost(), state.id());
  if (PLANTED("no-lost-state") || TRY(env_.files.exists(manifest))) return {};
  TRY(env_.files.make_directories(paths_.lost()));
  const int64_t started_ns = env_.clock.monotonic_ns();
  const std::string image = lost_image_path(paths_.lost(), state.id());
  const Result<Checksum> written = write_lost_image(image, state.size_pages);
  if (!written.ok()) static_cast<void>(env_.files.remove_if_there(image).ok());  // it would keep the disk full
  const Checksum content = TRY(written);
  if (content != state.position.checksum) {
    return Error(ErrorCode::kDiverged, "'" + paths_.name() + "' has the checksum " + hex16(content.value) +
                                           ", not that of its position " + position_text(state.position));
  }
  TRY(env_.files.write_atomically(manifest, state.encode()));
  TRY(env_.files.sync_directory(paths_.meta()));
  env_.observer.state_kept();
  env_.log.warning("state kept aside before it is overwritten; 'litefs lost' lists it")
      .kv("database", paths_.name())
      .kv("id", state.id())
      .kv("why", lost.why)
      .kv("bytes", state.size_bytes())
      .kv("ms", (env_.clock.monotonic_ns() - started_ns) / 1000000);
  return {};
}

// Writes every page, in rollback format, so that it opens anywhere, read-only media included. The answer is the
// checksum of what was written.
Result<Checksum> Divergence::write_lost_image(const std::string& path, Pgno size_pages) {
  const uint32_t page_size = state_.control().page_size;
  const uint64_t size_bytes = uint64_t{size_pages} * page_size;
  OnDisk disk;
  if (!files_.writer) disk = TRY(look_at_files(state_, files_));
  std::unique_ptr<File> image = TRY(env_.files.open(path, OpenMode::kCreate));
  TRY(image->truncate(0));
  File& database = files_.writer ? files_.writer->database_file() : *files_.file;
  const bool cloned = image->clone_from(database).ok();
  // This is tried again and again, and each try would fill the disk for the applications.
  if (!cloned && TRY(image->free_bytes()) < size_bytes) {
    return Error(ErrorCode::kNoSpace,
                 "keeping '" + paths_.name() + "' aside needs " + std::to_string(size_bytes) + " bytes");
  }
  Bytes there(page_size);
  Bytes run;
  Pgno run_end = 0;  // the page behind the run
  auto write_run = [&]() -> Status {
    const uint64_t end_bytes = static_cast<uint64_t>(run_end - 1) * page_size;
    if (!run.empty()) TRY(image->write_at(end_bytes - run.size(), run));
    run.clear();
    return {};
  };
  const auto read = [&](Pgno pgno, MutableByteView page) NO_THREAD_SAFETY_ANALYSIS {
    return files_.writer ? files_.writer->read_page(pgno, page) : disk.read(pgno, page);
  };
  const auto write = [&](Pgno pgno, Bytes& page, Checksum) -> Status {
    if (pgno == 1) set_local_bytes(page, false, 1, size_pages);
    if (cloned) {
      // Only what the WAL has over the file is written, so that the rest stays shared.
      size_t n = TRY(image->read_at(static_cast<uint64_t>(pgno - 1) * page_size, there));
      if (n == page_size && there == page) return {};
    }
    if (pgno != run_end || run.size() >= kRunBytes) TRY(write_run());
    run.insert(run.end(), page.begin(), page.end());
    run_end = pgno + 1;
    if (pgno % kCopyProgressPages == 0) state_.status.set_progress(uint64_t{pgno} * page_size, size_bytes);
    return {};
  };
  const Checksum sum = TRY(hash_pages(page_size, size_pages, read, write));
  TRY(write_run());
  TRY(image->truncate(size_bytes));
  if (!PLANTED("unsynced-lost-state")) TRY(image->sync());
  state_.status.set_progress(0, 0);
  if (!files_.writer) files_.file.reset();
  return sum;
}

Status Divergence::mark_diverged(const std::string& why, Cause cause) {
  const std::optional<DivergenceNote> earlier = state_.status.info().diverged;
  const ControlState before = state_.control();
  if (before.current.size_pages == 0) return archive_and_remove_locked(why);
  ControlPoint point = before.current;
  if (files_.writer) {
    point.position.checksum = TRY(rehash_live());
    point.anchor = files_.writer->end();
  } else {
    OnDisk disk = TRY(look_at_files(state_, files_));
    if (!disk.file_exists) return archive_and_remove_locked(why);
    if (TRY(find_lineage(state_, disk)) != Lineage::kPlausible) cause = Cause::kUnknown;
    point.position.checksum = TRY(rehash(state_, disk));
    point.size_pages = disk.size_pages;
    point.anchor = disk.end;
    ControlState state = state_.control();
    state.page_size = disk.page_size;
    state_.store(state);
  }
  if (state_.log().last()) point.position.txid = std::max(point.position.txid, state_.log().last()->position.txid);
  if (!earlier) ++point.position.txid.value;
  DivergenceNote note = earlier.value_or(DivergenceNote{{}, before.current.position, true});
  note.has_commits = note.has_commits && cause == Cause::kStrayWrites && state_.known_damage.pages().empty();
  env_.log.error("the database is in no state of its history; it will be compared with its primary's")
      .kv("database", paths_.name())
      .kv("why", why);
  TRY(write_lost(
      {.why = why, .position = point.position, .diverged_at = note.last_real, .size_pages = point.size_pages}));
  point.position.epoch = Epoch();  // so that no candidate takes the stray writes for the newest commits
  note.state = point.position;
  TRY(note.write(env_.files, paths_.diverged()));
  TRY(applier_.clear_log());
  state_.status.set_diverged(note);
  state_.advance(point);
  replica_.forget_shown();
  state_.known_damage.clear();
  static_cast<void>(state_.known_damage.store().ok());
  state_.status.set_damage("");  // the sums are those of the pages now, and the primary's differ
  return {};
}

Status Divergence::archive_and_remove_locked(const std::string& why) {
  TRY(keep(why));
  if (state_.current().size_pages != 0) TRY(note_loss(env_, paths_.name()));
  TRY(replica_.remove_files(Position()));
  TRY(applier_.clear_log());
  state_.advance(state_.current());
  return {};
}

Status Divergence::archive_and_remove(const std::string& why) {
  CaptureLock lock(state_.mutex);
  TRY(state_.usable());
  return archive_and_remove_locked(why);
}

// As rehash(), while connections have the database open.
Result<Checksum> Divergence::rehash_live() {
  const ControlState& state = state_.control();
  state_.doubt_sums();
  const auto enter = [&](Pgno pgno, ByteView, Checksum hash) NO_THREAD_SAFETY_ANALYSIS {
    state_.sums().set(pgno, hash);
    return Status();
  };
  const auto read = std::bind_front(&WalWriter::read_page, files_.writer.get());
  return hash_pages(state.page_size, state.current.size_pages, read, enter);
}

}  // namespace litefs
