#include "files/survey.h"

#include <fcntl.h>

#include <algorithm>
#include <filesystem>

#include "config/options.h"
#include "db/files/new_database.h"
#include "sqlite/file_name.h"
#include "sqlite/header.h"

namespace litefs {
namespace {

bool is_sqlite_file(const Place& place) {
  uint8_t first[kSqliteMagicBytes] = {};
  const Result<std::optional<FileStamp>> stamp = place.stamp();
  if (!stamp.ok() || !stamp.value() || stamp.value()->kind() != FileEntry::Kind::kFile) return false;
  const Result<Descriptor> file = place.open(FileEntry::Kind::kFile);
  return file.ok() && read(file.value().get(), first, sizeof first) > 0 && has_sqlite_header(first);
}

void note_link(const FileTree& tree, const std::string& path, DirectorySurvey& survey) {
  std::error_code unknown;
  const std::string target = std::filesystem::canonical(tree.shown(path), unknown);
  if (!target.empty() && tree.is_outside(target))
    survey.left_out.push_back(target + " (only the link " + tree.shown(path) + " is kept)");
}

Status survey_path(const FileTree& tree, const std::string& path, DirectorySurvey& survey) {
  if (tree.is_left_out(path, false)) {
    if (!path.contains("/.litefs")) survey.left_out.push_back(tree.shown(path) + " (excluded)");
    return {};
  }
  const Place place = TRY(tree.place(path));
  const std::optional<FileStamp> stamp = TRY(place.stamp());
  if (!stamp) return {};
  if (!stamp->kind()) {
    survey.left_out.push_back(place.shown() + " (a socket, pipe, device or mounted file)");
    return {};
  }
  if (stamp->is_directory()) {
    std::vector<std::string> names = path.size() > kEntryPathBytesMax ? std::vector<std::string>() : TRY(place.list());
    std::ranges::sort(names);
    survey.has_empty_folder = survey.has_empty_folder || (names.empty() && !is_root_path(path));
    const std::string start = path + "/";
    for (const std::string& name : names) {
      Status seen = survey_path(tree, start + name, survey);
      if (seen.ok() || seen.error().code() == ErrorCode::kNotFound) continue;
      if (!is_lack_of_rights(seen.error())) return seen;
      survey.left_out.push_back(tree.shown(start + name) +
                                (tree.is_foreign(start + name) ? " (only root may read it)" : " (it cannot be read)"));
    }
    return {};
  }
  const FileTree::Use use = tree.use_of(path);
  if (use == FileTree::Use::kDatabase || use == FileTree::Use::kNewDatabase) {
    if (FileName::parse(path).kind == FileKind::kDatabase) survey.databases.push_back(place.shown());
    return {};
  }
  ++survey.files;
  survey.size_bytes += stamp->size_bytes;
  if (stamp->kind() == FileEntry::Kind::kLink) note_link(tree, path, survey);
  if (is_sqlite_file(place)) survey.sqlite_files.push_back(place.shown());
  return {};
}

// A database elsewhere is found when SQLite writes it. A wrong guess would change an upload's bytes.
bool is_usual_for_databases(const std::string& directory) {
  const std::set<std::string> usual{"data",   "database", "databases", "db", "instance",
                                    "prisma", "sqlite",   "storage",   "var"};
  return usual.contains(directory);
}

bool ends_as_database(const std::string& name) {
  const std::string end = std::filesystem::path(name).extension();
  return end == ".db" || end == ".db3" || end == ".sqlite" || end == ".sqlite3";
}

}  // namespace

Result<DirectorySurvey> survey_directories(const FilesOptions& files, const DatabasePlace& databases) {
  FileTree tree(files.directories, databases, "/.litefs.tmp");
  tree.expect_first_start();
  TRY(tree.open());
  DirectorySurvey survey;
  for (const FileTree::Root& root : tree.roots()) {
    if (root.opened.valid()) TRY(survey_path(tree, root.key, survey));
  }
  return survey;
}

std::vector<std::string> guess_databases(const std::string& directory, const FileChoice& choice) {
  const Descriptor top(open(directory.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  const auto names_in = [&](const std::string& path) {
    const Result<Place> place = Place::find(top.get(), path, path);
    const Result<std::vector<std::string>> names = place.ok() ? place.value().list() : place.error();
    return names.ok() ? names.value() : std::vector<std::string>();
  };
  const std::unique_ptr<FileSystem> files = posix_file_system();
  std::vector<std::string> found;
  const auto try_name = [&](const std::string& name) {
    const Result<Place> place = Place::find(top.get(), name, name);
    if (choice.takes(name) && place.ok() && is_sqlite_file(place.value()) &&
        obstacle_to_adoption(*files, directory + "/" + name, name) == Obstacle::kNone)
      found.push_back(name);
  };
  for (const std::string& name : names_in("")) {
    try_name(name);
    if (!is_usual_for_databases(name)) continue;
    const std::string start = name + "/";
    // A directory of many such files is one of uploads, or of tenants. Those are found when they are written.
    constexpr size_t kInOneDirectoryMax = 8;
    std::vector<std::string> below = names_in(name);
    std::erase_if(below, [](const std::string& one) { return !ends_as_database(one); });
    if (below.size() > kInOneDirectoryMax) continue;
    for (const std::string& one : below) try_name(start + one);
  }
  return found;
}

}  // namespace litefs
