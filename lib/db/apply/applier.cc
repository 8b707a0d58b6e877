// The way of a record on a replica:
//   1 it is appended to the log (IncomingRecords)
//   2 gather()          decodes it, and others behind it, against the pages that are there
//   3 publish_change()  plans the transaction in the control file, publishes it in the WAL, then page sums and position
// A crash before 3 leaves it to the next start, one in 3 is recognised by the WAL's end.
#include "db/apply/applier.h"

#include <algorithm>
#include <unordered_map>

#include "base/check.h"
#include "changelog/record_hints.h"
#include "db/apply/last_state.h"
#include "db/files/outgoing_file.h"
#include "db/state/last_loss.h"

namespace litefs {
namespace {

// Decoded pages that one WAL transaction gathers from several records.
constexpr size_t kChangeBytes = 4u << 20;
// A record beyond this is decoded straight into the WAL.
constexpr size_t kStreamedRecordBytes = 1u << 20;
// Checkpoint when the WAL has this much that is not in the database file.
constexpr size_t kCheckpointBytes = 16u << 20;
constexpr uint32_t kCheckpointFramesMin = 64;
constexpr const char* kWhyDamage =
    "the primary's next transaction may have damaged pages; to go back, run 'litefs kept restore' here";

Status add_to_copy(SnapshotLoad& copy, Pgno pgno, ByteView image, Bytes& piece) {
  piece.clear();
  ByteWriter w(piece);
  w.le32(static_cast<uint32_t>(image.size()));
  w.le32(pgno);
  w.bytes(image);
  return copy.add_pages(piece);
}

// Readers see these transactions from now on.
void measure_applied(const DatabaseEnvironment& env, std::span<const TransactionInfo> steps, int64_t began_ns) {
  if (!env.metrics) return;
  env.metrics->apply.add_since(began_ns, steps.size());
  // A record's time is another machine's, and may be any number.
  constexpr int64_t kAgeMaxMs = 86'400'000;
  const int64_t now_ms = env.clock.wall_ms();
  for (const TransactionInfo& step : steps) {
    env.metrics->commit_to_visible.add((now_ms - std::clamp(step.wall_ms, now_ms - kAgeMaxMs, now_ms)) * 1'000'000);
  }
}

// A reader makes them anew at once. A new WAL with frames is not ours to remove: the next start judges those.
Result<bool> has_lost_companions(const CommittedState& state, WalWriter& writer) {
  FileSystem& files = state.env.files;
  if (!TRY(files.exists(state.paths.wal())) || !TRY(files.exists(state.paths.shm()))) return true;
  if (!TRY(writer.has_lost_files())) return false;
  return TRY(writer.wal_file().has_name()) || TRY(files.info(state.paths.wal())).size_bytes == 0;
}

}  // namespace

// What one WAL transaction will hold.
struct Applier::Change {
  const int64_t began_ns = stopwatch_ns();
  std::vector<TransactionInfo> steps;
  ControlPoint after;
  size_t records = 0;
  size_t bytes = 0;
  bool streamed = false;                      // its pages are in the writer already
  std::unordered_map<Pgno, Bytes> pages;      // masked images
  std::unordered_map<Pgno, Checksum> hashes;  // of `pages` and of streamed ones
};

Status Applier::attach() {
  if (files_.writer && TRY(has_lost_companions(state_, *files_.writer))) {
    TRY(OutgoingFile(state_, files_).poison());
    // All that is in the removed WAL goes to the database, then both are made anew.
    const CheckpointOutcome moved = TRY(checkpoint());
    if (moved.backfilled != moved.max_frame) return Error(ErrorCode::kBusy, "'" + paths_.name() + "' is being read");
    replica_.end_writer();
    TRY(files_.remove_companions());
    TRY(replica_.attach_writer());
    env_.log
        .warning(
            "-wal or -shm was removed below the data directory while in use; both are made anew, and connections of "
            "before get an error")
        .kv("database", paths_.name());
  }
  TRY(catch_up());
  if (state_.current().size_pages != 0) TRY(replica_.attach_writer());
  if (files_.writer) note_frames();
  return {};
}

Status Applier::restore_removed_file() {
  if (!files_.writer || TRY(env_.files.exists(paths_.database()))) return {};
  files_.noted_removal.note(state_.received(), files_.place);
  const ControlState state = state_.control();
  TRY(replica_.check_beginners());
  // This is tried again and again, and half a copy would keep the disk full.
  TRY(files_.check_room(uint64_t{state.current.size_pages} * (state.page_size + sizeof(Checksum))));
  // The new file is not to be ahead of the log. This also ends the readers of a wal-index that was removed with it.
  TRY(checkpoint());
  std::unique_ptr<SnapshotLoad> copy =
      TRY(SnapshotLoad::create(env_.files, {.path = paths_.load(), .id = state.id, .start = Position()}));
  Bytes piece;
  const auto read = std::bind_front(&WalWriter::read_page, files_.writer.get());
  TRY(hash_pages(state.page_size, state.current.size_pages, read,
                 [&](Pgno pgno, ByteView image, Checksum) { return add_to_copy(*copy, pgno, image, piece); }));
  copy->set_position(state.current.position);
  copy->set_target(copy->position());
  TRY(copy->complete());
  TRY(note_loss(env_, paths_.name()));
  env_.log.warning("a database's file was removed below the data directory; it is made anew")
      .kv("database", paths_.name());
  return replica_.rename_into_place(*copy);
}

Status Applier::catch_up() {
  const bool behind = state_.received() != state_.current().position;
  const bool waits = state_.control().log_uncommitted && state_.committed() == state_.current().position.txid;
  if (!behind || waits) return {};
  if (replica_.is_on_loan()) return Error(ErrorCode::kBusy, "an application is writing on this replica");
  if (state_.current().size_pages != 0) TRY(replica_.attach_writer());
  Status redone = redo_from_log();
  if (env_.observer.has_followers()) state_.tell_commits();
  if (!redone.ok()) {
    apply_cursor_.reset();
    if (files_.writer) files_.writer->abort();
    ErrorCode code = redone.error().code();
    if (code == ErrorCode::kCorrupt) return state_.stop_with(redone.error());
  }
  return redone;
}

Status Applier::redo_from_log() {
  if (!apply_cursor_) {
    apply_cursor_ = TRY(state_.log().read_after(state_.current().position));
    apply_cursor_waits_ = false;
  }
  // No pages at the log's end: the database has been deleted.
  const bool deleted = state_.log().last()->position.checksum == Checksum();
  if (deleted && state_.current().size_pages == 0) return skip_lives();
  for (;;) {
    Change change;
    change.after = state_.current();
    TRY(gather(change));
    if (change.records == 0) return {};
    if (state_.current().position == change.after.position) continue;  // a record that was done by itself
    TRY(publish_change(change));
    checkpoint_when_due();
  }
}

// Goes to the log's end, where a database that is not here is deleted. Its files are not made: their name may by now be
// a directory's, which would keep them waiting for ever.
Status Applier::skip_lives() {
  ControlState state = state_.control();
  Position position = state.current.position;
  while (apply_cursor_waits_ || TRY(apply_cursor_->next())) {
    apply_cursor_waits_ = false;
    RecordReader reader = TRY(RecordReader::open(apply_cursor_->record()));
    if (position == state.current.position) TRY(check_follows(reader, position));
    position = apply_cursor_->info().position;
    state.id = reader.header().database;
  }
  state_.store(state);
  state_.advance(ControlPoint{position, 0, WalAnchor()});
  env_.observer.changed(paths_.name());  // opens may wait for it
  return {};
}

// Decodes records from the log into `change` until it is large enough.
Status Applier::gather(Change& change) {
  while (change.bytes < kChangeBytes) {
    if (state_.control().log_uncommitted && change.after.position.txid >= state_.committed()) return {};
    if (!apply_cursor_waits_ && !TRY(apply_cursor_->next())) return {};
    apply_cursor_waits_ = true;
    RecordSource& source = apply_cursor_->record();
    RecordReader reader = TRY(RecordReader::open(source));
    const bool alone = (reader.header().flags & (RecordHeader::kCreate | RecordHeader::kDrop | kHints)) ||
                       source.size_bytes() > kStreamedRecordBytes;
    if (alone && change.records > 0) return {};
    TRY(check_follows(reader, change.after.position));
    TRY(keep_previous_state(source, reader.header()));
    if (reader.header().flags & RecordHeader::kDrop) {
      TRY(apply_drop(reader));
      change.after = state_.current();
    } else if (reader.header().flags & RecordHeader::kCreate) {
      TRY(apply_create(reader));
      change.after = state_.current();
    } else {
      TRY(apply_record(reader, change, source.size_bytes() > kStreamedRecordBytes));
    }
    ++change.records;
    apply_cursor_waits_ = false;
    if (alone) return {};
  }
  return {};
}

// For a record whose pages may not be what SQLite wrote: this node may have the only good ones.
Status Applier::keep_previous_state(RecordSource& record, const RecordHeader& header) {
  if ((header.flags & kHintDamage) == 0) {
    if (header.flags & kHintRewrite) LastState(state_, LastState::kReplaced).keep_named(Keep::kCopy);
    return {};
  }
  std::unordered_map<Pgno, Checksum> changed;
  RecordReader pages = TRY(RecordReader::open(record));
  while (const std::optional<EncodedPage> page = TRY(pages.next())) {
    if (page->hash != state_.sums().get(page->pgno)) changed[page->pgno] = page->hash;
  }
  const auto after = [&](Pgno pgno) NO_THREAD_SAFETY_ANALYSIS {
    return pgno > header.size_after ? Checksum() : changed.contains(pgno) ? changed[pgno] : state_.sums().get(pgno);
  };
  return keep_lost_state(kWhyDamage, after);
}

Status Applier::check_follows(const RecordReader& reader, const Position& position) {
  const RecordHeader& header = reader.header();
  auto diverged = [&](const std::string& why) {
    return Error(ErrorCode::kDiverged, "record " + hex16(header.txid_first.value) + " of '" + paths_.name() +
                                           "' does not follow " + position_text(position) + ": " + why);
  };
  if (header.txid_first.value > position.txid.value + 1) {
    return Error(ErrorCode::kInvalid, "records are missing between " + position_text(position) + " and record " +
                                          hex16(header.txid_first.value) + " of '" + paths_.name() + "'");
  }
  if (header.txid_first.value != position.txid.value + 1) return diverged("another TXID is next");
  if (header.before != position.checksum) return diverged("it was made on another state");
  if (header.epoch < position.epoch) return diverged("it is of an older epoch");
  if (header.flags & RecordHeader::kCreate) return {};
  if (header.database != state_.control().id && !(position == Position())) return diverged("it is of another database");
  return {};
}

Status Applier::apply_record(RecordReader& reader, Change& change, bool streamed) {
  const uint32_t page_size = state_.control().page_size;
  const RecordHeader& header = reader.header();
  CHECK_EQ(header.txid_first.value, change.after.position.txid.value + 1);
  CHECK(header.before == change.after.position.checksum);
  if (header.page_size != page_size) return Error(ErrorCode::kDiverged, "a record of another page size");
  if (change.after.size_pages == 0) return Error(ErrorCode::kDiverged, "a record changes a database that is not here");
  if (streamed) {
    TRY(files_.writer->begin());
    change.streamed = true;
  }
  Checksum sum = header.before;
  auto hash_before = [&](Pgno pgno) NO_THREAD_SAFETY_ANALYSIS {
    auto it = change.hashes.find(pgno);
    return it != change.hashes.end() ? it->second : state_.sums().get(pgno);
  };
  Bytes image(page_size);
  uint64_t size_max = uint64_t{change.after.size_pages} + 1;  // the lock page is in no record
  while (const std::optional<EncodedPage> page = TRY(reader.next())) {
    ++size_max;
    auto held = change.pages.find(page->pgno);
    ByteView previous;
    if (held != change.pages.end()) {
      previous = held->second;
    } else if (page->encoding == PageEncoding::kPatch || page->encoding == PageEncoding::kDelta) {
      previous_.resize(page_size);
      TRY(files_.writer->read_page(page->pgno, previous_));
      if (page->pgno == 1) mask_local_bytes(previous_);
      previous = previous_;
    }
    TRY(codec_.decode(page->encoding, page->bytes, previous, image));
    if (page_hash(page->pgno, image) != page->hash) {
      return Error(ErrorCode::kDiverged, "page " + std::to_string(page->pgno) + " of record " +
                                             hex16(header.txid_first.value) + " of '" + paths_.name() +
                                             "' does not meet its hash: this copy differs from its primary's");
    }
    sum ^= hash_before(page->pgno);
    sum ^= page->hash;
    change.hashes[page->pgno] = page->hash;
    if (streamed) {
      TRY(add_page(page->pgno, image, header.size_after));
    } else if (held != change.pages.end()) {
      held->second.swap(image);
      image.resize(page_size);
    } else {
      change.bytes += page_size;
      change.pages.emplace(page->pgno, image);
    }
  }
  // Room is taken for each page of that size, and a primary sends all by which a database grows.
  if (header.size_after > size_max) {
    return Error(ErrorCode::kDiverged, "record " + hex16(header.txid_first.value) + " of '" + paths_.name() +
                                           "' makes the database larger than its pages can");
  }
  for (Pgno pgno = header.size_after + 1; pgno <= change.after.size_pages; ++pgno) {
    sum ^= hash_before(pgno);
    change.hashes[pgno] = Checksum{};
    change.pages.erase(pgno);
  }
  if (sum != reader.after()) {
    return Error(ErrorCode::kDiverged, "record " + hex16(header.txid_first.value) + " of '" + paths_.name() +
                                           "' leads to another checksum: this copy differs from its primary's");
  }
  change.after.position = Position{header.epoch, header.txid_last, reader.after()};
  change.after.size_pages = header.size_after;
  change.steps.push_back(TransactionInfo::of(header, change.after.position));
  return {};
}

Status Applier::add_page(Pgno pgno, MutableByteView page, Pgno size_after) {
  if (pgno == 1) {
    // The change counter follows the TXID, but never goes back: a connection in a rollback mode keeps its cached pages
    // if it finds their counter again.
    constexpr size_t kCounterOffset = 24;
    previous_.resize(page.size());
    TRY(files_.writer->read_page(1, previous_));
    const auto txid = static_cast<uint32_t>(state_.current().position.txid.value);
    set_local_bytes(page, true, std::max(txid, load_be32(previous_.data() + kCounterOffset)) + 1, size_after);
  }
  return files_.writer->add_page(pgno, page);
}

void Applier::save_shared_pages(std::vector<std::pair<Pgno, Checksum>> pages, Pgno size_after) {
  state_.shared_pages.save({state_.control().page_size, std::move(pages), state_.current().size_pages, size_after},
                           std::bind_front(&WalWriter::read_page, files_.writer.get()));
  state_.shared_pages.sync();
}

Status Applier::publish_change(Change& change) {
  const ControlPoint before = state_.current();
  CHECK(files_.writer != nullptr);
  CHECK_EQ(change.steps.size(), change.records);
  CHECK(!change.streamed || change.pages.empty());
  if (!change.streamed) {
    TRY(files_.writer->begin());
    for (auto& [pgno, page] : change.pages) {
      if (pgno <= change.after.size_pages) TRY(add_page(pgno, page, change.after.size_pages));
    }
  }
  bool any_page = std::any_of(change.hashes.begin(), change.hashes.end(),
                              [&](const auto& page) { return page.first <= change.after.size_pages; });
  if (!any_page) {
    // Only its size changed: a WAL transaction needs a page, so page 1 comes along.
    page_.resize(state_.control().page_size);
    TRY(files_.writer->read_page(1, page_));
    mask_local_bytes(page_);
    TRY(add_page(1, page_, change.after.size_pages));
  }
  TRY(state_.sums().reserve(std::max(change.after.size_pages, before.size_pages)));
  if (state_.shared_pages.any()) {
    save_shared_pages({change.hashes.begin(), change.hashes.end()}, change.after.size_pages);
  }
  change.after.anchor = TRY(files_.writer->prepare(change.after.size_pages));
  ControlState state = state_.control();
  state.planned_kind = PlannedKind::kWal;
  state.planned = change.after;
  state_.store(state);
  TRY(files_.writer->publish());
  for (const auto& [pgno, hash] : change.hashes) {
    if (pgno <= change.after.size_pages) state_.sums().set(pgno, hash);
  }
  state_.sums().shrink(change.after.size_pages);
  measure_applied(env_, change.steps, change.began_ns);
  state_.advance(change.after, 0, change.steps);
  return {};
}

Result<CheckpointOutcome> Applier::checkpoint() {
  TRY(state_.sync_log());
  return files_.writer->checkpoint(true);
}

void Applier::checkpoint_when_due() {
  uint32_t due = std::max<uint32_t>(kCheckpointFramesMin, kCheckpointBytes / state_.control().page_size);
  if (files_.writer->frames_to_checkpoint() >= due) try_checkpoint();
  note_frames();
}

void Applier::note_frames() { frames_ = files_.writer->frames_to_checkpoint() == 0 ? Frames::kNone : Frames::kNew; }

bool Applier::is_quiet() {
  Frames known = Frames::kNew;
  return !frames_.compare_exchange_strong(known, Frames::kSeen) && known == Frames::kSeen;
}

void Applier::try_checkpoint() {
  Result<CheckpointOutcome> done = checkpoint();
  // A reader in the way is no error: the next one moves on.
  if (done.ok() ? done.value().backfilled != done.value().max_frame : done.error().code() == ErrorCode::kBusy) return;
  frames_ = Frames::kNone;  // after an error: until more come
  if (!done.ok()) env_.log.warning("checkpoint failed").kv("database", paths_.name()).error(done.error());
}

// The first record of a database, or one that replaces all of it: a new file, written aside, synced, renamed.
Status Applier::apply_create(RecordReader& reader) {
  const RecordHeader& header = reader.header();
  if (header.page_size == 0 || header.size_after == 0)
    return Error(ErrorCode::kCorrupt, "a creating record without pages");
  TRY(replica_.check_beginners());
  std::unique_ptr<SnapshotLoad> copy =
      TRY(SnapshotLoad::create(env_.files, {.path = paths_.load(), .id = header.database, .start = Position()}));
  Bytes piece;
  Bytes image(header.page_size);
  while (const std::optional<EncodedPage> page = TRY(reader.next())) {
    TRY(codec_.decode(page->encoding, page->bytes, ByteView(), image));
    if (page_hash(page->pgno, image) != page->hash)
      return Error(ErrorCode::kCorrupt, "a record's page does not meet its hash");
    TRY(add_to_copy(*copy, page->pgno, image, piece));
  }
  copy->set_position(Position{header.epoch, header.txid_last, reader.after()});
  copy->set_target(copy->position());
  if (copy->size_pages() != header.size_after) return Error(ErrorCode::kCorrupt, "a creating record lacks pages");
  TRY(copy->complete());
  // Not by a move: readers would find no file for a moment.
  if (state_.current().size_pages != 0 && (header.flags & kHintDamage) == 0)
    LastState(state_, LastState::kReplaced).keep_named(Keep::kCopy);
  return replica_.rename_into_place(*copy);
}

Status Applier::apply_drop(RecordReader& reader) {
  // Where it has been made anew since, readers keep the former one until the next can come.
  if (reader.header().txid_last < state_.log().last()->position.txid) TRY(replica_.check_beginners());
  TRY(replica_.remove_files(Position{reader.header().epoch, reader.header().txid_last, reader.after()}));
  env_.log.info("database deleted by its primary").kv("database", paths_.name());
  return {};
}

Result<bool> Applier::drop_uncommitted() {
  TRY(catch_up());
  const ControlState state = state_.control();
  if (!state.log_uncommitted || state_.received() == state.current.position) return false;
  // The rollback of this node's own transaction does not restore the free pages that it took into use.
  bool has_left_pages = false;
  const std::unique_ptr<LogCursor> last = TRY(state_.last_entry());
  RecordReader record = TRY(RecordReader::open(last->record()));
  page_.resize(state.page_size);
  for (std::optional<EncodedPage> page = TRY(record.next()); page && files_.writer; page = TRY(record.next())) {
    if (page->pgno > state.current.size_pages) break;
    TRY(files_.writer->read_page(page->pgno, page_));
    if (!state_.agrees(page->pgno, page_)) has_left_pages = true;
  }
  if (has_left_pages) return Error(ErrorCode::kDiverged, "a commit that failed has changed free pages");
  env_.log.info("a commit that was waiting for replicas has not come about")
      .kv("database", paths_.name())
      .kv("txid", last->info().position.txid);
  apply_cursor_.reset();
  TRY(state_.log().cut_after(state.current.position));
  state_.advance(state.current);
  return true;
}

Status Applier::clear_log() {
  TRY(history_.clear());
  state_.set_log_uncommitted(false);
  apply_cursor_.reset();
  return {};
}

}  // namespace litefs
