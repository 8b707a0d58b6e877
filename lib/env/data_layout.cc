#include "env/data_layout.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <climits>

#include "base/file_choice.h"
#include "env/descriptor.h"
#include "preload/protocol.h"

namespace litefs {
namespace {

// Empty: that is no regular file with an absolute path in it.
std::string path_named_by(const std::string& file) {
  struct stat info {};
  if (lstat(file.c_str(), &info) != 0 || !S_ISREG(info.st_mode)) return "";
  const Descriptor opened(open(file.c_str(), O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK));
  char path[PATH_MAX];
  const ssize_t size = read(opened.get(), path, sizeof path);
  return size > 0 && path[0] == '/' ? std::string(path, static_cast<size_t>(size)) : "";
}

// Empty also in a copy of the data directory, whose text names the original's place (tools/daemon/archive_place.h).
std::string archive_place_named_by(const std::string& text) {
  std::string place = path_named_by(text);
  struct stat own {};
  struct stat owner {};
  if (place.empty() || lstat(text.c_str(), &own) != 0 || lstat((place + "/owner").c_str(), &owner) != 0) return place;
  return own.st_dev == owner.st_dev && own.st_ino == owner.st_ino ? place : "";
}

}  // namespace

std::string databases_dir(const std::string& data_dir) {
  const std::string usual = data_dir + "/db", named = path_named_by(usual);
  return named.empty() ? usual : named + (named == "/" ? "." : "/.");
}

bool has_archive_apart(const std::string& data_dir) {
  struct stat info {};
  const std::string path = data_dir + "/" + kArchiveDirName;
  return lstat(path.c_str(), &info) == 0 && (S_ISDIR(info.st_mode) || !archive_place_named_by(path).empty());
}

std::string databases_dir(const std::string& data_dir, const std::string& name) {
  if (name != kArchiveName || !has_archive_apart(data_dir)) return databases_dir(data_dir);
  const std::string usual = data_dir + "/" + kArchiveDirName, named = path_named_by(usual);
  return named.empty() ? usual : named;
}

std::string database_path(const std::string& data_dir, const std::string& name) {
  return databases_dir(data_dir, name) + "/" + name;
}

// After a restart of the machine anybody may have made a directory of that name. An entrypoint may have given the
// data directory of a root node to the application.
std::string sockets_dir(const std::string& data_dir) {
  const std::string file = data_dir + "/" + kSocketsFileName, named = path_named_by(file);
  struct stat own {};
  struct stat there {};
  const bool is_own = !named.empty() && stat(file.c_str(), &own) == 0 && lstat(named.c_str(), &there) == 0 &&
                      (own.st_uid == there.st_uid || there.st_uid == 0);
  return is_own ? named : data_dir;
}

}  // namespace litefs
