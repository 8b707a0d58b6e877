#include "tools/daemon/files_service.h"

#include <poll.h>
#include <sys/eventfd.h>

#include <algorithm>
#include <cerrno>

#include "backup/bootstrap/local_data.h"
#include "base/unit_text.h"
#include "db/state/control.h"
#include "env/data_layout.h"
#include "env/meta_directories.h"
#include "files/survey.h"
#include "node/failover/role_requests.h"
#include "node/status/node_role.h"

namespace litefs {
namespace {

constexpr int kKeeperLookMs = 250;
constexpr std::chrono::milliseconds kKeeperWaitStep{50};
constexpr int64_t kKeeperHungMs = 60'000;
constexpr int64_t kStrayLookMaxMs = 5000;
constexpr int64_t kKeeperRestartMs = 500;
constexpr int64_t kLeaseAskEveryMs = 500;
// What holds the keeper up for less is part of every change of role.
constexpr int64_t kDelayToldAfterMs = 3000;
// Replicas and the backup are given a second for each megabyte of files, up to this.
constexpr uint64_t kAllowedBytesPerMs = 1000;
constexpr int64_t kAllowanceMaxMs = 600'000;

int64_t behind_ms(const KeeperReport& report) {
  return report.behind_since_ms == 0 ? 0 : steady_ms() - static_cast<int64_t>(report.behind_since_ms);
}

// For a keeper that works on the archive's file before the node has opened it.
Result<KeeperReport> ask_before_start(KeeperProcess& keeper, const KeeperRequest& request,
                                      const std::function<bool()>& is_cancelled) {
  keeper.send(request);
  KeeperReport report;
  while (report.stored_ticket < request.ticket) {
    if (is_cancelled()) return Error(ErrorCode::kCancelled, "the start is cancelled");
    report = TRY(keeper.receive(kKeeperLookMs)).value_or(report);
    const bool has_failed = report.stored_ticket >= request.ticket || behind_ms(report) > kDelayToldAfterMs;
    if (has_failed && !report.store_error.empty()) return Error(ErrorCode::kIo, "files.dir: " + report.store_error);
  }
  return report;
}

}  // namespace

DatabasePlace database_place_of(const Options& options) {
  return {options.data_dir, options.program.serve.dir, options.program.serve.choice};
}

Result<std::function<bool(const std::string&)>> find_hidden_names(FileSystem& files, const Options& options) {
  const auto is_second = std::bind_front(is_second_name, options.program.files, database_place_of(options));
  std::set<std::string> shown;
  for (const std::string& entry : TRY(meta_entries(files, options.data_dir))) {
    const std::optional<std::string> name = unescape_database_name(entry);
    if (!name || !is_second(*name)) continue;
    const Result<std::unique_ptr<Control>> control =
        Control::open_closed(files, DatabasePaths(options.data_dir, *name).control());
    if (control.ok() && control.value()->state().current.size_pages != 0) shown.insert(parent_path_of(*name));
  }
  return std::function<bool(const std::string&)>(
      [=](const std::string& name) { return !shown.contains(parent_path_of(name)) && is_second(name); });
}

FilesService::FilesService(const Options& options, bool takes_directories)
    : settings_{.files = options.program.files,
                .keeps_own_changes = options.lease.promotes_on_write && options.candidate,
                .takes_directories = takes_directories,
                .has_application = !options.exec.empty(),
                // No key lets one node's file overrule what its peers have confirmed.
                .may_refuse = !options.takes_peers && !options.exec.empty() && !options.program.skip_sync,
                .on_conflict = static_cast<uint64_t>(options.takes_peers ? OnConflict::kRefuse : options.on_conflict)} {
}

FilesService::~FilesService() { FilesService::stop(); }

Status FilesService::store_offline_changes(const Options& options, const Log& log,
                                           const std::function<bool()>& is_cancelled) {
  KeeperSettings settings = settings_;
  settings.databases = database_place_of(options);
  settings.archive_path = database_path(options.data_dir, kArchiveName);
  settings.has_application = false;
  const std::shared_ptr<KeeperProcess> keeper = TRY(KeeperProcess::start(settings));
  KeeperRequest request{.ticket = 1, .archive = KeeperRequest::ArchiveState::kReady};
  // As a primary's, the keeper would also tidy the archive up, which is no change of the owner's.
  if (!TRY(ask_before_start(*keeper, request, is_cancelled)).holds_changes) {
    keeper->kill();
    return {};
  }
  request.ticket = 2;
  request.syncs = 1;
  request.role = KeeperRequest::Role::kLead;
  const KeeperReport report = TRY(ask_before_start(*keeper, request, is_cancelled));
  keeper->stop();
  if (!report.warning.empty()) log.warning("the copy of the files needs attention").kv("why", report.warning);
  return {};
}

Status FilesService::bring_files(Node& node, const std::function<bool()>& is_cancelled) {
  const Options& options = node.options();
  const NodeEnvironment& env = node.environment();
  // With the bucket's lease the first node leads by itself, unless first-data makes it wait for the others.
  const bool leads_alone = options.lease.is_in_bucket() && options.lease.first_data.empty();
  if (!options.lease.elects() || leads_alone || node.node_file().cluster() != 0 ||
      TRY(has_any_history(env.files, options.data_dir)))
    return {};
  const DirectorySurvey survey = TRY(survey_directories(settings_.files, database_place_of(options)));
  // A package makes empty folders on every machine, so they count as data only beside a database.
  if (survey.files == 0 && (!survey.has_empty_folder || survey.databases.empty())) return {};
  env.log.info("storing the application's files").kv("files", survey.files).kv("size", size_text(survey.size_bytes));
  KeeperSettings settings = settings_;
  settings.databases = database_place_of(options);
  settings.is_first_data = true;
  TRY(env.files.make_directories(databases_dir(options.data_dir)));
  settings.archive_path = database_path(options.data_dir, kArchiveName);
  const std::shared_ptr<KeeperProcess> keeper = TRY(KeeperProcess::start(settings));
  TRY(ask_before_start(
      *keeper,
      {.ticket = 1, .syncs = 1, .role = KeeperRequest::Role::kLead, .archive = KeeperRequest::ArchiveState::kAbsent},
      is_cancelled));
  keeper->stop();
  return {};
}

Status FilesService::start(Node& node) {
  const Options& options = node.options();
  settings_.databases = database_place_of(options);  // the node's start has settled which guesses hold
  settings_.archive_path =
      options.fuse_dir.empty() ? database_path(options.data_dir, kArchiveName) : options.fuse_dir + "/" + kArchiveName;
  wake_ = Descriptor(eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC));
  if (!wake_.valid()) return errno_error(errno, "start the keeper of the files");
  node_ = &node;
  repeats_.emplace(node.environment().log);
  node.watchers().add(*this);
  thread_ = node.environment().runtime.start_thread("files", [this] { run(); });
  return {};
}

