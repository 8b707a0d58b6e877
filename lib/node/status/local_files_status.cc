#include "node/status/local_files_status.h"

#include <sys/stat.h>

namespace litefs {
namespace {

void count(FileSystem& files, const std::string& root, const std::string& directory, LocalFilesStatus& status) {
  Result<std::vector<std::string>> names = files.list(root + directory);
  if (!names.ok()) return;
  for (const std::string& name : names.value()) {
    const std::string path = directory + name;
    Result<FileInfo> info = files.info(root + path);
    if (!info.ok()) continue;
    if (S_ISDIR(info.value().mode)) {
      count(files, root, path + "/", status);
      continue;
    }
    ++status.files;
    status.size_bytes += info.value().size_bytes;
    if (status.names.size() < kLocalNamesMax) status.names.push_back(path);
  }
}

}  // namespace

LocalFilesStatus count_local_files(FileSystem& files, const std::string& data_dir) {
  LocalFilesStatus status;
  count(files, data_dir + "/local/", "", status);
  return status;
}

}  // namespace litefs
