#include "env/beneath.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <climits>
#include <cstdio>
#include <filesystem>

#include "env/data_entries.h"
#include "env/data_layout.h"

namespace litefs {
namespace {

// The target of a link that only a trusted user can have made, and put where it is. Empty: errno says why not.
std::string trusted_link_target(int directory, const std::string& name) {
  const Descriptor link(openat(directory, name.c_str(), O_PATH | O_NOFOLLOW | O_CLOEXEC));
  struct stat info;
  if (!link.valid() || fstat(link.get(), &info) != 0) return {};
  std::string target(PATH_MAX, '\0');
  const ssize_t size = S_ISLNK(info.st_mode) ? readlinkat(link.get(), "", target.data(), target.size()) : 0;
  target.resize(size > 0 ? static_cast<size_t>(size) : 0);
  // Whoever may write the directory can move a link there, which gives a relative one another meaning.
  struct stat above;
  const bool is_fixed =
      target.starts_with('/') || (fstatat(directory, directory_of(name).c_str(), &above, 0) == 0 &&
                                  is_trusted_user(above.st_uid) && (above.st_mode & (S_IWGRP | S_IWOTH)) == 0);
  errno = S_ISLNK(info.st_mode) ? ELOOP : ENOTDIR;
  if (target.empty() || !is_trusted_user(info.st_uid) || info.st_nlink != 1 || !is_fixed) return {};
  return target.starts_with('/') ? target : directory_of(name) + "/" + target;
}

int open_on_the_way(int directory, const std::string& name) {
  const int opened = openat(directory, name.c_str(), O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
  if (opened >= 0 || errno != ENOTDIR) return opened;
  const std::string target = trusted_link_target(directory, name);
  return target.empty() ? -1 : openat(directory, target.c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC);
}

// Whether a user other than root may make names in the directory, or put another one in its place.
bool is_open_to_others(const std::string& directory) {
  struct stat own;
  struct stat above;
  if (lstat(directory.c_str(), &own) != 0 || stat(directory_of(directory).c_str(), &above) != 0) return true;
  const mode_t modes = own.st_mode | ((above.st_mode & S_ISVTX) != 0 ? 0 : above.st_mode);
  return own.st_uid != 0 || above.st_uid != 0 || (modes & (S_IWGRP | S_IWOTH)) != 0;
}

}  // namespace

bool is_trusted_user(uint32_t uid) { return uid == 0 || uid == geteuid(); }

Beneath::Beneath(int top, const std::string& path, size_t trusted_bytes) : directory_(top) {
  size_t unopened = 0;
  for (size_t begin = trusted_bytes; ok();) {
    const size_t end = path.find('/', begin);
    if (path.substr(begin, end - begin) == "..") {
      directory_ = -1;
      errno = ENOENT;
    } else if (end == std::string::npos) {
      name_ = unopened != 0 && unopened == path.size() ? "." : path.substr(unopened);
      return;
    } else {
      if (end != begin) {
        opened_ = Descriptor(open_on_the_way(directory_, path.substr(unopened, end - unopened)));
        directory_ = opened_.get();
      }
      if (opened_.valid()) unopened = end + 1;
      begin = end + 1;
    }
  }
}

GuardedDataDir GuardedDataDir::of(const std::string& data_dir, bool links_to_db) {
  std::error_code unknown;
  const std::string target =
      std::filesystem::is_symlink(data_dir, unknown) ? std::filesystem::canonical(data_dir, unknown).string() : "";
  return {data_dir, target.empty() ? data_dir : target, links_to_db};
}

Status GuardedDataDir::check_link(const std::string& chosen_dir) const {
  if (geteuid() != 0 || real_path == path) return {};
  struct stat link;
  struct stat target;
  if (lstat(path.c_str(), &link) != 0 || stat(real_path.c_str(), &target) != 0)
    return errno_error(errno, "stat " + path);
  if (S_ISLNK(link.st_mode) && (link.st_uid == 0 || link.st_uid == target.st_uid)) return {};
  // An entrypoint's `chown -R` gives root's link away, but not the volume behind it.
  std::error_code unknown;
  if (std::filesystem::exists(real_path + "/lock", unknown) &&
      std::filesystem::equivalent(databases_dir(real_path), chosen_dir.empty() ? real_path + "/db" : chosen_dir,
                                  unknown))
    return {};
  return Error(ErrorCode::kInvalid,
               "data.dir, " + path + ", is a symbolic link of user " + std::to_string(link.st_uid) +
                   ", who does not own its target. If the node is to write there, set data.dir to " + real_path);
}

bool GuardedDataDir::guards(const std::string& file) const {
  if (path.empty() || !file.starts_with(path + "/") || geteuid() != 0) return false;
  const size_t begin = path.size() + 1;
  const std::string entry = file.substr(begin, file.find('/', begin) - begin);
  // Any other name is one that the owner has given, such as that of a secret's file.
  if (!find_data_entry(entry) || (links_to_db && entry == "db")) return false;
  return is_open_to_others(path);
}

Beneath GuardedDataDir::place_of(const std::string& file) const {
  return {AT_FDCWD, real_path + file.substr(path.size()), real_path.rfind('/') + 1};
}

int open_beneath(int top, const std::string& path, int flags, mode_t mode) {
  const Beneath place(top, path);
  return place.ok() ? openat(place.directory(), place.name(), flags | O_NOFOLLOW | O_CLOEXEC, mode) : -1;
}

int mkdir_beneath(int top, const std::string& path, mode_t mode) {
  const Beneath place(top, path);
  return place.ok() ? mkdirat(place.directory(), place.name(), mode) : -1;
}

int unlink_beneath(int top, const std::string& path, int flags) {
  const Beneath place(top, path);
  return place.ok() ? unlinkat(place.directory(), place.name(), flags) : -1;
}

int rename_beneath(int top, const std::string& from, const std::string& to) {
  const Beneath source(top, from);
  if (!source.ok()) return -1;
  const Beneath target(top, to);
  return target.ok() ? renameat(source.directory(), source.name(), target.directory(), target.name()) : -1;
}

}  // namespace litefs
