#include "backup/store/directory_store.h"

#include <algorithm>
#include <atomic>

namespace litefs {
namespace {

constexpr std::chrono::seconds kDirectoryLockMax{10};
constexpr std::chrono::milliseconds kDirectoryLockPause{1};

class DirectoryStore final : public ObjectStore {
 public:
  DirectoryStore(const BackupEnvironment& environment, const std::string& path)
      : env_(environment), root_(path + "/"), url_("file://" + path) {}

  Status put(const std::string& key, ByteView bytes, Put how) override {
    TRY(check_running());
    const std::string path = root_ + key, directory = directory_of(path);
    TRY(make_directory(directory));
    const std::string temporary = directory + "/.new-" + hex16(env_.random.u64());
    Status stored = write_file(temporary, bytes);
    if (stored.ok()) stored = publish(temporary, path, how);
    if (!stored.ok()) static_cast<void>(env_.files.remove_if_there(temporary).ok());
    // Also where it exists: an earlier attempt may have ended before this step.
    if (stored.ok() || stored.error().code() == ErrorCode::kExists) TRY(env_.files.sync_directory(directory));
    return stored;
  }

  Result<Bytes> get(const std::string& key) override {
    TRY(check_running());
    return env_.files.read_all(root_ + key, kObjectBytesMax);
  }

  Result<Bytes> get_range(const std::string& key, Range range) override {
    TRY(check_running());
    const std::unique_ptr<File> file = TRY(env_.files.open(root_ + key, OpenMode::kReadOnly));
    const uint64_t size_bytes = TRY(file->info()).size_bytes;
    Bytes bytes(std::min(range.size_bytes, size_bytes - std::min(size_bytes, range.offset_bytes)));
    bytes.resize(TRY(file->read_at(range.offset_bytes, bytes)));
    return bytes;
  }

  Result<ListPage> list(const ListRequest& request) override {
    TRY(check_running());
    ListPage page;
    TRY(list_below(request.prefix, request, page));
    return page;
  }

  Status remove(const std::string& key) override {
    TRY(check_running());
    return env_.files.remove_if_there(root_ + key);
  }

  void cancel() override { is_cancelled_ = true; }
  const std::string& url() const override { return url_; }

 private:
  Status check_running() const {
    return is_cancelled_ ? Error(ErrorCode::kCancelled, "the request to " + url_ + " is cancelled") : Status();
  }

  Status make_directory(const std::string& directory) {
    if (TRY(env_.files.exists(directory))) return {};
    TRY(make_directory(directory_of(directory)));
    TRY(env_.files.make_directories(directory));
    return env_.files.sync_directory(directory_of(directory));
  }

  Status write_file(const std::string& path, ByteView bytes) {
    const std::unique_ptr<File> file = TRY(env_.files.open(path, OpenMode::kCreateNew));
    TRY(file->write_at(0, bytes));
    return file->sync();
  }

  Status publish(const std::string& temporary, const std::string& path, Put how) {
    if (how == Put::kReplace) return env_.files.rename(temporary, path);
    const std::unique_ptr<File> lock = TRY(env_.files.open(root_ + ".lock", OpenMode::kCreate));
    for (const auto until = env_.runtime.now() + kDirectoryLockMax;; env_.runtime.sleep_for(kDirectoryLockPause)) {
      Status locked = lock->try_lock(0, 1, LockKind::kExclusive);
      if (locked.ok()) break;
      if (locked.error().code() != ErrorCode::kBusy) return locked;
      TRY(check_running());
      if (env_.runtime.now() >= until) return Error(ErrorCode::kTimedOut, lock->path() + " stays locked");
    }
    if (TRY(env_.files.exists(path))) return Error(ErrorCode::kExists, path + " exists");
    return env_.files.rename(temporary, path);
  }

  Status list_below(const std::string& folder, const ListRequest& request, ListPage& page) {
    const Result<std::vector<std::string>> names = env_.files.list(root_ + folder);
    if (!names.ok()) return names.error().code() == ErrorCode::kNotFound ? Status() : names.error();
    for (const std::string& name : names.value()) {
      const std::string key = folder + name;
      if (page.has_more) break;
      if (name.starts_with('.') || (key <= request.after && !request.after.starts_with(key + "/"))) continue;
      const Result<FileInfo> info = env_.files.info(root_ + key);
      if (!info.ok() && info.error().code() == ErrorCode::kNotFound) continue;
      if (is_directory(TRY(info))) {
        TRY(list_below(key + "/", request, page));
      } else if (page.objects.size() < request.count_max) {
        page.objects.push_back({key, info.value().size_bytes});
      } else {
        page.has_more = true;
      }
    }
    return {};
  }

  static bool is_directory(const FileInfo& info) { return (info.mode & 0170000) == 0040000; }

  const BackupEnvironment env_;
  const std::string root_;
  const std::string url_;
  std::atomic<bool> is_cancelled_{false};
};

}  // namespace

std::unique_ptr<ObjectStore> directory_store(const BackupEnvironment& environment, std::string path) {
  while (path.ends_with('/')) path.pop_back();
  return std::make_unique<DirectoryStore>(environment, path);
}

}  // namespace litefs
