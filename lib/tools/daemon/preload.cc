#include "tools/daemon/preload.h"

#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <string_view>

#include "env/data_layout.h"
#include "env/file.h"
#include "preload/protocol.h"

namespace litefs {
namespace {

constexpr char kPreloadBytes[] =
#include <litefs-preload.so.h>
    ;

Result<std::string> preload_list(const std::string& data_dir) {
  const char* const given = std::getenv("LD_PRELOAD");  // NOLINT(concurrency-mt-unsafe): no thread changes it
  const std::string others = given ? given : "", path = data_dir + "/" + kPreloadName;
  if (others.find(kPreloadName) != std::string::npos) return others;
  const auto cannot = [&](const std::string& why) {
    return Error(ErrorCode::kUnavailable, "commits can wait only with the preloaded library, but " + why);
  };
  struct statvfs volume {};
  if (access(path.c_str(), R_OK) != 0 || statvfs(path.c_str(), &volume) != 0)
    return cannot(path + " cannot be read (" + errno_text(errno) + "). 'litefs serve' writes it at its start");
  const std::string advice = ". Copy " + path + " elsewhere, and name the copy in LD_PRELOAD";
  for (const std::string& part : {data_dir, path}) {
    struct stat file {};
    if (geteuid() == 0 && (stat(part.c_str(), &file) != 0 || file.st_uid != 0))
      return cannot("another user could replace it, and so become root. Run the command as an ordinary user");
  }
  if ((volume.f_flag & ST_NOEXEC) != 0) return cannot("data.dir is mounted with noexec" + advice);
  if (path.find_first_of(" :$") != std::string::npos) return cannot("data.dir has a space, ':' or '$'" + advice);
  return others.empty() ? path : others + ":" + path;
}

}  // namespace

Status install_preload(const std::string& data_dir) {
  const std::string path = data_dir + "/" + kPreloadName, next = path + ".new";
  const std::string_view wanted(kPreloadBytes, sizeof kPreloadBytes - 1);
  const std::unique_ptr<FileSystem> files = posix_file_system();
  const Result<Bytes> present = files->read_all(path, wanted.size());
  if (present.ok() && std::ranges::equal(present.value(), as_bytes(wanted))) return {};
  TRY(files->remove_if_there(next));
  const std::unique_ptr<File> file = TRY(files->open(next, OpenMode::kCreateNew));
  TRY(file->write_at(0, as_bytes(wanted)));
  if (fchmod(file->fd(), 0755) != 0) return errno_error(errno, "change the mode of " + next);
  TRY(file->sync());
  return files->rename(next, path);
}

bool wants_preload(const std::string& data_dir) {
  const auto has_socket = [](const std::string& path) { return access((path + kCommitSocketName).c_str(), F_OK) == 0; };
  return has_socket(data_dir + "/db/") || has_socket(sockets_dir(data_dir) + "/");
}

Result<std::vector<std::string>> preload_variables(const std::string& data_dir) {
  return std::vector<std::string>{"LD_PRELOAD=" + TRY(preload_list(data_dir)), kDataDirVariable + ("=" + data_dir)};
}

std::string data_dirs_variable(const std::vector<Options>& nodes) {
  std::string list;
  for (const Options& node : nodes) list += (list.empty() ? "" : ":") + node.data_dir;
  return kDataDirsVariable + ("=" + list);
}

}  // namespace litefs