void FilesService::stop() {
  if (is_stopping_.exchange(true) || !thread_) return;
  node_->watchers().remove(*this);
  wake();
  thread_.reset();
}

// ---- the thread ----

void FilesService::wake() { eventfd_write(wake_.get(), 1); }

// A primary's archive moves by the keeper's own commits, nearly always.
void FilesService::position_moved(const std::string& name, std::span<const TransactionInfo> /*steps*/) {
  if (!node_->is_primary()) database_changed(name);
}

void FilesService::database_changed(const std::string& name) {
  if (name == kArchiveName) wake();
}

void FilesService::run() {
  while (!is_stopping_) {
    const int64_t began_ms = steady_ms();
    const Result<std::shared_ptr<KeeperProcess>> keeper = KeeperProcess::start(settings_);
    const Status attended = keeper.ok() ? attend(*keeper.value()) : keeper.error();
    if (keeper.ok()) attended.ok() ? keeper.value()->stop() : keeper.value()->kill();
    {
      MutexLock lock(mutex_);
      if (keeper_) former_refusals_ += keeper_->queue().refusals();
      former_strays_ = strays_locked();
      keeper_.reset();
      if (attended.ok()) return;
      if (report_.store_error.empty()) report_.place_error = report_.store_error = attended.error().message();
      if (report_.behind_since_ms == 0) report_.behind_since_ms = static_cast<uint64_t>(steady_ms());
    }
    repeats_->line(LogLevel::kWarning, "the keeper of the files is started again", "keeper", "", steady_ms())
        .error(attended.error());
    while (!is_stopping_ && steady_ms() < began_ms + kKeeperRestartMs)
      node_->environment().runtime.sleep_for(kKeeperWaitStep);
  }
}

