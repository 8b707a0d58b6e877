#include "tools/daemon/preload.h"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <sstream>
#include <string_view>

#include "changelog/page_codec.h"
#include "env/data_layout.h"
#include "env/descriptor.h"
#include "env/file.h"
#include "preload/protocol.h"

namespace litefs {
namespace {

constexpr char kPreloadBytes[] =
#include <litefs-preload.so.h>
    ;

constexpr std::string_view kPreloadContent(kPreloadBytes, sizeof kPreloadBytes - 1);
constexpr mode_t kLoadableByAll = 0755;

Status check_executable_place(const std::string& directory) {
  struct statvfs volume {};
  if (statvfs(directory.c_str(), &volume) != 0) return errno_error(errno, "look at " + directory);
  if ((volume.f_flag & ST_NOEXEC) != 0) return Error(ErrorCode::kUnavailable, directory + " is mounted with noexec");
  if (directory.find_first_of(" :$") == std::string::npos) return {};
  return Error(ErrorCode::kUnavailable, directory + " has a space, ':' or '$'");
}

Result<std::string> library_of_node(const std::string& data_dir) {
  const std::string path = data_dir + "/" + kPreloadName;
  if (access(path.c_str(), R_OK) != 0) return errno_error(errno, "read " + path);
  for (const std::string& part : {data_dir, path}) {
    struct stat file {};
    if (geteuid() == 0 && (stat(part.c_str(), &file) != 0 || file.st_uid != 0))
      return Error(ErrorCode::kUnavailable, "another user could replace " + path + ", and so become root");
  }
  TRY(check_executable_place(data_dir));
  return path;
}

Status make_own_directory(const std::string& path) {
  const bool is_there =
      mkdir(path.c_str(), kLoadableByAll) == 0 ? chmod(path.c_str(), kLoadableByAll) == 0 : errno == EEXIST;
  struct stat made {};
  if (!is_there || stat(path.c_str(), &made) != 0) return errno_error(errno, "make " + path);
  if (made.st_uid == geteuid() && (made.st_mode & (S_IWGRP | S_IWOTH)) == 0) return {};
  return Error(ErrorCode::kUnavailable, "another user may write " + path);
}

// Each build has its own directory, as several may run on one machine.
Result<std::string> copy_library_below(std::string directory, std::vector<std::string> parts) {
  TRY(check_executable_place(directory));
  TRY(make_own_directory(directory));
  parts.insert(parts.end(), {"litefs-preload", hex16(page_hash(0, as_bytes(kPreloadContent)).value)});
  for (const std::string& part : parts) TRY(make_own_directory(directory.append("/").append(part)));
  TRY(check_executable_place(directory));
  // Commands that start together take turns.
  const Descriptor turn(open((directory + "/lock").c_str(), O_RDWR | O_CREAT | O_CLOEXEC, S_IRUSR | S_IWUSR));
  if (turn.valid()) flock(turn.get(), LOCK_EX);
  TRY(install_preload(directory));
  return directory + "/" + kPreloadName;
}

// Never in /tmp or /dev/shm: once those are cleaned, anybody could put a library at the path that programs still load.
Result<std::string> library_in_cache() {
  if (geteuid() == 0) {
    const Result<std::string> copy = copy_library_below("/var/cache", {});
    return copy.ok() ? copy : copy_library_below("/run", {});
  }
  const char* const home = secure_getenv("HOME");
  if (!home || *home != '/') return Error(ErrorCode::kUnavailable, "HOME is not set");
  return copy_library_below(home, {".cache"});
}

Result<std::string> find_library(const std::string& data_dir, PreloadNeed need) {
  Result<std::string> of_node = library_of_node(data_dir);
  // Root's command may give the data directory away, or become a user who cannot read it. But only the library in that
  // directory finds its node without kDataDirVariable, and commits that wait depend on that.
  if (of_node.ok() && (geteuid() != 0 || need == PreloadNeed::kRequired)) return of_node;
  const Result<std::string> copy = library_in_cache();
  if (copy.ok() || of_node.ok()) return copy.ok() ? copy : of_node;
  return Error(ErrorCode::kUnavailable, "the preloaded library has no place: " + of_node.error().message() + "; " +
                                            copy.error().message() + ". Name a copy of it in LD_PRELOAD");
}

}  // namespace

Status install_preload(const std::string& directory) {
  const std::string path = directory + "/" + kPreloadName, next = path + ".new";
  const std::unique_ptr<FileSystem> files = posix_file_system();
  const Result<Bytes> present = files->read_all(path, kPreloadContent.size());
  if (present.ok() && std::ranges::equal(present.value(), as_bytes(kPreloadContent))) return {};
  TRY(files->remove_if_there(next));
  const std::unique_ptr<File> file = TRY(files->open(next, OpenMode::kCreateNew));
  TRY(file->write_at(0, as_bytes(kPreloadContent)));
  if (fchmod(file->fd(), kLoadableByAll) != 0) return errno_error(errno, "change the mode of " + next);
  TRY(file->sync());
  return files->rename(next, path);
}

PreloadNeed preload_need(const std::string& data_dir) {
  const auto has = [](const std::string& directory, const char* name) {
    return access((directory + "/" + name).c_str(), F_OK) == 0;
  };
  if (has(data_dir + "/db", kCommitSocketName) || has(data_dir, kCommitSocketName)) return PreloadNeed::kRequired;
  const std::string sockets = sockets_dir(data_dir);
  const bool is_offered = has(sockets, kCommitSocketName) || has(sockets, kCloseSocketName);
  return is_offered ? PreloadNeed::kOptional : PreloadNeed::kNone;
}

Result<std::vector<std::string>> preload_variables(const std::string& data_dir, PreloadNeed need) {
  if (need == PreloadNeed::kNone) return std::vector<std::string>();
  const char* const given = std::getenv("LD_PRELOAD");  // NOLINT(concurrency-mt-unsafe): no thread changes it
  std::string list = given ? given : "";
  if (!list.contains(kPreloadName)) {
    const std::string library = TRY(find_library(data_dir, need));
    list += list.empty() ? library : ":" + library;
  }
  return std::vector<std::string>{"LD_PRELOAD=" + list, kDataDirVariable + ("=" + data_dir),
                                  std::string(kOptionalVariable) + (need == PreloadNeed::kOptional ? "=1" : "=0")};
}

Result<std::vector<std::string>> preload_variables_or_warn(const std::string& data_dir, PreloadNeed need,
                                                           const Log& log) {
  Result<std::vector<std::string>> variables = preload_variables(data_dir, need);
  if (variables.ok() || need == PreloadNeed::kRequired) return variables;
  log.warning("the application runs without the preloaded library").error(variables.error());
  return std::vector<std::string>();
}

std::string list_of_data_dirs(const std::vector<Options>& nodes) {
  std::string list;
  for (const Options& node : nodes) list += (list.empty() ? "" : ":") + node.data_dir;
  return list;
}

std::string data_dirs_variable(const std::vector<Options>& nodes) {
  return kDataDirsVariable + ("=" + list_of_data_dirs(nodes));
}

}  // namespace litefs
