#include "env/sockets_directory.h"

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>

#include "base/types.h"
#include "env/file.h"

namespace litefs {

std::vector<std::string> sockets_directory_paths(uint64_t key) {
  const std::string name = "/litefs-" + std::to_string(geteuid()) + "-" + hex16(key);
  return {"/dev/shm" + name, "/tmp" + name};
}

bool socket_may_vanish(const std::string& path) {
  const std::string directory = directory_of(path);
  const Result<uint64_t> key = parse_hex16(directory.substr(directory.rfind('-') + 1));
  return key.ok() && std::ranges::count(sockets_directory_paths(key.value()), directory) != 0;
}

bool socket_needs_renewal(const std::string& path) {
  struct stat info {};
  if (!socket_may_vanish(path) || lstat(path.c_str(), &info) == 0 || errno != ENOENT) return false;
  return lstat(directory_of(path).c_str(), &info) == 0 && S_ISDIR(info.st_mode) && info.st_uid == geteuid();
}

}  // namespace litefs
