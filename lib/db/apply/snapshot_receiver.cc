#include "db/apply/snapshot_receiver.h"

#include <algorithm>
#include <functional>

#include "base/check.h"
#include "db/kept/deleted_states.h"
#include "db/state/last_loss.h"
#include "db/state/set_aside.h"
#include "sqlite/schema_tree.h"

namespace litefs {
namespace {
constexpr int64_t kProgressLogNs = 5'000'000'000;
}  // namespace

Status SnapshotReceiver::begin(const LoadStart& start) {
  CaptureLock lock(state_.mutex);
  TRY(state_.usable());
  // The primary knows the position at which the log ends.
  if (start.preserve_reason.empty()) state_.set_log_uncommitted(false);
  // What is committed and not applied yet belongs to the state that is compared, and kept. Without the rest there may
  // be no need of a copy.
  if (TRY(applier_.drop_uncommitted())) {
    return Error(ErrorCode::kBusy, "it has gone back to " + position_text(state_.current().position));
  }
  const ControlState& state = state_.control();
  if (state.current.size_pages != 0) TRY(replica_.attach_writer());
  const bool is_other_file = state.current.size_pages == 0 || start.page_size != state.page_size;
  if (start.size_pages != 0 && is_other_file) TRY(replica_.check_beginners());
  if (is_other_file && env_.deleted) env_.deleted->trim(start.total_bytes);
  if (env_.sharing.finds_databases) TRY(end_set_aside(env_.files, paths_));
  TRY(create_load(start));
  preserve_reason_ = start.preserve_reason;
  compared_bytes_ = 0;
  started_ns_ = env_.clock.monotonic_ns();
  next_progress_log_ns_ = started_ns_ + kProgressLogNs;
  state_.status.set_progress(0, std::max<uint64_t>(start.total_bytes, 1));
  state_.life.on(Life::kLoad);
  env_.log.info(load_->has_base() ? "loading the difference to the primary" : "loading a copy from the primary")
      .kv("database", paths_.name())
      .kv("bytes", start.total_bytes)
      .kv("resumed_bytes", load_->resumed_bytes());
  return {};
}

Status SnapshotReceiver::create_load(const LoadStart& start) {
  const bool compares = start.compares && start.size_pages != 0;
  const bool resumes = compares && partial_.restore_load();
  partial_.discard();
  load_ = TRY(SnapshotLoad::create(env_.files, {.path = paths_.load(),
                                                .id = start.id,
                                                .start = start.start,
                                                .total_bytes = start.total_bytes,
                                                .resumes = resumes}));
  if (!compares) return {};
  if (state_.current().size_pages == 0 || start.page_size != state_.control().page_size)
    return load_->build_on({start.page_size, start.size_pages});
  auto read = [this](Pgno pgno, MutableByteView page) NO_THREAD_SAFETY_ANALYSIS -> Status {
    TRY(files_.writer->read_page(pgno, page));
    if (pgno == 1) mask_local_bytes(page);
    return {};
  };
  return load_->build_on({start.page_size, start.size_pages, &state_.sums(), read});
}

Status SnapshotReceiver::add_pages(ByteView piece) {
  CaptureLock lock(state_.mutex);
  if (!load_) return Error(ErrorCode::kInvalid, "a piece of a copy of '" + paths_.name() + "' that was not begun");
  TRY(load_->add_pages(piece));
  note_progress(static_cast<uint64_t>(load_->last_loaded()) * load_->page_size());
  return {};
}

Result<std::vector<Checksum>> SnapshotReceiver::sums(const ChecksumRequest& question) {
  CaptureLock lock(state_.mutex);
  if (!load_) return Error(ErrorCode::kInvalid, "sums of '" + paths_.name() + "' outside of a copy");
  if (question.of_pages)
    note_progress(static_cast<uint64_t>(first_page_of(question.ranges[0]) - 1) * load_->page_size());
  return load_->sums(question);
}

// `through_bytes`: how far into the database sender and load have come.
void SnapshotReceiver::note_progress(uint64_t through_bytes) {
  compared_bytes_ = std::max(compared_bytes_, through_bytes);
  const uint64_t total = std::max(load_->total_bytes(), compared_bytes_);
  state_.status.set_progress(compared_bytes_, total);
  const int64_t now_ns = env_.clock.monotonic_ns();
  if (now_ns < next_progress_log_ns_) return;
  const int64_t ms = std::max<int64_t>(1, (now_ns - started_ns_) / 1000000);
  const uint64_t bytes_per_s = std::max<uint64_t>(1, compared_bytes_ * 1000 / static_cast<uint64_t>(ms));
  env_.log.info("loading")
      .kv("database", paths_.name())
      .kv("bytes", compared_bytes_)
      .kv("of", total)
      .kv("bytes_per_s", bytes_per_s)
      .kv("seconds_left", (total - compared_bytes_) / bytes_per_s);
  next_progress_log_ns_ = now_ns + kProgressLogNs;
}

Status SnapshotReceiver::end(const Position& consistent_at) {
  CaptureLock lock(state_.mutex);
  if (!load_) return Error(ErrorCode::kInvalid, "the end of a copy of '" + paths_.name() + "' that was not begun");
  load_->set_target(consistent_at);
  return publish_when_complete();
}

bool SnapshotReceiver::loading() {
  CaptureLock lock(state_.mutex);
  return load_ != nullptr;
}

void SnapshotReceiver::abort() {
  CaptureLock lock(state_.mutex);
  abort_locked();
}

void SnapshotReceiver::suspend() {
  CaptureLock lock(state_.mutex);
  if (load_) partial_.keep_load();
  abort_locked();
}

void SnapshotReceiver::discard_partial() {
  CaptureLock lock(state_.mutex);
  partial_.discard();
}

void SnapshotReceiver::abort_locked() {
  if (!load_) return;
  load_.reset();
  state_.status.set_progress(0, 0);
  Status removed = SnapshotLoad::remove_files(env_.files, paths_.load());
  if (!removed.ok()) env_.log.warning("could not remove a partial copy").error(removed.error());
  const bool is_readable = replica_.attached() || state_.current().size_pages == 0;
  state_.life.on(state_.life.is_started() && is_readable ? Life::kServe : Life::kPrepare);
}

Status SnapshotReceiver::publish_when_complete() {
  if (!TRY(load_->complete())) return {};
  const ControlPoint& current = state_.current();
  // The same checksum is the same content: then nothing is lost, whatever the two histories were.
  if (current.position.checksum != load_->position().checksum) {
    TRY(divergence_.keep(preserve_reason_, std::bind_front(&SnapshotLoad::hash, load_.get())));
    // A deletion is lost without a state to keep, and a state without an epoch has been kept before.
    const bool is_unknown_to_primary = !preserve_reason_.empty() || current.position.epoch.value == 0;
    if (is_unknown_to_primary && current.position.txid.value != 0) TRY(note_loss(env_, paths_.name()));
  }
  if (load_->size_pages() == 0) {
    TRY(applier_.clear_log());
    TRY(replica_.remove_files(load_->position()));
  } else if (current.size_pages != 0 && state_.control().page_size == load_->page_size() && !TRY(schema_misleads())) {
    TRY(publish_as_transaction());
  } else {
    TRY(complete_file());
    TRY(applier_.clear_log());
    TRY(replica_.rename_into_place(*load_));
  }
  CHECK(state_.current().position == load_->position());
  CHECK(!state_.log().last());  // no record of the former history follows a copy
  env_.log.info("copy from the primary complete")
      .kv("database", paths_.name())
      .kv("bytes", load_->loaded_bytes())
      .kv("of", static_cast<uint64_t>(load_->size_pages()) * load_->page_size())
      .kv("ms", (env_.clock.monotonic_ns() - started_ns_) / 1000000)
      .kv("position", position_text(state_.current().position));
  abort_locked();  // the file is in place or of no more use
  return {};
}

// Whether a connection that has read this node's schema could take another one for it: SQLite compares only the cookie,
// which two histories may both come to. A lower one does so later, perhaps while the connection is idle. Then the copy
// is another file, and such connections get an error.
Result<bool> SnapshotReceiver::schema_misleads() {
  TRY(replica_.attach_writer());
  Bytes ours(load_->page_size()), theirs(load_->page_size());
  TRY(files_.writer->read_page(1, ours));
  TRY(load_->read_page(1, theirs));
  if (schema_cookie(theirs) > schema_cookie(ours)) return false;
  WalWriter& writer = *files_.writer;
  SnapshotLoad& copy = *load_;
  const auto here = [&](Pgno pgno, MutableByteView page) { return writer.read_page(pgno, page); };
  const auto there = [&](Pgno pgno, MutableByteView page) { return copy.read_page(pgno, page); };
  if (schema_cookie(theirs) == schema_cookie(ours)) {
    // Within one history the schema's pages may differ, because auto_vacuum moves them.
    if (preserve_reason_.empty()) return false;
    const Pgno size_pages = std::min(writer.size_pages(), copy.size_pages());
    if (TRY(is_same_schema(copy.page_size(), size_pages, here, there))) return false;
  }
  env_.log.warning("the primary's database has another schema: connections must be opened again")
      .kv("database", paths_.name());
  return true;
}

// Writes what the copy has in common with the database into its own file.
Status SnapshotReceiver::complete_file() {
  if (!load_->has_base()) return {};
  Bytes page(load_->page_size());
  for (Pgno pgno = 1; pgno <= load_->size_pages(); ++pgno) {
    if (pgno == lock_page(load_->page_size())) continue;
    TRY(load_->read_page(pgno, page));
    TRY(load_->write_page(pgno, page));
  }
  return {};
}

// Readers have the database open: they keep their snapshot, and the copy is one WAL transaction.
Status SnapshotReceiver::publish_as_transaction() {
  TRY(replica_.attach_writer());
  TRY(state_.sums().reserve(load_->size_pages()));
  TRY(files_.writer->begin());
  Status written = write();
  if (!written.ok()) {
    files_.writer->abort();
    return written;
  }
  ControlState state = state_.control();
  const Pgno size_after = load_->size_pages();
  for (Pgno pgno = 1; pgno <= size_after; ++pgno) state_.sums().set(pgno, load_->hash(pgno));
  state_.sums().shrink(size_after);
  TRY(files_.writer->sync());
  TRY(applier_.clear_log());
  state.id = load_->id();
  state_.store(state);
  state_.advance(state.planned);
  applier_.checkpoint_when_due();
  return {};
}

// Through the publication; an error leaves what was published before.
Status SnapshotReceiver::write() {
  ControlState state = state_.control();
  Bytes page(state.page_size);
  const Pgno size_after = load_->size_pages();
  std::vector<std::pair<Pgno, Checksum>> changed;
  for (Pgno pgno = 1; pgno <= size_after; ++pgno) {
    if (pgno == lock_page(state.page_size)) continue;
    if (pgno != 1 && state_.sums().get(pgno) == load_->hash(pgno)) continue;
    TRY(load_->read_page(pgno, page));
    TRY(applier_.add_page(pgno, page, size_after));
    if (state_.shared_pages.any()) changed.emplace_back(pgno, load_->hash(pgno));
  }
  applier_.save_shared_pages(std::move(changed), size_after);
  state.planned_kind = PlannedKind::kLoad;
  state.planned = ControlPoint{load_->position(), size_after, TRY(files_.writer->prepare(size_after))};
  state.planned_id = load_->id();
  state.planned_page_size = load_->page_size();
  state_.store(state);
  TRY(state_.sync_control());
  return files_.writer->publish();
}

Status SnapshotReceiver::take(RecordSource& record) {
  TRY(load_->apply(record, codec_));
  return publish_when_complete();
}

}  // namespace litefs
