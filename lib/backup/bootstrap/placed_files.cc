// 1. A node that was stopped as the primary stores the application's changed files in the archive. Then each database's
//    file that has been touched is compared with what the node has left (left_file.h).
// 2. The backup is read, if it is all that tells whether a database has gone on elsewhere.
// 3. All files are judged. A conflict ends the start here, and nothing has changed.
// 4. For each write the control file says that this node has captured last, and that all pages are to be compared.
//    If the write follows a later state of the backup, the change log is emptied, and a new control file has that
//    state.
// 5. Files that give way are moved aside, unless the database's start does that.
//
// After a crash the next start begins again.
#include "backup/bootstrap/placed_files.h"

#include <sys/stat.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "backup/bootstrap/conflict.h"
#include "backup/bootstrap/directory_place.h"
#include "backup/bootstrap/file_match.h"
#include "backup/bootstrap/left_file.h"
#include "backup/bootstrap/staging.h"
#include "backup/bootstrap/store_access.h"
#include "backup/lease/database_catch_up.h"
#include "backup/read/chain.h"
#include "changelog/change_log.h"
#include "db/kept/salvaged_files.h"
#include "db/lifecycle/accepted_file.h"
#include "db/state/past_positions.h"
#include "node/authority/lineage.h"
#include "node/cluster/identity.h"
#include "node/core/files_control.h"
#include "node/incidents/timeline_file.h"

