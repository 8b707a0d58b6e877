#include "backup/store/directory_store.h"

#include <xxhash.h>

#include <algorithm>
#include <atomic>
#include <set>

#include "backup/store/expected_mount.h"

namespace litefs {
namespace {

constexpr std::chrono::seconds kDirectoryLockMax{10};
constexpr std::chrono::milliseconds kDirectoryLockPause{1};
constexpr std::chrono::hours kLeftoverSweepInterval{1};
// No write takes so long, even by the clock of another machine.
constexpr int64_t kLeftoverAgeMs = int64_t{24} * 3600 * 1000;
constexpr size_t kDurableDirectoriesMax = 1000;

class DirectoryStore final : public ObjectStore {
 public:
  DirectoryStore(const BackupEnvironment& environment, const std::string& path, const std::string& mount_note)
      : env_(environment), root_(path + "/"), url_("file://" + path), mount_(env_.files, {path, mount_note}) {}

  Status put(const std::string& key, ByteView bytes, Put how) override {
    return store(key, bytes, how == Put::kReplace ? std::nullopt : std::optional<std::string>(""));
  }

  Status replace(const std::string& key, ByteView bytes, const std::string& version) override {
    return store(key, bytes, version);
  }

  Result<Versioned> get_versioned(const std::string& key) override {
    Bytes bytes = TRY(get(key));
    std::string version = hex16(XXH3_64bits(bytes.data(), bytes.size()));
    return Versioned{std::move(bytes), std::move(version)};
  }

  Result<Bytes> get(const std::string& key) override {
    TRY(check_running());
    Result<Bytes> bytes = env_.files.read_all(root_ + key, kObjectBytesMax);
    if (!bytes.ok()) return explained(bytes.error());
    return bytes;
  }

  Result<Bytes> get_range(const std::string& key, Range range) override {
    TRY(check_running());
    Result<std::unique_ptr<File>> opened = env_.files.open(root_ + key, OpenMode::kReadOnly);
    if (!opened.ok()) return explained(opened.error());
    const std::unique_ptr<File> file = std::move(opened).value();
    const uint64_t size_bytes = TRY(file->info()).size_bytes;
    Bytes bytes(std::min(range.size_bytes, size_bytes - std::min(size_bytes, range.offset_bytes)));
    bytes.resize(TRY(file->read_at(range.offset_bytes, bytes)));
    return bytes;
  }

  Result<ListPage> list(const ListRequest& request) override {
    TRY(check_running());
    ListPage page;
    TRY(list_below(request.prefix, request, page));
    if (page.objects.empty()) TRY(check_root());
    return page;
  }

  Status remove(const std::string& key) override {
    TRY(check_running());
    return env_.files.remove_if_there(root_ + key);
  }

  void cancel() override { is_cancelled_ = true; }
  const std::string& url() const override { return url_; }

 private:
  // The version that an object must have. Empty: it must not exist. Nothing: any will do.
  using Condition = std::optional<std::string>;

  Status store(const std::string& key, ByteView bytes, const Condition& condition) {
    TRY(check_running());
    TRY(check_mounted());
    const std::string directory = directory_of(root_ + key);
    TRY(make_directory(directory));
    TRY(make_directory(root_ + ".new"));
    if (is_sweep_due()) remove_leftovers();
    const std::string temporary = root_ + ".new/" + hex16(env_.random.u64());
    Status stored = write_file(temporary, bytes);
    if (stored.ok()) stored = publish(temporary, key, condition);
    if (!stored.ok()) static_cast<void>(env_.files.remove_if_there(temporary).ok());
    if (stored.ok() && !has_noted_mount_.exchange(true)) mount_.note();
    // Also where it exists: an earlier attempt may have ended before this step.
    if (stored.ok() || stored.error().code() == ErrorCode::kExists) TRY(env_.files.sync_directory(directory));
    return stored;
  }

  Status check_running() const {
    return is_cancelled_ ? Error(ErrorCode::kCancelled, "the request to " + url_ + " is cancelled") : Status();
  }

  // A backup that is there counts on any file system, as it may have been moved.
  Status check_mounted() const { return env_.files.info(root_ + "format").ok() ? Status() : mount_.check(); }

