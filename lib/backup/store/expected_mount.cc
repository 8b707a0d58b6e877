#include "backup/store/expected_mount.h"

#include <filesystem>
#include <sstream>
#include <system_error>
#include <utility>

namespace litefs {
namespace {

constexpr const char* kFstabPath = "/etc/fstab";
constexpr size_t kMountTextBytesMax = 1U << 20U;

std::string without_links(const std::string& path) {
  std::error_code unknown;
  const std::filesystem::path real = std::filesystem::weakly_canonical(path, unknown);
  return unknown ? path : real.string();
}

}  // namespace

ExpectedMount::ExpectedMount(FileSystem& files, Paths paths) : files_(files), paths_(std::move(paths)) {}

Status ExpectedMount::check() const {
  std::istringstream note(text_of(paths_.note));
  std::string directory;
  std::string point;
  if (std::getline(note, directory) && std::getline(note, point) && directory == paths_.directory &&
      !is_mount_point(point))
    return not_mounted(point, "remove " + paths_.note);

  const std::string real = without_links(paths_.directory) + "/";
  std::istringstream table(text_of(kFstabPath));
  for (std::string line; std::getline(table, line);) {
    std::string source;
    std::string type;
    std::string flags;
    if (!(std::istringstream(line) >> source >> point >> type >> flags) || source.starts_with('#')) continue;
    while (point.ends_with('/')) point.pop_back();
    const bool is_above = !point.empty() && real.starts_with(point + "/");
    if (is_above && !flags.contains("bind") && !is_mount_point(point))
      return not_mounted(point, std::string("take it out of ") + kFstabPath);
  }
  return {};
}

void ExpectedMount::note() const {
  if (paths_.note.empty()) return;
  std::string point = without_links(paths_.directory);
  while (point.size() > 1 && !is_mount_point(point)) point = directory_of(point);
  const Result<FileInfo> there = files_.info(point + "/.");
  const Result<FileInfo> own = files_.info(directory_of(paths_.note) + "/.");
  if (!there.ok() || !own.ok()) return;
  // A note on the backup's own file system would vanish with it.
  const bool is_apart = point.size() > 1 && there.value().device != own.value().device;
  const std::string text = is_apart ? paths_.directory + "\n" + point + "\n" : "";
  if (text != text_of(paths_.note)) static_cast<void>(files_.write_atomically(paths_.note, as_bytes(text)).ok());
}

// Empty: the file cannot be read.
std::string ExpectedMount::text_of(const std::string& path) const {
  const Result<Bytes> bytes = path.empty() ? Result<Bytes>(Bytes()) : files_.read_all(path, kMountTextBytesMax);
  return bytes.ok() ? std::string(bytes.value().begin(), bytes.value().end()) : "";
}

bool ExpectedMount::is_mount_point(const std::string& path) const {
  const Result<FileInfo> inside = files_.info(path + "/.");
  const Result<FileInfo> parent = files_.info(path + "/..");
  return inside.ok() && parent.ok() && inside.value().device != parent.value().device;
}

Error ExpectedMount::not_mounted(const std::string& point, const std::string& advice) const {
  return {ErrorCode::kUnavailable, point + " is not mounted, so the backup in " + paths_.directory +
                                       " cannot be reached. Mount it, or " + advice + " to begin a new backup there"};
}

}  // namespace litefs
