#include "db/state/rejected_files.h"

#include <ctime>
#include <functional>

#include "base/types.h"
#include "db/state/directories.h"
#include "db/state/paths.h"
#include "env/data_entries.h"

namespace litefs {
namespace {

constexpr size_t kRejectedNameBytesMax = 255;
constexpr size_t kTailBytes = 40;  // for the time, and a number behind it
constexpr size_t kNameBytesMax = kRejectedNameBytesMax - kTailBytes;

std::string directory(const std::string& data_dir) { return data_dir + "/" + kRejectedEntry; }

// Never the same of two names: files of both may come in the same second.
std::string file_name_of(const std::string& name) {
  const std::string escaped = escape_database_name(name);
  if (escaped.size() <= kNameBytesMax) return escaped;
  const std::string hash = hex16(std::hash<std::string>()(name));
  return escaped.substr(0, kNameBytesMax - hash.size()) + hash;
}

std::string time_text(int64_t wall_ms) {
  const std::time_t seconds = wall_ms / 1000;
  std::tm utc = {};
  char text[32] = "0";
  if (gmtime_r(&seconds, &utc)) std::strftime(text, sizeof text, "%Y%m%dT%H%M%SZ", &utc);
  return text;
}

// Where a file of this name can be kept: nothing is there.
Result<std::string> free_path(FileSystem& files, const RejectedName& name) {
  TRY(make_rejected_directory(files, name.data_dir));
  const std::string first = directory(name.data_dir) + "/" + file_name_of(name.name) + "-" + time_text(name.wall_ms);
  std::string path = first;
  for (int number = 2; TRY(files.exists(path)); ++number) path = first + "-" + std::to_string(number);
  return path;
}

}  // namespace

Status make_rejected_directory(FileSystem& files, const std::string& data_dir) {
  if (TRY(files.exists(directory(data_dir)))) return {};
  TRY(files.make_directories(directory(data_dir)));
  return files.sync_directory(data_dir);
}

Result<std::string> keep_rejected_file(FileSystem& files, const RejectedName& name, const std::string& path) {
  const std::string to = TRY(free_path(files, name));
  TRY(move_file(files, path, to));
  TRY(files.sync_directory(directory(name.data_dir)));
  TRY(files.sync_directory(directory_of(path)));
  return to;
}

Result<std::string> keep_rejected_content(FileSystem& files, const RejectedName& name, File& file) {
  const std::string to = TRY(free_path(files, name));
  std::unique_ptr<File> kept = TRY(files.open(to, OpenMode::kCreateNew));
  const Status copied = kept->clone_from(file).ok() ? Status() : copy_content(file, *kept);
  if (!copied.ok()) TRY(files.remove_if_there(to));  // a piece would keep the disk full
  TRY(copied);
  TRY(kept->sync());
  TRY(files.sync_directory(directory(name.data_dir)));
  TRY(file.truncate(0));
  return to;
}

std::vector<RejectedFile> list_rejected_files(FileSystem& files, const std::string& data_dir) {
  std::vector<RejectedFile> rejected;
  Result<std::vector<std::string>> names = files.list(directory(data_dir));
  if (!names.ok()) return rejected;
  for (const std::string& name : names.value()) {
    const std::string path = directory(data_dir) + "/" + name;
    if (Result<FileInfo> info = files.info(path); info.ok()) rejected.push_back({path, info.value().size_bytes});
  }
  return rejected;
}

}  // namespace litefs
