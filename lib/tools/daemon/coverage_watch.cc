#include "tools/daemon/coverage_watch.h"

#include <sys/stat.h>

#include <algorithm>
#include <charconv>
#include <filesystem>
#include <fstream>
#include <ranges>
#include <string_view>
#include <utility>

#include "env/data_layout.h"
#include "env/net/packet_server.h"
#include "env/process.h"
#include "env/sockets_directory.h"
#include "files/file_tree.h"
#include "node/core/front_end.h"
#include "node/incidents/incident_watch.h"
#include "preload/protocol.h"
#include "serve/database/plain_sharing.h"
#include "sqlite/file_name.h"
#include "tools/daemon/process_tree.h"
#include "tools/daemon/side_doors.h"
#include "tools/daemon/static_programs.h"

namespace litefs {
namespace {

constexpr std::chrono::seconds kCoverageLookEvery{1};
// Each kind of look, the scan and its watch of writers take at most one part in this many of a processor.
constexpr int kCoveragePauseFactor = 500;
// A temporary database is gone by then, and the node has taken a new one in.
constexpr std::chrono::seconds kUncoveredAfter{3};
// A command that has a database open for less is no application.
constexpr std::chrono::seconds kKeptOpenAfter{3};
constexpr size_t kSuspectsMax = 20;
constexpr size_t kReportedDatabasesMax = 100;
constexpr int kReportsWaitMaxMs = 5000;

// Nothing: `path`, which has no links, does not lie in `directory`.
std::optional<std::string> name_below(const std::string& path, const std::string& directory) {
  std::error_code unknown;
  const std::string start = std::filesystem::canonical(directory, unknown) / "";
  return !unknown && path.starts_with(start) ? std::optional(path.substr(start.size())) : std::nullopt;
}

// Whether this descriptor is one of the three standard ones, or has a file that the node's own starter has passed on.
bool is_inherited(const std::filesystem::path& descriptor) {
  std::error_code unknown;
  const std::string number = descriptor.filename();
  return number == "0" || number == "1" || number == "2" ||
         std::filesystem::equivalent(descriptor, "/proc/self/fd/" + number, unknown);
}

bool has_application(const Options& options) { return !options.exec.empty() || options.proxy.is_wanted(); }

bool gives_library(const Options& options) { return needs_preload(options) || options.program.serve.offers_preload; }

// As the links of descriptors have it. The node must not ask its own mount anything. Empty: there is no mount.
std::string real_mount_of(const std::string& directory) {
  if (directory.empty()) return "";
  std::error_code unknown;
  std::filesystem::path mount = std::filesystem::absolute(directory, unknown);
  if (!mount.has_filename()) mount = mount.parent_path();
  return std::filesystem::canonical(mount.parent_path(), unknown) / mount.filename();
}

// Answers the pause that has to follow. It goes by the processor's time, which a busy machine does not lengthen.
std::chrono::nanoseconds run_for_pause(const std::function<void()>& work) {
  timespec before{}, after{};
  clock_gettime(CLOCK_THREAD_CPUTIME_ID, &before);
  work();
  clock_gettime(CLOCK_THREAD_CPUTIME_ID, &after);
  const std::chrono::nanoseconds cost =
      std::chrono::seconds(after.tv_sec - before.tv_sec) + std::chrono::nanoseconds(after.tv_nsec - before.tv_nsec);
  return cost * kCoveragePauseFactor;
}

}  // namespace

std::vector<ProcessName> find_outside_users(const std::string& mount, int node_pid,
                                            const std::function<bool(const std::string&)>& is_database) {
  namespace fs = std::filesystem;
  const std::string start = real_mount_of(mount) + "/";
  const auto has_database = [&](const fs::path& process) {
    std::error_code error, closed;
    for (fs::directory_iterator at(process / "fd", error), end; !error && at != end; at.increment(error)) {
      const std::string path = fs::read_symlink(at->path(), closed);
      if (path.starts_with(start) && is_database(path.substr(start.size()))) return true;
    }
    return false;
  };
  std::vector<ProcessName> users;
  std::error_code error;
  for (fs::directory_iterator at("/proc", error), end; !error && at != end; at.increment(error)) {
    ProcessName user;
    const std::string number = at->path().filename();
    std::from_chars(number.data(), number.data() + number.size(), user.pid);
    if (user.pid == 0 || !has_database(at->path()) || descends_from(user.pid, node_pid)) continue;
    std::getline(std::ifstream(at->path() / "comm"), user.command);
    if (!user.command.empty() && user.command != this_process().command) users.push_back(std::move(user));
  }
  return users;
}

CoverageWatch::CoverageWatch(Node& node, std::vector<Options> nodes)
    : node_(node),
      nodes_(std::move(nodes)),
      takes_reports_(has_application(node.options())),
      checked_proxy_(nodes_.size() == 1 && !node.options().exec.empty() ? env_.proxied_writes : nullptr) {
  if (takes_reports_) node.watchers().add(*this);
  if (checked_proxy_) {
    checked_proxy_->set_coverage_check([this](RequestGate::CoverageDone done) {
      MutexLock lock(mutex_);
      held_writes_.push_back(std::move(done));
      changed_.notify_all();
    });
  }
  thread_ = env_.runtime.start_thread("coverage", [this] { run(); });
}

CoverageWatch::~CoverageWatch() {
  {
    MutexLock lock(mutex_);
    is_stopping_ = true;
    changed_.notify_all();
  }
  thread_.reset();
  if (checked_proxy_)
    checked_proxy_->set_coverage_check([refusal = refusal_](const RequestGate::CoverageDone& done) { done(refusal); });
  answer_proxy_until(env_.runtime.now());
  if (takes_reports_) node_.watchers().remove(*this);
}

// False: the watch is stopping.
bool CoverageWatch::answer_proxy_until(Runtime::TimePoint until) {
  for (;;) {
    std::vector<RequestGate::CoverageDone> writes;
    bool is_stopping = false;
    {
      MutexLock lock(mutex_);
      while (!is_stopping_ && held_writes_.empty() && env_.runtime.wait_until(changed_, mutex_, until)) continue;
      writes.swap(held_writes_);
      is_stopping = is_stopping_;
    }
    const Status checked = writes.empty() ? Status() : check_writes();
    for (const RequestGate::CoverageDone& done : writes) done(checked);
    if (is_stopping || env_.runtime.now() >= until) return !is_stopping;
  }
}

// For the writes that the application has answered before this call.
Status CoverageWatch::check_writes() {
  std::string path;
  if (!has_replicated_database()) {
    const Options& options = node_.options();
    TRY(await_earlier_packets(sockets_dir(serve_files_dir(options)) + "/" + kCommitSocketName, kReportsWaitMaxMs));
    TRY(await_earlier_packets(sockets_dir(options.data_dir) + "/" + kCloseSocketName, kReportsWaitMaxMs));
    find_suspects();
    for (const std::string& suspect : suspects_ | std::views::keys) {
      if (path.empty() && cover_of(suspect) == Cover::kNone && is_sqlite_database(suspect)) path = suspect;
    }
  }
  // The write may have created a replicated database.
  if (FrontEnd* const front_end = node_.front_end(); front_end && !path.empty()) front_end->catch_up();
  if (path.empty() || has_replicated_database()) return refusal_ = Status();
  const bool is_first = refusal_.ok();
  refusal_ = Error(ErrorCode::kUnavailable, "the application writes " + path + ", and no database is replicated; " +
                                                Uncovered{.has_no_database = true}.remedy());
  if (is_first) look();
  return refusal_;
}

bool CoverageWatch::has_replicated_database() const {
  return std::ranges::any_of(node_.store().all(), [](const std::shared_ptr<Database>& database) {
    return database->exists() && database->name() != kArchiveName;
  });
}

void CoverageWatch::run() {
  Runtime::TimePoint next_users, next_doors, next_watch, next_scan;
  const auto run_if_due = [this](Runtime::TimePoint& due, const std::function<void()>& work) {
    if (env_.runtime.now() >= due) due = env_.runtime.now() + run_for_pause(work);
  };
  for (Runtime::TimePoint next = env_.runtime.now() + kCoverageLookEvery;;) {
    if (!answer_proxy_until(next)) return;
    if (checked_proxy_ && has_replicated_database()) {
      std::exchange(checked_proxy_, nullptr)->set_coverage_check(nullptr);
      refusal_ = {};
    }
    const std::chrono::nanoseconds pause = run_for_pause([this] {
      if (has_application(node_.options())) look();
    });
    next = env_.runtime.now() + std::max<std::chrono::nanoseconds>(kCoverageLookEvery, pause);
    run_if_due(next_users,
               [this] { node_.options().program.serve.is_on ? look_for_other_users() : look_for_mount_users(); });
    if (node_.options().exec.empty()) continue;
    if (relies_on_proxy(node_.options())) run_if_due(next_doors, [this] { look_for_side_doors(); });
    if (!node_.options().program.files.is_on()) continue;
    run_if_due(next_watch, [this] { scan_.watch_writers(); });
    run_if_due(next_scan, [this] {
      for (const NewFile& file : scan_.step()) outside_.note_found(file);
    });
  }
}

void CoverageWatch::file_written(const std::string& path) {
  const FileName file = FileName::parse(path);
  const bool is_journal = file.kind == FileKind::kJournal || file.kind == FileKind::kWal;
  if (!is_journal && node_.options().program.files.is_on()) outside_.note_write(path);
  MutexLock lock(mutex_);
  std::set<std::string>& paths = is_journal ? journaled_ : opened_;
  if (paths.size() < kReportedDatabasesMax) paths.insert(is_journal ? file.database : path);
}

// Those of them that nothing replicates.
std::set<std::string> CoverageWatch::take_reported_databases() {
  std::set<std::string> journaled, paths;
  {
    MutexLock lock(mutex_);
    journaled.swap(journaled_);
    paths.swap(opened_);
  }
  if (!checked_proxy_) paths.clear();  // only that check needs the databases that have no journal
  paths.insert_range(journaled);
  const std::string& mount = node_.options().fuse_dir;
  std::erase_if(paths, [&](const std::string& path) {
    if ((!mount.empty() && is_inside(path, mount)) || cover_of(path) != Cover::kNone) return true;
    // A new database has no header until its first commit, and its journal is not reported again for some seconds.
    const bool is_new = journaled.contains(path) && env_.files.info(path + "-journal").ok();
    return !is_new && !is_sqlite_database(path);
  });
  return paths;
}

CoverageWatch::Cover CoverageWatch::cover_of(const std::string& path) const {
  Cover cover = Cover::kNone;
  for (const Options& options : nodes_) {
    const FilesOptions& files = options.program.files;
    if (!files.local_databases.empty() && FileChoice{.excluded = files.local_databases}.excludes(path))
      return Cover::kWhole;
    const FileChoice& choice = options.program.serve.choice;
    if (const std::optional<std::string> name = name_below(path, databases_dir(options.data_dir))) {
      if (choice.excludes(*name) || choice.names(*name) || node_.store().find(*name)) return Cover::kWhole;
    }
    for (const FilesOptions::Directory& directory : files.directories) {
      const std::optional<std::string> name = name_below(path, directory.path);
      if (name && FileChoice{.excluded = directory.excluded}.excludes(*name)) return Cover::kWhole;
      if (name) cover = Cover::kAsFile;
    }
  }
  return cover;
}

bool CoverageWatch::is_replicated_index(const std::string& path) const {
  constexpr std::string_view kSuffix = "-shm";
  if (!path.ends_with(kSuffix) || !node_.options().program.serve.is_on) return false;
  const std::string database = path.substr(0, path.size() - kSuffix.size());
  const std::optional<std::string> name = name_below(database, databases_dir(node_.options().data_dir));
  return name && node_.store().find(*name);
}

// Empty: it has the library, or has been named before.
std::string CoverageWatch::take_program_without_library(const ListedProcess& process) {
  if (!gives_library(node_.options())) return "";
  std::error_code ended;
  const std::string link = process.directory + "/exe";
  std::string program = std::filesystem::read_symlink(link, ended);
  if (ended || told_programs_.contains(program) || told_programs_.size() == kSuspectsMax) return "";
  std::string maps;
  std::getline(std::ifstream(process.directory + "/maps"), maps, '\0');
  const bool has_library = maps.contains(kPreloadName);
  if (has_library ? !is_static_sqlite_program(link) : process.is_halted() || maps.empty()) return "";
  told_programs_.insert(program);
  return program;
}

// Those that the node has not started, such as a service of its own or a shell. This reads all of /proc.
void CoverageWatch::look_for_other_users() {
  if (!node_.options().program.serve.is_on || !gives_library(node_.options())) return;
  std::vector<std::string> indexes;
  for (const std::shared_ptr<Database>& database : node_.store().open_ones()) {
    if (PlainSharing::of(*database).checkpointer().has_connections()) indexes.push_back(database->paths().shm());
  }
  if (indexes.empty()) return;
  for (const ProcessName& user : processes_with_open(indexes)) {
    if (user.command == this_process().command || descends_from(user.pid, process_id())) continue;
    const std::string program = take_program_without_library({.directory = "/proc/" + std::to_string(user.pid)});
    if (program.empty()) continue;
    const LibraryLack lack = describe_library_lack(writes_need_library(node_.options()));
    env_.log.info("a program that litefs has not started has a database open, and lacks the preloaded library")
        .kv("program", program)
        .kv("effect", lack.effect)
        .kv("to_mend", kStartWithLibraryText + lack.remedy);
  }
}

// This reads all of /proc too. The mount itself tells of users in other PID namespaces.
void CoverageWatch::look_for_mount_users() {
  const std::string& mount = node_.options().fuse_dir;
  if (mount.empty() || told_programs_.size() == kSuspectsMax) return;
  const auto is_database = [this](const std::string& name) { return node_.store().find(name) != nullptr; };
  const Runtime::TimePoint now = env_.runtime.now();
  std::map<int, Runtime::TimePoint> before = std::exchange(mount_users_, {});
  for (const ProcessName& user : find_outside_users(mount, process_id(), is_database)) {
    const Runtime::TimePoint since = mount_users_[user.pid] = before.try_emplace(user.pid, now).first->second;
    if (now - since < kKeptOpenAfter || told_programs_.size() == kSuspectsMax) continue;
    if (!told_programs_.insert(user.command).second) continue;
    env_.log.info("a program that litefs has not started keeps a database open")
        .kv("program", process_list_text({user}))
        .kv("effect", kOutsideUserRisk)
        .kv("to_mend", kOutsideUserAdvice);
  }
}

// The start has only read the commands. This finds a program behind a supervisor, or one that has lost LD_PRELOAD.
void CoverageWatch::check_library_of(const ListedProcess& process) {
  const Options& options = node_.options();
  const std::string program = take_program_without_library(process);
  if (program.empty()) return;
  constexpr const char* kText = "a program uses a database without the preloaded library";
  const bool is_needed = writes_need_library(options);
  const LibraryLack lack = describe_library_lack(is_needed);
  (is_needed ? env_.log.warning(kText) : env_.log.info(kText))
      .kv("program", program)
      .kv("effect", lack.effect)
      .kv("to_mend", kStartWithLibraryText + lack.remedy);
}

// Answers the open databases that are not replicated.
std::set<std::string> CoverageWatch::look_at_descriptors() {
  namespace fs = std::filesystem;
  std::set<std::string> found, others;
  if (node_.options().exec.empty()) return found;
  std::error_code error;
  const std::string real_mount = real_mount_of(node_.options().fuse_dir);
  const std::set<std::string> checked = std::exchange(checked_processes_, {});
  for (const ListedProcess& process : descendants()) {
    if (process.runs_this_program()) continue;
    for (fs::directory_iterator at(process.directory + "/fd", error), end; !error && at != end; at.increment(error)) {
      std::error_code closed;
      const std::string path = fs::read_symlink(at->path(), closed);
      if (!path.starts_with('/') || path.starts_with("/dev/") != path.starts_with("/dev/shm/")) continue;
      const bool is_user = is_replicated_index(path) && checked_processes_.insert(process.directory).second;
      if (is_user && !checked.contains(process.directory)) check_library_of(process);
      if ((!real_mount.empty() && is_inside(path, real_mount)) || !others.insert(path).second) continue;
      // The link's own mode tells how the file is open.
      struct stat link = {};
      const bool is_written = lstat(at->path().c_str(), &link) == 0 && (link.st_mode & S_IWUSR);
      if (!is_written) others.erase(path);
      if (!is_written || cover_of(path) == Cover::kWhole) continue;
      if ((link.st_mode & S_IRUSR) && is_sqlite_database(at->path())) {
        found.insert(path);
      } else if (node_.options().program.files.is_on() && !is_inherited(at->path())) {
        outside_.note_write(path);
      }
    }
  }
  return found;
}

bool CoverageWatch::lacks_any_database(Runtime::TimePoint now) {
  const bool has_writes = env_.metrics.proxied_writes != 0 && nodes_.size() == 1;
  if (!has_writes || has_database_) return false;
  // The archive counts, as an application may keep all that it has in files.
  has_database_ = std::ranges::any_of(node_.store().all(), &Database::exists);
  writes_since_ = writes_since_.value_or(now);
  return !has_database_ && now - *writes_since_ >= kUncoveredAfter;
}

void CoverageWatch::find_directories(Uncovered& uncovered) {
  uncovered.directories = outside_.look(env_.clock.wall_ms());
  if (!outside_.doubtful().empty() && !std::exchange(has_told_of_doubtful_, true)) {
    env_.log.warning("the application keeps files for over an hour in a directory that is not replicated")
        .kv("directory", outside_.doubtful())
        .kv("to_mend", "add it to files.dir, or to application.local-files if the files may be lost");
  }
  if (uncovered.directories.empty()) return;
  std::vector<std::string> all;
  for (const FilesOptions::Directory& directory : node_.options().program.files.directories)
    all.push_back(directory.path);
  uncovered.files_line = files_line_with(all, uncovered.directories);
  if (std::exchange(told_directories_, uncovered.directories) == uncovered.directories) return;
  env_.log.warning("the application keeps files that are not replicated").kv("to_mend", uncovered.remedy());
}

void CoverageWatch::look_for_side_doors() {
  std::string doors;
  for (const std::string& door : find_side_doors(node_.options())) doors += (doors.empty() ? "" : " or ") + door;
  node_.incidents().set_side_doors(doors);
  if (doors.empty() || std::exchange(told_side_doors_, doors) == doors) return;
  env_.log.warning("clients can reach the application past the proxy, so a failover can lose their last writes")
      .kv("by", doors)
      .kv("to_mend",
          "if they write there, let the answers wait, as by 'litefs run -sync -hold-output' or 'litefs sync'. If only "
          "this machine connects, listen on localhost");
}

// Adds to suspects_. Answers those that are open, or have been opened since the last call.
std::set<std::string> CoverageWatch::find_suspects() {
  const Runtime::TimePoint now = env_.runtime.now();
  std::set<std::string> open = look_at_descriptors();
  open.merge(take_reported_databases());
  for (const std::string& path : open) {
    const Result<FileInfo> info = env_.files.info(path);
    if (info.ok() && suspects_.size() < kSuspectsMax) suspects_.try_emplace(path, Suspect{now, info.value().mtime_ns});
  }
  return open;
}

void CoverageWatch::look() {
  const std::set<std::string> open = find_suspects();
  const Runtime::TimePoint now = env_.runtime.now();
  Uncovered uncovered{.has_no_database = lacks_any_database(now)};
  for (auto at = suspects_.begin(); at != suspects_.end();) {
    auto& [path, suspect] = *at;
    const Result<FileInfo> info = env_.files.info(path);
    const Cover cover = cover_of(path);
    // An upload is closed soon, or not written any more.
    const bool is_upload = cover == Cover::kAsFile && !open.contains(path);
    if (!info.ok() || cover == Cover::kWhole || is_upload) {
      at = suspects_.erase(at);
      continue;
    }
    const bool is_in_use = cover == Cover::kNone || info.value().mtime_ns != suspect.mtime_ns;
    if (is_in_use && (!refusal_.ok() || now - suspect.since >= kUncoveredAfter)) {
      uncovered.databases.push_back(path);
      if (!std::exchange(suspect.is_told, true)) {
        env_.log
            .warning(
                "the application writes a database that is not replicated; name it in serve.databases or set up with "
                "'litefs init -app-dir', or name it in application.local-databases if it may be lost")
            .kv("path", path);
      }
    }
    ++at;
  }
  if (uncovered.databases.empty()) refusal_ = {};
  if (!refusal_.ok()) {
    uncovered.has_no_database = true;
  } else if (uncovered.has_no_database && !std::exchange(has_told_of_none_, true)) {
    env_.log.warning("the proxy confirms writes, but no database is replicated; 'litefs doctor' tells more");
  }
  find_directories(uncovered);
  node_.incidents().set_uncovered(std::move(uncovered));
}

}  // namespace litefs
