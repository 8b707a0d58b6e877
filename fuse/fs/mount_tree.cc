#include "fuse/fs/mount_tree.h"

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>

#include "env/beneath.h"
#include "sqlite/journal.h"

namespace litefs {

namespace {

// By far more than a database's name may have.
constexpr size_t kPathBytesMax = 4000;

}  // namespace

NameClass MountTree::classify(const std::string& path) const {
  if (parts_.hooks.virtual_files().is_virtual_name(path) &&
      !(parts_.local && parts_.hooks.virtual_files().yields_name(path)))
    return NameClass::kVirtual;
  return parts_.hooks.names().is_visible(FileName::parse(path)) ? NameClass::kPlain : NameClass::kHidden;
}

bool MountTree::is_dotted(const std::string& path) { return path.starts_with('.') || path.contains("/."); }

int MountTree::path_of_directory(uint64_t id, std::string* path) const {
  path->clear();
  if (id == kRootNode) return 0;
  std::optional<NodeView> view = parts_.nodes.find(id);
  if (!view) return ESTALE;
  if (!view->node.is_directory) return ENOTDIR;
  if (view->unlinked) return ENOENT;
  *path = view->node.name->text;
  return 0;
}

int MountTree::path_of(uint64_t parent, const std::string& name, std::string* path) const {
  if (int error = path_of_directory(parent, path)) return error;
  if (!path->empty()) *path += '/';
  *path += name;
  return path->size() > kPathBytesMax ? ENAMETOOLONG : 0;
}

int MountTree::stat_name(const std::string& path, struct stat* info) const {
  if (fstatat(parts_.directory, path.c_str(), info, AT_SYMLINK_NOFOLLOW) != 0) return errno;
  // Whatever else lies in the data directory is no application's business.
  return S_ISREG(info->st_mode) || S_ISDIR(info->st_mode) ? 0 : ENOENT;
}

int MountTree::stat_file(const std::string& path, struct stat* info) const {
  int error = stat_name(path, info);
  return !error && S_ISDIR(info->st_mode) ? EISDIR : error;
}

// Whether a transaction may have changed the database that is not at its end; also where nothing tells.
bool MountTree::in_transaction(const std::string& database) const {
  Descriptor journal(open_beneath(parts_.directory, database + "-journal", O_RDONLY));
  if (!journal.valid()) return errno != ENOENT;
  uint8_t first = 0;
  const ssize_t n = pread(journal.get(), &first, sizeof first, 0);
  return n < 0 || (n > 0 && journal_is_hot(ByteView(&first, sizeof first)));
}

// From who makes something to whose it is to be. What root makes is the directory's owner's, so that a database which
// an administrator brings in is the applications'.
int MountTree::give_owner(const std::string& path, Owner* owner) const {
  struct stat above;
  const size_t slash = path.rfind('/');
  const std::string directory = slash == std::string::npos ? "." : path.substr(0, slash);
  if (fstatat(parts_.directory, directory.c_str(), &above, AT_SYMLINK_NOFOLLOW) != 0) return errno;
  if (owner->uid == 0) {
    owner->uid = above.st_uid;
    if (owner->gid == 0) owner->gid = above.st_gid;
  }
  // In a set-group-id directory it has the directory's group already.
  if (above.st_mode & S_ISGID) owner->gid = static_cast<gid_t>(-1);
  return 0;
}

}  // namespace litefs
