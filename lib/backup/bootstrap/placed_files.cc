// 1. The times of each database's file are compared with what the node has noted.
// 2. A file that has been replaced is hashed, and compared with the change log and the backup.
// 3. The change log is emptied. Its positions are kept for replicas that are behind.
// 4. A new control file says that the database is at its newest state, and that its page checksums are in
//    doubt. So the database's start records the file as one transaction.
//
// After a crash before step 4 the next start begins again.
#include "backup/bootstrap/placed_files.h"

#include <algorithm>
#include <memory>
#include <optional>
#include <string>
#include <unordered_set>
#include <utility>
#include <vector>

#include "backup/bootstrap/directory_place.h"
#include "backup/bootstrap/file_match.h"
#include "backup/bootstrap/local_data.h"
#include "backup/bootstrap/restore_note.h"
#include "backup/bootstrap/staging.h"
#include "backup/bootstrap/store_access.h"
#include "backup/lease/database_catch_up.h"
#include "backup/read/chain.h"
#include "backup/read/restore_command.h"
#include "backup/write/upload_record.h"
#include "changelog/change_log.h"
#include "changelog/page_codec.h"
#include "db/state/control.h"
#include "db/state/past_positions.h"
#include "env/birth_time.h"
#include "node/cluster/identity.h"

namespace litefs {
namespace {

constexpr int64_t kFileTimeNsPerMs = 1'000'000;
constexpr size_t kSchemaCookieOffset = 40;
constexpr uint32_t kSchemaCookiesTriedMax = 4096;

struct PlacedFile {
  std::string name;
  Position position;  // the node's own
  int64_t birth_ns = 0;
  FileContent content;
  FileMatch on_own_state;  // makes the file the transaction after `position`
};

// 0: it is not known.
int64_t birth_of_path_ns(FileSystem& files, const std::string& path) {
  const Result<std::unique_ptr<File>> file = files.open(path, OpenMode::kReadOnly);
  return file.ok() ? birth_time_ns(*file.value()) : 0;
}

Result<std::vector<Position>> logged_positions(ChangeLog& log) {
  std::vector<Position> positions;
  const std::optional<Position> oldest = TRY(log.oldest_before());
  if (!oldest) return positions;
  positions.push_back(*oldest);
  const std::unique_ptr<LogCursor> cursor = TRY(log.read_after(*oldest));
  while (TRY(cursor->next())) positions.push_back(cursor->info().position);
  return positions;
}

// Whether the file holds one of the states that the log or the backup's catalog name.
bool is_chosen_state(const FileContent& content, const std::vector<Position>& logged, const DatabaseBackup& stored) {
  // An application that finds no file makes one, with its schema and perhaps a row for its version. Nobody has chosen
  // that file, though the database has once been the same.
  if (content.rows <= 1) return false;
  std::unordered_set<uint64_t> known;
  for (const Position& position : logged) known.insert(position.checksum.value);
  for (const Timeline& timeline : stored.timelines) {
    known.insert(timeline.start.checksum.value);
    for (const Section& section : timeline.sections) known.insert(section.last.checksum.value);
  }
  if (known.contains(content.checksum.value)) return true;
  // SQLite's .backup gives its copy another schema cookie.
  Bytes page = content.first_page;
  const uint64_t other_pages = content.checksum.value ^ page_hash(1, page).value;
  for (uint32_t cookie = 1; cookie <= kSchemaCookiesTriedMax; ++cookie) {
    store_be32(page.data() + kSchemaCookieOffset, cookie);
    if (known.contains(other_pages ^ page_hash(1, page).value)) return true;
  }
  return false;
}

class PlacedFiles {
 public:
  PlacedFiles(const NodeEnvironment& env, const Options& options, NodeFile& node)
      : env_(env),
        files_(env.files),
        options_(options),
        node_(node.node()),
        cluster_(node.cluster()),
        is_alone_(options.lease.is_in_bucket() && !options.takes_peers),
        is_copy_(node.last_place().is_copy),
        seen_(node.epoch()),
        staging_(env, options) {}

  Status run(const std::function<bool()>& is_cancelled);

 private:
  bool may_be_last_primary() const;
  Result<std::vector<PlacedFile>> find_all();
  Result<std::optional<PlacedFile>> find(const DatabasePaths& paths);
  Result<bool> was_replaced(const DatabasePaths& paths, const ControlState& state, const FileInfo& file);
  Status take_all(const std::vector<PlacedFile>& placed, const std::function<bool()>& is_cancelled);
  Status take(const PlacedFile& file, const BackupCatalog& catalog, const BackupSummary& summary);
  Status take_without_backup(const std::vector<PlacedFile>& placed);
  Status make_next(const std::string& name, const FileMatch& match, ChangeLog& log,
                   const std::vector<Position>& logged);
  Result<std::unique_ptr<ChangeLog>> open_log(const DatabasePaths& paths) {
    return ChangeLog::open(files_, paths.log(), {}, std::nullopt, env_.log);
  }