Status FilesService::attend(KeeperProcess& keeper) {
  {
    MutexLock lock(mutex_);
    keeper_ = keeper.shared_from_this();
    counted_bytes_ = report_.lost_count = 0;
  }
  ask(true);
  uint64_t progress = 0;
  for (int64_t alive_ms = steady_ms(), lease_asked_ms = 0; !is_stopping_; ask(false)) {
    allowance_ms();  // counts the bytes when they are stored
    pollfd wanted[] = {{keeper.socket(), POLLIN, 0}, {wake_.get(), POLLIN, 0}};
    poll(wanted, std::size(wanted), kKeeperLookMs);
    if (eventfd_t count = 0; wanted[1].revents != 0) eventfd_read(wake_.get(), &count);
    const std::optional<KeeperReport> report = wanted[0].revents != 0 ? TRY(keeper.receive(0)) : std::nullopt;
    if (report) take(*report);
    const int64_t now_ms = steady_ms();
    bool wants_lease = false;
    {
      MutexLock lock(mutex_);
      const bool has_worked = std::exchange(progress, keeper.queue().progress()) != keeper.queue().progress();
      if (report || has_worked || unanswered_.empty() || !report_.place_error.empty()) alive_ms = now_ms;
      wants_lease = settings_.keeps_own_changes && report_.holds_changes && now_ms >= lease_asked_ms + kLeaseAskEveryMs;
    }
    if (now_ms - alive_ms > kKeeperHungMs)
      return Error(ErrorCode::kTimedOut, "the keeper of the files does not answer");
    if (!wants_lease || node_->role() != NodeRole::kReplica || !node_->is_ready() || node_->is_stopping()) continue;
    lease_asked_ms = now_ms;
    node_->requests().promote_for_write([](const Status&) {});
  }
  return {};
}

uint64_t FilesService::ask(bool in_any_case) {
  using Role = KeeperRequest::Role;
  using ArchiveState = KeeperRequest::ArchiveState;
  MutexLock asking(asking_);
  Asked now{last_.request, {}, node_->is_ready() || node_->is_primary(), steady_ms()};
  now.request.role = node_->is_primary() ? Role::kLead : node_->reaches_primary() ? Role::kFollow : Role::kUndecided;
  now.request.scans = scans_;
  now.request.responses = responses_;
  now.request.syncs = syncs_;
  now.request.archive = ArchiveState::kAbsent;
  if (const std::shared_ptr<Database> archive = node_->store().find(kArchiveName)) {
    const DatabaseInfo info = archive->info();
    now.position = info.position;
    // A replica's file may hold a write that no primary has had.
    const bool is_sound =
        archive->captures() ||
        (archive->readable() && (node_->is_primary() || (!info.diverged && info.position != kUnknownPosition)));
    if (info.size_pages != 0) now.request.archive = ArchiveState::kReady;
    if (info.state != DatabaseState::kReady || (info.size_pages != 0 && !is_sound))
      now.request.archive = ArchiveState::kUnavailable;
  }
  if (now.position != last_.position || now.request.archive != last_.request.archive) ++now.request.archive_changes;
  const bool is_same = now.request.archive_changes == last_.request.archive_changes &&
                       now.request.role == last_.request.role && now.is_node_ready == last_.is_node_ready;
  if (is_same && is_last_sent_ && !in_any_case) return last_.request.ticket;
  ++now.request.ticket;
  last_ = now;
  MutexLock lock(mutex_);
  is_last_sent_ = keeper_ && keeper_->send(now.request);
  if (!is_last_sent_) return now.request.ticket;
  // The keeper answers the last request that it has, so of those that wait long only the last few matter.
  constexpr size_t kUnansweredMax = 1024;
  if (unanswered_.size() == kUnansweredMax) unanswered_.pop_front();
  unanswered_.push_back(now);
  return now.request.ticket;
}

void FilesService::take(const KeeperReport& report) {
  KeeperReport before;
  bool is_news = false;
  {
    MutexLock lock(mutex_);
    before = std::exchange(report_, report);
    // A new keeper has answered nothing yet.
    report_.placed_ticket = std::max(before.placed_ticket, report.placed_ticket);
    report_.stored_ticket = std::max(before.stored_ticket, report.stored_ticket);
    if (report.place_error.empty() || report.has_place_failed) has_place_failed_ = report.has_place_failed;
    // A request that has failed stays, as the keeper tries it again unasked.
    for (; report.place_error.empty() && !unanswered_.empty() &&
           unanswered_.front().request.ticket <= report.placed_ticket;
         unanswered_.pop_front()) {
      placed_ = unanswered_.front();
      is_news = true;
      if (placed_->is_node_ready) settings_.may_refuse = false;
      // A keeper that is started again has its note to go by.
      if (placed_->request.role == KeeperRequest::Role::kLead && report.behind_since_ms == 0 &&
          report.stored_ticket == report.placed_ticket)
        settings_.takes_directories = false;
    }
    reported_.notify_all();
  }
  // Reads with a cookie wait for that.
  if (is_news && !node_->is_primary())
    node_->watchers().tell(
        [this](NodeWatcher& watcher) { &watcher == this ? void() : watcher.database_changed(kArchiveName); });
  log_news(before, report);
}

