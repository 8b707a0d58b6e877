#include "db/kept/replaced_state.h"

#include <algorithm>
#include <utility>

#include "base/unit_text.h"
#include "changelog/page_codec.h"
#include "db/kept/lost_state.h"
#include "db/state/directories.h"
#include "db/state/page_hashes.h"
#include "db/state/paths.h"
#include "env/clock.h"
#include "env/data_entries.h"
#include "env/directory_tree.h"
#include "sqlite/file_owner.h"

namespace litefs {
namespace {

constexpr uint64_t kRoomForCommitsBytes = 4U << 20;
// The database comes last, as it makes the state count.
constexpr const char* kReplacedSuffixes[] = {"-wal", "-journal", ""};
constexpr int64_t kImportedOverStayMs = 86'400'000;
constexpr size_t kImportedOverStatesMax = 4;

// Begins the keys of a database's states that stay for a day.
std::string passing_key_prefix(const std::string& name) {
  return "day-" + hex16(page_hash(0, as_bytes(name)).value) + "-";
}

}  // namespace

Status check_room_for_copy(File& file, uint64_t size_bytes) {
  const uint64_t free_bytes = TRY(file.free_bytes());
  // Some file systems report no size at all.
  if (free_bytes >= size_bytes + kRoomForCommitsBytes || TRY(file.capacity_bytes()) == 0) return {};
  return Error(ErrorCode::kNoSpace, directory_of(file.path()) + " has " + size_text(free_bytes) +
                                        " free, which is too little for a copy of " + size_text(size_bytes));
}

Status write_synced_copy(FileSystem& files, File& from, const std::string& to) {
  const std::unique_ptr<File> copy = TRY(files.open(to, OpenMode::kCreateNew));
  if (!copy->clone_from(from).ok()) {
    TRY(check_room_for_copy(*copy, TRY(from.info()).size_bytes));
    TRY(copy_content(from, *copy));
  }
  return copy->sync();
}

std::string unfinished_replaced_path(const std::string& data_dir, const std::string& name) {
  return data_dir + "/" + kReplacedEntry + "/partial-" + hex16(page_hash(0, as_bytes(name)).value);
}

Status ReplacedState::keep(Stay stay, Clock& clock, Random& random) {
  const std::string path = DatabasePaths(data_dir_, name_).database();
  if (!TRY(files_.exists(path))) return {};
  const FileInfo database = TRY(files_.info(path));
  if (database.size_bytes == 0) return {};
  const std::string partial = unfinished_replaced_path(data_dir_, name_), directory = directory_of(partial);
  const auto copy_all = [&]() -> Status {
    TRY(make_private_directory(files_, directory));
    // States that have expired may be what fills the disk. A restore keeps them, as it may be restoring one.
    if (stay == Stay::kForADay) TRY(remove_outdated(clock));
    for (const char* suffix : kReplacedSuffixes) {
      TRY(files_.remove_if_there(partial + suffix));
      sources_.push_back(TRY(files_.open_if_there(path + suffix, OpenMode::kReadOnly)));
      if (sources_.back()) TRY(write_synced_copy(files_, *sources_.back(), partial + suffix));
    }
    key_ = (stay == Stay::kForADay ? passing_key_prefix(name_) : "") + hex16(random.nonzero_u64());
    return publish(partial, database, clock);
  };
  const Status kept = copy_all();
  if (kept.ok()) return {};
  for (const char* suffix : kReplacedSuffixes) static_cast<void>(files_.remove_if_there(partial + suffix).ok());
  Error failure = kept.error().with_context("the present state of '" + name_ + "' cannot be kept");
  if (failure.code() != ErrorCode::kNoSpace) return failure;
  return Error(failure.code(), failure.message() + ". Make room, for example with 'litefs kept remove'",
               failure.cause());
}

Status ReplacedState::publish(const std::string& partial, const FileInfo& database, Clock& clock) {
  LostState manifest;
  manifest.database = name_;
  manifest.kept_wall_ms = clock.wall_ms();
  manifest.why = "a restore or an import took its place";
  manifest.page_size = kPageBytesMax;  // a manifest needs one, and the file may have no header
  const std::string directory = directory_of(partial);
  // A user who may not give the file away still keeps its content.
  static_cast<void>(give_permissions(files_, partial, database.permissions()).ok());
  TRY(files_.write_atomically(lost_manifest_path(directory, key_), manifest.encode()));
  for (const char* suffix : kReplacedSuffixes) {
    if (TRY(files_.exists(partial + suffix)))
      TRY(files_.rename(partial + suffix, lost_image_path(directory, key_) + suffix));
  }
  TRY(files_.sync_directory(directory));
  return files_.sync_directory(data_dir_);
}

Status ReplacedState::remove_outdated(Clock& clock) {
  const std::string directory = data_dir_ + "/" + kReplacedEntry, own = directory + "/" + passing_key_prefix(name_);
  std::vector<std::pair<int64_t, std::string>> recent;  // the time and the key of each
  for (const std::string& path : TRY(paths_in(files_, directory))) {
    if (!path.starts_with(own) || !path.ends_with(".manifest")) continue;
    const Result<FileInfo> manifest = files_.info(path);
    if (!manifest.ok()) continue;
    const std::string key = path.substr(directory.size() + 1, path.rfind('.') - directory.size() - 1);
    if (manifest.value().mtime_ns / 1'000'000 < clock.wall_ms() - kImportedOverStayMs) {
      TRY(remove(key));
    } else {
      recent.emplace_back(manifest.value().mtime_ns, key);
    }
  }
  // The oldest state stays, as it is from before a series of wrong imports.
  std::ranges::sort(recent);
  for (size_t i = 1; recent.size() >= kImportedOverStatesMax + i; ++i) TRY(remove(recent[i].second));
  return {};
}

Status ReplacedState::discard() { return key_.empty() ? Status() : remove(std::exchange(key_, {})); }

// The database goes first, as it makes the state count.
Status ReplacedState::remove(const std::string& key) {
  const std::string directory = data_dir_ + "/" + kReplacedEntry;
  for (const char* suffix : {"", "-wal", "-shm", "-journal"})
    TRY(files_.remove_if_there(lost_image_path(directory, key) + suffix));
  return files_.remove_if_there(lost_manifest_path(directory, key));
}

}  // namespace litefs
