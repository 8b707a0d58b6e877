#include "tools/cli/command_context.h"

#include <sqlite3.h>
#include <sys/stat.h>
#include <unistd.h>

#include <atomic>

#include "base/file_choice.h"
#include "env/beneath.h"
#include "files/dormant_databases.h"
#include "files/kept_cursors.h"
#include "files/kept_files.h"
#include "files/past_archive.h"
#include "files/unpack.h"
#include "migrate/litefs_recovery.h"
#include "operations/program/destinations.h"
#include "tools/client/effective_user.h"
#include "tools/client/progress.h"

namespace litefs {

CommandContext::CommandContext(const CliStreams& streams, Signals& signals, NodeClient& asked)
    : OperationContext(asked), err_(streams.err), has_bar_(streams.err_is_terminal), signals_(signals) {
  in_fd = streams.in_fd;
  out_fd = streams.out_fd;
}

Status CommandContext::wait(std::chrono::milliseconds time_max) {
  const auto until = std::chrono::steady_clock::now() + time_max;
  for (;;) {
    const Signals::Event event = signals_.wait(until);
    if (event.kind == Signals::Event::Kind::kTimedOut) return {};
    if (event.kind != Signals::Event::Kind::kSignal) continue;
    if (!event.stops() && !event.reloads()) continue;
    // Whoever does not want to wait for the end in order sends another.
    signals_.release();
    return Error(ErrorCode::kCancelled, "interrupted");
  }
}

void CommandContext::complain(const std::string& what) { err_ << "litefs: " << what << "\n" << std::flush; }

OperationContext::ShowProgress CommandContext::begin_step(const std::string& what) {
  return std::bind_front(&Progress::update, std::make_shared<Progress>(err_, has_bar_, what));
}

Result<std::unique_ptr<ImportDestination>> CommandContext::reach(FileSystem& files, const std::string& name,
                                                                 const op::DatabaseAccess& access) {
  return command_destination(files, node, name, access);
}

// The program's SQLite has a progress handler, by which the check is counted. It serves no application, so its whole
// heap can be limited.
Result<std::string> CommandContext::check_source(SourceDatabase& source) {
  constexpr int kCheckSteps = 20000;  // of SQLite's virtual machine, between two counts
  sqlite3* const db = source.connection().handle();
  WorkStep step(*this, "checking " + source.shown_name());
  // Pages that SQLite had to read; it may come to some of them twice.
  std::atomic<int> read_pages = 0;
  std::function<void()> count = [&] {
    int misses = 0;
    int high = 0;
    sqlite3_db_status(db, SQLITE_DBSTATUS_CACHE_MISS, &misses, &high, 0);
    read_pages = misses;
  };
  const auto call = [](void* given) {
    (*static_cast<std::function<void()>*>(given))();
    return 0;
  };
  const auto go_on = [&] {
    step.update(static_cast<uint64_t>(read_pages) * source.page_size(), source.size_bytes());
    return check_interrupted();
  };
  sqlite3_progress_handler(db, kCheckSteps, call, &count);
  sqlite3_hard_heap_limit64(sqlite3_memory_used() + source.check_heap_bytes_max());
  Result<std::string> checked = source.check_while(go_on, /*excuses_keys=*/true);
  sqlite3_hard_heap_limit64(0);  // and with it the soft limit, which the hard one has set
  sqlite3_progress_handler(db, 0, nullptr, nullptr);
  return checked;
}

Result<OperationContext::Scope> CommandContext::act_as_owner(const FileInfo& file) {
  if (geteuid() != 0 || file.uid == 0) return Scope();
  return Scope(TRY(EffectiveUser::become(file.uid, file.gid)));
}

OperationContext::Scope CommandContext::limit_new_files(uint32_t mode) {
  return {nullptr, [before = umask(077 & ~mode)](void*) { umask(before); }};
}

Result<std::shared_ptr<PastDatabase>> CommandContext::open_state(BackupReader& reader, const std::string& name,
                                                                 const RestorePoint& point,
                                                                 const RestoreProgress& progress) {
  return open_past_state(reader, name, point, progress);
}

Result<OperationContext::OpenDormant> CommandContext::open_dormant(const std::shared_ptr<PastDatabase>& archive,
                                                                   const std::string& scratch_dir) {
  return open_dormant_databases(archive, find_databases_path(), scratch_dir);
}

Result<uint64_t> CommandContext::unpack_files(const std::string& directory, const std::set<std::string>& databases,
                                              bool replaces) {
  const std::unique_ptr<Archive> archive = TRY(Archive::open_for_reading(directory + "/" + kArchiveName));
  const Unpacked unpacked =
      TRY(unpack_all(*archive, directory, databases, {replaces, [this] { return check_interrupted(); }}));
  for (const std::string& warning : unpacked.warnings) warn(warning);
  return unpacked.files;
}

Result<std::vector<std::string>> CommandContext::keep_cursors(const PresentFiles& present,
                                                              const std::string& restored) {
  if (present.state) return keep_cursors_of(TRY(PastArchive::open(present.state))->archive(), restored);
  return keep_cursors_of(*TRY(present.path.empty() ? Archive::blank() : Archive::open_for_reading(present.path)),
                         restored);
}

Status CommandContext::export_files(const std::string& directory, const std::string& target) {
  return export_kept_files(directory, target, *this);
}

Status CommandContext::restore_files(const std::string& directory, const std::vector<std::string>& roots) {
  return restore_kept_files(directory, roots, *this);
}

Status CommandContext::recover_litefs(FileSystem& files, const std::string& copy, const LitefsFiles& from) {
  return recover_litefs_copy(files, copy, from);
}

Result<std::string> run_in_command(const CliStreams& streams, NodeClient& node,
                                   const std::function<Result<std::string>(FileSystem&, CommandContext&)>& operation) {
  const std::unique_ptr<Signals> signals = TRY(Signals::create());
  const SharedDirectory guarded{.path = "", .data_dir = GuardedDataDir::of(node.data_dir(), true)};
  const std::unique_ptr<FileSystem> files = posix_file_system(nullptr, guarded);
  CommandContext context(streams, *signals, node);
  Result<std::string> done = operation(*files, context);
  signals->release();
  return done;
}

}  // namespace litefs