void FilesService::log_news(const KeeperReport& before, const KeeperReport& report) {
  const Log& log = node_->environment().log;
  if (report.lost_count > before.lost_count) {
    repeats_
        ->line(LogLevel::kWarning, "files that the cluster does not have are put aside; see 'litefs kept list'", "lost",
               "", steady_ms())
        .kv("last", report.last_lost);
  }
  if (!report.last_stray.empty() && report.last_stray != before.last_stray) {
    repeats_
        ->line(LogLevel::kWarning, "a file has changed on this replica, where that does not last", "stray", "",
               steady_ms())
        .kv("last", report.last_stray);
  }
  const Options& options = node_->options();
  const bool holds_reads = options.proxy.is_wanted() && !options.proxy.standby;
  if (holds_reads && !report.undone.empty() && report.undone != before.undone) {
    repeats_
        ->line(LogLevel::kWarning,
               "if such a change meets a commit on this replica or its election, the reads under way get 502", "reads",
               "", steady_ms())
        .kv("file", report.undone)
        .kv("to_mend", "list the paths that change the file in proxy.always-forward, or name it in files.exclude");
  }
  for (const std::string& link : report.outward_links) {
    if (std::ranges::find(before.outward_links, link) != before.outward_links.end()) continue;
    log.warning("the files behind a link are not replicated; to have them, add its target to files.dir")
        .kv("link", link);
  }
  for (const std::string& trouble : {report.warning, report.shortfall}) {
    if (trouble.empty() || trouble == before.warning || trouble == before.shortfall) continue;
    repeats_->line(LogLevel::kWarning, "the copy of the files needs attention", "left out", trouble, steady_ms())
        .kv("why", trouble);
  }
  if (report.has_conflict) return;  // it ends the start, with its own message
  if (report.has_store_failed) {
    repeats_
        ->line(LogLevel::kError, "the application's files cannot be copied", "files", report.store_error, steady_ms())
        .kv("why", report.store_error);
  } else if (report.store_error.empty() && repeats_->over("files")) {
    log.info("the application's files are copied again");
  }
}

// ---- what the node asks ----

Status FilesService::wait_for(const Wait& wait, bool is_for_storing) {
  if (!node_ || is_stopping_) return Error(ErrorCode::kCancelled, "the keeper of the files does not run");
  Runtime& runtime = node_->environment().runtime;
  if (wait.scans) ++scans_;
  if (is_for_storing) ++(wait.is_for_response ? responses_ : syncs_);
  const uint64_t ticket = ask(true);
  uint64_t progress = 0;
  for (int64_t until_ms = steady_ms() + wait.timeout_ms; !is_stopping_ && !wait.is_cancelled();) {
    MutexLock lock(mutex_);
    const auto is_answered = [&]() REQUIRES(mutex_) {
      return (is_for_storing ? report_.stored_ticket : report_.placed_ticket) >= ticket;
    };
    if (!is_answered()) runtime.wait_until(reported_, mutex_, runtime.now() + kKeeperWaitStep);
    const std::string& why = is_for_storing ? report_.store_error : report_.place_error;
    const bool has_failed = is_for_storing ? report_.has_store_failed : report_.has_place_failed;
    if (is_answered() && has_failed) return Error(ErrorCode::kUnavailable, why);
    if (is_answered() && why.empty()) return {};
    const uint64_t now = keeper_ ? keeper_->queue().progress() : progress;
    if (std::exchange(progress, now) != now && why.empty()) until_ms = steady_ms() + wait.timeout_ms;
    if (steady_ms() >= until_ms)
      return Error(ErrorCode::kTimedOut, why.empty() ? "the keeper of the files does not answer" : why);
  }
  return Error(ErrorCode::kCancelled, "the wait for the application's files is cancelled");
}

bool FilesService::is_stored() {
  MutexLock lock(mutex_);
  return keeper_ && placed_ && placed_->request.role == KeeperRequest::Role::kLead && keeper_->queue().is_quiet();
}

uint64_t FilesService::refusals() {
  MutexLock lock(mutex_);
  return former_refusals_ + (keeper_ ? keeper_->queue().refusals() : 0);
}

StrayCounts FilesService::strays() {
  MutexLock lock(mutex_);
  return strays_locked();
}

StrayCounts FilesService::strays_locked() {
  if (!keeper_) return former_strays_;
  return {.routine = former_strays_.routine + keeper_->queue().routine_strays(),
          .vital = former_strays_.vital + keeper_->queue().vital_strays()};
}

