#include "fuse/fs/local_files.h"

#include <dirent.h>
#include <fcntl.h>
#include <fuse_lowlevel.h>
#include <linux/openat2.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cerrno>
#include <climits>
#include <cstdio>
#include <memory>

#include "fuse/kernel/attributes.h"
#include "sqlite/file_name.h"

namespace litefs {

namespace {

std::string directory_part(const std::string& path) {
  const size_t slash = path.rfind('/');
  return slash == std::string::npos ? "" : path.substr(0, slash);
}

const char* last_part(const std::string& path) {
  const size_t slash = path.rfind('/');
  return path.c_str() + (slash == std::string::npos ? 0 : slash + 1);
}

bool is_later(const timespec& a, const timespec& b) {
  return a.tv_sec != b.tv_sec ? a.tv_sec > b.tv_sec : a.tv_nsec > b.tv_nsec;
}

// Whether a directory, or one below it, holds anything but directories; also where that cannot be found out.
bool holds_files(Descriptor directory) {
  std::unique_ptr<DIR, DirectoryCloser> stream(fdopendir(directory.get()));
  if (!stream) return true;
  directory.release();
  errno = 0;
  for (const dirent* entry; (entry = readdir(stream.get())); errno = 0) {
    const std::string name = entry->d_name;
    if (name == "." || name == "..") continue;
    Descriptor below(openat(dirfd(stream.get()), name.c_str(), O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));
    if (!below.valid() || holds_files(std::move(below))) return true;
  }
  return errno != 0;
}

}  // namespace

int LocalFiles::open_parent(int tree, const std::string& path, Descriptor* parent) const {
  const std::string directory = directory_part(path);
  open_how how = {};
  how.flags = O_PATH | O_DIRECTORY | O_CLOEXEC;
  how.resolve = RESOLVE_BENEATH | RESOLVE_NO_SYMLINKS | RESOLVE_NO_MAGICLINKS;
  *parent = Descriptor(
      static_cast<int>(syscall(SYS_openat2, tree, directory.empty() ? "." : directory.c_str(), &how, sizeof how)));
  if (parent->valid()) return 0;
  return errno == ENOENT || errno == ENOTDIR || errno == ELOOP ? ESTALE : errno;
}

int LocalFiles::open_in(int tree, const std::string& path, int flags, Descriptor* file) const {
  Descriptor parent;
  if (int error = open_parent(tree, path, &parent)) return error;
  const char* name = path.empty() ? "." : last_part(path);
  *file = Descriptor(openat(parent.get(), name, flags | O_NOFOLLOW | O_CLOEXEC));
  return file->valid() ? 0 : errno;
}

int LocalFiles::stat_in(int tree, const std::string& path, struct stat* info) const {
  Descriptor parent;
  if (int error = open_parent(tree, path, &parent)) return error == ESTALE ? ENOENT : error;
  const char* name = path.empty() ? "." : last_part(path);
  return fstatat(parent.get(), name, info, AT_SYMLINK_NOFOLLOW) == 0 ? 0 : errno;
}

bool LocalFiles::is_database(const std::string& path) const {
  struct stat info;
  if (fstatat(databases_, path.c_str(), &info, AT_SYMLINK_NOFOLLOW) == 0) return S_ISREG(info.st_mode);
  const FileName file = FileName::parse(path);
  if (file.kind == FileKind::kDatabase) return false;
  // Its main database may be an empty one, which nobody has written yet.
  if (file.kind == FileKind::kSuperJournal) return true;
  return fstatat(databases_, file.database.c_str(), &info, AT_SYMLINK_NOFOLLOW) == 0 && S_ISREG(info.st_mode);
}

bool LocalFiles::has_orphans(const std::string& path) const {
  for (FileKind kind : {FileKind::kWal, FileKind::kShm, FileKind::kJournal}) {
    if (faccessat(databases_, FileName{path, kind}.text().c_str(), F_OK, AT_SYMLINK_NOFOLLOW) == 0) return true;
  }
  return false;
}

int LocalFiles::stat(const std::string& path, struct stat* info) const {
  if (is_database(path)) return ENOENT;
  struct stat of_databases;
  const int error = stat_in(files_.get(), path, info);
  const bool shared = stat_in(databases_, path, &of_databases) == 0;
  if (shared && S_ISREG(of_databases.st_mode)) return ENOENT;  // a database has come from the primary just now
  if (error && !shared) return error;
  if (error || (shared && !S_ISDIR(info->st_mode))) *info = of_databases;
  if (!S_ISDIR(info->st_mode)) return 0;
  if (shared && is_later(of_databases.st_mtim, info->st_mtim)) info->st_mtim = of_databases.st_mtim;
  if (shared && is_later(of_databases.st_ctim, info->st_ctim)) info->st_ctim = of_databases.st_ctim;
  info->st_dev = 0;
  info->st_ino = 0;
  info->st_nlink = 1;  // which says nothing of how many directories are in it
  return 0;
}

int LocalFiles::list(const std::string& directory, std::vector<std::pair<std::string, mode_t>>* names) const {
  Descriptor fd;
  const std::string prefix = directory.empty() ? "" : directory + "/";
  if (int error = open_in(files_.get(), directory, O_RDONLY | O_DIRECTORY, &fd)) {
    return error == ENOENT || error == ENOTDIR ? ESTALE : error;
  }
  std::unique_ptr<DIR, DirectoryCloser> stream(fdopendir(fd.get()));
  if (!stream) return errno;
  fd.release();
  errno = 0;
  for (const dirent* entry; (entry = readdir(stream.get())); errno = 0) {
    std::string name = entry->d_name;
    if (name == "." || name == ".." || is_database(prefix + name)) continue;
    names->emplace_back(std::move(name), entry->d_type == DT_UNKNOWN ? 0 : DTTOIF(entry->d_type));
  }
  return errno;
}

int LocalFiles::make_way(int tree, int other_tree, const std::string& path) {
  for (size_t slash = path.find('/'); slash != std::string::npos; slash = path.find('/', slash + 1)) {
    const std::string directory = path.substr(0, slash);
    struct stat info;
    if (stat_in(tree, directory, &info) == 0) continue;  // a file in the way is found when it is used
    if (stat_in(other_tree, directory, &info) != 0) return ESTALE;
    Descriptor parent;
    if (int error = open_parent(tree, directory, &parent)) return error;
    if (mkdirat(parent.get(), last_part(directory), 0700) != 0 && errno != EEXIST) return errno;
    Descriptor made;
    if (int error = open_in(tree, directory, O_RDONLY | O_DIRECTORY, &made)) return error;
    if (int error = set_attributes(made.get(), info, FUSE_SET_ATTR_UID | FUSE_SET_ATTR_GID | FUSE_SET_ATTR_MODE)) {
      return error;
    }
  }
  return 0;
}

int LocalFiles::give_to_creator(const Descriptor& parent, const std::string& path, const Creation& creation,
                                struct stat* info) {
  const char* name = last_part(path);
  struct stat directory, wanted = {};
  Descriptor file(openat(parent.get(), name, O_PATH | O_NOFOLLOW | O_CLOEXEC));
  int error = file.valid() && fstat(file.get(), info) == 0 && fstat(parent.get(), &directory) == 0 ? 0 : errno;
  if (!error) {
    wanted.st_uid = creation.uid;
    wanted.st_gid = creation.gid;
    int which = FUSE_SET_ATTR_UID;
    // In a set-group-id directory it has that one's group already, and a directory that bit, too.
    if (!(directory.st_mode & S_ISGID)) which |= FUSE_SET_ATTR_GID;
    if (!S_ISLNK(info->st_mode)) which |= FUSE_SET_ATTR_MODE;
    wanted.st_mode = (creation.mode & 07777) | (S_ISDIR(info->st_mode) ? info->st_mode & S_ISGID : 0);
    error = set_attributes(file.get(), wanted, which);
    // A node that cannot give files away keeps root's: root can use them all the same.
    if (error == EPERM && creation.uid == 0) error = set_attributes(file.get(), wanted, which & FUSE_SET_ATTR_MODE);
  }
  if (!error && fstat(file.get(), info) != 0) error = errno;
  if (error) unlinkat(parent.get(), name, S_ISDIR(creation.mode) ? AT_REMOVEDIR : 0);
  return error;
}

int LocalFiles::make_file(const std::string& path, const Creation& creation, struct stat* info) {
  Descriptor parent;
  if (int error = make_way(files_.get(), databases_, path)) return error;
  if (int error = open_parent(files_.get(), path, &parent)) return error;
  if (mknodat(parent.get(), last_part(path), (creation.mode & S_IFMT) | 0600, 0) != 0) return errno;
  return give_to_creator(parent, path, creation, info);
}

int LocalFiles::make_symlink(const std::string& path, const std::string& target, const Creation& creation,
                             struct stat* info) {
  Descriptor parent;
  if (int error = make_way(files_.get(), databases_, path)) return error;
  if (int error = open_parent(files_.get(), path, &parent)) return error;
  if (symlinkat(target.c_str(), parent.get(), last_part(path)) != 0) return errno;
  return give_to_creator(parent, path, creation, info);
}

int LocalFiles::make_directory(const std::string& path, const Creation& creation, struct stat* info) {
  if (is_database(path) || stat(path, info) == 0) return EEXIST;
  Descriptor parent;
  if (int error = make_way(files_.get(), databases_, path)) return error;
  if (int error = open_parent(files_.get(), path, &parent)) return error;
  if (mkdirat(parent.get(), last_part(path), 0700) != 0) return errno;
  Creation directory = creation;
  directory.mode = (creation.mode & 07777) | S_IFDIR;
  if (int error = give_to_creator(parent, path, directory, info)) return error;
  return stat(path, info);
}

int LocalFiles::link(const std::string& from, const std::string& to, struct stat* info) {
  Descriptor from_parent, to_parent;
  if (int error = open_parent(files_.get(), from, &from_parent)) return error;
  if (int error = make_way(files_.get(), databases_, to)) return error;
  if (int error = open_parent(files_.get(), to, &to_parent)) return error;
  if (linkat(from_parent.get(), last_part(from), to_parent.get(), last_part(to), 0) != 0) return errno;
  return fstatat(to_parent.get(), last_part(to), info, AT_SYMLINK_NOFOLLOW) == 0 ? 0 : errno;
}

int LocalFiles::unlink(const std::string& path, struct stat* info) {
  Descriptor parent;
  if (int error = open_parent(files_.get(), path, &parent)) return error;
  const char* name = last_part(path);
  if (fstatat(parent.get(), name, info, AT_SYMLINK_NOFOLLOW) != 0) return errno;
  return unlinkat(parent.get(), name, 0) == 0 ? 0 : errno;
}

int LocalFiles::remove_directory(const std::string& path) {
  // First the one that may hold databases, as the directory is there as long as the other is.
  bool found = false;
  for (int tree : {databases_, files_.get()}) {
    Descriptor parent;
    int error = open_parent(tree, path, &parent);
    if (!error && unlinkat(parent.get(), last_part(path), AT_REMOVEDIR) != 0) error = errno;
    if (error && error != ESTALE && error != ENOENT) return error;
    found = found || !error;
  }
  return found ? 0 : ENOENT;
}

int LocalFiles::rename_directory_of_databases(const std::string& from, const std::string& to, bool* renamed) {
  *renamed = false;
  Descriptor directory, from_parent, to_parent;
  const int opened = open_in(databases_, from, O_RDONLY | O_DIRECTORY, &directory);
  if (opened && opened != ENOENT && opened != ENOTDIR && opened != ESTALE) return opened;
  if (!opened) {
    if (holds_files(std::move(directory))) return EPERM;
    // Directories may be there alone, from before ordinary files were kept.
    if (int error = make_way(files_.get(), databases_, from + "/")) return error;
    if (int error = make_way_for_database(to)) return error;
    if (int error = open_parent(databases_, from, &from_parent)) return error;
    if (int error = open_parent(databases_, to, &to_parent)) return error;
    *renamed = renameat(from_parent.get(), last_part(from), to_parent.get(), last_part(to)) == 0;
    return *renamed ? 0 : errno;
  }
  // What is replaced must be empty in both trees.
  if (open_parent(databases_, to, &to_parent) != 0) return 0;
  return unlinkat(to_parent.get(), last_part(to), AT_REMOVEDIR) == 0 || errno == ENOENT ? 0 : errno;
}

int LocalFiles::rename(const std::string& from, const std::string& to, unsigned flags) {
  struct stat info;
  if (int error = stat(from, &info)) return error;
  bool renamed = false;
  if (S_ISDIR(info.st_mode)) {
    if (int error = rename_directory_of_databases(from, to, &renamed)) return error;
  }
  Descriptor from_parent, to_parent;
  int error = make_way(files_.get(), databases_, to);
  if (!error) error = open_parent(files_.get(), from, &from_parent);
  if (!error) error = open_parent(files_.get(), to, &to_parent);
  if (!error && renameat2(from_parent.get(), last_part(from), to_parent.get(), last_part(to), flags) != 0)
    error = errno;
  // Back, so that the directory has one name.
  if (error && renamed) rename_directory_of_databases(to, from, &renamed);
  return error;
}

int LocalFiles::open(const std::string& path, int flags, Descriptor* file) const {
  return open_in(files_.get(), path, flags, file);
}

int LocalFiles::read_link(const std::string& path, std::string* target) const {
  Descriptor parent;
  if (int error = open_parent(files_.get(), path, &parent)) return error;
  target->resize(PATH_MAX);
  const ssize_t n = readlinkat(parent.get(), last_part(path), target->data(), target->size());
  if (n < 0) return errno;
  target->resize(static_cast<size_t>(n));
  return 0;
}

int LocalFiles::change_directory(const std::string& path, const struct stat& wanted, int which) {
  bool found = false;
  for (int tree : {files_.get(), databases_}) {
    Descriptor directory;
    int error = open_in(tree, path, O_PATH | O_DIRECTORY, &directory);
    if (!error) error = set_attributes(directory.get(), wanted, which);
    found = found || !error;
    if (error && error != ESTALE && error != ENOENT && error != ENOTDIR) return error;
  }
  return found ? 0 : ESTALE;
}

int LocalFiles::sync_directory(const std::string& path) const {
  for (int tree : {files_.get(), databases_}) {
    Descriptor directory;
    const int error = open_in(tree, path, O_RDONLY | O_DIRECTORY, &directory);
    if (error == ESTALE || error == ENOENT) continue;
    if (error) return error;
    if (fsync(directory.get()) != 0) return errno;
  }
  return 0;
}

int LocalFiles::make_way_for_database(const std::string& path) { return make_way(databases_, files_.get(), path); }

int LocalFiles::give_to_databases(const std::string& from, const std::string& to) {
  if (int error = make_way_for_database(to)) return error;
  Descriptor from_parent, to_parent;
  if (int error = open_parent(files_.get(), from, &from_parent)) return error;
  if (int error = open_parent(databases_, to, &to_parent)) return error;
  const int moved = renameat2(from_parent.get(), last_part(from), to_parent.get(), last_part(to), RENAME_NOREPLACE);
  return moved == 0 ? 0 : errno;
}

int LocalFiles::take_from_databases(const std::string& from, const std::string& to) {
  if (int error = make_way(files_.get(), databases_, to)) return error;
  Descriptor from_parent, to_parent;
  if (int error = open_parent(databases_, from, &from_parent)) return error;
  if (int error = open_parent(files_.get(), to, &to_parent)) return error;
  const int moved = renameat2(from_parent.get(), last_part(from), to_parent.get(), last_part(to), RENAME_NOREPLACE);
  if (moved != 0) return errno;
  int error = sync_directory(directory_part(to));
  if (!error) error = sync_directory(directory_part(from));
  if (error) renameat2(to_parent.get(), last_part(to), from_parent.get(), last_part(from), RENAME_NOREPLACE);
  return error;
}

}  // namespace litefs
