#include "db/state/litefs_layout.h"

#include <sys/stat.h>

namespace litefs {
namespace {

bool is_directory(FileSystem& files, const std::string& path) {
  Result<FileInfo> info = files.info(path);
  return info.ok() && S_ISDIR(info.value().mode);
}

// LiteFS makes ltx/ before anything else is written.
bool is_database_directory(FileSystem& files, const std::string& directory) {
  return is_directory(files, LitefsFiles{directory}.ltx());
}

}  // namespace

Result<std::vector<std::string>> litefs_database_names(FileSystem& files, const std::string& directory) {
  std::vector<std::string> names;
  for (const std::string& name : TRY(files.list(directory + "/dbs"))) {
    if (is_database_directory(files, directory + "/dbs/" + name)) names.push_back(name);
  }
  return names;
}

bool is_litefs_data_dir(FileSystem& files, const std::string& directory) {
  Result<std::vector<std::string>> names = litefs_database_names(files, directory);
  return names.ok() && !names.value().empty();
}

LitefsFiles litefs_files(const std::string& data_dir, const std::string& name) { return {data_dir + "/dbs/" + name}; }

std::optional<LitefsFiles> litefs_files_at(FileSystem& files, const std::string& path) {
  if (is_database_directory(files, path)) return LitefsFiles{path};
  const std::string above = directory_of(path);
  if (path.substr(path.rfind('/') + 1) == "database" && is_database_directory(files, above)) return LitefsFiles{above};
  return std::nullopt;
}

}  // namespace litefs
