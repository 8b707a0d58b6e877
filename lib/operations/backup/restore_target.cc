#include "operations/backup/restore_target.h"

#include <linux/magic.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include <cerrno>
#include <filesystem>

#include "env/process.h"

namespace litefs {
namespace {

// A file that appears there would become a database of the cluster, or take the place of one behind the node's back.
Status check_outside_of_nodes(const std::string& directory) {
  namespace fs = std::filesystem;
  std::error_code unknown;
  for (fs::path path = fs::weakly_canonical(directory, unknown); path.has_relative_path(); path = path.parent_path()) {
    const fs::path parent = path.parent_path();
    const bool is_in_data = (path.filename() == "db" || path.filename() == "meta" || path.filename() == "local") &&
                            fs::exists(parent / "node", unknown) && fs::exists(parent / "meta", unknown);
    struct statfs system = {};
    const bool is_mount =
        statfs(path.c_str(), &system) == 0 && system.f_type == FUSE_SUPER_MAGIC && fs::exists(path / ".lag", unknown);
    if (!is_in_data && !is_mount) continue;
    return Error(ErrorCode::kInvalid, directory + (is_mount ? " is on a node's mount" : " is a part of a node's data") +
                                          "; restore to another place, or with -into-cluster");
  }
  return {};
}

}  // namespace

RestoreTarget::RestoreTarget(const Settings& settings)
    : settings_(settings),
      shared_{.path = settings.directory == "/" ? "" : settings.directory},
      files_(posix_file_system(nullptr, shared_)) {}

Result<std::unique_ptr<RestoreTarget>> RestoreTarget::open(const Settings& settings) {
  const std::string& directory = settings.directory;
  TRY(check_outside_of_nodes(directory));
  std::unique_ptr<RestoreTarget> target(new RestoreTarget(settings));
  if (settings.makes_directory) {
    target->has_made_directory_ = mkdir(directory.c_str(), 0755) == 0;
    if (!target->has_made_directory_ && errno != EEXIST) return errno_error(errno, "create the directory " + directory);
    if (target->has_made_directory_) target->changed_folders_.insert(directory_of(directory));
  }
  if (!target->files_->info(directory + "/.").ok()) {
    return Error(ErrorCode::kNotFound, "there is no directory " + directory);
  }
  target->private_dir_ = TRY(target->temporary_.make_at(target->path_of(".litefs-restore")));
  return target;
}

RestoreTarget::~RestoreTarget() {
  temporary_.remove();
  if (has_made_directory_) rmdir(settings_.directory.c_str());
}

std::string RestoreTarget::path_of(const std::string& name) const { return shared_.path + "/" + name; }

Status RestoreTarget::check(const std::string& name) {
  TRY(check_folders(name));
  const std::string path = path_of(name);
  if (name.contains('/')) TRY(check_outside_of_nodes(directory_of(path)));
  TRY(check_replaced(path));
  for (const char* suffix : {"-wal", "-journal", "-shm"}) {
    const Result<bool> is_there = files_->exists(path + suffix);
    // The name with its suffix may be too long for a file.
    if (!is_there.ok() || !is_there.value() || is_leftover(path, suffix)) continue;
    return Error(ErrorCode::kExists, path + suffix + " exists, and SQLite would take it for a part of the restored " +
                                         "database: close the programs that use it, and remove it");
  }
  return {};
}

bool RestoreTarget::is_leftover(const std::string& path, const std::string& suffix) {
  const Result<FileInfo> there = files_->info(path + suffix);
  if (!settings_.clears_leftovers || !there.ok() || !S_ISREG(there.value().mode)) return false;
  const bool has_no_commits = suffix == "-shm" || there.value().size_bytes == 0;
  return (has_no_commits || !files_->info(path).ok()) && processes_with_open({path + suffix}).empty();
}

Status RestoreTarget::clear_leftovers(const std::string& path) {
  for (const std::string& file : {path + "-wal", path + "-journal"}) {
    const Result<FileInfo> there = files_->info(file);
    if (!there.ok()) continue;
    if (there.value().size_bytes == 0) {
      TRY(files_->remove(file));
      continue;
    }
    // It may have commits that nothing else has.
    const std::string aside = file + "." + std::to_string(there.value().mtime_ns);
    TRY(files_->rename(file, aside));
    moved_aside_.push_back(aside);
  }
  return files_->info(path + "-shm").ok() ? files_->remove(path + "-shm") : Status();
}

Status RestoreTarget::check_folders(const std::string& name) {
  for (size_t end = name.find('/'); end != std::string::npos; end = name.find('/', end + 1)) {
    const std::string folder = path_of(name.substr(0, end));
    const Result<FileInfo> there = files_->info(folder);
    if (!there.ok()) return there.error().code() == ErrorCode::kNotFound ? Status() : Status(there.error());
    if (S_ISDIR(there.value().mode)) continue;
    const char* what = S_ISLNK(there.value().mode) ? " is a symbolic link" : " is a file";
    return Error(ErrorCode::kExists,
                 (folder + what).append(", and '").append(name).append("' needs a directory there"));
  }
  return {};
}

Status RestoreTarget::check_replaced(const std::string& path) {
  const Result<FileInfo> there = files_->info(path);
  if (!there.ok()) return there.error().code() == ErrorCode::kNotFound ? Status() : Status(there.error());
  if (S_ISLNK(there.value().mode)) return Error(ErrorCode::kExists, path + " is a symbolic link, and is not replaced");
  if (!S_ISREG(there.value().mode)) return Error(ErrorCode::kExists, path + " is no regular file, and is not replaced");
  if (!settings_.replaces) return Error(ErrorCode::kExists, path + " exists; -force replaces it");
  return {};
}

Status RestoreTarget::stage(size_t number, BackupSession& session, PastDatabase& state,
                            const RestoreProgress& progress) {
  const std::string path = private_dir_ + "/" + std::to_string(number);
  const std::unique_ptr<File> file = TRY(files_->open(path, OpenMode::kCreateNew));
  if (Status written = session.restore_state(state, file.get(), progress); !written.ok()) {
    // Other databases may need the room.
    static_cast<void>(files_->remove(path).ok());
    return written;
  }
  TRY(set_backed_up_permissions(*file, state.info().permissions));
  // File::sync() would leave out the permissions.
  if (fsync(file->fd()) != 0) return errno_error(errno, "sync " + path);
  return {};
}

Status RestoreTarget::put_in_place(size_t number, const std::string& name) {
  TRY(check(name));
  if (settings_.clears_leftovers) TRY(clear_leftovers(path_of(name)));
  changed_folders_.insert(settings_.directory);
  for (size_t end = name.find('/'); end != std::string::npos; end = name.find('/', end + 1)) {
    const std::string folder = path_of(name.substr(0, end));
    if (changed_folders_.insert(folder).second) TRY(files_->make_directories(folder));
  }
  return files_->rename(private_dir_ + "/" + std::to_string(number), path_of(name));
}

Status RestoreTarget::finish() {
  temporary_.remove();
  for (const std::string& folder : changed_folders_) TRY(files_->sync_directory(folder));
  return {};
}

Status set_backed_up_permissions(File& file, const std::optional<Permissions>& permissions) {
  mode_t mode = 0600;
  if (permissions) {
    mode = permissions->mode & Permissions::kModeBits;
    const bool has_group = fchown(file.fd(), permissions->uid, permissions->gid) == 0 ||
                           fchown(file.fd(), static_cast<uid_t>(-1), permissions->gid) == 0;
    if (!has_group) mode &= ~mode_t{S_IRWXG} | (mode & S_IRWXO) << 3;
  }
  // A file system that knows no permissions, such as a memory stick's, refuses.
  if (fchmod(file.fd(), mode) == 0 || errno == EPERM || errno == EOPNOTSUPP) return {};
  return errno_error(errno, "change the mode of " + file.path());
}

}  // namespace litefs
