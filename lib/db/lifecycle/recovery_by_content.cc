// Recovery: where the files are, by their content. After a power cut the change log may be behind the WAL or ahead of
// it, and control and page sums may be of any time before. The log is never behind the database file: it is synced
// before a checkpoint writes there.
#include <unordered_map>

#include "db/capture/whole_comparison.h"
#include "db/lifecycle/recovery.h"
#include "db/lifecycle/wal_commits.h"

namespace litefs {

// Whether a power cut has taken the end of the log, but not what control says of it. A node that followed a primary and
// is one now goes on from there.
bool Recovery::log_is_short() {
  const ControlState& state = state_.control();
  const std::optional<LogEntryInfo> last = state_.log().last();
  if (state.applied_last && state_.captures()) return false;
  return state.boot != state_.boot_hash && last && last->position.before(state.current.position);
}

// Which state the files are in is asked of their content. Known to the log: that position. Unknown: on a node that
// captured last they become a transaction, on one that applied they have diverged.
Status Recovery::recover_by_content(const OnDisk& disk) {
  Checksum sum = overlook_damage(state_, TRY(rehash(state_, disk)));
  ControlState state = state_.control();
  state.page_size = disk.page_size;
  state_.store(state);
  if (state.planned_kind == PlannedKind::kLoad && state.planned.position.checksum == sum) {
    TRY(applier_.clear_log());
    state.id = state.planned_id;
    state_.store(state);
    state_.advance(ControlPoint{state.planned.position, disk.size_pages, disk.end});
    return {};
  }
  std::optional<LogEntryInfo> last = state_.log().last();
  if (last && !state.applied_last && TRY(capture_behind_log(disk, *last))) return {};
  if (last && last->position.checksum == sum) {
    state_.advance(ControlPoint{last->position, disk.size_pages, disk.end});
    return {};
  }
  if (state.current.position.checksum == sum && !log_is_short()) {
    state_.advance(ControlPoint{state.current.position, disk.size_pages, disk.end});
    return {};
  }
  std::optional<Position> oldest = TRY(state_.log().oldest_before());
  if (oldest) {
    std::unique_ptr<LogCursor> cursor = TRY(state_.log().read_after(*oldest));
    std::optional<Position> found;
    if (oldest->checksum == sum) found = *oldest;
    while (TRY(cursor->next())) {
      if (cursor->info().position.checksum == sum) found = cursor->info().position;
    }
    if (found) {
      env_.log.info("the log is ahead of the files").kv("database", paths_.name()).kv("files", *found);
      state_.behind_log = true;
      state_.advance(ControlPoint{*found, disk.size_pages, disk.end});
      return {};
    }
  }
  if (state.applied_last && TRY(leave_lost_records(disk))) return {};
  if (state.applied_last && state.current.position.checksum == sum) {
    state_.advance(ControlPoint{state.current.position, disk.size_pages, disk.end});
    return {};
  }
  if (state.applied_last && !state_.captures()) {
    return Error(ErrorCode::kDiverged,
                 "the files of '" + paths_.name() + "' are in no state that its change log knows");
  }
  if (last && !state.applied_last && TRY(record_difference_to_log(disk))) return {};
  env_.log.warning("the files are in no state that the change log knows; recording them whole")
      .kv("database", paths_.name());
  if (last) {
    // Not by advance(): until the log has what the page sums say, they are in doubt.
    state.current = ControlPoint{last->position, disk.size_pages, disk.end};
    state_.store(state);
  }
  return adoption_.adopt_content(disk);
}

// A power cut may have left commits in the WAL of which the log had not reached the device: they are captured again, as
// the same transactions, so that replicas which have them go on. False: the log does not end at a state of the WAL, or
// nothing is behind it.
Result<bool> Recovery::capture_behind_log(const OnDisk& disk, const LogEntryInfo& last) {
  const WalAnchor captured = WalAnchor::load(last.note.data());
  // A generation that was begun since holds nothing that was captured.
  const uint32_t frame = captured.salts == disk.end.salts ? captured.frame : 0;
  if (frame >= disk.end.frame) return false;
  const WalCommits commits = TRY(WalCommits::read(state_, disk));
  for (const WalCommits::Commit& commit : commits.all()) {
    if (commit.frame != frame || commit.checksum != last.position.checksum) continue;
    const ControlPoint point = TRY(commits.go_back(commit, last.position));
    state_.advance(point);
    TRY(capture_leftover_frames(disk, point.anchor));
    return true;
  }
  return false;
}

// In a rollback mode a power cut may leave the file ahead of the log. The page sums are the file's now. Where the log
// has each page that was changed since, its hashes make them those of the log's end, and only the difference need be
// recorded. False: it has not, and the sums are of no use any more.
Result<bool> Recovery::record_difference_to_log(const OnDisk& disk) {
  const std::optional<Position> oldest = TRY(state_.log().oldest_before());
  if (!oldest) return false;
  const std::unique_ptr<LogCursor> cursor = TRY(state_.log().read_after(*oldest));
  RecordHeader last;
  while (TRY(cursor->next())) {
    Result<RecordReader> reader = RecordReader::open(cursor->record());
    if (!reader.ok() || !repair_.sums_take(reader.value()).ok()) return false;
    last = reader.value().header();
  }
  const Position position = state_.received();
  if (last.page_size != disk.page_size || state_.sums().combined(last.size_after) != position.checksum) return false;
  ControlState state = state_.control();
  state.current = ControlPoint{position, last.size_after, disk.end};  // not by advance(): the sums stay in doubt
  state_.store(state);
  TRY(adoption_.record_content(disk, false));
  return true;
}

// Whether somebody has written the files since the machine was started, while no node ran.
Result<bool> Recovery::written_since_boot() {
  const int64_t boot_ms = env_.clock.wall_ms() - env_.clock.boottime_ms();
  for (const std::string& path : {paths_.database(), paths_.wal()}) {
    if (TRY(env_.files.info(path)).mtime_ns / 1'000'000 > boot_ms) return true;
  }
  return false;
}

// Cuts a replica's WAL where its log ends after a power cut: the primary sends the rest again. A commit there holds
// several records. What another program may have written is never cut.
Result<bool> Recovery::leave_lost_records(const OnDisk& disk) {
  const bool is_successor = state_.captures();
  if (disk.end.frame == 0) return false;
  if (!is_successor && (state_.control().boot == state_.boot_hash || TRY(written_since_boot()))) return false;
  const WalCommits commits = TRY(WalCommits::read(state_, disk));
  std::unordered_map<uint64_t, const WalCommits::Commit*> by_checksum;
  for (const WalCommits::Commit& commit : commits.all()) by_checksum[commit.checksum.value] = &commit;
  const WalCommits::Commit* found = nullptr;
  Position position;
  auto look = [&](const Position& at) {
    const auto commit = by_checksum.find(at.checksum.value);
    if (commit == by_checksum.end()) return;
    found = commit->second;
    position = at;
  };
  // Of a log that has nothing control knows where it begins.
  const Position oldest = TRY(state_.log().oldest_before()).value_or(state_.current().position);
  look(oldest);
  std::unique_ptr<LogCursor> cursor = TRY(state_.log().read_after(oldest));
  while (TRY(cursor->next())) look(cursor->info().position);
  if (!found) return false;
  const ControlPoint point = TRY(commits.go_back(*found, position));
  if (is_successor) return record_behind_log(disk, point);
  env_.log.warning("a power cut has taken the end of the change log; its records come from the primary again")
      .kv("database", paths_.name())
      .kv("position", position);
  std::unique_ptr<File> wal = TRY(env_.files.open(paths_.wal(), OpenMode::kReadWrite));
  TRY(wal->truncate(disk.wal_header->frame_offset(found->frame + 1)));
  TRY(wal->sync());
  state_.behind_log = true;
  state_.advance(point);
  return true;
}

// This node followed a primary, and is one now: what its files have beyond the log may be nowhere else. It becomes one
// transaction.
Result<bool> Recovery::record_behind_log(const OnDisk& disk, ControlPoint point) {
  uint32_t page_size = disk.page_size;
  std::unique_ptr<LogCursor> cursor = TRY(state_.log().read_after(point.position));
  while (TRY(cursor->next())) {
    RecordReader reader = TRY(RecordReader::open(cursor->record()));
    TRY(repair_.sums_take(reader));
    point.position = cursor->info().position;
    point.size_pages = reader.header().size_after;
    page_size = reader.header().page_size;
  }
  ControlState state = state_.control();
  state.current = point;  // not by advance(): the sums stay in doubt until the log has what the files hold
  state_.store(state);
  TRY(adoption_.record_content(disk, point.size_pages == 0 || page_size != disk.page_size));
  env_.log.warning("the files were ahead of the change log; what they hold is one transaction now")
      .kv("database", paths_.name())
      .kv("position", state_.current().position);
  return true;
}

}  // namespace litefs
