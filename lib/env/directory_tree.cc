#include "env/directory_tree.h"

#include <sys/stat.h>

namespace litefs {

bool is_known_absent(FileSystem& files, const std::string& path) {
  const Result<bool> exists = files.exists(path);
  return exists.ok() && !exists.value();
}

Result<std::vector<std::string>> paths_in(FileSystem& files, const std::string& directory) {
  Result<std::vector<std::string>> names = files.list(directory);
  if (!names.ok()) return names.error().code() == ErrorCode::kNotFound ? std::vector<std::string>() : names;
  for (std::string& name : names.value()) name.insert(0, directory + "/");
  return names;
}

Result<std::vector<FileBelow>> list_tree(FileSystem& files, const std::string& directory) {
  std::vector<FileBelow> found;
  std::vector<std::string> directories{directory};
  for (size_t next = 0; next < directories.size(); ++next) {
    for (const std::string& path : TRY(paths_in(files, directories[next]))) {
      const Result<FileInfo> info = files.info(path);
      if (!info.ok() && info.error().code() == ErrorCode::kNotFound) continue;
      if (!info.ok()) return info.error();
      if (S_ISDIR(info.value().mode)) {
        directories.push_back(path);
      } else {
        found.push_back({path.substr(directory.size() + 1), info.value().size_bytes});
      }
    }
  }
  return found;
}

Status remove_tree(FileSystem& files, const std::string& path) {
  const Result<FileInfo> info = files.info(path);
  if (!info.ok()) return info.error().code() == ErrorCode::kNotFound ? Status() : info.error();
  if (S_ISDIR(info.value().mode)) {
    for (const std::string& below : TRY(paths_in(files, path))) TRY(remove_tree(files, below));
  }
  return files.remove_if_there(path);
}

}  // namespace litefs
