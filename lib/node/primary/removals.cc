#include "node/primary/removals.h"

namespace litefs {
namespace {

constexpr size_t kNoteBytesMax = 64;
// A directory's time has the kernel's clock ticks: what happens within one of them may not show.
constexpr int64_t kTimeSettlesNs = 1'000'000'000;

// The device's number may be another after a restart of the machine.
std::string text_of(const FileInfo& directory) { return std::to_string(directory.inode) + "\n"; }

}  // namespace

bool Removals::is_same_directory() {
  Result<FileInfo> now = files_.info(root_);
  Result<Bytes> noted = files_.read_all(note_, kNoteBytesMax);
  return now.ok() && noted.ok() && std::string(noted.value().begin(), noted.value().end()) == text_of(now.value());
}

Status Removals::remember_directory() {
  if (is_same_directory()) return {};
  const std::string text = text_of(TRY(files_.info(root_)));
  return files_.write_atomically(note_, as_bytes(text));
}

Removals::Directory& Removals::look_at(const std::string& path, int64_t now_ns) {
  auto [it, is_new] = directories_.try_emplace(path);
  Directory& directory = it->second;
  Result<FileInfo> info = files_.info(path);
  const int64_t mtime_ns = info.ok() ? info.value().mtime_ns : 0;
  directory.look = is_new || directory.mtime_ns != mtime_ns || !directory.settled;
  directory.mtime_ns = mtime_ns;
  // A missing directory may come and go again between two looks.
  directory.settled = info.ok() && now_ns - mtime_ns >= kTimeSettlesNs;
  if (directory.look) directory.missing = false;
  return directory;
}

void Removals::look(const std::vector<std::shared_ptr<Database>>& databases,
                    const std::function<bool(Database&, int64_t)>& take) {
  const int64_t now_ns = clock_.wall_ms() * 1'000'000;
  std::map<std::string, Directory*> seen;
  for (const std::shared_ptr<Database>& database : databases) {
    const std::string path = directory_of(database->paths().database());
    auto [it, is_new] = seen.try_emplace(path);
    if (is_new) it->second = &look_at(path, now_ns);
    Directory& directory = *it->second;
    if (!directory.look || !database->exists()) continue;
    Result<bool> there = files_.exists(database->paths().database());
    if (!there.ok() || there.value()) continue;
    directory.missing = true;
    if (!is_same_directory()) return;
    if (!take(*database, directory.complete_ns)) directory.settled = false;  // so that it is looked at again
  }
  for (auto& [path, directory] : seen) {
    if (!directory->missing) directory->complete_ns = now_ns - kTimeSettlesNs;
  }
}

}  // namespace litefs