  // A directory that is not made yet is an empty store. A file in its way is none, nor is a link that leads nowhere.
  Status check_root() {
    for (std::string path = root_.substr(0, root_.size() - 1); path.size() > 1; path = directory_of(path)) {
      if (!TRY(env_.files.exists(path))) continue;
      if (env_.files.info(path + "/.").ok()) break;
      return Error(ErrorCode::kIo, path + " is no directory that can be used");
    }
    return check_mounted();
  }

  Error explained(const Error& error) {
    const Status usable = error.code() == ErrorCode::kNotFound ? check_root() : Status();
    return usable.ok() ? error : usable.error();
  }

  // Some file systems have no permissions of their own, and refuse this. There the mount's options decide.
  void keep_private(const std::string& path, uint32_t mode) {
    const Result<FileInfo> info = env_.files.info(path);
    if (!info.ok() || (info.value().mode & 0077) == 0) return;
    static_cast<void>(env_.files.set_owner(path, info.value().uid, info.value().gid, mode).ok());
  }

  // A directory that is there may still not be durable: its maker may be at work, or have crashed.
  Status make_directory(const std::string& directory) {
    const bool is_there = TRY(env_.files.exists(directory));
    const bool is_below_root = directory.starts_with(root_);
    if (is_there && (!is_below_root || is_known_durable(directory))) return {};
    TRY(make_directory(directory_of(directory)));
    TRY(env_.files.make_directories(directory));
    if (is_below_root || directory + "/" == root_) keep_private(directory, 0700);
    TRY(env_.files.sync_directory(directory_of(directory)));
    MutexLock lock(mutex_);
    if (durable_directories_.size() == kDurableDirectoriesMax) durable_directories_.clear();
    durable_directories_.insert(directory);
    return {};
  }

  bool is_known_durable(const std::string& directory) {
    MutexLock lock(mutex_);
    return durable_directories_.contains(directory);
  }

  bool is_sweep_due() {
    MutexLock lock(mutex_);
    if (env_.runtime.now() < next_sweep_) return false;
    next_sweep_ = env_.runtime.now() + kLeftoverSweepInterval;
    return true;
  }

  // What stays after a failure is tried again at the next sweep.
  void remove_leftovers() {
    const Result<std::vector<std::string>> names = env_.files.list(root_ + ".new");
    if (!names.ok()) return;
    for (const std::string& name : names.value()) {
      const std::string path = root_ + ".new/" + name;
      const Result<FileInfo> info = env_.files.info(path);
      if (!info.ok() || env_.clock.wall_ms() - info.value().mtime_ns / 1'000'000 < kLeftoverAgeMs) continue;
      static_cast<void>(env_.files.remove(path).ok());
    }
  }

  Status write_file(const std::string& path, ByteView bytes) {
    const std::unique_ptr<File> file = TRY(env_.files.open(path, OpenMode::kCreateNew));
    keep_private(path, 0600);
    TRY(file->write_at(0, bytes));
    return file->sync();
  }

  Status publish(const std::string& temporary, const std::string& key, const Condition& condition) {
    const std::string path = root_ + key;
    if (!condition) return put_in_place(temporary, path);
    const std::unique_ptr<File> lock = TRY(take_lock(temporary));
    const bool exists = TRY(env_.files.exists(path));
    if (condition->empty() && exists) return Error(ErrorCode::kExists, path + " exists");
    if (!condition->empty() && (!exists || TRY(get_versioned(key)).version != *condition))
      return Error(ErrorCode::kExists, path + " has changed");
    return put_in_place(temporary, path);
  }

  Status put_in_place(const std::string& temporary, const std::string& path) {
    Status renamed = env_.files.rename(temporary, path);
    if (renamed.ok() || renamed.error().code() != ErrorCode::kNotFound || TRY(env_.files.exists(temporary)))
      return renamed;
    return Error(ErrorCode::kUnavailable, "another writer has cancelled the write of " + path);
  }

