#include "db/kept/deleted_states.h"

#include <algorithm>
#include <iterator>
#include <memory>
#include <utility>

#include "db/state/directories.h"
#include "env/data_entries.h"
#include "env/directory_tree.h"

namespace litefs {
namespace {

// Deleted states leave a twentieth of the disk free, or this much if that is less.
constexpr uint64_t kDiskMarginBytesMax = uint64_t{1} << 30;
constexpr uint64_t kDiskMarginParts = 20;
constexpr const char* kNoRoom = "the disk has too little room";

}  // namespace

std::string deleted_directory(const std::string& data_dir) { return data_dir + "/" + kDeletedEntry; }
std::string deleted_key(const LostState& state) { return hex16(state.database_id.value) + "-" + state.id(); }

Result<LostStates> list_deleted_states(FileSystem& files, const std::string& data_dir) {
  if (!TRY(files.exists(data_dir + "/meta"))) {
    return Error(ErrorCode::kNotFound, data_dir + " is no node's data directory");
  }
  LostStates states;
  TRY(read_manifests(files, deleted_directory(data_dir), states));
  std::erase_if(states.entries,
                [&](const LostStates::Entry& entry) { return is_known_absent(files, entry.image_path); });
  std::stable_sort(states.entries.begin(), states.entries.end(),
                   [](const auto& a, const auto& b) { return a.state.kept_wall_ms < b.state.kept_wall_ms; });
  return states;
}

Status DeletedStates::open() {
  if (!TRY(files_.exists(directory_))) return {};
  for (const std::string& file : TRY(files_.list(directory_))) {
    const std::string key = file.substr(0, file.find('.'));
    if (!TRY(files_.exists(lost_image_path(directory_, key)))) remove_files(key);
    if (file.ends_with("-part")) TRY(files_.remove_if_there(directory_ + "/" + file));
  }
  const LostStates states = TRY(list_deleted_states(files_, data_dir_));
  for (const LostStates::Entry& entry : states.entries) add(entry.state);
  trim();
  return {};
}

void DeletedStates::set_limits(const Limits& limits) {
  MutexLock lock(mutex_);
  limits_ = limits;
}

bool DeletedStates::is_on() {
  MutexLock lock(mutex_);
  return limits_.age_ms != 0 && limits_.size_bytes != 0;
}

Status DeletedStates::check_room(uint64_t size_bytes, uint64_t wanted_bytes) {
  MutexLock lock(mutex_);
  if (size_bytes > limits_.size_bytes)
    return Error(ErrorCode::kNoSpace, "it is larger than data.deleted-retention-size");
  const uint64_t lacking = lacking_bytes(wanted_bytes);
  if (lacking != 0) forget_removed();
  return lacking <= size_bytes_ ? Status() : Error(ErrorCode::kNoSpace, kNoRoom);
}

Status DeletedStates::admit(uint64_t size_bytes, uint64_t wanted_bytes) {
  TRY(check_room(size_bytes, wanted_bytes));
  trim(wanted_bytes);
  if (lacking_bytes(wanted_bytes) != 0) return Error(ErrorCode::kNoSpace, kNoRoom);
  if (TRY(files_.exists(directory_))) return {};
  TRY(files_.info(directory_of(directory_)));  // a directory that its application has moved away is not made again
  TRY(make_private_directory(files_, directory_));
  return files_.sync_directory(data_dir_);
}

void DeletedStates::add(const LostState& state) {
  Entry entry{.key = deleted_key(state), .database = state.database, .kept_wall_ms = state.kept_wall_ms};
  entry.is_deletion = state.why != kWhyReplaced;
  for (const char* suffix : {"", "-wal", "-journal"}) {
    const Result<FileInfo> file = files_.info(lost_image_path(directory_, entry.key) + suffix);
    if (file.ok()) entry.size_bytes += file.value().size_bytes;
  }
  MutexLock lock(mutex_);
  size_bytes_ += entry.size_bytes;
  entries_.push_back(std::move(entry));
}

// The next start removes what stays.
void DeletedStates::remove_files(const std::string& key) {
  for (const char* suffix : {".db", ".db-wal", ".db-shm", ".db-journal", ".db-part", ".manifest"}) {
    static_cast<void>(files_.remove_if_there(directory_ + "/" + key + suffix).ok());
  }
}

void DeletedStates::trim(uint64_t wanted_bytes) {
  if (is_empty()) return;
  MutexLock lock(mutex_);
  // Asked once: some file systems show freed blocks only later.
  uint64_t lacking = lacking_bytes(wanted_bytes);
  for (bool has_recounted = false; !entries_.empty();) {
    auto entry = entries_.begin();
    const bool is_old = clock_.wall_ms() - entry->kept_wall_ms >= limits_.age_ms;
    if (!is_old && lacking == 0 && size_bytes_ <= limits_.size_bytes) return;
    if (is_being_read()) return;
    // `litefs kept remove` may have made the room already.
    if (!is_old && !std::exchange(has_recounted, true)) {
      forget_removed();
      continue;
    }
    // Copies of a database that still exists are routine, and must not push out the last one of a deleted database.
    const auto newest = std::prev(entries_.end());
    const auto copy = std::find_if(entry, newest, [](const Entry& one) { return !one.is_deletion; });
    if (!is_old && copy != newest) entry = copy;
    remove_files(entry->key);
    log_.info("the last state of a deleted database is removed")
        .kv("database", entry->database)
        .kv("for", is_old         ? "its age"
                   : lacking != 0 ? "room on the disk"
                                  : "the size limit");
    lacking -= std::min(lacking, entry->size_bytes);
    size_bytes_ -= entry->size_bytes;
    entries_.erase(entry);
  }
}

void DeletedStates::forget_removed() {
  std::erase_if(entries_, [this](const Entry& entry) {
    const Result<bool> exists = files_.exists(lost_image_path(directory_, entry.key));
    if (!exists.ok() || exists.value()) return false;
    size_bytes_ -= entry.size_bytes;
    return true;
  });
}

uint64_t DeletedStates::lacking_bytes(uint64_t wanted_bytes) {
  const Result<std::unique_ptr<File>> disk = files_.open(data_dir_ + "/.", OpenMode::kReadOnly);
  if (!disk.ok()) return 0;
  const Result<uint64_t> capacity = disk.value()->capacity_bytes();
  const Result<uint64_t> free_bytes = disk.value()->free_bytes();
  if (!capacity.ok() || !free_bytes.ok() || capacity.value() == 0) return 0;
  const uint64_t needed_bytes = wanted_bytes + std::min(kDiskMarginBytesMax, capacity.value() / kDiskMarginParts);
  return needed_bytes - std::min(needed_bytes, free_bytes.value());
}

bool DeletedStates::is_being_read() {
  const Result<std::unique_ptr<File>> directory = files_.open(directory_ + "/.", OpenMode::kReadOnly);
  if (!directory.ok()) return false;
  const Result<bool> is_locked = directory.value()->is_locked(0, 1);
  return is_locked.ok() && is_locked.value();
}

Result<std::unique_ptr<File>> hold_deleted_states(FileSystem& files, const std::string& data_dir) {
  std::unique_ptr<File> directory = TRY(files.open_if_there(deleted_directory(data_dir) + "/.", OpenMode::kReadOnly));
  if (directory) TRY(directory->try_lock(0, 1, LockKind::kShared));
  return directory;
}

}  // namespace litefs
