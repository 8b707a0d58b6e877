#include "backup/bootstrap/left_file.h"

#include <algorithm>
#include <memory>
#include <span>
#include <utility>

#include "changelog/change_log.h"
#include "changelog/page_codec.h"
#include "db/files/checkpoint_note.h"
#include "env/birth_time.h"
#include "env/meta_directories.h"
#include "sqlite/locks.h"

namespace litefs {
namespace {

constexpr int64_t kFileTimeNsPerMs = 1'000'000;
constexpr int64_t kFileTimeNsPerSecond = 1'000'000'000;

// A build may give all its files one time, so whole seconds that a program has set prove nothing.
bool is_as_noted(const ControlState& control, const FileInfo& file) {
  const bool is_time_set = file.mtime_ns % kFileTimeNsPerSecond == 0 && file.ctime_ns != file.mtime_ns;
  return file.size_bytes == control.clean_size_bytes && file.mtime_ns == control.clean_mtime_ns && !is_time_set;
}

// Whether a checkpoint has put all up to `earlier` into the file. Within one term, a WAL is restarted only after that.
bool is_wal_restart(const LogEntryInfo& earlier, const LogEntryInfo& next) {
  const WalAnchor from = WalAnchor::load(earlier.note.data()), to = WalAnchor::load(next.note.data());
  return earlier.position.epoch == next.position.epoch && from.frame != 0 && to.frame != 0 && from.salts != to.salts;
}

// Whether a primary has left commits in the WAL that the file may lack.
bool needs_wal(const ControlState& control) {
  return !control.applied_last && control.current.anchor.frame != 0 && !control.wal_in_file;
}

Result<bool> is_touched(FileSystem& files, const DatabasePaths& paths) {
  const FileInfo file = TRY(files.info(paths.database()));
  const int64_t noted_ns = TRY(files.info(paths.control())).mtime_ns;
  const ControlState control = TRY(Control::open_closed(files, paths.control()))->state();
  if (control.file_suspect || (file.ctime_ns >= noted_ns && !is_as_noted(control, file))) return true;
  if (needs_wal(control)) return TRY(find_wal_end(files, paths)).frame == 0;
  // Any start captures what has been added to a primary's WAL.
  if (!control.applied_last || !TRY(files.exists(paths.wal()))) return false;
  const FileInfo wal = TRY(files.info(paths.wal()));
  return wal.size_bytes > kWalHeaderBytes && wal.mtime_ns >= std::max(noted_ns, control.clean_mtime_ns);
}

class Examination {
 public:
  Examination(const NodeEnvironment& env, const DatabasePaths& paths, const LastRun& run)
      : env_(env), files_(env.files), paths_(paths), run_(run) {}

  Result<std::optional<LeftFile>> run() {
    const std::optional<LeftFile> none;
    left_.name = paths_.name();
    left_.control = TRY(Control::open_closed(files_, paths_.control()))->state();
    if (!TRY(is_settled())) return none;
    TRY(identify_file());
    if (!run_.is_put_back && (is_left_to_recovery() || !TRY(has_own_content()))) return none;
    if (file_.size_bytes == 0) return none;  // the database's start takes it for missing
    if (!TRY(is_whole_database(files_, paths_.database(), !left_.has_stale_wal))) return unreadable();
    left_.content = TRY(read_file_content(files_, paths_.database(), !left_.has_stale_wal));
    if (!run_.is_put_back && left_.content.checksum == control_.current.position.checksum) return none;
    if (!TRY(read_log()) && !run_.is_put_back) return none;
    TRY(find_base());
    left_.found.content = TRY(classify_content());
    if (left_.has_lost_wal && TRY(was_written_meanwhile())) return none;
    return std::optional(std::move(left_));
  }