bool FilesService::are_strays_counted() {
  MutexLock lock(mutex_);
  return keeper_ && keeper_->queue().are_strays_counted();
}

bool FilesService::wait_strays_counted() {
  std::shared_ptr<KeeperProcess> keeper;
  bool may_lead = false;
  {
    MutexLock lock(mutex_);
    keeper = keeper_;
    may_lead = placed_ && placed_->request.role == KeeperRequest::Role::kLead;
  }
  if (!keeper) return false;
  if (keeper->queue().are_strays_counted()) return true;
  const auto look = [&] {
    const uint64_t number = keeper->queue().ask_look();
    ask(true);
    return keeper->queue().await_look(number, kStrayLookMaxMs);
  };
  // A keeper that leads counts nothing, and may answer the first look before it has heard of the term's end.
  return look() && (!may_lead || look());
}

Status FilesService::wait_stored(const Wait& wait) {
  if (!node_ || (!node_->is_primary() && !settings_.keeps_own_changes)) return {};
  // After a conflict no application has started, so a stop has nothing to wait for.
  if ((wait.is_for_response && is_stored()) || !check_no_conflict().ok()) return {};
  TRY(wait_for(wait, true));
  MutexLock lock(mutex_);
  if (report_.lacks_writes && !wait.is_for_response) return Error(ErrorCode::kUnavailable, report_.shortfall);
  return report_.holds_changes ? Error(ErrorCode::kReadOnly, "files have changed, and this node is not the primary")
                               : Status();
}

Status FilesService::wait_placed(const Wait& wait) {
  const Status placed = wait_for(wait, false);
  return placed.ok() ? placed : placed.error().with_context("the application's files are not in place");
}

Status FilesService::check_placed() {
  MutexLock lock(mutex_);
  const bool is_placed = placed_ && placed_->is_node_ready &&
                         (!node_->is_primary() || placed_->request.role == KeeperRequest::Role::kLead);
  if (is_placed && !has_place_failed_) return {};
  const std::string& why = report_.place_error;
  return Error(ErrorCode::kBusy, "the application's files are not in place" + (why.empty() ? " yet" : ": " + why));
}

Status FilesService::check_no_conflict() {
  MutexLock lock(mutex_);
  return report_.has_conflict && has_place_failed_ ? Error(ErrorCode::kInvalid, report_.place_error) : Status();
}

bool FilesService::is_unfit() {
  MutexLock lock(mutex_);
  return has_place_failed_;
}

Position FilesService::placed_position() {
  MutexLock lock(mutex_);
  return placed_ ? placed_->position : Position();
}

int64_t FilesService::allowance_ms() {
  const int64_t now_ms = steady_ms();
  MutexLock lock(mutex_);
  const uint64_t stored_bytes = keeper_ ? keeper_->queue().stored_bytes() : counted_bytes_;
  const auto more_ms =
      static_cast<int64_t>((stored_bytes - std::exchange(counted_bytes_, stored_bytes)) / kAllowedBytesPerMs);
  allowed_until_ms_ = std::min(std::max(allowed_until_ms_, now_ms) + more_ms, now_ms + kAllowanceMaxMs);
  return allowed_until_ms_ - now_ms;
}

Status FilesService::check_never_stored(const std::string& database, const Wait& wait) {
  uint64_t search = 0;
  {
    MutexLock asking(asking_);
    char* const sought = last_.request.sought;
    sought[database.copy(sought, sizeof last_.request.sought - 1)] = '\0';
    search = ++last_.request.searches;
  }
  TRY(wait_for(wait, true));
  MutexLock lock(mutex_);
  if (report_.searches != search) return Error(ErrorCode::kBusy, "the keeper of the files is busy");
  return report_.trace.empty() ? Status() : Error(ErrorCode::kExists, report_.trace);
}

FilesStatus FilesService::status() {
  FilesStatus status;
  for (const FilesOptions::Directory& directory : settings_.files.directories)
    status.directories.push_back(directory.path);
  MutexLock lock(mutex_);
  status.count = report_.count;
  status.size_bytes = report_.size_bytes;
  status.lag_ms = behind_ms(report_);
  if (!unanswered_.empty()) status.lag_ms = std::max(status.lag_ms, steady_ms() - unanswered_.front().at_ms);
  if (report_.has_store_failed || behind_ms(report_) > kDelayToldAfterMs) status.error = report_.store_error;
  if (status.error.empty()) status.error = report_.shortfall;
  status.warning = report_.warning;
  status.open = report_.late_files;
  status.undone = report_.undone;
  return status;
}

}  // namespace litefs
