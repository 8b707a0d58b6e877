#include "tools/daemon/daemon_node.h"

#include <filesystem>
#include <string>
#include <utility>
#include <vector>

#include "backup/bootstrap/local_data.h"
#include "db/files/companion_owners.h"
#include "db/kept/former_directories.h"
#include "env/data_layout.h"
#include "env/meta_directories.h"
#include "files/survey.h"
#include "node/cluster/start_checks.h"
#include "node/core/node_file.h"
#include "node/incidents/changed_files.h"
#include "preload/protocol.h"
#include "proxy/proxy.h"
#include "tools/daemon/job_process.h"
#include "tools/daemon/serve_front_end.h"

namespace litefs {
namespace {

// For so long a program that unpacks its directory may take from its first database to its last.
constexpr std::chrono::seconds kUnpackedWithin{1};

void log_archive_place(const Log& log, const Options& options) {
  if (!is_data_dir_among_databases(options)) return;
  if (meta_directory(options.data_dir, kArchiveName) == options.data_dir + "/meta") {
    log.info("the node's copy of the files lies among them; a backup of that directory must leave out .litefs*")
        .kv("directory", options.program.serve.dir);
  } else {
    log.info("the node's copy of the files lies outside of their directory")
        .kv("directory", databases_dir(options.data_dir, kArchiveName));
  }
}

}  // namespace

DaemonNode::DaemonNode(const Parts& parts, PlannedNode plan, std::unique_ptr<DaemonFrontEnd> front_end)
    : parts_(parts),
      options_(std::move(plan.options)),
      awaits_file_(plan.awaits_file),
      front_end_(std::move(front_end)) {
  if (front_end_->shows_real_files()) databases_.admit = admit_companion;
  env_.witness = parts_.witness;
  env_.before_demotion = [&tracer = parts_.tracer] { tracer.settle(); };
  env_.sharing = [this](const Options& options) { return front_end_->sharing(options, env_.files, parts_.tracer); };
  directory_.emplace(*files_, options_);
}

bool DaemonNode::may_be_displaced() const {
  return is_data_dir_among_databases(options_) && options_.backup.is_on() && options_.lease.is_in_bucket() &&
         options_.candidate && !options_.takes_peers;
}

bool DaemonNode::is_due(bool is_last_look) {
  if (services_) return false;
  if (awaits_file_) {
    ServeOptions& serve = options_.program.serve;
    if (serve.choice.finds_by_use) serve.choice.found = guess_databases(serve.dir, serve.choice);
    const Result<std::vector<std::string>> files = find_sqlite_files(*files_, options_);
    if (!files.ok() || files.value().empty()) {
      has_files_since_.reset();
      return false;
    }
    has_files_since_ = has_files_since_.value_or(env_.runtime.now());
    if (displaced_from_ && !is_last_look && env_.runtime.now() < *has_files_since_ + kUnpackedWithin) return false;
  }
  return !has_predecessor();
}

// The application may move its directory once more while the node starts.
Status DaemonNode::start(const Start& how) {
  has_tried_start_ = true;
  databases_.data_dir = GuardedDataDir::of(options_.data_dir, !options_.program.serve.dir.empty());
  TRY(databases_.data_dir.check_link(options_.program.serve.dir));
  const std::string own_file = options_.data_dir + "/" + kChosenName;
  if (displaced_from_) TRY(put_copied_state_aside());
  Status started =
      take_from_predecessor(env_.runtime, parts_.predecessor_max, [this] { return directory_->take(env_.log); });
  if (const std::string& kept = directory_->kept_archive(); !kept.empty()) {
    env_.log.warning("a restored archive of the files replaces this node's; 'litefs kept remove' frees its room")
        .kv("kept", kept);
  }
  const Result<FileInfo> before = files_->info(own_file);
  if (started.ok()) started = start_in_directory(how);
  if (started.ok()) displaced_from_.reset();
  const Result<FileInfo> after = files_->info(own_file);
  const bool has_moved = !after.ok() || !before.ok() || !after.value().is_same_file(before.value());
  if (started.ok() || !displaced_from_ || !has_moved || started.error().code() == ErrorCode::kCancelled) return started;
  env_.log.warning("the node's start is put off, as its files have been moved again").error(started.error());
  begin_anew();
  return {};
}

Status DaemonNode::start_in_directory(const Start& how) {
  databases_.path = databases_dir(options_.data_dir);
  TRY(make_keeper());
  taken_files_ = TakenFiles::before_start(*files_, *clock_, options_);
  const NodeServices::Settings settings{.importer = std::bind_front(import_by_process, options_.data_dir),
                                        .run_operation = std::bind_front(run_by_process, options_.data_dir),
                                        .make_proxy = Proxy::create,
                                        .predecessor_max = parts_.predecessor_max,
                                        .is_cancelled = how.is_cancelled,
                                        .before_proxy = how.before_proxy,
                                        .is_beside_application = awaits_file_,
                                        .displaced_from = displaced_from_.value_or(Epoch())};
  Result<std::unique_ptr<NodeServices>> made = NodeServices::create(env_, options_, settings);
  if (!made.ok() && awaits_file_ && !displaced_from_ && made.error().code() == ErrorCode::kInvalid) {
    return made.error().with_context(
        "a listed database was missing and not restored (restore-if-db-not-exists does that), and is there now");
  }
  services_ = TRY(std::move(made));
  Node& node = services_->node();
  if (keeper_) log_archive_place(env_.log, options_);
  lock_file_ = TRY(files_->info(options_.data_dir + "/lock"));
  primary_service_ = TRY(PrimaryService::start(node));
  if (parts_.config.has_trace()) trace_.emplace(node.watchers(), parts_.config.trace());
  TRY(how.before_front_end(node));
  if (keeper_) TRY(keeper_->bring_files(node, how.is_cancelled));
  TRY(front_end_->start(node, [&signals = parts_.signals] { signals.wake(); }));
  if (keeper_) TRY(keeper_->start(node));
  node.set_ready_callback([&signals = parts_.signals] { signals.wake(); });
  TRY(how.before_serving(node));
  TRY(services_->serve());
  is_serving_ = true;
  parts_.heartbeat.add(node);
  parts_.tracer.add(node);
  watch_coverage();
  if (InstallationWatch::is_needed(options_)) installation_.emplace(node, parts_.working_directory);
  if (StrayCommits::is_needed(options_)) stray_commits_.emplace(node);
  return {};
}

Status DaemonNode::check_changes_stay() {
  TRY(taken_files_.check_none_gave_way(*files_, *clock_));
  // The node's start has logged a list that cannot be read.
  Result<std::vector<ChangedFile>> changed = read_changed_files(*files_, options_.data_dir);
  if (!changed.ok()) return {};
  for (const ChangedFile& file : changed.value()) {
    if (stray_commits_ && !file.follows.empty()) continue;  // it may yet reach the primary
    const Result<std::string> name = find_change_set_aside(*files_, options_.data_dir, {file});
    if (!name.ok() || name.value().empty()) continue;
    env_.log.warning("a change that was made while this node was stopped is put aside, so applications run without it")
        .kv("database", file.name)
        .kv("to_mend", change_set_aside_event(file.name).remedy);
  }
  return {};
}

Status DaemonNode::check_cancelled_start() {
  if (!has_tried_start_ || is_serving_) return {};
  if (!options_.backup.is_on() || !options_.candidate || options_.takes_peers) return {};
  const Result<std::vector<std::string>> files = find_sqlite_files(*files_, options_);
  if (!files.ok() || files.value().empty()) return {};
  return Error(ErrorCode::kCancelled, "the node was stopped during its start, so the backup may lack commits of " +
                                          files.value().front() + "; the next start on this disk uploads them");
}

Status DaemonNode::make_keeper() {
  if (!options_.program.files.is_on()) return {};
  ServeOptions& serve = options_.program.serve;
  // Once there is an archive, a SQLite file that the node does not know may have come out of it.
  const bool has_had_archive =
      TRY(files_->exists(database_path(options_.data_dir, kArchiveName))) ||
      (has_archive_apart(options_.data_dir) && TRY(files_->exists(serve.dir + "/" + kMarkerName)));
  if (serve.choice.finds_by_use && (displaced_from_ || !has_had_archive))
    serve.choice.found = guess_databases(serve.dir, serve.choice);
  if (!serve.dir.empty()) databases_.hides = TRY(find_hidden_names(*files_, options_));
  keeper_ = std::make_unique<FilesService>(options_, displaced_from_.has_value());
  env_.keeper = keeper_.get();
  return {};
}

// One node of a process speaks for all.
void DaemonNode::watch_coverage() {
  const std::vector<Options>& stores = parts_.config.of_stores();
  const bool shows_databases = options_.program.serve.is_on || !options_.fuse_dir.empty();
  if (options_.exec.empty() && !options_.proxy.is_wanted() && !shows_databases) return;
  if (!stores.empty() && stores.front().data_dir != options_.data_dir) return;
  std::vector<Options> nodes = stores;
  nodes.push_back(options_);
  coverage_.emplace(services_->node(), std::move(nodes));
}

// What is in the data directory's place has come out of the application's own archive, and is out of date.
Status DaemonNode::put_copied_state_aside() {
  const std::string& data_dir = options_.data_dir;
  std::error_code ignored;
  // The archive's files may have been moved one by one. It is restored, and then takes the directory as it is.
  for (const char* suffix : {"", "-wal", "-shm"}) {
    if (options_.program.files.is_on())
      std::filesystem::remove(options_.program.serve.dir + "/" + kArchiveName + suffix, ignored);
  }
  return put_node_state_aside(*files_, env_.log, data_dir);
}

void DaemonNode::stop_if_displaced() {
  if (!is_serving_ || !may_be_displaced()) return;
  const Result<FileInfo> lock = files_->info(options_.data_dir + "/lock");
  if (lock.ok() ? lock.value().is_same_file(lock_file_) : lock.error().code() != ErrorCode::kNotFound) return;
  env_.log.warning("the node's own files have been moved or removed; it begins anew with the databases that come there")
      .kv("directory", options_.data_dir);
  displaced_from_ = services_->node().is_primary() ? services_->node().node_file().epoch() : Epoch();
  if (keeper_) keeper_->stop();  // its archive is gone, so the node's stop would wait for it in vain
  services_->abandon_backup();
  services_->wind_down();
  stop();
  begin_anew();
}

void DaemonNode::begin_anew() {
  is_serving_ = false;
  awaits_file_ = true;
  has_files_since_.reset();
  front_end_ = serve_front_end();
  trace_.reset();
  primary_service_.reset();
  coverage_.reset();
  installation_.reset();
  services_.reset();
  directory_.emplace(*files_, options_);
}

void DaemonNode::stop() {
  stray_commits_.reset();
  coverage_.reset();
  installation_.reset();
  parts_.heartbeat.remove(services_->node());
  parts_.tracer.remove(services_->node());
  services_->stop();
  services_->node().set_front_end(nullptr);
  services_->close_proxy();  // after the handoff, so that requests which have waited go to the next primary
  front_end_->stop();
}

}  // namespace litefs
