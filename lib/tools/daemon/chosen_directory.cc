#include "tools/daemon/chosen_directory.h"

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <optional>
#include <sstream>
#include <utility>

#include "base/path_pattern.h"
#include "base/text_table.h"
#include "changelog/page_codec.h"
#include "config/values.h"
#include "db/kept/salvaged_files.h"
#include "db/state/directories.h"
#include "db/state/paths.h"
#include "env/data_layout.h"
#include "env/meta_directories.h"
#include "env/sockets_directory.h"
#include "operations/client/node_client.h"
#include "preload/protocol.h"
#include "tools/daemon/archive_place.h"

namespace litefs {
namespace {

// A directory can have only shared locks, so a node takes its own and then looks for others.
std::vector<uint64_t> lock_bytes_of(const FileChoice& choice) {
  std::vector<uint64_t> bytes;
  bytes.reserve(choice.patterns.size() + 1);
  for (const std::string& pattern : choice.patterns) bytes.push_back(page_hash(0, as_bytes(pattern)).value >> 2);
  if (bytes.empty()) bytes.push_back(0);
  return bytes;
}

// A node that root runs must not take the place of a directory that its application would have made.
Status make_directory_for_owner(FileSystem& files, const std::string& path) {
  if (geteuid() != 0 || TRY(files.exists(path))) return files.make_directories(path);
  if (path != directory_of(path)) TRY(make_directory_for_owner(files, directory_of(path)));
  TRY(files.make_directories(path));
  const FileInfo above = TRY(files.info(directory_of(path) + "/."));
  if (above.uid != 0 && lchown(path.c_str(), above.uid, above.gid) != 0)
    return errno_error(errno, "change the owner of " + path);
  return {};
}

bool has_default_data_dir(const Options& options) {
  const std::string name = std::filesystem::path(options.data_dir).filename();
  const bool has_default_name = name.starts_with(".litefs") || (name.starts_with('.') && name.ends_with("-litefs"));
  return has_default_name && is_data_dir_among_databases(options);
}

// Commits that have to fail while no node runs need a socket that lasts. And whoever has named a data.dir may count on
// the sockets in it.
bool keeps_sockets_apart(const Options& options) {
  return has_default_data_dir(options) && !needs_preload(options) &&
         !(options.takes_peers && options.lease.promotes_on_write);
}

// What write_patterns() has noted at the last start. Without that note every database counts as chosen.
Result<FileChoice> read_former_choice(FileSystem& files, const std::string& data_dir) {
  constexpr size_t kChosenBytesMax = 16 << 20;
  const std::string path = data_dir + "/" + kChosenName;
  FileChoice choice;
  if (!TRY(files.exists(path))) return choice;
  const Bytes bytes = TRY(files.read_all(path, kChosenBytesMax));
  std::istringstream text(std::string(bytes.begin(), bytes.end()));
  for (std::string entry; std::getline(text, entry, kEndOfParts) && entry.size() > 2;) {
    std::ranges::replace(entry, '\0', '/');
    (entry.front() == kChosenSign ? choice.patterns : choice.excluded).push_back(entry.substr(1, entry.size() - 2));
  }
  return choice;
}

bool is_replicated_file(const FilesOptions& files, const std::string& path) {
  return std::ranges::any_of(files.directories, [&](const FilesOptions::Directory& directory) {
    return path.starts_with(directory.path + "/") &&
           !FileChoice{.excluded = directory.excluded}.excludes(path.substr(directory.path.size() + 1));
  });
}

// The archive has no copy of a database, or an earlier one, and would put that in the file's place. And while the nodes
// restart one by one, neither the database nor the file would reach all of them.
Status check_no_database_becomes_file(FileSystem& files, const Options& options) {
  const ServeOptions& serve = options.program.serve;
  if (!options.program.files.is_on() || !TRY(files.exists(options.data_dir + "/meta"))) return {};
  const FileChoice former = TRY(read_former_choice(files, options.data_dir));
  for (const std::string& entry : TRY(meta_entries(files, options.data_dir))) {
    const std::optional<std::string> name = unescape_database_name(entry);
    if (!name || serve.choice.takes(*name) || !former.takes(*name)) continue;
    const std::string path = std::filesystem::path(serve.dir) / *name;
    if (!is_replicated_file(options.program.files, path) || !TRY(files.exists(path))) continue;
    return Error(ErrorCode::kInvalid,
                 "serve.exclude or serve.databases now leaves out the database '" + printable(*name) +
                     "', which would lose commits as a file of files.dir. Undo that change. To make it a file, keep "
                     "requests away, run 'litefs export' and 'litefs delete', restart all nodes with the change, and "
                     "move the export into its place on the primary");
  }
  return {};
}

}  // namespace

bool is_data_dir_among_databases(const Options& options) {
  const std::string& chosen = options.program.serve.dir;
  return !chosen.empty() && (chosen == "/" || is_inside(options.data_dir, chosen));
}

ChosenDirectory::~ChosenDirectory() {  // NOLINT(bugprone-exception-escape): only for lack of memory
  if (!holds_sockets_dir()) return;
  std::error_code ignored;
  std::filesystem::remove_all(sockets_dir_, ignored);
}

// Some file systems have no locks on directories. There the data directory's lock has to do.
bool ChosenDirectory::has_rival(File& directory) const {
  return std::ranges::any_of(lock_bytes_of(options_.program.serve.choice), [&](uint64_t byte) {
    const Result<bool> is_locked = directory.is_locked(byte, 1);
    return is_locked.ok() && is_locked.value();
  });
}

bool ChosenDirectory::is_taken() {
  if (is_data_dir_locked(options_.data_dir)) return true;
  const std::string& path = options_.program.serve.dir;
  if (path.empty()) return false;
  const Result<std::unique_ptr<File>> directory = files_.open(path + "/.", OpenMode::kReadOnly);
  return directory.ok() && has_rival(*directory.value());
}

Status ChosenDirectory::take(const Log& log) {
  const ServeOptions& serve = options_.program.serve;
  if (serve.dir.empty()) return {};
  if (is_data_dir_locked(options_.data_dir))
    return Error(ErrorCode::kBusy, "another litefs runs on the data directory " + options_.data_dir);
  TRY(make_directory_for_owner(files_, serve.dir));
  std::error_code error;
  const std::string root = std::filesystem::canonical(serve.dir, error);
  if (error) return errno_error(error.value(), "find " + serve.dir);
  TRY(check_no_links(root));
  std::unique_ptr<File> directory = TRY(files_.open(root, OpenMode::kReadOnly));
  for (const uint64_t byte : lock_bytes_of(serve.choice))
    static_cast<void>(directory->try_lock(byte, 1, LockKind::kShared).ok());
  if (has_rival(*directory))
    return Error(ErrorCode::kBusy, "another litefs, with another data.dir, replicates these databases in " + serve.dir);
  TRY(files_.make_directories(options_.data_dir));
  TRY(check_no_database_becomes_file(files_, options_));
  TRY(clear_place_of_link(root));
  TRY(write_patterns(options_.data_dir));
  const bool is_apart = keeps_sockets_apart(options_) && take_sockets_dir();
  if (!is_apart) TRY(files_.remove_if_there(options_.data_dir + "/" + kSocketsFileName));
  TRY(is_apart ? keep_sockets_apart(root) : make_link(options_.data_dir, root));
  TRY(keep_archive_apart(root, log));
  lock_ = std::move(directory);
  return {};
}

// `litefs restore -all` writes the archive beside the databases. It replaces the node's as they do, and the start then
// judges it with them. The node's may have files that the backup lacks.
Status ChosenDirectory::take_placed_archive(const std::string& root) {
  const std::string placed = root + "/" + kArchiveName, own = database_path(options_.data_dir, kArchiveName);
  if (!TRY(files_.exists(placed)) || !S_ISREG(TRY(files_.info(placed)).mode)) return {};
  // One that was copied here while the node still ran is a stray.
  for (const char* suffix : {"", "-wal"}) {
    if (TRY(files_.exists(own + suffix)) && TRY(files_.info(own + suffix)).mtime_ns > TRY(files_.info(placed)).ctime_ns)
      return {};
  }
  TRY(files_.remove_if_there(own + "-shm"));
  if (TRY(files_.exists(own)) || TRY(files_.exists(own + "-wal"))) {
    const DatabasePaths paths(options_.data_dir, kArchiveName);
    kept_archive_ = TRY(keep_salvaged_files(files_, *system_random(), paths, {own, own + "-wal"}));
  }
  for (const char* suffix : {"-shm", "-wal", ""}) {
    if (TRY(files_.exists(placed + suffix))) TRY(move_file(files_, placed + suffix, own + suffix));
  }
  return files_.sync_directory(directory_of(own));
}

// An archive that has begun among the application's files stays there. So does one that might not fit on the data
// directory's volume.
Status ChosenDirectory::keep_archive_apart(const std::string& root, const Log& log) {
  const std::string& data_dir = options_.data_dir;
  TRY(forget_lost_archive_place(files_, log, data_dir));
  if (options_.program.files.is_on()) TRY(remove_abandoned_archive_places(files_, log, data_dir));
  if (has_archive_apart(data_dir)) return take_placed_archive(root);
  if (!options_.program.files.is_on()) return {};
  if (TRY(files_.exists(root + "/" + kArchiveName)) || TRY(files_.exists(DatabasePaths(data_dir, kArchiveName).meta())))
    return {};
  if (is_data_dir_among_databases(options_)) return make_archive_place(files_, options_);
  if (TRY(files_.info(data_dir + "/.")).device != TRY(files_.info(root)).device) return {};
  TRY(files_.make_directories(data_dir + "/" + kArchiveDirName));
  return files_.sync_directory(data_dir);
}

// The node follows no link below the directory, and would never see such a database.
Status ChosenDirectory::check_no_links(const std::string& root) const {
  for (const std::string& pattern : options_.program.serve.choice.patterns) {
    const std::filesystem::path path = std::filesystem::path(root) / fixed_path_of(pattern);
    std::error_code error;
    const std::filesystem::path real = std::filesystem::weakly_canonical(path, error);
    if (error || real / "" == path / "") continue;
    return Error(ErrorCode::kInvalid, "serve.databases: " + path.string() + " leads through a symbolic link; name " +
                                          real.string() + " instead");
  }
  return {};
}

// By them the preloaded library knows which new databases have to wait for a node that is away.
Status ChosenDirectory::write_patterns(const std::string& directory) {
  const FileChoice& choice = options_.program.serve.choice;
  std::string text;
  for (const std::string& pattern : choice.patterns) text += kChosenSign + parts_of_path(pattern);
  for (const std::string& pattern : choice.excluded) text += kExcludedSign + parts_of_path(pattern);
  const std::string path = directory + "/" + kChosenName;
  const Result<Bytes> present = files_.read_all(path, text.size());
  if (present.ok() && std::ranges::equal(present.value(), as_bytes(text))) return {};
  // Without the file the library takes every database for chosen, so a full disk need not stop the start.
  return files_.write_atomically(path, as_bytes(text)).ok() ? Status() : files_.remove_if_there(path);
}

Status ChosenDirectory::clear_place_of_link(const std::string& root) {
  namespace fs = std::filesystem;
  const std::string link = options_.data_dir + "/db";
  if (std::error_code error; !fs::is_directory(fs::symlink_status(link, error)) || fs::remove(link, error)) return {};
  return Error(ErrorCode::kExists, link + " is not empty, but the databases are to be in " + root +
                                       ": move them there, and remove that directory");
}

Status ChosenDirectory::make_link(const std::string& directory, const std::string& root) {
  const std::string link = directory + "/db", next = link + ".new";
  std::error_code error;
  if (std::filesystem::read_symlink(link, error) == root) return {};
  TRY(files_.remove_if_there(next));
  std::filesystem::create_directory_symlink(root, next, error);
  if (error) return errno_error(error.value(), "make the link " + link);
  TRY(files_.rename(next, link));
  return files_.sync_directory(directory);
}

// The name is the same at each start, so what a killed node has left is used again. False: no such directory can be
// had.
bool ChosenDirectory::take_sockets_dir() {
  const Result<FileInfo> data = files_.info(options_.data_dir + "/.");
  if (!data.ok()) return false;
  const uint64_t key = page_hash(0, as_bytes(options_.data_dir + hex16(data.value().device))).value;
  return std::ranges::any_of(sockets_directory_paths(key),
                             [this](const std::string& path) { return make_sockets_dir(path).ok(); });
}

Status ChosenDirectory::make_sockets_dir(const std::string& path) {
  const FileInfo data = TRY(files_.info(options_.data_dir + "/."));
  if (mkdir(path.c_str(), S_IRWXU) != 0 && errno != EEXIST) return errno_error(errno, "create directory " + path);
  const FileInfo made = TRY(files_.info(path));
  if (!S_ISDIR(made.mode) || made.uid != geteuid()) return Error(ErrorCode::kExists, path + " is another user's");
  std::unique_ptr<File> lock = TRY(files_.open(path + "/lock", OpenMode::kCreate));
  TRY(lock->try_lock(0, 1, LockKind::kExclusive));
  // Those who may enter the data directory reach the sockets.
  const uint32_t mode = data.mode & (S_IRWXU | S_IRGRP | S_IXGRP | S_IROTH | S_IXOTH);
  if (!files_.set_owner(path, geteuid(), data.gid, mode).ok()) chmod(path.c_str(), mode & ~S_IRWXG);
  sockets_dir_ = path;
  sockets_lock_ = std::move(lock);
  return {};
}

Status ChosenDirectory::fill_sockets_dir() {
  TRY(write_patterns(sockets_dir_));
  return make_link(sockets_dir_, root_);
}

bool ChosenDirectory::holds_sockets_dir() {
  if (!sockets_lock_) return false;
  const Result<FileInfo> named = files_.info(sockets_dir_ + "/lock"), held = sockets_lock_->info();
  return named.ok() && held.ok() && named.value().is_same_file(held.value());
}

void ChosenDirectory::renew_sockets_dir(const Log& log) {
  if (!lock_ || !has_sockets_dir()) return;
  const auto renew = [&]() -> Status {
    const bool is_held = holds_sockets_dir();
    if (is_held && TRY(files_.exists(sockets_dir_ + "/db"))) return {};
    if (!is_held) TRY(make_sockets_dir(sockets_dir_));
    TRY(fill_sockets_dir());
    log.warning("the node's sockets were removed, and are made again").kv("directory", sockets_dir_);
    return {};
  };
  const Status renewed = renew();
  if (!std::exchange(lacks_sockets_dir_, !renewed.ok()) && !renewed.ok())
    log.error("the node's sockets are gone, so no command reaches it; restart it").error(renewed.error());
}

Status ChosenDirectory::write_path(const std::string& name, const std::string& path) {
  const std::string file = options_.data_dir + "/" + name;
  const Result<FileInfo> info = files_.info(file);
  if (info.ok() && S_ISREG(info.value().mode) && info.value().uid == geteuid()) {
    const Result<Bytes> present = files_.read_all(file, path.size());
    if (present.ok() && std::ranges::equal(present.value(), as_bytes(path))) return {};
  }
  TRY(files_.remove_if_there(file + ".new"));
  return files_.replace_atomically(file, [&](File& next) -> Status {
    constexpr mode_t kReadByAll = 0644;
    if (fchmod(next.fd(), kReadByAll) != 0) return errno_error(errno, "change the mode of " + file);
    return next.write_at(0, as_bytes(path));
  });
}

Status ChosenDirectory::keep_sockets_apart(const std::string& root) {
  root_ = root;
  TRY(fill_sockets_dir());
  TRY(write_path("db", root));
  TRY(write_path(kSocketsFileName, sockets_dir_));
  for (const std::string& name : TRY(files_.list(options_.data_dir))) {
    if (name.ends_with(".sock")) TRY(files_.remove_if_there(options_.data_dir + "/" + name));
  }
  return {};
}

}  // namespace litefs
