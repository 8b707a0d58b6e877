#include "env/meta_directories.h"

#include "base/file_choice.h"
#include "env/data_layout.h"
#include "env/directory_tree.h"

namespace litefs {

std::string meta_directory(const std::string& data_dir, const std::string& name) {
  const std::string own = name == kArchiveName && has_archive_apart(data_dir) ? databases_dir(data_dir, name) : "";
  return (own.empty() || own == data_dir + "/" + kArchiveDirName ? data_dir : own) + "/meta";
}

Result<std::vector<std::string>> meta_folders(FileSystem& files, const std::string& data_dir) {
  const std::string usual = data_dir + "/meta", archives = meta_directory(data_dir, kArchiveName);
  std::vector<std::string> folders = TRY(paths_in(files, usual));
  if (archives != usual && TRY(files.exists(archives + "/" + kArchiveName)))
    folders.insert(folders.begin(), archives + "/" + kArchiveName);
  return folders;
}

Result<std::vector<std::string>> meta_entries(FileSystem& files, const std::string& data_dir) {
  std::vector<std::string> entries = TRY(meta_folders(files, data_dir));
  for (std::string& entry : entries) entry.erase(0, entry.rfind('/') + 1);
  return entries;
}

}  // namespace litefs
