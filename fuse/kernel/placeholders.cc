#include "fuse/kernel/placeholders.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <cerrno>
#include <climits>

#include "env/file.h"

namespace litefs {

Result<std::unique_ptr<Placeholders>> Placeholders::open(const std::string& path) {
  Descriptor directory(::open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (!directory.valid()) return errno_error(errno, "opening the mount point " + path);
  return std::unique_ptr<Placeholders>(new Placeholders(std::move(directory)));
}

bool Placeholders::is_one(int directory, const std::string& name) {
  char target[NAME_MAX + 1];
  const ssize_t size = readlinkat(directory, name.c_str(), target, sizeof target);
  return size > 0 && name == std::string(target, static_cast<size_t>(size));
}

void Placeholders::add(const std::string& name) const {
  const std::string first = name.substr(0, name.find('/'));
  [[maybe_unused]] const int made = symlinkat(first.c_str(), directory_.get(), first.c_str());
}

// By the descriptor itself: every path to the directory leads into the mount.
std::vector<std::string> Placeholders::names() const {
  std::vector<std::string> names;
  Descriptor copy(fcntl(directory_.get(), F_DUPFD_CLOEXEC, 0));
  const std::unique_ptr<DIR, DirectoryCloser> listing(fdopendir(copy.get()));
  if (!listing) return names;
  copy.release();
  rewinddir(listing.get());
  while (const dirent* entry = readdir(listing.get())) names.emplace_back(entry->d_name);
  return names;
}

void Placeholders::remove_all() const {
  for (const std::string& name : names()) {
    if (is_one(directory_.get(), name)) unlinkat(directory_.get(), name.c_str(), 0);
  }
}

void Placeholders::report_others(const Log& log) const {
  for (const std::string& name : names()) {
    struct stat info;
    if (name == "." || name == ".." || fstatat(directory_.get(), name.c_str(), &info, AT_SYMLINK_NOFOLLOW) != 0)
      continue;
    if (!S_ISREG(info.st_mode)) continue;
    log.error(
           "a file lies beneath the mount and is not replicated: end whoever has it open, then stop the node and move "
           "it away")
        .kv("file", name);
  }
}

}  // namespace litefs