namespace litefs {
namespace {

// A store that is away delays the last primary by this much, if one of its files has changed.
constexpr std::chrono::milliseconds kComparisonMax{10'000};

struct PlacedFile {
  LeftFile left;
  OtherVersion other;
  std::optional<FileMatch> on_backup{};  // set if the backup has gone on from the node's own position
  FileVerdict verdict = FileVerdict::kAsk;
};

// Whether the file differs from its base only as commits in WAL mode can make it.
bool may_be_commits(const LeftFile& left) {
  const uint64_t had_bytes = uint64_t{left.control.current.size_pages} * left.control.page_size;
  return !left.is_other_file && !left.restore && left.name != kArchiveName && left.content.is_wal &&
         left.content.size_bytes >= had_bytes && left.content.change_counter >= left.control.change_counter;
}

class PlacedFiles {
 public:
  PlacedFiles(const NodeEnvironment& env, const Options& options, NodeFile& node)
      : env_(env), files_(env.files), options_(options), node_(node), staging_(env, options) {}

  Status run(const std::function<bool()>& is_cancelled);

 private:
  void recall_last_run();
  Status store_changed_files(const std::function<bool()>& is_cancelled);
  Status examine(const DatabasePaths& paths);
  void add(LeftFile left);
  Status ask_backup(const std::function<bool()>& is_cancelled);
  Status compare(PlacedFile& file, StoreAccess& store, const BackupSummary& summary);
  bool is_put_back_after(const BackupSummary& summary) const;
  Status act(const PlacedFile& file);
  Status catch_up(const LeftFile& left);
  Status give_up_unusable(const LeftFile& left);
  Status accept(const LeftFile& left);
  Status continue_backup(const LeftFile& left, const FileMatch& match);
  Status move_aside(const LeftFile& left);
  DatabasePaths paths_of(const LeftFile& left) const { return {options_.data_dir, left.name}; }

  const NodeEnvironment& env_;
  FileSystem& files_;
  const Options& options_;
  NodeFile& node_;
  Staging staging_;
  // The backup is all that this node shares with others.
  const bool is_alone_ = options_.candidate && options_.lease.is_in_bucket() && !options_.takes_peers;
  bool has_peers_ = false;
  bool was_stopped_as_primary_ = false;  // with or without a handoff
  LastRun run_;
  std::vector<PlacedFile> placed_;
};

Status PlacedFiles::run(const std::function<bool()>& is_cancelled) {
  run_.is_put_back = is_alone_ && node_.last_place().is_copy && is_in_noted_place(env_, options_.data_dir);
  if (is_alone_) note_place(env_, options_.data_dir);
  TRY(store_changed_files(is_cancelled));
  const std::vector<std::string> names = TRY(find_touched_files(files_, options_, run_.is_put_back));
  if (names.empty()) return {};
  recall_last_run();
  for (const std::string& name : names) TRY(examine({options_.data_dir, name}));
  if (is_alone_) TRY(ask_backup(is_cancelled));
  for (PlacedFile& file : placed_) {
    LeftFile& left = file.left;
    const std::string path = paths_of(left).database();
    TRY(add_choice(files_, options_, path, left.content.checksum, left.found, left.committed_ms));
    // Nothing tells an owner's way back to an earlier state from a deploy that brings its seed again.
    left.found.may_restore = !left.may_be_unpacked || has_peers_ || left.found.choice == OnConflict::kBackup;
    file.verdict = judge_found_file(left.found);
    if (file.verdict == FileVerdict::kRefuse)
      return conflict_error(path, left.content, file.other, left.restore.has_value());
  }
  for (const PlacedFile& file : placed_) TRY(act(file));
  return staging_.discard();
}

void PlacedFiles::recall_last_run() {
  const auto is_own = [this](NodeId node) { return share_a_disk(node, node_.node()); };
  if (const Result<EventTimeline> timeline = TimelineFile(files_, options_.data_dir).load(); timeline.ok()) {
    const TimelineEvent* const last = timeline.value().newest([&](const TimelineEvent& event) {
      return is_own(event.node) && (event.kind == event_kind::kStart || event.kind == event_kind::kStop);
    });
    run_.was_stopped = last != nullptr && last->kind == event_kind::kStop;
    was_stopped_as_primary_ = run_.was_stopped && timeline.value().newest([&](const TimelineEvent& event) {
      return is_own(event.node) && event.kind == event_kind::kHandoff && event.at_ms >= last->at_ms;
    }) != nullptr;
  }
  run_.has_plain_files = options_.program.serve.is_on;
  run_.chosen_directory = options_.program.serve.dir;
  if (!options_.lease.elects()) {
    run_.has_led = node_.promoted().empty() ? options_.candidate : node_.promoted() == kSelf;
    has_peers_ = !run_.has_led || !node_.replicas().empty();
    return;
  }
  const Roster roster = stored_roster(files_, options_);
  const bool is_only_node = roster.nodes.size() == 1 && is_own(roster.primary);
  // At another address, a copy of a primary's disk may be meant for a further node.
  const Roster::Node* const last = roster.find(roster.primary);
  const bool is_moved = run_.was_stopped && options_.takes_peers && last != nullptr && is_own(roster.primary) &&
                        last->peer.url == advertised_url(options_);
  run_.has_led = (is_only_node || is_moved || roster.primary == node_.node()) && node_.epochs().synced <= roster.epoch;
  has_peers_ = !is_alone_ && !(is_only_node && run_.has_led);
  was_stopped_as_primary_ = was_stopped_as_primary_ || (run_.was_stopped && run_.has_led);
}

// The archive is then a changed database like the others, so the winner of the next election fetches a migration's
// files with its rows. Any other node keeps such files until it leads.
Status PlacedFiles::store_changed_files(const std::function<bool()>& is_cancelled) {
  if (!env_.keeper || !options_.lease.elects() || !options_.takes_peers || options_.lease.promotes_on_write) return {};
  recall_last_run();
  if (!run_.was_stopped || !run_.has_led || !has_peers_) return {};
  // An archive that is not as the node has left it is judged first. A new one would cost this node its vote.
  const DatabasePaths archive(options_.data_dir, kArchiveName);
  if (!TRY(files_.exists(archive.database())) || !TRY(files_.exists(archive.control())) ||
      std::ranges::contains(TRY(find_touched_files(files_, options_, false)), kArchiveName))
    return {};
  Status stored = env_.keeper->store_offline_changes(options_, env_.log, is_cancelled);
  if (stored.ok() || stored.error().code() == ErrorCode::kCancelled) return stored;
  env_.log.warning("files that have changed since the stop count only if this node is the next primary")
      .error(stored.error());
  return {};
}

Status PlacedFiles::examine(const DatabasePaths& paths) {
  Result<std::optional<LeftFile>> left = examine_left_file(env_, paths, run_);
  if (left.ok()) {
    if (left.value()) add(*std::move(left).value());
    return {};
  }
  // As after `sudo mv`. The start fails, because a running node would put the file aside once it could read it.
  if (run_.has_led && run_.was_stopped && left.error().system_error() == EACCES)
    return left.error().with_context(paths.name() + " has changed, and this node's user has to read it");
  const Result<FileInfo> there = files_.info(paths.database());
  if (!has_peers_ && there.ok() && S_ISLNK(there.value().mode)) {
    return Error(ErrorCode::kInvalid, paths.database() +
                                          " is a symbolic link now, which is not replicated. Put the file back, or "
                                          "move its whole directory and name that");
  }
  // The database's start deals with other damage, and with a hot journal.
  env_.log.warning("a changed file cannot be examined").kv("database", paths.name()).error(left.error());
  return {};
}

// Completes the facts as far as the node's own files tell them.
void PlacedFiles::add(LeftFile left) {
  FoundFile& found = left.found;
  found.can_follow = has_peers_;
  found.continues_own_term = was_stopped_as_primary_ && may_be_commits(left);
  found.elsewhere = run_.has_led ? Presence::kAbsent : is_alone_ ? Presence::kUnknown : Presence::kPresent;
  if (!found.has_base) found.elsewhere = Presence::kPresent;
  // Whoever restores the newest state does not mean to give up the commits that the backup still lacks.
  const std::optional<RestoreNote>& note = left.restore;
  if (note && !note->is_earlier && note->cluster == node_.cluster() && note->newest != left.position) {
    found.elsewhere = Presence::kPresent;
    if (left.content.checksum == note->newest.checksum) found.content = FoundFile::Content::kBase;
  }
  const uint64_t size_bytes = uint64_t{left.control.current.size_pages} * left.control.page_size;
  const OtherVersion own{"this node's history", left.position, size_bytes, left.committed_ms};
  placed_.push_back({std::move(left), own});
}

Status PlacedFiles::ask_backup(const std::function<bool()>& is_cancelled) {
  const auto may_depend = [this](const PlacedFile& file) {
    const FoundFile& found = file.left.found;
    return run_.is_put_back || (!found.may_be_crash && found.content != FoundFile::Content::kUnusable);
  };
  // The last primary goes on while the store is away (node/authority/outage.h). Another file would give way for good.
  const auto must_wait = [&](const PlacedFile& file) {
    return run_.is_put_back ||
           (may_depend(file) && file.left.is_other_file && file.left.found.elsewhere != Presence::kAbsent);
  };
  if (std::ranges::none_of(placed_, may_depend)) return {};
  StoreAccess::Patience patience{is_cancelled};
  if (std::ranges::none_of(placed_, must_wait)) patience.time_max = kComparisonMax;
  const auto ask = [&]() -> Status {
    TRY(staging_.begin());
    const std::unique_ptr<StoreAccess> store =
        TRY(StoreAccess::open(env_, options_.backup, staging_.scratch_directory()));
    const auto compare_all = [&]() -> Status {
      const std::optional<BackupSummary> summary = TRY(store->summary());
      if (!summary || summary->cluster != node_.cluster()) return {};
      for (PlacedFile& file : placed_) TRY(may_depend(file) ? compare(file, *store, *summary) : Status());
      return {};
    };
    return store->run(patience, "this node waits for the backup, to compare a file that was put in place",
                      [&] { return staging_.note_attempt(compare_all()); });
  };
  Status asked = ask();
  if (asked.ok() || asked.error().code() == ErrorCode::kCancelled) return asked;
  // Only a node that runs can mend the backup.
  if (patience.time_max || asked.error().code() == ErrorCode::kCorrupt) {
    env_.log.warning("a file that has changed cannot be compared with the backup, and may give way")
        .error(asked.error());
    return {};
  }
  return asked.error().with_context(placed_.front().left.name +
                                    " was put in place, and cannot be compared with the backup");
}

Status PlacedFiles::compare(PlacedFile& file, StoreAccess& store, const BackupSummary& summary) {
  using Content = FoundFile::Content;
  LeftFile& left = file.left;
  FoundFile& found = left.found;
  const BackedUpDatabase* const database = find_database(summary, left.name);
  if (found.elsewhere == Presence::kUnknown) found.elsewhere = Presence::kAbsent;
  if (database == nullptr || database->spans.empty()) return {};
  if (!found.has_base && found.content == Content::kUnknown && TRY(find_equal_state(store, *database, left.content)))
    found.content = Content::kKnown;
  const RestorableSpan& newest = database->spans.back();
  if (!left.position.before(newest.last)) return {};

  const std::shared_ptr<const BackupChain> chain = store.reader().chain();
  const bool is_behind = has_state(chain->catalog, left.name, left.position);
  const bool is_restored = left.restore && left.restore->follows(newest, summary.cluster, env_.clock);
  const bool is_put_back = run_.is_put_back && is_put_back_after(summary) && database->size_bytes != 0;
  file.other = newest_version(*database);
  file.on_backup = write_on_top_of(*database, *chain->catalog.last_timeline(left.name));
  found.elsewhere = Presence::kPresent;
  if (!is_behind || !(is_restored || is_put_back || left.content.checksum == newest.last.checksum)) return {};
  // The owner has put the file there after the backup's last commit, so that commit is its base.
  if (found.content != Content::kUnusable) found = {Content::kKnown, true, false, Presence::kAbsent};
  return {};
}

// The databases of a copy are of one moment, so all of them go back, or none.
bool PlacedFiles::is_put_back_after(const BackupSummary& summary) const {
  int64_t last_commit_ms = 0;
  for (const BackedUpDatabase& database : summary.databases) {
    if (!database.spans.empty()) last_commit_ms = std::max(last_commit_ms, database.spans.back().last_ms);
  }
  return std::ranges::all_of(placed_, [&](const PlacedFile& file) { return file.left.birth_ms >= last_commit_ms; });
}

Status PlacedFiles::act(const PlacedFile& file) {
  const LeftFile& left = file.left;
  const Checksum content = left.content.checksum;
  if (file.verdict == FileVerdict::kRestore) return give_up_unusable(left);
  if (file.verdict == FileVerdict::kCatchUp) return catch_up(left);
  ChangedFile change{.checksum = content, .name = left.name};
  if (may_be_judged_again(left.found)) change.follows = position_text(left.position);
  if (file.verdict != FileVerdict::kWrite) {
    report_change(env_, options_, change);
    return file.verdict == FileVerdict::kSetAside && !has_peers_ ? move_aside(left) : Status();
  }
  const Status accepted = file.on_backup ? continue_backup(left, *file.on_backup) : accept(left);
  // A node starts on a full disk, and records what was written to a primary's own file when there is room.
  const bool needs_note = file.on_backup || left.is_other_file || (left.control.applied_last && run_.was_stopped);
  if (!accepted.ok() && needs_note) return accepted.error().with_context("take the changed file of " + left.name);
  forget_notes(files_, paths_of(left).database());
  if ((left.found.may_be_crash && !left.has_lost_wal) || content == file.other.position.checksum) return {};
  const bool is_migration = left.restore && left.restore->newest == file.other.position && !left.restore->is_earlier;
  const bool replaces = left.is_other_file || left.found.content == FoundFile::Content::kKnown || file.on_backup;
  // Without its checksum it is no problem if it gives way, as befits the unconfirmed end of a failover.
  if (left.found.may_be_crash) change.checksum = Checksum();
  report_taken(env_, options_, change, file.other.position, replaces && !is_migration);
  return {};
}

// With the page sums in doubt, the database's start finds the file's state in the log, and applies the rest.
Status PlacedFiles::catch_up(const LeftFile& left) {
  if (left.content.checksum == left.position.checksum || left.has_frames) return {};
  if (std::ranges::count(left.logged, left.content.checksum, &Position::checksum) == 0) return {};
  const std::unique_ptr<Control> control = TRY(Control::open(files_, paths_of(left).control()));
  ControlState state = control->state();
  state.sums_in_doubt = true;
  control->store(state);
  return control->sync();
}

Status PlacedFiles::give_up_unusable(const LeftFile& left) {
  // The node's own file may have had its damage for long, and is left to the database's start.
  if (!left.is_other_file && !left.lacks_pages) return {};
  if (left.is_damaged) report_change(env_, options_, {.checksum = left.content.checksum, .name = left.name});
  if (left.lacks_pages) {
    const bool has_source = has_peers_ || is_alone_ || options_.backup.restores_if_empty;
    // Peers may be away, and `rm` on a mount deletes a stopped database only if its file is there.
    const bool may_move = run_.has_plain_files || (run_.was_stopped && !has_peers_);
    const Status moved = has_source && may_move && staging_.check_closed(left.name).ok() ? move_aside(left) : Status();
    // On a full disk the other databases start. A file that cannot be read stays stopped meanwhile.
    return !moved.ok() && moved.error().code() == ErrorCode::kNoSpace && !left.has_lost_wal ? Status() : moved;
  }
  // With any other lease, the database's start puts the file aside, and fetches the database.
  const bool restores = !options_.lease.elects() && !has_peers_ && options_.backup.restores_if_empty;
  if (restores && staging_.check_closed(left.name).ok()) return move_aside(left);
  if (options_.fuse_dir.empty()) return {};
  // Behind a mount the database's start would take any other file, unless it finds this note (missing_file.h).
  return files_.write_atomically(paths_of(left).missing(), as_bytes(hex16(left.position.checksum.value)));
}

Status PlacedFiles::accept(const LeftFile& left) {
  const DatabasePaths paths = paths_of(left);
  const std::unique_ptr<Control> control = TRY(Control::open(files_, paths.control()));
  ControlState state = control->state();
  state.applied_last = 0;
  state.file_suspect = true;
  state.wal_in_file = state.wal_in_file || !left.has_frames;
  control->store(state);
  TRY(control->sync());
  return note_accepted_file(files_, paths, left.position);
}

Status PlacedFiles::continue_backup(const LeftFile& left, const FileMatch& match) {
  const DatabasePaths paths = paths_of(left);
  if (left.has_stale_wal) TRY(staging_.check_closed(left.name));
  if (left.has_stale_wal) TRY(files_.remove(paths.wal()));
  TRY(staging_.put_present(left.name, match));
  TRY(PastPositions(files_, paths.past()).add(left.logged));
  TRY(TRY(ChangeLog::open(files_, paths.log(), {}, std::nullopt, env_.log))->clear());
  TRY(staging_.move_control_alone(left.name));
  return note_accepted_file(files_, paths, match.position);
}

// The database is missing then, and comes back as any missing one does.
Status PlacedFiles::move_aside(const LeftFile& left) {
  const DatabasePaths paths = paths_of(left);
  TRY(staging_.check_closed(left.name));
  if (left.has_stale_wal) TRY(files_.remove(paths.wal()));
  const std::string aside =
      TRY(keep_salvaged_files(files_, env_.random, paths, {paths.database(), paths.wal()}, left.content.checksum));
  forget_notes(files_, paths.database());
  env_.log.warning("a changed file gives way, and is put aside").kv("database", left.name).kv("directory", aside);
  return files_.sync_directory(directory_of(paths.database()));
}

}  // namespace

Status take_placed_files(const NodeEnvironment& environment, const Options& options, NodeFile& node,
                         const std::function<bool()>& is_cancelled) {
  return PlacedFiles(environment, options, node).run(is_cancelled);
}

}  // namespace litefs