 private:
  Result<std::optional<LeftFile>> unreadable() {
    if (TRY(is_in_use()) || TRY(was_written_meanwhile())) return std::optional<LeftFile>();
    left_.position = control_.current.position;
    left_.content.checksum = Checksum{env_.random.nonzero_u64()};  // it has none, and the status finds the copy by this
    left_.found.content = FoundFile::Content::kUnusable;
    left_.is_damaged = left_.lacks_pages = true;
    return std::optional(std::move(left_));
  }

  Result<bool> is_in_use() {
    return TRY(files_.open(paths_.database(), OpenMode::kReadOnly))->is_locked(kSharedFirst, kSharedSize);
  }

  // 0: the file system does not tell.
  Result<int64_t> birth_ns_of(const std::string& path) {
    return birth_time_ns(*TRY(files_.open(path, OpenMode::kReadOnly)));
  }

  // False: the node was itself changing the file, or has no state of it.
  Result<bool> is_settled() {
    if (control_.current.size_pages == 0 || control_.planned_kind != PlannedKind::kNone) return false;
    if (control_.log_uncommitted || control_.sums_in_doubt) return false;
    if (control_.applied_last && control_.current.position.epoch == Epoch()) return false;
    // With the VFS, the node may be passing from one of the application's processes to another.
    if (!run_.has_plain_files && TRY(is_in_use())) return false;
    return !TRY(files_.exists(paths_.copying())) && !TRY(files_.exists(paths_.former()));
  }

  Status identify_file() {
    file_ = TRY(files_.info(paths_.database()));
    const int64_t birth_ns = TRY(birth_ns_of(paths_.database()));
    control_birth_ns_ = TRY(birth_ns_of(paths_.control()));
    // The node sets its directory's time whenever it takes a new file (db/lifecycle/missing_file.h).
    const int64_t taken_ns = std::max(TRY(files_.info(paths_.meta())).mtime_ns, control_birth_ns_);
    known_ns_ = std::max(taken_ns, control_.clean_mtime_ns);
    if (birth_ns > known_ns_) TRY(open_log());
    left_.birth_ms = birth_ns / kFileTimeNsPerMs;
    left_.is_other_file = birth_ns > known_ns_;
    is_same_boot_ = control_.boot == page_hash(0, as_bytes(env_.clock.boot_id())).value;
    was_stopped_ = run_.was_stopped && control_.clean_mtime_ns != 0;
    left_.found.may_be_crash = !was_stopped_ && !left_.is_other_file;
    // Some entrypoints remove the WAL after a crash. After a boot, any start goes by the content.
    left_.has_lost_wal = run_.has_plain_files && left_.found.may_be_crash && is_same_boot_ && needs_wal(control_) &&
                         TRY(find_wal_end(files_, paths_)).frame == 0;
    return {};
  }

  // Whether the database's start gives the right answer after a crash, without another pass over all pages.
  bool is_left_to_recovery() const {
    if (!left_.found.may_be_crash || left_.has_lost_wal) return false;
    if (!run_.has_led) return true;
    const int64_t boot_ms = env_.clock.wall_ms() - env_.clock.boottime_ms();
    if (!is_same_boot_) return control_.applied_last || file_.mtime_ns / kFileTimeNsPerMs < boot_ms;
    // That start records any change of a primary's file, unless the file has shrunk.
    return !control_.applied_last && file_.size_bytes >= uint64_t{control_.current.size_pages} * control_.page_size;
  }

  // False: the WAL is the node's own, and may have commits that nothing else has.
  Result<bool> has_own_content() {
    const WalAnchor end = TRY(find_wal_end(files_, paths_));
    left_.has_frames = end.frame != 0;
    if (!left_.has_frames) return true;
    const bool is_untouched = is_as_noted(control_, file_);
    if (end == control_.current.anchor) {
      left_.has_stale_wal = control_.wal_in_file && !is_untouched;
      return left_.has_stale_wal && run_.has_plain_files;  // whose start drops it
    }
    if (left_.found.may_be_crash) return false;
    if (end.salts == control_.current.anchor.salts) return is_untouched && end.frame > control_.current.anchor.frame;
    return !left_.is_other_file || TRY(files_.info(paths_.wal())).ctime_ns >= file_.ctime_ns;
  }

