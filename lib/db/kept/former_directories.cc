#include "db/kept/former_directories.h"

#include <sys/stat.h>

#include <algorithm>
#include <optional>

#include "db/state/paths.h"
#include "db/state/shared_pages.h"
#include "env/data_entries.h"
#include "env/directory_tree.h"
#include "env/meta_directories.h"

namespace litefs {
namespace {

std::string entry_name_of(const std::string& path) { return path.substr(path.rfind('/') + 1); }

// Nothing: the entry is not the node's. DATA/db has the users' data only if it is a directory.
Result<std::optional<DataEntry::Kind>> kind_of_entry(FileSystem& files, const std::string& path) {
  const DataEntry* const entry = find_data_entry(entry_name_of(path));
  if (!entry) return std::optional<DataEntry::Kind>();
  const bool only_names_data = entry->kind == DataEntry::kUsersData && !S_ISDIR(TRY(files.info(path)).mode);
  return std::optional(only_names_data ? DataEntry::kState : entry->kind);
}

Status remove_if_empty(FileSystem& files, const std::string& directory) {
  return TRY(paths_in(files, directory)).empty() ? files.remove_if_there(directory) : Status();
}

Status remove_node_state(FileSystem& files, const std::string& former) {
  const std::string meta = former + "/meta";
  // What lies behind a link may be in use elsewhere.
  const auto own_paths_in = [&](const std::string& directory) -> Result<std::vector<std::string>> {
    if (!TRY(files.exists(directory)) || !S_ISDIR(TRY(files.info(directory)).mode)) return std::vector<std::string>();
    return paths_in(files, directory);
  };
  if (!S_ISDIR(TRY(files.info(former)).mode)) return {};
  for (const std::string& database : TRY(own_paths_in(meta))) {
    for (const std::string& path : TRY(own_paths_in(database)))
      TRY(path.ends_with("/lost") ? remove_if_empty(files, path) : remove_tree(files, path));
    TRY(remove_if_empty(files, database));
  }
  TRY(remove_if_empty(files, meta));
  const bool has_lost_states = TRY(files.exists(meta));
  for (const std::string& path : TRY(paths_in(files, former))) {
    // An export of a lost state looks for pages in the database that `db` leads to.
    if (has_lost_states && (path == meta || path.ends_with("/db"))) continue;
    const std::optional<DataEntry::Kind> kind = TRY(kind_of_entry(files, path));
    if (kind == DataEntry::kState || kind == DataEntry::kScratch) TRY(remove_tree(files, path));
  }
  return remove_if_empty(files, former);
}

Status move_node_state(FileSystem& files, const std::string& data_dir) {
  const std::string formers = data_dir + "/" + kFormerEntry;
  std::string aside = formers + "/1";
  for (int number = 2; TRY(files.exists(aside)); ++number) aside = formers + "/" + std::to_string(number);
  std::vector<std::string> paths = TRY(paths_in(files, data_dir));
  if (paths.empty()) return {};
  std::ranges::partition(paths, [](const std::string& path) { return path.ends_with("/meta"); });
  TRY(files.make_directories(aside));
  for (const std::string& directory : {formers, data_dir}) TRY(files.sync_directory(directory));
  for (const std::string& path : paths) {
    // An archive that follows links has made a directory of DATA/db, which would keep the node from starting.
    const DataEntry* const entry = find_data_entry(entry_name_of(path));
    if (!entry || entry->kind != DataEntry::kKeptCopies) TRY(files.rename(path, aside + "/" + entry_name_of(path)));
  }
  TRY(files.sync_directory(aside));
  return files.sync_directory(data_dir);
}

}  // namespace

Result<std::vector<std::string>> former_directories(FileSystem& files, const std::string& data_dir) {
  std::vector<std::string> formers = TRY(paths_in(files, data_dir + "/" + kFormerEntry));
  const std::string replaced = data_dir + "/" + kReplacedEntry;
  const std::vector<std::string> paths = TRY(paths_in(files, replaced));
  if (std::ranges::any_of(paths,
                          [](const std::string& path) { return find_data_entry(entry_name_of(path)) != nullptr; }))
    formers.push_back(replaced);
  return formers;
}

Status put_node_state_aside(FileSystem& files, const Log& log, const std::string& data_dir) {
  const std::vector<std::string> earlier = TRY(former_directories(files, data_dir));
  for (const std::string& meta : TRY(meta_folders(files, data_dir))) {
    const std::optional<std::string> name = unescape_database_name(entry_name_of(meta));
    if (!name) continue;
    const DatabasePaths paths(data_dir, *name);
    SharedPages(files, log, paths).save_all();
  }
  // The application may be removing the directory. Each further try finds less.
  constexpr int kTriesMax = 8;
  Status moved = move_node_state(files, data_dir);
  for (int tries = 1; tries < kTriesMax && !moved.ok() && moved.error().code() == ErrorCode::kNotFound; ++tries)
    moved = move_node_state(files, data_dir);
  TRY(moved);
  for (const std::string& former : earlier) {
    const Status removed = remove_node_state(files, former);
    if (!removed.ok()) log.warning("a former data directory keeps its state").error(removed.error());
  }
  return {};
}

}  // namespace litefs
