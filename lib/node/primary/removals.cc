#include "node/primary/removals.h"

#include <utility>

namespace litefs {
namespace {

// A directory's time has the kernel's clock ticks: what happens within one of them may not show.
constexpr int64_t kTimeSettlesNs = 1'000'000'000;

}  // namespace

Removals::Directory& Removals::look_at(const std::string& path, int64_t now_ns) {
  auto [it, is_new] = directories_.try_emplace(path);
  Directory& directory = it->second;
  Result<FileInfo> info = files_.info(path + "/.");
  const int64_t mtime_ns = info.ok() ? info.value().mtime_ns : 0;
  const uint64_t inode = info.ok() ? info.value().inode : 0;
  directory.is_other = std::exchange(directory.inode, inode) != inode;
  directory.look = is_new || directory.is_other || directory.mtime_ns != mtime_ns || !directory.settled;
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
    if (!directory.look || !database->exists() || database->state() == DatabaseState::kStopped) continue;
    Result<bool> there = files_.exists(database->paths().database());
    if (!there.ok() || (there.value() && !directory.is_other)) continue;
    if (!there.value()) directory.missing = true;
    if (!take(*database, directory.complete_ns)) directory.settled = false;  // so that it is looked at again
  }
  for (auto& [path, directory] : seen) {
    if (!directory->missing) directory->complete_ns = now_ns - kTimeSettlesNs;
  }
}

}  // namespace litefs
