#include "embed/directory_use.h"

#include <filesystem>
#include <set>

#include "base/mutex.h"
#include "env/lock_kinds.h"
#include "env/per_process.h"
#include "env/process.h"
#include "node/core/node_file.h"

namespace litefs {
namespace {

using DirectoryKey = std::pair<uint64_t, uint64_t>;  // device, inode

// The data directories that this process uses. Two users in one process would not know of each other's descriptors
// (sqlite/deferred_close.h).
class Directories {
 public:
  bool add(const DirectoryKey& key) {
    MutexLock lock(mutex_);
    return keys_.insert(key).second;
  }
  void remove(const DirectoryKey& key) {
    MutexLock lock(mutex_);
    keys_.erase(key);
  }

 private:
  Mutex mutex_;
  std::set<DirectoryKey> keys_ GUARDED_BY(mutex_);
};

Directories& directories() { return per_process<Directories>(); }

Result<std::string> make_canonical(FileSystem& files, const std::string& directory) {
  TRY(files.make_directories(directory));
  std::error_code error;
  std::string path = std::filesystem::canonical(directory, error).string();
  if (error) return Error(ErrorCode::kIo, directory + ": " + error.message());
  return path;
}

}  // namespace

Result<std::unique_ptr<DirectoryUse>> DirectoryUse::begin(FileSystem& files, const std::string& data_dir) {
  const std::string path = TRY(make_canonical(files, data_dir));
  const std::string root = TRY(make_canonical(files, path + "/db"));
  if (root != path + "/db") {
    return Error(ErrorCode::kInvalid, path + "/db is a symbolic link; make the data directory one");
  }
  TRY(probe_locks(root));
  const FileInfo info = TRY(files.info(path));
  const Key key{info.device, info.inode};
  if (!directories().add(key)) {
    return Error(ErrorCode::kBusy,
                 "this process (pid " + std::to_string(process_id()) + ") has the node of " + path + " open already");
  }
  return std::unique_ptr<DirectoryUse>(new DirectoryUse(files, path, root, key));
}

DirectoryUse::~DirectoryUse() {
  directories().remove(key_);
  // `files` may keep the descriptor, and the lock with it.
  if (lock_) static_cast<void>(lock_->try_lock(kDirectoryInUseByte, 1, LockKind::kNone).ok());
}

Result<bool> DirectoryUse::lock() {
  if (lock_) return true;
  std::unique_ptr<File> file = TRY(files_.open(data_dir_ + "/lock", OpenMode::kCreate));
  const bool others = TRY(file->is_locked(kDirectoryInUseByte, 1));
  TRY(file->try_lock(kDirectoryInUseByte, 1, LockKind::kShared));
  lock_ = std::move(file);
  return others;
}

}  // namespace litefs