  Status open_log() {
    if (!log_) log_ = TRY(ChangeLog::open(files_, paths_.log(), {}, std::nullopt, env_.log));
    if (const std::optional<LogEntryInfo> last = log_->last())
      known_ns_ = std::max(known_ns_, (last->wall_ms + 1) * kFileTimeNsPerMs);
    return {};
  }

  // False: the file may rightly be elsewhere than the log.
  Result<bool> read_log() {
    TRY(open_log());
    const std::optional<LogEntryInfo> last = log_->last();
    const std::optional<Position> oldest = TRY(log_->oldest_before());
    left_.position = last ? last->position : control_.current.position;
    if (!last || !oldest) return true;
    left_.committed_ms = last->wall_ms;
    left_.logged.push_back(*oldest);
    const std::unique_ptr<LogCursor> cursor = TRY(log_->read_after(*oldest));
    for (LogEntryInfo earlier; TRY(cursor->next()); earlier = cursor->info()) {
      if (is_wal_restart(earlier, cursor->info())) checkpointed_ = left_.logged.size() - 1;
      left_.logged.push_back(cursor->info().position);
    }
    if (left_.position == control_.current.position && !needs_wal(control_)) checkpointed_ = left_.logged.size() - 1;
    // The files in a copy of a running node's directory are of different moments.
    is_in_copy_ =
        control_birth_ns_ / kFileTimeNsPerMs > last->wall_ms + 1 && control_birth_ns_ > control_.clean_mtime_ns;
    if (is_in_copy_ && !was_stopped_ && !control_.applied_last) return false;
    if (left_.position == control_.current.position) return true;
    return !control_.applied_last && !left_.has_frames && control_.current.position.before(left_.position);
  }

  // Of a directory that is new. An owner who unpacks an archive makes it anew too, but in the same parent.
  Result<bool> is_of_new_image_or_volume() {
    if (run_.chosen_directory.empty()) return true;
    const Result<std::unique_ptr<File>> parent =
        files_.open(directory_of(run_.chosen_directory) + "/.", OpenMode::kReadOnly);
    if (!parent.ok()) return true;  // the node's user may only pass through it
    const uint64_t device = TRY(files_.info(directory_of(paths_.database()) + "/.")).device;
    return TRY(parent.value()->info()).device != device || birth_time_ns(*parent.value()) > known_ns_;
  }

  Status find_base() {
    const std::optional<RestoreNote> note = TRY(RestoreNote::read(files_, paths_.database()));
    const bool is_new = left_.is_other_file || left_.birth_ms == 0;
    if (note && is_new && note->restored_ms >= left_.committed_ms) left_.restore = note;
    const bool has_other_place = !is_in_copy_ && TRY(birth_ns_of(directory_of(paths_.database()) + "/.")) > known_ns_;
    left_.may_be_unpacked = has_other_place && !TRY(is_of_new_image_or_volume());
    // An application makes a file where it finds none.
    const bool was_missing = TRY(files_.exists(paths_.missing()));
    left_.found.has_base = left_.restore || !(has_other_place || was_missing);
    if (!left_.found.has_base && !left_.has_lost_wal) left_.found.may_be_crash = false;
    return {};
  }