  Result<std::unique_ptr<File>> take_lock(const std::string& temporary) {
    for (const auto until = env_.runtime.now() + kDirectoryLockMax;; env_.runtime.sleep_for(kDirectoryLockPause)) {
      Result<std::unique_ptr<File>> lock = try_lock(root_ + ".lock");
      if (lock.ok() || lock.error().code() != ErrorCode::kBusy) return lock;
      TRY(check_running());
      if (env_.runtime.now() >= until) return break_lock(temporary);
    }
  }

  Result<std::unique_ptr<File>> try_lock(const std::string& path) {
    std::unique_ptr<File> lock = TRY(env_.files.open(path, OpenMode::kCreate));
    keep_private(path, 0600);  // whoever can read the file can hold a lock on it
    TRY(lock->try_lock(0, 1, LockKind::kExclusive));
    return lock;
  }

  // The holder may be frozen. Whoever has opened the old lock has made its temporary file before that, and cannot
  // publish without it. The first removal is for a crash before the second.
  Result<std::unique_ptr<File>> break_lock(const std::string& temporary) {
    TRY(remove_other_temporaries(temporary));
    std::unique_ptr<File> lock = TRY(try_lock(temporary + ".lock"));
    TRY(put_in_place(temporary + ".lock", root_ + ".lock"));
    TRY(remove_other_temporaries(temporary));
    return lock;
  }

  Status remove_other_temporaries(const std::string& temporary) {
    for (const std::string& name : TRY(env_.files.list(root_ + ".new"))) {
      if (const std::string path = root_ + ".new/" + name; path != temporary) TRY(env_.files.remove_if_there(path));
    }
    return {};
  }

  // In the order of the keys, where "a-b" comes before what is in the folder "a".
  Result<std::vector<std::string>> names_in(const std::string& folder) {
    Result<std::vector<std::string>> listed = env_.files.list(root_ + folder);
    if (!listed.ok()) return listed.error().code() == ErrorCode::kNotFound ? std::vector<std::string>() : listed;
    std::vector<std::string> names = std::move(listed).value();
    for (size_t i = 0; i + 1 < names.size(); ++i) {
      if (!names[i + 1].starts_with(names[i])) continue;
      const Result<FileInfo> info = env_.files.info(root_ + folder + names[i]);
      if (info.ok() && is_directory(info.value())) names[i] += '/';
    }
    std::sort(names.begin(), names.end());
    for (std::string& name : names) name.resize(name.size() - (name.ends_with('/') ? 1 : 0));
    return names;
  }

  Status list_below(const std::string& folder, const ListRequest& request, ListPage& page) {
    const std::vector<std::string> names = TRY(names_in(folder));
    for (const std::string& name : names) {
      const std::string key = folder + name;
      if (page.has_more) break;
      // The last one is at the top of a disk of its own, and only root may read it.
      if (name.starts_with('.') || name == "lost+found") continue;
      if (key + "/" < request.after && !request.after.starts_with(key + "/")) continue;
      const Result<FileInfo> info = env_.files.info(root_ + key);
      if (!info.ok() && info.error().code() == ErrorCode::kNotFound) continue;
      if (is_directory(TRY(info))) {
        TRY(list_below(key + "/", request, page));
      } else if (key > request.after) {
        page.has_more = page.objects.size() >= request.count_max;
        if (!page.has_more)
          page.objects.push_back({key, info.value().size_bytes, std::to_string(info.value().mtime_ns)});
      }
    }
    return {};
  }

  static bool is_directory(const FileInfo& info) { return (info.mode & 0170000) == 0040000; }

  const BackupEnvironment env_;
  const std::string root_;
  const std::string url_;
  const ExpectedMount mount_;
  std::atomic<bool> has_noted_mount_{false};
  std::atomic<bool> is_cancelled_{false};
  Mutex mutex_;  // a leaf
  std::set<std::string> durable_directories_ GUARDED_BY(mutex_);
  Runtime::TimePoint next_sweep_ GUARDED_BY(mutex_) = Runtime::TimePoint::min();
};

}  // namespace

std::unique_ptr<ObjectStore> directory_store(const BackupEnvironment& environment, std::string path,
                                             const std::string& mount_note) {
  while (path.ends_with('/')) path.pop_back();
  return std::make_unique<DirectoryStore>(environment, path, mount_note);
}

}  // namespace litefs
