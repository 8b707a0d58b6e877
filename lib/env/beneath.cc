#include "env/beneath.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <climits>
#include <cstdio>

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
