#include "files/recorder.h"

#include <algorithm>

#include "env/clock.h"

namespace litefs {
namespace {

// After the awaited paths, a late round makes so many passes for what those may refer to.
constexpr int kLatePassesMax = 2;
constexpr int64_t kLookAheadEveryMs = 50;
constexpr int64_t kIdlePerRoundMs = 9;
constexpr int64_t kIdleMaxMs = 10'000;

}  // namespace

Recorder::Recorder(const KeeperParts& parts, const KeeperSettings& settings, uint64_t writer, Application* application)
    : parts_(parts),
      writer_(writer),
      bytes_max_(settings.files.bytes_max),
      chunks_(parts.queue, settings.databases, /*checks_room=*/writer != 0),
      reader_(chunks_, parts.queue, application),
      settling_(application, static_cast<int64_t>(settings.files.pause_max_ms)) {}

void Recorder::forget_archive() {
  chunks_.doubt_uses();
  reader_.forget_chunks();
  unsettled_store_.clear();
}

void Recorder::owe_presumed(bool all) {
  for (const std::string& path : reader_.presumed_files(all ? INT64_MAX : steady_ms()))
    parts_.changes.owe(path, {.must_read = true, .is_thorough = true});
}

// ---- a round ----

Status Recorder::run_round(Archive& archive, ArchiveRound& head, const std::set<std::string>& mapped,
                           bool is_for_sync) {
  Changes& changes = parts_.changes;
  const int64_t began_ms = steady_ms();
  // Not by file_clock_ns(), which lags: a restore of the moment before a removal would lack the file.
  Work work{.round = {archive, head, parts_.known}, .began_ns = system_clock()->wall_ms() * 1'000'000};
  chunks_.begin(archive, head);
  copier_.begin_round(is_for_sync);
  settling_.begin();
  Status done = fill(work, mapped);
  settling_.end();
  changes.end_round();
  if (done.ok()) done = commit(work, archive, head);
  archive.end();
  next_round_ms_ = steady_ms();
  if (!work.store.empty()) next_round_ms_ += std::min(kIdleMaxMs, kIdlePerRoundMs * (next_round_ms_ - began_ms));
  unsettled_store_ = work.is_settled ? "" : work.store;
  const bool lacks_room = !done.ok() && done.error().code() == ErrorCode::kNoSpace;
  const bool has_spooled = chunks_.exchange_spooling(!lacks_room);
  if (done.ok()) return {};
  for (const Copier::Copy& copy : work.copies) {
    changes.give_back(copy.path);
    if (lacks_room && copy.is_news) parts_.known.erase(copy.path);
  }
  for (const auto& [path, entry] : work.round.staged()) {
    parts_.known.erase(path);
    changes.owe(path, {.must_read = true, .is_deep = entry && entry->kind != FileEntry::Kind::kFile});
  }
  forget_archive();
  if (!lacks_room) return done;
  chunks_.release_scratch();
  archive.empty_wal();
  // The next round spools nothing, so it refuses each file that does not fit by itself.
  return Error(has_spooled ? ErrorCode::kBusy : ErrorCode::kNoSpace, done.error().message());
}

Status Recorder::fill(Work& work, const std::set<std::string>& mapped) {
  Changes& changes = parts_.changes;
  const auto is_awaited = [](const auto& change) { return change.second.need.is_awaited; };
  changes.read_events();
  TRY(accept_copies(work));
  changes.owe_unwatched(mapped);
  changes.begin_round();
  for (int late_passes = 0; !settling_.is_over(); work.is_first_pass = false) {
    late_passes = settling_.is_late() && std::ranges::none_of(changes.all(), is_awaited) ? late_passes + 1 : 0;
    if (late_passes > kLatePassesMax) return {};
    if (!work.is_first_pass) changes.owe_unwatched(mapped);
    TRY(pass(work));
    changes.read_events();
    TRY(accept_copies(work));
    if (work.is_settled) return {};
    settling_.go_on(!work.store.empty());
  }
  give_up_busy_files();
  return {};
}

Status Recorder::pass(Work& work) {
  std::vector<std::string> paths = parts_.changes.due(true);
  for (size_t next = 0; next < paths.size(); ++next) {
    const std::string path = paths[next];
    if (!parts_.changes.is_due(path) || (settling_.is_late() && !TRY(is_wanted_late(work.round, path)))) continue;
    Result<std::optional<Copier::Copy>> copied = copier_.copy(work.round, path, paths);
    parts_.queue.add_progress();
    if (const Status& outcome = chunks_.outcome().ok() ? work.round.outcome() : chunks_.outcome(); !outcome.ok()) {
      work.copies.push_back({.path = path});  // to be given back with the others
      return outcome;
    }
    if (copied.ok()) {
      if (copied.value()) work.copies.push_back(std::move(*copied.value()));
    } else if (copied.error().code() == ErrorCode::kNotFound ||
               (copied.error().code() == ErrorCode::kNoSpace && work.is_first_pass)) {
      // The name has changed meanwhile, or the removals of this pass may make room.
      parts_.changes.give_back(path);
    } else {
      parts_.changes.fail(path, copied.error());
    }
  }
  return {};
}

Result<bool> Recorder::is_wanted_late(Round& round, const std::string& path) const {
  if (parts_.changes.all().at(path).need.is_awaited) return true;
  const std::optional<FileEntry> stored = TRY(round.view(path));
  if (!stored || stored->kind != FileEntry::Kind::kDirectory) return !stored;
  const Result<std::optional<FileStamp>> stamp = parts_.tree.stamp(path);
  return stamp.ok() && stamp.value() && stamp.value()->is_directory();
}

Status Recorder::accept_copies(Work& work) {
  for (Copier::Copy& copy : work.copies) {
    work.began_ns = std::min(work.began_ns, copy.changed_ns);
    const bool is_spoiled = !parts_.changes.finish(copy.path);
    // A store that is being made has no earlier version.
    const bool is_new_store =
        is_spoiled && reader_.was_overwritten(copy.path) && copy.known.stamp.size_bytes > kChunkBytes;
    if (copy.is_store || is_new_store) work.store = copy.path;
    if (is_spoiled) {
      copy.only_grows = false;
      continue;
    }
    copier_.note_stored(copy.path);
    if (copy.is_news) TRY(work.round.stage(copy.path, copy.entry));
    copy.entry ? void(parts_.known[copy.path] = copy.known) : void(parts_.known.erase(copy.path));
  }
  owe_other_names(work.copies);
  for (const Changes::Move& move : parts_.changes.take_moves()) {
    TRY(work.round.stage_move(move));
    for (const std::string& path : reader_.presumed_files(INT64_MAX)) {
      if (is_at_or_below(path, move.from))
        parts_.changes.owe(move.to + path.substr(move.from.size()), {.must_read = true});
    }
  }
  work.is_settled = is_settled(work.copies);
  work.copies.clear();
  return work.round.count_growth(bytes_max_);
}

// If all else has stood still, the directories have also had the copied part of one file that goes on growing.
bool Recorder::is_settled(const std::vector<Copier::Copy>& copies) const {
  int growing = 0;
  for (const auto& each : parts_.changes.all()) {
    const auto& [path, change] = each;
    if (!change.need.is_owed || change.is_skipped || change.retry_ms != 0) continue;
    const auto has_grown = [&](const Copier::Copy& copy) { return copy.only_grows && copy.path == each.first; };
    if (change.need.is_awaited ||
        (!parts_.changes.is_log(path) && (++growing > 1 || std::ranges::none_of(copies, has_grown))))
      return false;
  }
  return true;
}

// A new link raises no event for the names that the file has had, and those have no watch of their own yet.
void Recorder::owe_other_names(const std::vector<Copier::Copy>& copies) {
  std::map<std::pair<uint64_t, uint64_t>, const Copier::Copy*> linked;
  for (const Copier::Copy& copy : copies) {
    if (copy.has_other_names) linked[{copy.known.stamp.device, copy.known.stamp.inode}] = &copy;
  }
  if (linked.empty()) return;
  for (const auto& [path, known] : parts_.known) {
    const auto found = linked.find({known.stamp.device, known.stamp.inode});
    if (found != linked.end() && known.stamp != found->second->known.stamp)
      parts_.changes.owe(path, {.must_read = true, .is_awaited = found->second->is_awaited});
  }
}

void Recorder::give_up_busy_files() {
  for (const auto& [path, change] : parts_.changes.all()) {
    if (change.need.is_awaited && reader_.was_overwritten(path)) copier_.note_too_busy(path);
  }
}

Status Recorder::commit(Work& work, Archive& archive, ArchiveRound& head) {
  StagedEntries& staged = work.round.staged();
  TRY(chunks_.hash_spooled(staged));
  const std::set<std::string> pinned =
      reader_.end_round(staged, [this](const std::string& path) { return parts_.changes.all().contains(path); });
  TRY(chunks_.store_spooled(staged, pinned));
  ArchiveRound next = head;
  next.number = head.number + 1;
  next.stamp = writer_ == 0 ? work.round.stamp_of_content() : system_random()->nonzero_u64();
  next.writer = writer_;
  next.began_ms = writer_ == 0 ? 0 : work.began_ns / 1'000'000;
  next.is_exact = work.is_settled;
  const bool has_changed = TRY(work.round.put_all(next, chunks_.maybe_unused(), parts_.queue));
  TRY(chunks_.drop_unused(pinned));
  TRY(archive.commit());
  for (const auto& [path, entry] : staged) {
    if (has_changed && entry) archiver_.note_stored(path, entry->size_bytes, head);
  }
  if (has_changed) head = next;
  return {};
}

// ---- between rounds ----

bool Recorder::may_store_ahead() {
  if (steady_ms() < next_look_ahead_ms_) return false;
  for (const auto& [path, change] : parts_.changes.all()) {
    if (!change.is_open || !change.trouble.empty()) continue;
    const Result<std::optional<FileStamp>> stamp = parts_.tree.stamp(path);
    if (!stamp.ok() || !stamp.value() || !copier_.has_backlog(path, *stamp.value())) continue;
    if (parts_.tree.use_of(path) != FileTree::Use::kOrdinary) continue;
    ahead_path_ = path;
    return true;
  }
  next_look_ahead_ms_ = steady_ms() + kLookAheadEveryMs;
  return false;
}

Status Recorder::store_ahead(Archive& archive, const ArchiveRound& head) {
  Round round(archive, head, parts_.known);
  chunks_.begin(archive, head);
  // The file's own trouble is told when it is due.
  if (!copier_.store_ahead(round, ahead_path_).ok()) next_look_ahead_ms_ = steady_ms() + Changes::kLateCopyMs;
  Status done = chunks_.outcome().ok() ? round.outcome() : chunks_.outcome();
  if (done.ok()) done = archive.commit();
  archive.end();
  if (!done.ok()) forget_archive();
  return done;
}

void Recorder::rest(KeeperReport& report) {
  if (steady_ms() > next_round_ms_ + kIdleMaxMs) chunks_.release_scratch();
  report.late_files = copier_.late_files();
  const std::string busy = copier_.too_busy(), path = parts_.tree.shown(busy.empty() ? unsettled_store_ : busy);
  report.lacks_writes = !busy.empty();
  report.shortfall.clear();
  if (path.empty()) return;
  report.shortfall =
      path +
      (busy.empty()
           ? " and other files are too busy to be copied at one moment"
           : " is too large and busy to be copied, and keeps its last good state, with the files removed beside it");
  report.shortfall +=
      ". Let litefs start the program that writes it, raise files.max-pause, or set files.exclude: [\"" +
      literal_pattern(path) + "\"]";
}

}  // namespace litefs
