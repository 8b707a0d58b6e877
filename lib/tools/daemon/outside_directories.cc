#include "tools/daemon/outside_directories.h"

#include <fcntl.h>

#include <algorithm>
#include <filesystem>
#include <iterator>
#include <utility>

#include "base/file_choice.h"
#include "env/data_layout.h"
#include "files/file_tree.h"
#include "sqlite/file_name.h"

namespace litefs {
namespace {

namespace fs = std::filesystem;

constexpr size_t kNotedWritesMax = 1000;
constexpr size_t kOutsideDirectoriesMax = 20;
constexpr int64_t kKeptAfterMs = 3000;
// A look hears of a write so much later at most.
constexpr int64_t kNoticedWithinMs = 15'000;
constexpr int64_t kSeparateWritesMs = 3000;
constexpr int kListedNamesMax = 2000;
constexpr int64_t kLastingAfterMs = 3'600'000;

bool is_one_of(const std::string& name, std::initializer_list<std::string_view> names) {
  return std::ranges::find(names, name) != names.end();
}

// By the Filesystem Hierarchy Standard, and by the names that programs give to such directories.
bool is_for_passing_files(const std::string& directory) {
  for (const char* top : {"/dev", "/proc", "/sys", "/run", "/var/lock"}) {
    if (is_inside(directory, top)) return true;
  }
  fs::path rest = directory;
  for (const char* top : {"/tmp", "/var/tmp"}) {
    if (!is_inside(directory, top)) continue;
    // mkdtemp() makes the first level.
    rest = rest.lexically_relative(top);
    if (std::distance(rest.begin(), rest.end()) < 2) return true;
  }
  return std::ranges::any_of(rest, [](const fs::path& name) {
    return is_one_of(name, {"tmp", "temp", "log", "logs", "cache", "caches", ".cache", ".npm", "__pycache__"});
  });
}

bool is_passing_file(const fs::path& path) {
  const std::string name = path.filename();
  return is_one_of(path.extension(), {".log", ".pid", ".lock"}) || name.ends_with("_log") || name.contains(".log.") ||
         name.ends_with("_history") || FileName::parse(name).kind != FileKind::kDatabase;
}

// The directory at or above this one that is called `temp` or `cache`. Empty: there is none, or its place says more.
std::string doubtful_top_of(const fs::path& directory) {
  fs::path top;
  for (const fs::path& name : directory) {
    if (is_one_of(name, {"temp", "cache"})) return top == "/var" || is_for_passing_files(top) ? "" : top / name;
    top /= name;
  }
  return "";
}

bool has_lasting_file(const std::string& directory, int64_t now_ms) {
  constexpr int kLookedAtMax = 50;
  std::error_code error;
  int count = 0;
  for (fs::directory_iterator at(directory, error), end; !error && at != end; at.increment(error)) {
    if (++count > kLookedAtMax) break;
    const Result<std::optional<FileStamp>> found = stamp_at(AT_FDCWD, at->path().c_str(), directory);
    const FileStamp stamp = found.ok() ? found.value().value_or(FileStamp()) : FileStamp();
    if (stamp.kind() == FileEntry::Kind::kFile && stamp.size_bytes != 0 && !is_passing_file(at->path()) &&
        now_ms - stamp.mtime_ns / 1'000'000 > kLastingAfterMs)
      return true;
  }
  return false;
}

// Applications spread their files over folders that are named by dates, numbers or the digits of a hash, and keep
// their Git repositories side by side.
std::string without_generated_names(fs::path directory) {
  if (const size_t git = (directory.string() + "/").find(".git/"); git != std::string::npos)
    directory = fs::path(directory.string().substr(0, git + 1)).parent_path();
  const auto is_generated = [](const std::string& name) {
    const bool has_digit = name.find_first_of("0123456789") != std::string::npos;
    return !name.empty() && name.find_first_not_of("0123456789abcdef-") == std::string::npos &&
           (has_digit || (name.size() <= 2 && name != "db"));
  };
  while (is_generated(directory.filename()) && directory.parent_path() != "/") directory = directory.parent_path();
  return directory;
}

}  // namespace

void OutsideDirectories::note_write(const std::string& path) {
  if (is_passing_file(path)) return;
  MutexLock lock(mutex_);
  if (noted_.size() < kNotedWritesMax) noted_.insert(path);
}

void OutsideDirectories::note_found(const NewFile& file) {
  const int64_t written_ms = file.written_ns / 1'000'000;
  if (scanned_.size() == kNotedWritesMax) scanned_.clear();
  if (!is_kept(file.path, written_ms)) return;
  const std::string directory = directory_of(file.path);
  const NewFile& first = scanned_.try_emplace(without_generated_names(directory), file).first->second;
  if (first.path != file.path && std::abs(first.written_ns / 1'000'000 - written_ms) >= kSeparateWritesMs &&
      suspects_.size() < kNotedWritesMax)
    suspects_.emplace(directory, Suspect{fs::path(file.path).filename(), written_ms});
}

bool OutsideDirectories::is_irrelevant(const std::string& directory) const {
  return is_for_passing_files(directory) || is_covered(directory) ||
         std::ranges::any_of(found_, [&](const std::string& top) { return is_inside(directory, top); });
}

bool OutsideDirectories::is_covered(const std::string& path) const {
  const FilesOptions& files = options_.program.files;
  const auto has_path = [&](const std::string& directory) {
    std::error_code unknown;
    return !directory.empty() && is_inside(path, fs::weakly_canonical(directory, unknown));
  };
  return std::ranges::any_of(files.directories, has_path, &FilesOptions::Directory::path) ||
         has_path(options_.data_dir) ||
         (!files.local_databases.empty() && FileChoice{.excluded = files.local_databases}.excludes(path));
}

// Databases have a warning of their own (coverage_watch.h).
bool OutsideDirectories::is_kept(const std::string& path, int64_t written_ms) const {
  const Result<std::optional<FileStamp>> found = stamp_at(AT_FDCWD, path.c_str(), path);
  const FileStamp stamp = found.ok() ? found.value().value_or(FileStamp()) : FileStamp();
  return stamp.kind() == FileEntry::Kind::kFile && stamp.size_bytes != 0 &&
         stamp.ctime_ns / 1'000'000 >= written_ms - kNoticedWithinMs && !is_passing_file(path) &&
         !path.ends_with(".tmp") && !is_covered(path) && !is_sqlite_database(path);
}

// A file that is gone may have got its final name.
bool OutsideDirectories::keeps_file(const std::string& directory, const Suspect& suspect) const {
  std::error_code error;
  const std::string written = fs::path(directory) / suspect.name;
  if (fs::exists(written, error)) return is_kept(written, suspect.written_ms);
  int count = 0;
  for (fs::directory_iterator at(directory, error), end; !error && at != end; at.increment(error)) {
    if (++count > kListedNamesMax) break;
    if (is_kept(at->path(), suspect.written_ms)) return true;
  }
  return false;
}

void OutsideDirectories::add_found(const std::string& directory) {
  if (std::ranges::any_of(found_, [&](const std::string& top) { return is_inside(directory, top); })) return;
  std::erase_if(found_, [&](const std::string& below) { return is_inside(below, directory); });
  if (found_.size() < kOutsideDirectoriesMax) found_.insert(directory);
}

std::vector<std::string> OutsideDirectories::look(int64_t now_ms) {
  std::set<std::string> noted, passed_over;
  {
    MutexLock lock(mutex_);
    noted.swap(noted_);
  }
  std::error_code error;
  for (const std::string& path : noted) {
    // The node must not ask its own mount anything.
    if (!options_.fuse_dir.empty() && is_inside(path, options_.fuse_dir)) continue;
    const std::string directory = fs::canonical(directory_of(path), error);
    if (!error && suspects_.size() < kNotedWritesMax && !is_irrelevant(directory))
      suspects_.emplace(directory, Suspect{fs::path(path).filename(), now_ms});
    if (!error && doubtful_.empty() && !doubtful_top_of(directory).empty()) passed_over.insert(directory);
  }
  for (const std::string& directory : passed_over) {
    if (!is_covered(directory) && has_lasting_file(directory, now_ms)) doubtful_ = doubtful_top_of(directory);
  }
  for (auto at = suspects_.begin(); at != suspects_.end();) {
    const auto& [directory, suspect] = *at;
    const bool is_due = std::abs(now_ms - suspect.written_ms) >= kKeptAfterMs;
    if (is_due && keeps_file(directory, suspect)) add_found(without_generated_names(directory));
    at = is_due ? suspects_.erase(at) : std::next(at);
  }
  std::erase_if(found_, [&](const std::string& directory) { return !fs::exists(directory, error) && !error; });
  return {found_.begin(), found_.end()};
}

}  // namespace litefs
