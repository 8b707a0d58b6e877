// 1. The state is fetched into the staging directory.
// 2. The control file says that the page checksums are in doubt, so the start finds the position by the content.
// 3. A WAL or journal that does not go on from that state is moved to lost/.
// 4. The file gets its name. A crash before that leaves it missing.
#include "backup/bootstrap/missing_files.h"

#include <memory>
#include <optional>

#include "backup/bootstrap/local_data.h"
#include "changelog/change_log.h"
#include "db/kept/salvaged_files.h"
#include "env/meta_directories.h"
#include "env/process.h"

namespace litefs {
namespace {

Result<std::shared_ptr<PastDatabase>> open_continued_state(const NodeEnvironment& env, StoreAccess& store,
                                                           const DatabasePaths& paths, const Position& own) {
  const auto go_on = [&](uint64_t, uint64_t) { return store.check_cancelled(); };
  Result<std::shared_ptr<PastDatabase>> same =
      store.reader().open(paths.name(), {.txid = own.txid, .checksum = own.checksum}, go_on);
  if (same.ok() || same.error().code() != ErrorCode::kInvalid) return same;
  std::shared_ptr<PastDatabase> newest = TRY(store.reader().open(paths.name(), {}, go_on));
  const Position stored = newest->info().position;
  const std::unique_ptr<ChangeLog> log = TRY(ChangeLog::open(env.files, paths.log(), {}, std::nullopt, env.log));
  if (log->last() && log->read_after(stored).ok()) return newest;
  return Error(ErrorCode::kDiverged, "the backup ends at " + position_text(stored) +
                                         ", and the change log does not lead from there to " + position_text(own));
}

Status put_companion_aside(const NodeEnvironment& env, const DatabasePaths& paths, const std::string& path) {
  if (!TRY(env.files.exists(path))) return {};
  if (TRY(env.files.info(path)).size_bytes == 0) return env.files.remove(path);
  const std::string aside = TRY(keep_salvaged_files(env.files, env.random, paths, {path}));
  env.log.warning("a file that lay beside the missing database is put aside").kv("file", path).kv("directory", aside);
  return env.files.sync_directory(directory_of(path));
}

bool is_gone_or_empty(FileSystem& files, const std::string& path) {
  const Result<FileInfo> file = files.info(path);
  return file.ok() ? file.value().size_bytes == 0 : file.error().code() == ErrorCode::kNotFound;
}

}  // namespace

Result<std::vector<std::string>> find_missing_files(FileSystem& files, const std::string& data_dir) {
  std::vector<std::string> names;
  for (const std::string& entry : TRY(meta_entries(files, data_dir))) {
    const DatabasePaths paths(data_dir, unescape_database_name(entry).value_or(entry));
    if (!is_gone_or_empty(files, paths.database()) || !files.info(paths.control()).ok()) continue;
    // The start completes or undoes a copy, a removal or a rename that was cut off.
    if (files.info(paths.former()).ok()) continue;
    const Result<std::unique_ptr<Control>> control = Control::open_closed(files, paths.control());
    if (!control.ok()) continue;
    const ControlState& state = control.value()->state();
    const bool is_planned = state.planned_kind == PlannedKind::kRemove || state.planned_kind == PlannedKind::kRename;
    if (state.current.size_pages != 0 && !is_planned) names.push_back(paths.name());
  }
  return names;
}

Status restore_missing_file(const NodeEnvironment& environment, StoreAccess& store, Staging& staging,
                            const DatabasePaths& paths) {
  FileSystem& files = environment.files;
  const std::unique_ptr<Control> control = TRY(Control::open(files, paths.control()));
  ControlState state = control->state();
  const std::shared_ptr<PastDatabase> past =
      TRY(open_continued_state(environment, store, paths, state.current.position));
  TRY(staging.put(paths.name(), *past, [&](uint64_t, uint64_t) { return store.check_cancelled(); }));
  const bool is_open = !processes_with_open({paths.database(), paths.wal(), paths.shm()}).empty();
  if (is_open || !is_gone_or_empty(files, paths.database())) {
    return Error(ErrorCode::kExists, "an application uses " + paths.database() + ": start it after this node");
  }
  state.sums_in_doubt = true;
  control->store(state);
  TRY(control->sync());
  const bool keeps_wal =
      past->info().position == state.current.position && TRY(wal_reaches(files, paths, state.current.anchor));
  if (!keeps_wal) TRY(put_companion_aside(environment, paths, paths.wal()));
  TRY(put_companion_aside(environment, paths, paths.journal()));
  TRY(files.remove_if_there(paths.shm()));
  TRY(staging.move_file_alone(paths.name()));
  environment.log.warning("a missing database file is restored from the backup")
      .kv("database", paths.name())
      .kv("position", past->info().position);
  return {};
}

}  // namespace litefs