  const NodeEnvironment& env_;
  FileSystem& files_;
  const Options& options_;
  const NodeId node_;
  const uint64_t cluster_;
  const bool is_alone_;  // the backup is all that this node shares with others
  const bool is_copy_;   // the node's own files have been put back too
  const Epoch seen_;
  Staging staging_;
};

Status PlacedFiles::run(const std::function<bool()>& is_cancelled) {
  const bool may_be_chosen = !is_copy_ || (is_alone_ && is_in_noted_place(env_, options_.data_dir));
  if (is_alone_) note_place(env_, options_.data_dir);
  const std::vector<PlacedFile> placed =
      may_be_chosen && may_be_last_primary() ? TRY(find_all()) : std::vector<PlacedFile>();
  if (placed.empty()) return {};
  Status taken = staging_.begin();
  if (taken.ok()) taken = options_.backup.is_on() ? take_all(placed, is_cancelled) : take_without_backup(placed);
  TRY(staging_.discard());
  if (taken.ok()) return taken;
  // Only a node that runs can mend the backup, or a change log.
  if (taken.error().code() == ErrorCode::kCorrupt || !options_.backup.is_on()) {
    env_.log.warning("a file that was put in place cannot be compared with earlier states, and may give way")
        .error(taken.error());
    return {};
  }
  return taken.error().with_context(placed.front().name +
                                    " was put in place, and cannot be compared with the backup (to let it give way, "
                                    "leave the section 'backup' out for one start)");
}

// A replica's file gives way to its primary's. A backup tells more exactly which node that was.
bool PlacedFiles::may_be_last_primary() const {
  const Roster roster = stored_roster(files_, options_);
  if (options_.backup.is_on())
    return !options_.lease.elects() || is_alone_ || roster.primary == NodeId() || roster.primary == node_;
  return !options_.lease.elects() || (roster.primary == node_ && roster.epoch == seen_);
}

Result<std::vector<PlacedFile>> PlacedFiles::find_all() {
  std::vector<PlacedFile> placed;
  for (const std::string& entry : TRY(entries_of(files_, options_.data_dir + "/meta"))) {
    const std::optional<std::string> name = unescape_database_name(entry);
    if (!name || !options_.program.serve.choice.takes(*name)) continue;
    // The database's start reports what is missing or cannot be read.
    Result<std::optional<PlacedFile>> file = find(DatabasePaths(options_.data_dir, *name));
    if (file.ok() && file.value()) placed.push_back(*std::move(file).value());
  }
  return placed;
}

Result<std::optional<PlacedFile>> PlacedFiles::find(const DatabasePaths& paths) {
  const std::optional<PlacedFile> none;
  const FileInfo file = TRY(files_.info(paths.database()));
  if (!is_copy_ && file.ctime_ns < TRY(files_.info(paths.control())).mtime_ns) return none;
  const ControlState state = TRY(Control::open_closed(files_, paths.control()))->state();
  const bool is_settled = state.planned_kind == PlannedKind::kNone && !state.log_uncommitted;
  if (state.current.size_pages == 0 || !is_settled) return none;
  if (!is_copy_ && !TRY(was_replaced(paths, state, file))) return none;
  PlacedFile placed{paths.name(),
                    state.current.position,
                    birth_of_path_ns(files_, paths.database()),
                    TRY(read_file_content(files_, paths.database())),
                    {state.current.position, state.id, state.page_size, state.current.size_pages,
                     state.current.position, true, true}};
  if (is_copy_ || placed.content.checksum != placed.position.checksum) return std::optional(std::move(placed));
  RestoreNote::remove(files_, paths.database());
  return none;
}

// Whether the file has been replaced since the node's last commit, and no crash explains the difference.
Result<bool> PlacedFiles::was_replaced(const DatabasePaths& paths, const ControlState& state, const FileInfo& file) {
  if (file.size_bytes == state.clean_size_bytes && file.mtime_ns == state.clean_mtime_ns) return false;
  const int64_t noted_ns = std::max(TRY(files_.info(paths.control())).mtime_ns, state.clean_mtime_ns);
  const bool is_new_file = birth_of_path_ns(files_, paths.database()) >= noted_ns;
  const bool was_whole = state.clean_mtime_ns != 0 && (state.wal_in_file || state.current.anchor.frame == 0);
  if (!is_new_file && !was_whole) return false;
  // A new directory has come with an image, or with another volume.
  if (birth_of_path_ns(files_, directory_of(paths.database()) + "/.") > noted_ns) return false;
  // The node's own WAL may have commits that nothing else has.
  if (TRY(wal_reaches(files_, paths, state.current.anchor))) return false;
  if (const std::optional<LogEntryInfo> last = TRY(open_log(paths))->last()) {
    const int64_t committed_ns = (last->wall_ms + 1) * kFileTimeNsPerMs;
    // In a copy of a running node's directory, the file may be behind the log.
    const bool is_in_copy = birth_of_path_ns(files_, paths.control()) > committed_ns;
    if (last->position != state.current.position || file.ctime_ns < committed_ns || is_in_copy) return false;
  }
  if (is_new_file || file.size_bytes < uint64_t{state.current.size_pages} * state.page_size) return true;
  // The database's start records only the pages that differ, as after a migration.
  if (state.applied_last == 0) {
    env_.log.info("the file was written while the node was stopped")
        .kv("database", paths.name())
        .kv("to_go_back", restore_command(options_, paths.name(), state.current.position));
  }
  return false;
}

Status PlacedFiles::take_all(const std::vector<PlacedFile>& placed, const std::function<bool()>& is_cancelled) {
  constexpr const char* kWaits = "this node waits for the backup, to compare a file that was put in place";
  const std::unique_ptr<StoreAccess> store =
      TRY(StoreAccess::open(env_, options_.backup, staging_.scratch_directory()));
  std::optional<BackupSummary> summary;
  const auto read = [&]() -> Status {
    summary = TRY(store->summary());
    return {};
  };
  TRY(store->run({is_cancelled}, kWaits, [&] { return staging_.note_attempt(read()); }));
  if (!summary || summary->cluster != cluster_) return {};
  if (!is_alone_ && summary->node != node_) return {};
  int64_t last_commit_ms = 0;
  for (const BackedUpDatabase& database : summary->databases) {
    if (!database.spans.empty()) last_commit_ms = std::max(last_commit_ms, database.spans.back().last_ms);
  }
  // The databases of a copy are of one moment, so all of them go back, or none.
  const auto is_older = [&](const PlacedFile& file) { return file.birth_ns / kFileTimeNsPerMs < last_commit_ms; };
  if (is_copy_ && std::ranges::any_of(placed, is_older)) return {};
  const std::shared_ptr<const BackupChain> chain = store->reader().chain();
  for (const PlacedFile& file : placed) TRY(take(file, chain->catalog, *summary));
  return {};
}

Status PlacedFiles::take(const PlacedFile& file, const BackupCatalog& catalog, const BackupSummary& summary) {
  const BackedUpDatabase* const database = find_database(summary, file.name);
  if (database == nullptr || database->spans.empty() || database->size_bytes == 0) return {};
  const DatabasePaths paths(options_.data_dir, file.name);
  const DatabaseBackup& stored = catalog.databases.at(file.name);
  const RestorableSpan& newest = database->spans.back();
  const std::unique_ptr<ChangeLog> log = TRY(open_log(paths));
  const std::vector<Position> logged = TRY(logged_positions(*log));
  const std::optional<RestoreNote> note = RestoreNote::read(files_, paths.database());
  // A note outlives the file that it was written for.
  const bool is_restored =
      note && note->follows(newest, cluster_, env_.clock) && file.birth_ns / kFileTimeNsPerMs <= note->restored_ms;
  const bool is_behind = is_alone_ && file.position.before(newest.last) && has_state(catalog, file.name, file.position);
  const FileContent& content = file.content;
  const bool has_data = is_chosen_state(content, logged, stored);
  const bool is_current = file.position == newest.last && !is_copy_;
  if (!(is_current && (is_restored || has_data)) && !(is_behind && (is_restored || is_copy_))) return {};

  TRY(make_next(file.name, write_on_top_of(*database, stored.timelines.back()), *log, logged));
  RestoreNote::remove(files_, paths.database());
  const bool is_of_newest = is_restored && note->newest == newest.last && !note->is_earlier;
  if (!is_of_newest && content.checksum != newest.last.checksum) tell_replaced(env_.log, options_, *database);
  return {};
}

Status PlacedFiles::take_without_backup(const std::vector<PlacedFile>& placed) {
  // The backup is only left out, and the change log may have commits that it still lacks.
  if (TRY(files_.exists(UploadRecord::path_in(options_.data_dir)))) return {};
  for (const PlacedFile& file : placed) {
    const std::unique_ptr<ChangeLog> log = TRY(open_log(DatabasePaths(options_.data_dir, file.name)));
    const std::vector<Position> logged = TRY(logged_positions(*log));
    if (!is_chosen_state(file.content, logged, {})) continue;
    TRY(make_next(file.name, file.on_own_state, *log, logged));
    env_.log.warning("a file that was put in place replaces the newest state").kv("database", file.name);
  }
  return {};
}

Status PlacedFiles::make_next(const std::string& name, const FileMatch& match, ChangeLog& log,
                              const std::vector<Position>& logged) {
  TRY(staging_.put_present(name, match));
  TRY(PastPositions(files_, DatabasePaths(options_.data_dir, name).past()).add(logged));
  TRY(log.clear());
  return staging_.move_control_alone(name);
}

}  // namespace

Status take_placed_files(const NodeEnvironment& environment, const Options& options, NodeFile& node,
                         const std::function<bool()>& is_cancelled) {
  return PlacedFiles(environment, options, node).run(is_cancelled);
}

}  // namespace litefs
