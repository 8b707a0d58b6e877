#include "db/apply/divergence.h"

#include <algorithm>
#include <memory>

#include "base/file_choice.h"
#include "base/planted_bug.h"
#include "db/capture/lineage.h"
#include "db/capture/on_disk.h"
#include "db/state/last_loss.h"
#include "db/state/set_aside.h"
#include "sqlite/schema_tree.h"

namespace litefs {
namespace {
// Pages are written in runs of so many bytes.
constexpr size_t kRunBytes = 1u << 20;
constexpr Pgno kCopyProgressPages = 4096;
// A database up to this size is kept whole, whatever differs.
constexpr uint64_t kSmallBytesMax = 4u << 20;

Status remove_content(FileSystem& files, const std::string& lost_dir, const std::string& id) {
  const SharedStatePaths shared(lost_dir, id);
  for (const std::string& path : {lost_image_path(lost_dir, id), shared.sums(), shared.pages(), shared.base()}) {
    TRY(files.remove_if_there(path));
  }
  return {};
}

// Keeping a state is tried again and again, and each try would fill the disk for the applications.
Error no_room_error(const LostState& state, uint64_t size_bytes) {
  return Error(ErrorCode::kNoSpace,
               "keeping '" + state.database + "' aside needs " + std::to_string(size_bytes) + " bytes");
}

Status check_checksum(const LostState& state, Checksum content) {
  if (content == state.position.checksum) return {};
  return Error(ErrorCode::kDiverged, "'" + state.database + "' has the checksum " + hex16(content.value) +
                                         ", not that of its position " + position_text(state.position));
}
}  // namespace

Status Divergence::keep(const std::string& why, const HashOfPage& after) {
  const ControlPoint& current = state_.current();
  if (current.size_pages == 0) return {};
  Lost lost;
  lost.why = why;
  lost.position = current.position;
  lost.size_pages = current.size_pages;
  // The state is whole without them, and its log may be damaged.
  if (!why.empty() && !find_own_transactions(lost).ok()) {
    lost.diverged_at.reset();
    lost.transactions.reset();
  }
  TRY(write_lost(lost, after));
  // After a kill, nothing would save shared pages from a program that writes the file.
  if (!why.empty()) state_.shared_pages.unshare();
  if (!files_.writer) files_.file.reset();
  return {};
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

Status Divergence::write_lost(const Lost& lost, const HashOfPage& after) {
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
  if (PLANTED("no-lost-state")) return {};
  PageSet kept;
  if (TRY(env_.files.exists(manifest))) {
    if (!TRY(env_.files.exists(SharedStatePaths(paths_.lost(), state.id()).pages()))) return {};
    TRY(write_own_pages(state, after, kept));
    state_.shared_pages.add(state.id(), std::move(kept));
    return {};
  }
  if (lost.why.empty()) return {};
  TRY(env_.files.make_directories(paths_.lost()));
  const int64_t started_ns = env_.clock.monotonic_ns();
  const Status written = write_content(state, after, kept);
  if (!written.ok()) static_cast<void>(remove_content(env_.files, paths_.lost(), state.id()).ok());  // for its room
  TRY(written);
  TRY(env_.files.write_atomically(manifest, state.encode()));
  TRY(env_.files.sync_directory(paths_.meta()));
  if (state.shares_pages) state_.shared_pages.add(state.id(), std::move(kept));
  env_.observer.state_kept();
  env_.log.warning("state kept aside before it is overwritten; 'litefs kept list' shows it")
      .kv("database", paths_.name())
      .kv("id", state.id())
      .kv("why", lost.why)
      .kv("bytes", state.size_bytes())
      .kv("form", state.shares_pages ? "difference" : "whole")
      .kv("ms", (env_.clock.monotonic_ns() - started_ns) / 1000000);
  return {};
}

// Writes all files but the manifest, and notes in `state` which form they have. `kept` gets the pages of ID.pages.
Status Divergence::write_content(LostState& state, const HashOfPage& after, PageSet& kept) {
  TRY(remove_content(env_.files, paths_.lost(), state.id()));  // of a try that a crash has ended
  if (TRY(write_image(state, after))) return {};
  TRY(env_.files.remove(lost_image_path(paths_.lost(), state.id())));
  state.shares_pages = true;
  TRY(check_checksum(state, state_.sums().combined(state.size_pages)));
  TRY(create_shared_state(env_.files, {paths_.lost(), state.id()}, state.page_size, state.size_pages,
                          std::bind_front(&PageSums::get, &state_.sums())));
  TRY(write_own_pages(state, after, kept));
  // Else a power cut may leave the manifest without its files.
  TRY(env_.files.sync_directory(paths_.lost()));
  return env_.raise_lost_format ? env_.raise_lost_format() : Status();
}

Pgno Divergence::count_differing(Pgno size_pages, const HashOfPage& after) {
  Pgno count = 0;
  for (Pgno pgno = 1; pgno <= size_pages; ++pgno) count += state_.sums().get(pgno) != after(pgno);
  return count;
}

Result<SharedPages::ReadPage> Divergence::open_pages() {
  if (files_.writer) return SharedPages::ReadPage(std::bind_front(&WalWriter::read_page, files_.writer.get()));
  return SharedPages::ReadPage(
      std::bind_front(&OnDisk::read, std::make_shared<OnDisk>(TRY(look_at_files(state_, files_)))));
}

// Adds the schema and the pages that differ from `after` to ID.pages.
Status Divergence::write_own_pages(const LostState& state, const HashOfPage& after, PageSet& kept) {
  const SharedPages::ReadPage read = TRY(open_pages());
  const std::unique_ptr<File> file =
      TRY(env_.files.open(SharedStatePaths(paths_.lost(), state.id()).pages(), OpenMode::kReadWrite));
  const auto read_schema = [&](Pgno pgno, MutableByteView page) {
    if (pgno != lock_page(state.page_size)) kept.add(pgno);
    return read(pgno, page);
  };
  TRY(is_same_schema(state.page_size, state.size_pages, read_schema, read));
  Bytes page(state.page_size);
  PageFinder earlier;
  earlier.add_file(*file);
  std::vector<Pgno> wanted;
  for (Pgno pgno = 1; pgno <= state.size_pages; ++pgno) {
    const Checksum hash = state_.sums().get(pgno);
    if (hash != Checksum() && hash != after(pgno)) kept.add(pgno);
    if (kept.has(pgno) && !earlier.find(pgno, hash, page)) wanted.push_back(pgno);
  }
  const uint64_t size_bytes = wanted.size() * uint64_t{state.page_size};
  if (TRY(file->free_bytes()) < size_bytes) return no_room_error(state, size_bytes);
  for (const Pgno pgno : wanted) {
    TRY(read(pgno, page));
    if (!state_.agrees(pgno, page)) {
      return Error(ErrorCode::kDiverged,
                   "page " + std::to_string(pgno) + " of '" + state.database + "' is not what its page hash says");
    }
    TRY(file->write_at(uint64_t{pgno - 1} * state.page_size, page));
  }
  return file->sync();
}

// Writes every page to ID.db, in rollback format, so that it opens anywhere, read-only media included. False: that
// would cost much more than the pages that differ from `after`, and the file is empty.
Result<bool> Divergence::write_image(const LostState& state, const HashOfPage& after) {
  const uint32_t page_size = state.page_size;
  const Pgno size_pages = state.size_pages;
  const uint64_t size_bytes = state.size_bytes();
  const SharedPages::ReadPage read = TRY(open_pages());
  std::unique_ptr<File> image = TRY(env_.files.open(lost_image_path(paths_.lost(), state.id()), OpenMode::kCreate));
  File& database = files_.writer ? files_.writer->database_file() : *files_.file;
  const bool cloned = image->clone_from(database).ok();
  if (!cloned) {
    const bool has_room = TRY(image->free_bytes()) >= size_bytes;
    const bool most_differ = count_differing(size_pages, after) > size_pages / 2;
    if (size_bytes > kSmallBytesMax && !(has_room && most_differ)) return false;
    if (!has_room) return no_room_error(state, size_bytes);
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
  TRY(check_checksum(state, sum));
  return true;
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
  // Which pages differ from the primary's is not known until keep(), so all are kept if there is room.
  const Lost lost{
      .why = why, .position = point.position, .diverged_at = note.last_real, .size_pages = point.size_pages};
  Status kept = write_lost(lost, [](Pgno) { return Checksum(); });
  if (!kept.ok() && kept.error().code() == ErrorCode::kNoSpace)
    kept = write_lost(lost, std::bind_front(&PageSums::get, &state_.sums()));
  TRY(kept);
  if (!files_.writer) files_.file.reset();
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
  TRY(keep(why, [](Pgno) { return Checksum(); }));
  if (state_.current().size_pages != 0) TRY(note_loss(env_, paths_.name()));
  TRY(replica_.remove_files(Position()));
  TRY(applier_.clear_log());
  state_.advance(state_.current());
  return {};
}

Status Divergence::archive_and_remove(const std::string& why) {
  CaptureLock lock(state_.mutex);
  TRY(state_.usable());
  const bool is_among_uploads = env_.sharing.choice.finds_by_use && paths_.name() != kArchiveName;
  if (!is_among_uploads || state_.current().position == Position()) return archive_and_remove_locked(why);
  // The state is kept before the keeper of the files may touch it. The mark comes before the file's removal, which
  // makes the keeper look at the name.
  TRY(keep(why, [](Pgno) { return Checksum(); }));
  Status removed = mark_set_aside(env_.files, paths_);
  if (removed.ok()) removed = archive_and_remove_locked(why);
  if (state_.current().position != Position()) TRY(end_set_aside(env_.files, paths_));
  return removed;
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
