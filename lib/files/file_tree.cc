#include "files/file_tree.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <filesystem>

#include "config/options.h"
#include "db/files/new_database.h"
#include "db/state/paths.h"
#include "db/state/set_aside.h"
#include "env/data_layout.h"
#include "env/meta_directories.h"
#include "files/archive.h"
#include "sqlite/file_name.h"
#include "sqlite/header.h"

namespace litefs {
namespace {

// The node has taken a database in long before this.
constexpr int64_t kJournalMemoryMs = 5000;

// What the node makes beside the databases for a while: a copy from another volume (scratch_beside()), and its probes.
bool is_nodes_scratch(const std::string& path) {
  const std::string_view name = std::string_view(path).substr(path.rfind('/') + 1);
  const bool is_copy = name.starts_with(".litefs-") && name.ends_with("-shm") && !name.starts_with(kArchiveName);
  return is_copy || name == ".litefs-probe" || name.starts_with(".litefs-locks-");
}

bool was_set_aside(FileSystem& files, const DatabasePlace& databases, const std::string& name) {
  return databases.choice.finds_by_use && is_set_aside(files, DatabasePaths(databases.data_dir, name));
}

}  // namespace

// A checkout may be named NAME.git like a bare repository, and have files such as Cargo.lock. So only the names and
// folders that Git itself locks count there (gitrepository-layout(5)).
bool is_git_lock(const std::string& path, const std::function<bool(const std::string&)>& exists) {
  if (!path.ends_with(".lock")) return false;
  if (path.starts_with(".git/") || path.contains("/.git/")) return true;
  constexpr std::string_view kBare = ".git/";
  constexpr std::string_view kFiles[] = {"config.", "gc.", "index.", "packed-refs.", "shallow."};
  constexpr std::string_view kFolders[] = {"info/", "objects/", "logs/", "refs/", "reftable/", "worktrees/"};
  for (size_t at = path.find(kBare); at != std::string::npos; at = path.find(kBare, at + 1)) {
    const std::string_view rest = std::string_view(path).substr(at + kBare.size());
    const auto begins = [&](std::string_view start) { return rest.starts_with(start); };
    // Git locks these files before a new repository has its HEAD.
    if (rest.ends_with("HEAD.lock") || std::ranges::any_of(kFiles, begins)) return true;
    if (std::ranges::any_of(kFolders, begins) && exists(path.substr(0, at + kBare.size()) + "HEAD")) return true;
  }
  return false;
}

bool is_second_name(const FilesOptions& files, const DatabasePlace& databases, const std::string& name) {
  const std::string start = databases.directory == "/" ? "/" : databases.directory + "/";
  for (size_t end = name.find('/'); end != std::string::npos; end = name.find('/', end + 1)) {
    const std::string link = start + name.substr(0, end);
    std::error_code unknown;
    if (!std::filesystem::is_symlink(link, unknown)) continue;
    const auto has_link = [&](const FilesOptions::Directory& one) {
      return link.starts_with(one.path + "/") &&
             !FileChoice{.excluded = one.excluded}.excludes(link.substr(one.path.size() + 1));
    };
    const std::filesystem::path top = std::filesystem::canonical(start, unknown);
    const std::filesystem::path target = std::filesystem::canonical(link, unknown);
    if (top.empty() || target.empty() || !is_inside(target, top) || std::ranges::none_of(files.directories, has_link))
      continue;
    const std::string rest = name.substr(end + 1), first_name = (target / rest).lexically_relative(top);
    if (rest.empty() || databases.choice.takes(FileName::parse(first_name).database)) return true;
  }
  return false;
}

bool is_sqlite_database(const std::string& path) {
  struct stat info = {};
  if (stat(path.c_str(), &info) != 0 || !S_ISREG(info.st_mode) || info.st_nlink == 0) return false;
  const Descriptor file(open(path.c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC));
  uint8_t first[kSqliteMagicBytes] = {};
  return file.valid() && read(file.get(), first, sizeof first) > 0 && has_sqlite_header(first);
}

KnownFile KnownFile::of(const FileStamp& stamp, const FileEntry& entry) {
  KnownFile known{stamp};
  known.set_content(entry);
  return known;
}

void KnownFile::set_content(const FileEntry& entry) {
  std::memcpy(content_hash, chunk_hash(as_bytes(entry.content)).data(), sizeof content_hash);
}

bool KnownFile::has_content_of(const FileEntry& entry) const {
  return stamp.kind() == entry.kind && std::ranges::equal(content_hash, of(stamp, entry).content_hash);
}

FileTree::FileTree(const std::vector<FilesOptions::Directory>& directories, DatabasePlace databases,
                   std::string temporary_name)
    : databases_(std::move(databases)),
      is_archive_apart_(has_archive_apart(databases_.data_dir)),
      archives_meta_(meta_directory(databases_.data_dir, kArchiveName)),
      temporary_name_(std::move(temporary_name)) {
  for (const auto& [path, excluded, own] : directories) {
    const std::string key = roots_.empty() ? kFirstRoot : "@" + path.substr(path.rfind('/') + 1);
    roots_.push_back({key, path, {.excluded = excluded}, {.excluded = own}});
  }
}

Status FileTree::open() {
  for (Root& root : roots_) {
    root.opened = Descriptor(::open(root.path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    if (!root.opened.valid() && errno != ENOENT) return errno_error(errno, "open the directory " + root.path);
    root.stamp = {};
    if (root.opened.valid()) root.stamp = TRY(stamp_at(root.opened.get(), "", root.path)).value_or(FileStamp());
  }
  return {};
}

void FileTree::close() {
  for (Root& root : roots_) root.opened.reset();
}

const FileTree::Root* FileTree::root_of(const std::string& path) const {
  const auto found = std::ranges::find_if(roots_, [&](const Root& root) { return is_at_or_below(path, root.key); });
  return found == roots_.end() ? nullptr : &*found;
}

std::string FileTree::shown(const std::string& path) const {
  const Root* root = root_of(path);
  return root ? root->path + path.substr(root->key.size()) : path;
}

std::string FileTree::restore_place(const Root& root) const {
  const std::string& top = databases_.directory;
  if (top.empty() || !is_inside(root.path, top)) return root.path.substr(root.path.rfind('/') + 1);
  return root.path.substr(std::min(top.size() + 1, root.path.size()));
}

bool FileTree::has_nodes_files(const Root& root) const {
  return is_inside(archives_meta_, root.path) ||
         (!is_archive_apart_ && !databases_.directory.empty() && is_inside(databases_.directory, root.path));
}

bool FileTree::is_left_out(const std::string& path, std::optional<bool> is_directory) const {
  const Root* root = root_of(path);
  if (!root || path == root->key) return !root;
  const std::string rest = path.substr(root->key.size() + 1), first = rest.substr(0, rest.find('/'));
  if (first == kMarkerName || first == "lost+found" || path.ends_with(temporary_name_) || is_nodes_scratch(path))
    return true;
  const auto exists = [&](const std::string& name) {
    const Result<std::optional<FileStamp>> found = stamp(root->key + "/" + name);
    return found.ok() && found.value().has_value();
  };
  if (is_git_lock(rest, exists)) return true;
  const bool is_archive =
      rest.contains(kArchiveName) && FileName::parse(database_name_of(path)).database == kArchiveName;
  if (is_archive || root->own.excludes(rest) || is_read_only(path)) return true;
  if (first == kConflictsName || !root->choice.excludes(rest)) return false;
  if (is_hollow(parent_path_of(path))) return true;
  if (is_directory) return !*is_directory;
  const Result<std::optional<FileStamp>> found = stamp(path);
  return !found.ok() || !found.value() || !found.value()->is_directory();
}

bool FileTree::is_hollow(const std::string& directory) const {
  const Root* root = root_of(directory);
  return root && directory != root->key && !is_at_or_below(directory, root->key + "/" + kConflictsName) &&
         root->choice.excludes(directory.substr(root->key.size() + 1));
}

bool FileTree::is_read_only(const std::string& path) const {
  return std::ranges::any_of(read_only_, [&](const std::string& mount) { return is_at_or_below(path, mount); });
}

bool FileTree::leave_out_if_read_only(const std::string& directory) {
  const auto is_on_read_only_mount = [](int opened) {
    struct statvfs volume = {};
    return fstatvfs(opened, &volume) == 0 && (volume.f_flag & ST_RDONLY) != 0;
  };
  const Result<Place> found = place(directory);
  const Result<Descriptor> opened = found.ok() ? found.value().open(FileEntry::Kind::kDirectory) : found.error();
  if (!opened.ok() || !is_on_read_only_mount(opened.value().get()) || is_on_read_only_mount(found.value().directory()))
    return false;
  read_only_.push_back(directory);
  return true;
}

bool FileTree::is_foreign(const std::string& path) const {
  if (geteuid() == 0 || is_root_path(path)) return false;
  const Result<std::optional<FileStamp>> found = stamp(path);
  if (!found.ok()) return is_lack_of_rights(found.error()) && is_foreign(parent_path_of(path));
  return found.value() && found.value()->uid == 0;
}

bool FileTree::is_outside(const std::string& real_path) const {
  std::error_code unknown;
  const auto has_it = [&](const Root& root) {
    return is_inside(real_path, std::filesystem::weakly_canonical(root.path, unknown));
  };
  const bool is_installed = is_inside(real_path, "/usr/share") || is_inside(real_path, "/usr/lib");
  return !is_installed && std::ranges::none_of(roots_, has_it);
}

void FileTree::note_link(const std::string& path) {
  constexpr size_t kOutwardLinksMax = 10;
  std::error_code unknown;
  const std::string target = std::filesystem::canonical(shown(path), unknown);
  if (outward_links_.size() < kOutwardLinksMax && !unknown && is_outside(target) &&
      (std::filesystem::is_directory(target, unknown) || is_sqlite_database(target)))
    outward_links_.insert(shown(path));
}

Result<Place> FileTree::place(const std::string& path, bool makes_parents) const {
  const Root* root = root_of(path);
  CHECK(root);
  const std::string rest = path == root->key ? "" : path.substr(root->key.size() + 1);
  if (path != root->key && rest.empty()) return Error(ErrorCode::kInvalid, "the path " + shown(path) + " has no name");
  return Place::find(root->opened.get(), rest, shown(path), makes_parents);
}

Result<std::optional<FileStamp>> FileTree::stamp(const std::string& path) const {
  const Result<Place> found = place(path);
  if (!found.ok() && found.error().code() == ErrorCode::kNotFound) return std::optional<FileStamp>();
  if (!found.ok()) return found.error();
  const std::optional<FileStamp> stamp = TRY(found.value().stamp());
  return stamp && stamp->kind() ? stamp : std::nullopt;
}

std::string FileTree::database_name_of(const std::string& path) const {
  if (databases_.directory.empty()) return "";
  const std::string whole = shown(path), start = databases_.directory == "/" ? "/" : databases_.directory + "/";
  return whole.starts_with(start) ? whole.substr(start.size()) : "";
}

bool FileTree::is_known_database(const std::string& name) const {
  return access((databases_.data_dir + "/meta/" + escape_database_name(name)).c_str(), F_OK) == 0 &&
         !was_set_aside(*files_, databases_, name);
}

bool FileTree::is_reserved(const std::string& path) const {
  const std::string name = FileName::parse(database_name_of(path)).database;
  if (name.empty() || !databases_.choice.takes(name)) return false;
  return databases_.choice.names(name) ? !was_set_aside(*files_, databases_, name) : is_known_database(name);
}

void FileTree::note_journal(const std::string& path) {
  const int64_t now_ms = steady_ms();
  std::erase_if(journal_seen_ms_, [now_ms](const auto& seen) { return now_ms - seen.second > kJournalMemoryMs; });
  journal_seen_ms_[FileName::parse(path).database] = now_ms;
}

FileTree::Use FileTree::use_of_main_file(const std::string& path) const {
  const std::string name = database_name_of(path);
  if (name.empty() || !databases_.choice.takes(name)) return Use::kOrdinary;
  const auto exists = [&](const char* suffix) {
    return shows_use_by_sqlite(*files_, shown(path) + suffix, is_first_start_);
  };
  const auto seen = journal_seen_ms_.find(path);
  const bool do_journals_count =
      databases_.choice.adopts(name, [](const std::string& other) { return other.ends_with("-journal"); });
  const bool is_own = is_reserved(path), is_in_use = exists("-wal") || (do_journals_count && exists("-journal"));
  const bool was_in_use =
      do_journals_count && seen != journal_seen_ms_.end() && steady_ms() - seen->second <= kJournalMemoryMs;
  if (!is_own && !is_in_use && !was_in_use) return Use::kOrdinary;
  if (databases_.choice.finds_by_use && !is_known_database(name) &&
      obstacle_to_adoption(*files_, shown(path), name) != Obstacle::kNone)
    return Use::kOrdinary;
  // Also beside a WAL: its connection may close before the node looks, and leave no sign of its use.
  if (!is_own && is_written_once(*files_, shown(path))) return Use::kOrdinary;
  uint8_t first[kSqliteMagicBytes] = {};
  const Result<Place> found = place(path);
  const Result<Descriptor> file = found.ok() ? found.value().open(FileEntry::Kind::kFile) : found.error();
  if (!file.ok() || pread(file.value().get(), first, sizeof first, 0) < 0) return Use::kOrdinary;
  if (has_sqlite_header(first)) return is_own ? Use::kDatabase : is_in_use ? Use::kNewDatabase : Use::kUnsure;
  // SQLite may write a new database's first page last.
  const bool is_blank = std::ranges::count(first, 0) == std::ssize(first);
  return is_blank && (is_in_use || was_in_use) ? Use::kBlank : Use::kOrdinary;
}

FileTree::Use FileTree::use_of(const std::string& path) const {
  const FileName file = FileName::parse(path);
  if (file.kind == FileKind::kDatabase) return use_of_main_file(path);
  const std::string name = database_name_of(file.database);
  if (!name.empty() && databases_.choice.takes(name) && is_known_database(name)) return Use::kDatabase;
  return use_of_main_file(file.database);
}

}  // namespace litefs