  Result<FoundFile::Content> classify_content() {
    using Content = FoundFile::Content;
    const Checksum checksum = left_.content.checksum;
    if (checksum == left_.position.checksum) return Content::kBase;
    const bool is_logged = std::ranges::count(left_.logged, checksum, &Position::checksum) != 0;
    if (left_.has_lost_wal && TRY(is_as_checkpointed(files_, paths_, file_))) {
      // A checkpoint that a reader has held up leaves pages of several states.
      left_.is_damaged = left_.lacks_pages = !is_logged;
      return is_logged ? Content::kKnown : Content::kUnusable;
    }
    // An application that has outlived the node may have committed its way back to that state.
    if (left_.has_lost_wal && is_logged && !has_gone_back(checksum))
      return is_older_than_last_commit() ? Content::kKnown : Content::kUnknown;
    const TreeState trees = TRY(check_file_trees(files_, paths_.database(), !left_.has_stale_wal));
    const bool is_made_anew = (left_.is_other_file || !left_.found.has_base || has_counted_anew()) &&
                              !(left_.restore && left_.birth_ms <= left_.restore->restored_ms);
    left_.is_damaged = trees == TreeState::kDamaged;
    if (left_.is_damaged || (trees == TreeState::kNoRows && is_made_anew)) return Content::kUnusable;
    if (!is_logged) return Content::kUnknown;
    // The node's own file is behind if it has lost its WAL, or writes that were not synced.
    const bool was_whole = control_.clean_mtime_ns != 0 && !control_.clean_unsynced &&
                           (control_.wal_in_file || control_.current.anchor.frame == 0) &&
                           left_.position == control_.current.position;
    left_.found.may_be_crash = !was_whole && !left_.is_other_file && !has_gone_back(checksum);
    return Content::kKnown;
  }

  bool is_older_than_last_commit() const {
    return (file_.mtime_ns + file_time_error_ns(file_.mtime_ns)) / kFileTimeNsPerMs < left_.committed_ms;
  }

  // An application that has outlived the node may write while the file is read.
  Result<bool> was_written_meanwhile() {
    const FileInfo now = TRY(files_.info(paths_.database()));
    return now.mtime_ns != file_.mtime_ns || now.size_bytes != file_.size_bytes;
  }

  // Whether a primary's file has a state from before its last checkpoint, which no crash undoes.
  bool has_gone_back(Checksum checksum) const {
    if (!run_.has_plain_files || control_.applied_last || is_in_copy_ || left_.has_frames) return false;
    return std::ranges::count(std::span(left_.logged).subspan(checkpointed_), checksum, &Position::checksum) == 0;
  }

  // Whether the file has been emptied and written again. SQLite raises the counter when it shrinks a file.
  bool has_counted_anew() const {
    const bool has_shrunk = left_.content.size_bytes < uint64_t{control_.current.size_pages} * control_.page_size;
    return has_shrunk && (!was_stopped_ || left_.content.change_counter <= control_.change_counter);
  }

  const NodeEnvironment& env_;
  FileSystem& files_;
  const DatabasePaths& paths_;
  const LastRun& run_;
  LeftFile left_;
  const ControlState& control_ = left_.control;
  FileInfo file_;
  std::unique_ptr<ChangeLog> log_;
  int64_t control_birth_ns_ = 0;
  int64_t known_ns_ = 0;     // the file that the node has left was born by then
  size_t checkpointed_ = 0;  // the index in `logged` of the last state that the file is known to have had
  bool is_same_boot_ = false;
  bool is_in_copy_ = false;
  bool was_stopped_ = false;
};

}  // namespace

Result<std::vector<std::string>> find_touched_files(FileSystem& files, const Options& options, bool wants_all) {
  std::vector<std::string> names;
  for (const std::string& entry : TRY(meta_entries(files, options.data_dir))) {
    const std::optional<std::string> name = unescape_database_name(entry);
    if (!name || !options.program.serve.choice.takes(*name)) continue;
    // The database's start reports what is missing or cannot be read.
    const Result<bool> touched = is_touched(files, DatabasePaths(options.data_dir, *name));
    if (touched.ok() && (wants_all || touched.value())) names.push_back(*name);
  }
  return names;
}

Result<std::optional<LeftFile>> examine_left_file(const NodeEnvironment& environment, const DatabasePaths& paths,
                                                  const LastRun& run) {
  return Examination(environment, paths, run).run();
}

}  // namespace litefs
