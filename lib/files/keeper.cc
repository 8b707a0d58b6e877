#include "files/keeper.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <algorithm>
#include <cerrno>

#include "base/text.h"
#include "base/time_text.h"
#include "base/types.h"
#include "env/birth_time.h"
#include "env/file.h"
#include "files/comparison.h"
#include "sqlite/file_name.h"

namespace litefs {
namespace {

// An open connection would keep the archive from being evicted, deleted or replaced.
constexpr int64_t kArchiveOpenMs = 1000;
// A marker that came back at once would make the application's `rm -r` fail.
constexpr int64_t kMarkEveryMs = 2000;
// Unless somebody waits, a primary stores open and mapped files this often.
constexpr int64_t kOpenCopyMs = 1000;
// More unwatched directories or files than these would take a response too long to scan.
constexpr size_t kScannedForResponseMax = 200;
constexpr uint64_t kMassRemovalMin = 10;

using Role = KeeperRequest::Role;
using ArchiveState = KeeperRequest::ArchiveState;

std::string mass_removal_text(const FileTree::Root& root, uint64_t count, int64_t before_ms) {
  return std::to_string(count) + " files have left " + root.path +
         " while the node was stopped, and count as deleted. If there is a backup, this fetches them: litefs files "
         "restore -time " +
         rfc3339_text(before_ms) + " " + shell_word(root.key) + " NEW-DIRECTORY";
}

// Empty: the application's own files have none.
std::string own_troubles_text(const Changes& changes) {
  std::string first;
  size_t count = 0;
  for (const auto& [path, change] : changes.all()) {
    if (!change.trouble.empty() && !change.is_foreign && ++count == 1) first = change.trouble;
  }
  return count <= 1 ? first : first + " (one of " + std::to_string(count) + " paths)";
}

std::string unwatched_links_text(size_t count) {
  if (count <= kScannedForResponseMax) return "";
  return "responses do not wait for writes through other hard links to " + std::to_string(count) +
         " files: name their folder in files.exclude, or raise fs.inotify.max_user_watches and restart the node";
}

std::string near_limit_text(uint64_t size_bytes, uint64_t bytes_max) {
  if (bytes_max == 0 || size_bytes < bytes_max - bytes_max / 10) return "";
  return "the files have nine tenths of files.max-size, beyond which they are not copied and responses fail: raise it, "
         "or remove files";
}

// The archive's role follows the node's a moment later.
Status with_late_role_as_busy(const Status& status) {
  const bool is_archives = !status.ok() && status.error().system_error() == 0;
  if (!is_archives || (status.error().code() != ErrorCode::kReadOnly && status.error().code() != ErrorCode::kDiverged))
    return status;
  return Error(ErrorCode::kBusy, status.error().message());
}

}  // namespace

Keeper::Keeper(KeeperSettings settings, KeeperNote note, EventQueue& queue, Application* application)
    : settings_(std::move(settings)),
      note_(std::move(note)),
      tree_(settings_.files.directories, settings_.databases, ".litefs-" + hex16(note_.content().id) + ".tmp"),
      changes_(queue, tree_),
      parts_{tree_, known_, changes_, queue},
      recorder_(parts_, settings_, settings_.is_first_data ? 0 : note_.writer(), application),
      mapped_(tree_, application) {
  if (settings_.is_first_data) tree_.expect_first_start();
}

Status Keeper::set_has_led(bool has_led) {
  KeeperNote::Content content = note_.content();
  content.has_led = has_led ? 1 : 0;
  TRY(note_.set(content));
  set_stray_duty();
  return {};
}

void Keeper::set_stray_duty() {
  using Duty = StrayChanges::Duty;
  const bool has_led = note_.content().has_led != 0;
  Duty duty = request_.role == Role::kFollow ? Duty::kLearn : Duty::kTell;
  if (leads() || has_led) duty = Duty::kCount;
  if ((leads() && has_led) || settings_.keeps_own_changes) duty = Duty::kNone;
  mirror_.strays().set_duty(duty);
}

Status Keeper::note_round() {
  KeeperNote::Content content = note_.content();
  content.round = head_.number;
  content.stamp = head_.stamp;
  content.boot = note_.present_boot();
  return note_.set(content);
}

// ---- the archive and the top directories ----

Result<Archive*> Keeper::open_archive(bool creates) {
  const std::string& path = settings_.archive_path;
  worked_ms_ = steady_ms();
  if (creates) {
    // It has the content of private files.
    const Descriptor made(open(path.c_str(), O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, S_IRUSR | S_IWUSR));
    if (!made.valid()) return Error(ErrorCode::kBusy, errno_error(errno, "create " + path).message());
  }
  const bool may_exist = request_.archive == ArchiveState::kReady || leads();
  const std::optional<FileStamp> file = may_exist ? TRY(stamp_at(AT_FDCWD, path.c_str(), path)) : std::nullopt;
  if (file && file->kind() != FileEntry::Kind::kFile) return Error(ErrorCode::kInvalid, path + " is no regular file");
  if (!file && request_.archive == ArchiveState::kReady) return Error(ErrorCode::kBusy, path + " is missing");
  const FileStamp opened = std::exchange(archive_file_, file.value_or(FileStamp()));
  if (archive_ && opened.is_same_inode(archive_file_) && archive_->is_blank() == !file) return archive_.get();
  archive_.reset();
  archive_ = TRY(!file     ? Archive::blank()
                 : leads() ? Archive::open_for_writing(path)
                           : Archive::open_for_reading(path));
  return archive_.get();
}

Status Keeper::check_roots() {
  if (changes_.take_unmount()) compared_.roots.clear();
  for (const FileTree::Root& root : tree_.roots()) {
    const auto before = compared_.roots.find(root.key);
    if (before == compared_.roots.end()) continue;
    const bool is_own_doing = changes_.was_removed(root.key) && do_changes_count();
    if (is_own_doing && root.opened.valid()) {
      // The application has made its directory anew.
      before->second = root.stamp;
      TRY(changes_.watch(root.key, TRY(tree_.place(root.key))));
      changes_.owe(root.key, {.is_deep = true});
    } else if (!is_own_doing && (!root.stamp.is_same_inode(before->second) || changes_.was_removed(root.key))) {
      compared_.roots.clear();
    }
  }
  return {};
}

Status Keeper::mark_roots() {
  const bool is_due = steady_ms() >= next_marking_ms_;
  if (is_due) next_marking_ms_ = steady_ms() + kMarkEveryMs;
  for (const FileTree::Root& root : tree_.roots()) {
    const bool is_in_use = !compared_.unarchived.contains(root.key) || do_changes_count();
    if (!root.opened.valid() || !is_in_use) continue;
    if (compared_.unmarked.contains(root.key)) {
      TRY(note_.mark(root));
      compared_.unmarked.erase(root.key);
    } else if (is_due && changes_.all().empty() && steady_ms() - worked_ms_ > kArchiveOpenMs) {
      if (tree_.has_nodes_files(root)) changes_.unwatch_marker();
      if (!TRY(note_.is_marked(root))) TRY(note_.mark(root));
    }
    if (leads() && tree_.has_nodes_files(root)) changes_.watch_marker(root);
  }
  return {};
}

// ---- from the archive to the directories ----

Status Keeper::place(const KeeperRequest& request) {
  const bool led = leads();
  must_scan_ = must_scan_ || request.scans != request_.scans;
  request_ = request;
  set_stray_duty();
  mirror_.strays().begin_look();
  changes_.set_close_wait(leads() ? kOpenCopyMs : Changes::kLateCopyMs);
  if (led != leads()) {
    parts_.queue.set_settled(false);
    archive_.reset();  // a replica's connection cannot write
    recorder_.forget_archive();
    changes_.retry_troubles();
    if (leads() && !compared_.unarchived.empty()) compared_.roots.clear();
  }
  TRY(tree_.open());
  changes_.read_events();
  TRY(check_roots());
  if (request.role == Role::kFollow) TRY(set_has_led(false));
  if (request.archive == ArchiveState::kUnavailable) {
    archive_.reset();
    return Error(ErrorCode::kBusy, std::string("the database ") + kArchiveName + " is not ready");
  }
  // The archive is on its way to this node, or has been deleted.
  if (request.archive == ArchiveState::kAbsent && !leads() && note_.content().round != 0) return {};
  if (!compared_.roots.empty() && !(std::exchange(must_scan_, false) ? scan_.run_whole() : scan_.step()))
    compared_.roots.clear();
  const bool is_followed = followed_ && followed_->archive_changes == request.archive_changes &&
                           followed_->role == request.role && !compared_.roots.empty() && to_place_.empty();
  if (!is_followed || (!leads() && !changes_.due(!do_changes_count()).empty())) {
    followed_.reset();
    const Result<Archive*> archive = open_archive();
    const Status followed = archive.ok() ? follow(*archive.value()) : archive.error();
    followed.ok() ? archive_->end() : archive_.reset();
    TRY(with_late_role_as_busy(followed));
    followed_ = request;
  }
  if (note_.content().has_led == 0) database_attributes_.place();
  const bool is_in_term = led && leads();
  if (!is_in_term && !do_changes_count() && std::exchange(may_have_git_locks_, false)) mirror_.remove_git_locks();
  may_have_git_locks_ = may_have_git_locks_ || leads();
  if (leads()) TRY(set_has_led(true));
  return mark_roots();
}

Status Keeper::follow(Archive& archive) {
  TRY(archive.begin_reading());
  const ArchiveRound head = TRY(archive.head());
  bool was_replaced = false;
  if (head.stamp != head_.stamp || compared_.roots.empty()) recorder_.forget_archive();
  if (!compared_.roots.empty() && head.stamp != head_.stamp) {
    const std::optional<ArchiveRound> last = TRY(archive.round(head_.number));
    was_replaced = head_.number != 0 && (!last || last->stamp != head_.stamp);
    if (head.number != 0) TRY(set_has_led(false));
    std::set<std::string> changed = was_replaced ? std::set<std::string>() : TRY(archive.changed_since(head_.number));
    const auto is_new = [&](const std::string& root) { return changed.contains(root); };
    if (was_replaced || head_.number == 0 || std::ranges::any_of(compared_.unarchived, is_new)) compared_.roots.clear();
    to_place_.merge(changed);
  }
  if (compared_.roots.empty()) {
    const int64_t began_ns = file_clock_ns();
    // Only what is known until now tells a change on this machine from one of the archive.
    if (!known_.empty()) mirror_.strays().notice_changes();
    TRY(compare(archive, head, was_replaced));
    mirror_.strays().excuse(to_place_, began_ns);
  }
  head_ = head;
  TRY(database_attributes_.read(archive));
  // A copy has given all files new times, so those do not tell which have changed here.
  const bool keeps_newer =
      settings_.keeps_own_changes && compared_.unmarked.empty() && !note_.has_power_cut() && note_.former_writer() == 0;
  const int64_t own_from_ns = keeps_newer ? note_.content().done_until_ns : INT64_MAX;
  TRY(mirror_.take(archive, to_place_, own_from_ns));
  if (!leads() || note_.content().has_led == 0) {
    changes_.read_events();
    TRY(sift_changes(archive));
    TRY(mirror_.take(archive, to_place_, own_from_ns));
  }
  TRY(note_round());
  return note_.end_refetch();
}

void Keeper::look_while_placing() {
  mirror_.strays().begin_look();
  changes_.read_events();
  // That also watches the new directories. What it cannot sift stays among the changes.
  if (!leads()) static_cast<void>(sift_changes(*archive_).ok());
  mirror_.strays().end_look();
}

Status Keeper::compare(Archive& archive, const ArchiveRound& head, bool was_replaced) {
  KeeperNote::Content note = note_.content();
  const std::optional<ArchiveRound> noted = TRY(archive.round(note.round));
  const bool is_exact = note.round == 0 || (noted && noted->stamp == note.stamp);
  const bool is_refetched = note_.former_writer() != 0;
  // The backup lacks this node's last rounds, so what they have stored is owed again.
  const bool is_behind = is_refetched && head.writer == note_.former_writer() && head.number < note.round;
  if (const int64_t began_ns = head.began_ms * 1'000'000; is_behind)
    note.done_until_ns = std::min(note.done_until_ns, std::max<int64_t>(0, began_ns - file_time_error_ns(began_ns)));
  // A crash may have come between a commit and its note.
  const bool is_own_head = is_behind || head.writer == note_.writer();
  const std::optional<ArchiveRound> base = is_own_head && (!is_exact || head.number == note.round + 1) ? head
                                           : is_exact ? noted.value_or(ArchiveRound())
                                                      : TRY(archive.last_round_of(note_.writer()));
  const bool has_led_last = note.has_led != 0 && (is_own_head || (is_exact && head.number == note.round));
  if (!has_led_last) TRY(set_has_led(false));
  const bool counts = !was_replaced && (has_led_last || (settings_.keeps_own_changes && (is_exact || is_behind)));
  const std::set<std::string> changed = base ? TRY(archive.changed_since(base->number)) : std::set<std::string>(), none;
  // A container's image, its entrypoint or a deploy may bring files. What no peer has confirmed can be overruled.
  const bool are_welcome = !was_replaced && (settings_.keeps_own_changes || (has_led_last && settings_.may_refuse));
  const std::unique_ptr<FileSystem> files = posix_file_system();
  for (const FileTree::Root& root : tree_.roots()) {
    if (!root.opened.valid()) TRY(files->make_directories(root.path));
  }
  TRY(tree_.open());
  parts_.queue.set_strays_counted(false);
  changes_.reset(note.done_until_ns);
  known_.clear();
  to_place_.clear();
  compared_.unarchived.clear();
  brought_.begin();
  database_attributes_.begin(note.done_until_ns);
  changes_.unwatch_marker();
  std::map<std::string, FileStamp> compared;
  std::set<std::string> ever_changed;
  for (const FileTree::Root& root : tree_.roots()) {
    compared[root.key] = root.stamp;
    ComparisonTerms terms{base ? &changed : nullptr, note.done_until_ns, counts, false, note_.has_power_cut()};
    // Without a base, a refetched archive meets the directory as a new container's.
    const bool is_marked = TRY(note_.is_marked(root)) && (base || !is_refetched);
    if (!is_marked) {
      compared_.unmarked.insert(root.key);
      if (are_welcome && ever_changed.empty()) ever_changed = TRY(archive.changed_since(0));
      terms = {.changed = are_welcome ? &ever_changed : nullptr,
               .new_files_count = are_welcome,
               .has_power_cut = note_.has_power_cut()};
    }
    if (!TRY(archive.find(root.key))) compared_.unarchived.insert(root.key);
    if (compared_.unarchived.contains(root.key) && !leads() && !do_changes_count()) {
      // The cluster's first file may be a stray one. A directory that cannot be watched is of no use yet.
      if (const Result<Place> top = tree_.place(root.key); top.ok())
        static_cast<void>(changes_.watch(root.key, top.value()).ok());
      continue;
    }
    if (compared_.unarchived.contains(root.key) || settings_.takes_directories) terms = {&none, 0, true};
    terms.is_made_anew = settings_.takes_directories && is_at_or_below(settings_.databases.data_dir, root.path);
    if (!is_marked && are_welcome && !settings_.takes_directories) terms.brought = &brought_;
    const uint64_t removed = TRY(compare_with_archive(parts_, archive, root.key, terms, to_place_));
    if (removed >= kMassRemovalMin && terms.done_until_ns != 0)
      compared_.mass_removal = mass_removal_text(root, removed, file_clock_ns() / 1'000'000 - 1);
  }
  // A comparison does not tell what has changed just now.
  parts_.queue.add_stray(/*is_vital=*/false);
  TRY(brought_.check_no_conflict());
  settings_.takes_directories = settings_.may_refuse = false;
  compared_.roots = std::move(compared);
  return {};
}

// Most events on a replica are of the mirror's own doing. The other changes are held if they count, and else undone.
Status Keeper::sift_changes(Archive& archive) {
  changes_.take_moves();
  std::vector<std::string> paths = changes_.due(!do_changes_count());
  for (size_t next = 0; next < paths.size(); ++next) {
    const std::string path = paths[next];
    const bool is_unarchived = compared_.unarchived.contains(root_key_of(path));
    if (!changes_.is_due(path) || (is_unarchived && leads())) continue;
    const Need need = changes_.take(path).need;
    const auto look = [&] { return is_foreign(archive, path, need, paths); };
    Result<bool> is_changed = look();
    if (!is_changed.ok() && !do_changes_count() && !is_unarchived && mirror_.opens_way(path, is_changed.error()))
      is_changed = look();
    parts_.queue.add_progress();
    if (is_changed.ok() && is_changed.value()) mirror_.strays().notice(path);
    if (!is_changed.ok() && is_changed.error().code() != ErrorCode::kNotFound) {
      changes_.fail(path, is_changed.error());
    } else if (is_changed.ok() && is_changed.value() && do_changes_count()) {
      changes_.hold(path);
    } else {
      if (is_changed.ok() && is_changed.value() && !is_unarchived) to_place_.insert(path);
      changes_.finish(path);
    }
  }
  return {};
}

Result<bool> Keeper::is_foreign(Archive& archive, const std::string& path, const Need& need,
                                std::vector<std::string>& more) {
  if (tree_.is_left_out(path)) return TRY(archive.find(path)).has_value();
  const std::optional<FileStamp> stamp = TRY(tree_.stamp(path));
  if (!stamp) return TRY(archive.find(path)).has_value() && !tree_.is_reserved(path);
  if (stamp->is_directory()) {
    const std::vector<std::string> names = TRY(changes_.look_into(path, need, known_));
    more.insert(more.end(), names.begin(), names.end());
  }
  const auto known = known_.find(path);
  if (known == known_.end() || !stamp->is_unchanged(known->second.stamp))
    return stamp->kind() != FileEntry::Kind::kFile || tree_.use_of(path) != FileTree::Use::kDatabase;
  known->second.stamp = *stamp;
  known->second.is_recent = false;
  // This node may lead before it reads the file again.
  if (stamp->kind() == FileEntry::Kind::kFile) changes_.file_watches().renew(path);
  return false;
}

// ---- from the directories to the archive ----

bool Keeper::do_responses_scan_files() {
  const size_t count = changes_.file_watches().unwatched().size();
  return count != 0 && count <= kScannedForResponseMax;
}

bool Keeper::is_round_due() {
  const bool is_sync = is_sync_waiting();
  const bool is_awaited = is_sync || request_.responses != stored_.responses;
  // A program gives a new file its size, and then maps it.
  const auto is_new_and_open = [this](const auto& change) {
    return change.second.is_open && !change.second.is_skipped && !known_.contains(change.first);
  };
  mapped_.look(is_awaited, is_sync || (is_awaited && std::ranges::any_of(changes_.all(), is_new_and_open)));
  if (is_sync) changes_.retry_troubles();
  recorder_.owe_presumed(request_.scans != stored_.scans);
  if (is_sync || (is_awaited && changes_.unwatched_directories().size() <= kScannedForResponseMax))
    changes_.owe_unwatched_directories();
  if (is_sync || (is_awaited && do_responses_scan_files())) scan_.run_unwatched();
  const int64_t idle_ms = steady_ms() - recorder_.next_round_ms();
  if (!is_awaited && idle_ms < 0) return false;
  if (!mapped_.paths(is_sync).empty() && (is_awaited || idle_ms >= kOpenCopyMs)) return true;
  const auto is_work = [&](const auto& change) {
    const auto& [path, what] = change;
    // An archive without a file would make the next node put its own files aside.
    if (is_root_path(path) && head_.number == 0 && !what.need.is_deep) return false;
    return changes_.is_due(path) || (is_awaited && what.need.is_owed && what.retry_ms == 0);
  };
  return std::ranges::any_of(changes_.all(), is_work);
}

Status Keeper::store() {
  has_more_work_ = false;
  if (!leads()) return {};
  const bool has_round = is_round_due();
  has_more_work_ = !has_round && recorder_.may_store_ahead();
  const auto work = [&]() -> Status {
    Archive* archive = TRY(open_archive());
    if (archive->is_blank()) archive = TRY(open_archive(true));
    if (!has_round) return recorder_.store_ahead(*archive, head_);
    TRY(recorder_.run_round(*archive, head_, mapped_.paths(is_sync_waiting()), is_sync_waiting()));
    std::erase_if(compared_.unarchived, [this](const std::string& root) { return known_.contains(root); });
    return note_round();
  };
  if (const Status stored = has_round || has_more_work_ ? work() : Status(); !stored.ok()) {
    archive_.reset();
    followed_.reset();
    has_more_work_ = false;
    return with_late_role_as_busy(stored);
  }
  for (const auto& [path, change] : changes_.all()) {
    if (change.need.is_awaited) return Error(ErrorCode::kBusy, tree_.shown(path) + " keeps changing");
  }
  stored_ = request_;
  return with_late_role_as_busy(store_beside_rounds());
}

// No archive is made for these alone.
Status Keeper::store_beside_rounds() {
  const bool has_attributes = database_attributes_.find_news();
  if (head_.number == 0) return {};
  if (has_attributes) TRY(database_attributes_.store(*TRY(open_archive()), head_));
  return brought_.has_news() ? brought_.store(*TRY(open_archive()), head_) : Status();
}

std::string Keeper::trace_of(const std::string& database) {
  const Result<Archive*> archive = open_archive();
  std::string present;  // outside serve.dir, where the databases may have lain before
  const auto counts = [&](const std::string& path) {
    const std::string file = FileName::parse(path).database, name = tree_.database_name_of(file);
    if (name == database || !tree_.root_of(file)) return true;
    const Result<std::optional<FileStamp>> stamp = tree_.stamp(file);
    if (!stamp.ok() || !stamp.value()) return true;
    // In serve.dir, it is or may become another database.
    if (name.empty()) present = tree_.shown(file);
    return false;
  };
  const Result<std::string> path = archive.ok() ? archive.value()->trace_of(database, counts) : archive.error();
  if (!path.ok()) return path.error().message();
  if (!path.value().empty()) return tree_.shown(path.value()) + " has been stored as a file";
  return present.empty()
             ? ""
             : "the present file " + present + " has a like name: remove it if it is a copy, and else use -skip";
}

int64_t Keeper::done_until_ns() const { return std::min(changes_.done_until_ns(), recorder_.verified_until_ns()); }

void Keeper::report_troubles(KeeperReport& report) {
  recorder_.rest(report);
  if (const std::string trouble = own_troubles_text(changes_); !trouble.empty() && do_changes_count()) {
    report.shortfall = trouble;
    report.lacks_writes = true;
  }
  if (!leads()) report.late_files.clear();
  if (leads() && report.shortfall.empty() && changes_.unwatched_directories().size() > kScannedForResponseMax) {
    report.shortfall = "responses do not wait for the files in " +
                       std::to_string(changes_.unwatched_directories().size()) +
                       " directories, which are only scanned: raise fs.inotify.max_user_watches";
  }
  if (const std::string path = tree_.shown(mapped_.too_large()); leads() && report.shortfall.empty() && !path.empty()) {
    report.shortfall = "responses do not wait for " + path +
                       ", which is large and written through a mapping. To leave it out, set files.exclude: [\"" +
                       literal_pattern(path) + "\"]";
  }
  const auto foreign =
      std::ranges::find_if(changes_.all(), [](const auto& change) { return change.second.is_foreign; });
  report.warning = foreign != changes_.all().end() ? foreign->second.trouble : leads() ? "" : mirror_.foreign_trouble();
  if (!report.warning.empty()) report.warning = "one of root's files is left out: " + report.warning;
  const std::string links = leads() ? unwatched_links_text(changes_.file_watches().unwatched().size()) : "";
  for (const std::string& more :
       {compared_.mass_removal, links, near_limit_text(head_.size_bytes, settings_.files.bytes_max),
        conflicts_warning(tree_, known_), mirror_.lost().warning(), mirror_.strays().warning(),
        recorder_.archiver().warning(), leads() ? recorder_.copier().warning() : ""})
    report.warning += (report.warning.empty() || more.empty() ? "" : "; ") + more;
}

void Keeper::rest(KeeperReport& report, bool has_succeeded) {
  mirror_.strays().end_look();
  const int64_t now_ms = steady_ms();
  int64_t behind_since_ms = has_succeeded ? INT64_MAX : now_ms;
  bool is_settled = has_succeeded && leads();
  report.holds_changes = false;
  report.has_conflict = !brought_.check_no_conflict().ok();
  for (const auto& [path, change] : changes_.all()) {
    if (!change.need.is_owed || (is_root_path(path) && head_.number == 0)) continue;
    is_settled = is_settled && change.retry_ms != 0;
    if (!change.is_foreign) behind_since_ms = std::min(behind_since_ms, change.since_ms);
    // Another term would not store what has been refused.
    report.holds_changes = report.holds_changes || (change.is_held && !change.is_refused && !leads());
  }
  const auto is_there = [](const FileTree::Root& root) { return root.opened.valid(); };
  const bool sees_all =
      mapped_.paths().empty() && changes_.unwatched_directories().empty() && !do_responses_scan_files();
  parts_.queue.set_settled(is_settled && sees_all && std::ranges::all_of(tree_.roots(), is_there));
  if (has_succeeded || report.behind_since_ms == 0)
    report.behind_since_ms = behind_since_ms == INT64_MAX ? 0 : static_cast<uint64_t>(behind_since_ms);
  report.count = head_.count;
  report.size_bytes = head_.size_bytes;
  report_troubles(report);
  report.outward_links = tree_.outward_links();
  report.lost_count = mirror_.lost().count();
  report.last_lost = mirror_.lost().last();
  report.last_stray = mirror_.strays().last();
  report.undone = mirror_.strays().recent();
  // An idle keeper writes nothing, so that a disk can sleep.
  if (followed_ && to_place_.empty() && now_ms - worked_ms_ <= kArchiveOpenMs) {
    KeeperNote::Content content = note_.content();
    content.done_until_ns = done_until_ns();
    static_cast<void>(note_.set(content).ok());  // an earlier time only means more reading at the next start
  }
  if (now_ms - worked_ms_ > kArchiveOpenMs) archive_.reset();
  tree_.close();
}

void Keeper::stop() {
  archive_.reset();
  if (!tree_.open().ok() || note_.has_power_cut()) return;
  changes_.read_events();
  KeeperNote::Content content = note_.content();
  if (followed_ && to_place_.empty()) content.done_until_ns = done_until_ns();
  const auto sync = [](const FileTree::Root& root) { return syncfs(root.opened.get()) == 0; };
  if (!note_.set(content).ok() || !std::ranges::all_of(tree_.roots(), sync)) return;
  content.boot = 0;
  static_cast<void>(note_.set(content).ok());
}

}  // namespace litefs
