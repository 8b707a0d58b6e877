#include "env/dead_mounts.h"

#include <fcntl.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdio>
#include <map>
#include <sstream>

#include "env/descriptor.h"

namespace litefs {
namespace {
constexpr size_t kFileBytesMax = 1 << 20;
constexpr const char* kReadOnly = " read-only";
constexpr size_t kOutsiderEntry = 0, kNamespaceEntry = 1, kFirstFileEntry = 2;
constexpr size_t kEntryBytes = 16;
constexpr size_t kUsersBytesMax = 1 << 28;
constexpr uint64_t kAnyName = 0;
// Many databases ask at once, and then the new mount is added.
constexpr int64_t kScanAgainNs = 200'000'000;

// The kernel counts in ticks of up to 10 ms. And it closes the files of a mount a moment after that was replaced, which
// spares a cut-off where no application has any open.
constexpr int64_t kExpiredNs = (kDatabaseAttributesMs + 100) * 1'000'000;

std::string device_text(uint64_t device, bool read_only) {
  return "+" + std::to_string(major(device)) + ":" + std::to_string(minor(device)) + (read_only ? kReadOnly : "") +
         "\n";
}

// Named like a marker, so that an earlier release removes it before it has a mount with the same device.
std::string users_path(const std::string& path, uint64_t device) {
  return DeadMounts::marker_path(path, device) + ".users";
}

uint64_t name_hash(const std::string& name) {
  uint64_t hash = 0xcbf29ce484222325;
  for (const char c : name) hash = (hash ^ static_cast<uint8_t>(c)) * 0x100000001b3;
  return hash;
}

// Also where the kernel has forgotten the name, as it does when it is told that the entry has changed.
bool had_name(const OpenFile& file, const std::string& name) {
  constexpr std::string_view kDeleted = " (deleted)";
  std::string_view path = file.path;
  if (path.ends_with(kDeleted)) path.remove_suffix(kDeleted.size());
  return path.ends_with("/" + name);
}

// True also if the file has been closed since it was found.
bool zero_in_holder(const OpenFile& file, size_t size_bytes) {
  const Descriptor process(static_cast<int>(syscall(SYS_pidfd_open, file.process.pid, 0)));
  if (!process.valid()) return errno == ESRCH;
  const long number = std::strtol(file.descriptor.c_str(), nullptr, 10);
  const Descriptor borrowed(static_cast<int>(syscall(SYS_pidfd_getfd, process.get(), number, 0)));
  if (!borrowed.valid()) return errno == ESRCH || errno == EBADF;
  // The number may be another file's by now.
  struct statx info;
  if (statx(borrowed.get(), "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, STATX_INO, &info) != 0) return false;
  if (makedev(info.stx_dev_major, info.stx_dev_minor) != file.device) return true;
  const Descriptor zeros(::open("/dev/zero", O_RDONLY | O_CLOEXEC));
  return zeros.valid() && zero_cached_bytes(borrowed.get(), zeros.get(), size_bytes);
}
}  // namespace

// A write() would fail, upon which the kernel counts the page as unread and those who map it get SIGBUS. The kernel
// stores the zeros, so that a page that is not cached is an error here and no signal. Nobody can read that page,
// either.
bool zero_cached_bytes(int descriptor, int zeros, size_t size_bytes) {
  void* bytes = mmap(nullptr, size_bytes, PROT_READ | PROT_WRITE, MAP_SHARED, descriptor, 0);
  if (bytes == MAP_FAILED) return false;
  static_cast<void>(syscall(SYS_read, zeros, bytes, size_bytes));
  munmap(bytes, size_bytes);
  return true;
}

Result<std::unique_ptr<DeadMounts>> DeadMounts::open(FileSystem& files, Clock& clock, const std::string& path) {
  auto mounts = std::unique_ptr<DeadMounts>(new DeadMounts(files, clock, path));
  if (!TRY(files.exists(path))) return mounts;
  const Bytes text = TRY(files.read_all(path, kFileBytesMax));
  MutexLock lock(mounts->mutex_);
  TRY(mounts->parse(std::string(text.begin(), text.end())));
  return mounts;
}

Status DeadMounts::parse(const std::string& text) {
  std::istringstream in(text);
  std::string boot;
  std::getline(in, boot);
  if (boot != clock_.boot_id()) return {};  // nobody lives that long
  for (std::string line; std::getline(in, line);) {
    unsigned major_number = 0, minor_number = 0;
    int used = 0;
    const int found = std::sscanf(line.c_str(), "%u:%u%n", &major_number, &minor_number, &used);
    const std::string rest = found == 2 ? line.substr(static_cast<size_t>(used)) : "";
    if (found != 2 || (!rest.empty() && rest != kReadOnly)) {
      return Error(ErrorCode::kCorrupt, path_ + ": '" + line +
                                            "' is no device; remove the file when no application has "
                                            "files open of an earlier mount");
    }
    devices_.push_back(makedev(major_number, minor_number));
    if (!rest.empty()) read_only_.insert(devices_.back());
    TRY(read_users(devices_.back()));
  }
  listed_ = devices_.size();
  // As long as this lives: a process that cannot be seen may have files open of one that is forgotten.
  were_read_only_ = !devices_.empty() && read_only_.size() == devices_.size();
  return {};
}

Status DeadMounts::read_users(uint64_t device) {
  if (!TRY(files_.exists(users_path(path_, device)))) {
    const bool is_cached = TRY(files_.exists(marker_path(path_, device)));
    if (!read_only_.contains(device) && !is_cached) may_hide_writers_ = true;
    return {};
  }
  const Bytes bytes = TRY(files_.read_all(users_path(path_, device), kUsersBytesMax));
  std::multimap<uint64_t, uint64_t>& names = names_[device];
  without_writers_.insert(device);
  for (size_t index = 0; index < bytes.size() / kEntryBytes; ++index) {
    const uint64_t number = load_le64(&bytes[index * kEntryBytes]), name = load_le64(&bytes[index * kEntryBytes + 8]);
    if (number == 0) continue;
    if (index == kOutsiderEntry) had_outsiders_ = true;
    if (index >= kFirstFileEntry) names.emplace(number, name);
    if (index == kNamespaceEntry && !read_only_.contains(device)) {
      without_writers_.erase(device);
      if (name != name_hash(namespace_)) may_hide_writers_ = true;
    }
  }
  return {};
}

Status DeadMounts::add(uint64_t device, bool read_only) {
  MutexLock lock(mutex_);
  std::erase(devices_, device);  // the number of one that is gone
  scan_when_due();
  std::string text = clock_.boot_id() + "\n";
  for (uint64_t one : devices_) text += device_text(one, read_only_.contains(one));
  TRY(files_.write_atomically(path_, as_bytes(text + device_text(device, read_only))));
  if (replaced_ns_ != 0) return {};
  replaced_ns_ = clock_.monotonic_ns();
  remove_markers(device);
  const std::string path = users_path(path_, device);
  TRY(files_.remove_if_there(path));
  MutexLock users_lock(users_mutex_);
  users_ = TRY(files_.open(path, OpenMode::kCreateNew));
  return {};
}

bool DeadMounts::add_wal_user(uint32_t pid, bool writes_past_node) {
  if (pid == 0) static_cast<void>(set_user_entry(kOutsiderEntry, 1, 0));
  if (pid == 0 || !writes_past_node) return !writes_past_node;
  // The kernel ends all processes of a namespace with its first.
  return process_id() == 1 || (can_list_locks_ && set_user_entry(kNamespaceEntry, 1, name_hash(namespace_)));
}

void DeadMounts::add_file(const std::string& file_name, uint64_t inode, int descriptor) {
  static_cast<void>(set_user_entry(kFirstFileEntry + static_cast<size_t>(descriptor), inode, name_hash(file_name)));
}

// Without a sync: the list means nothing after the machine's next start.
bool DeadMounts::set_user_entry(size_t index, uint64_t number, uint64_t name) {
  std::array<uint8_t, kEntryBytes> entry{}, stored{};
  store_le64(entry.data(), number);
  store_le64(entry.data() + 8, name);
  MutexLock lock(users_mutex_);
  if (!users_) return false;
  if (users_->read_at(index * kEntryBytes, stored).ok() && stored == entry) return true;
  return users_->write_at(index * kEntryBytes, entry).ok() || files_.remove_if_there(users_->path()).ok();
}

bool DeadMounts::may_hide_writers() {
  MutexLock lock(mutex_);
  if (scanned_ns_ == 0) scan_when_due();
  return may_hide_writers_;
}

bool DeadMounts::had_outsiders() {
  MutexLock lock(mutex_);
  return had_outsiders_;
}

std::string DeadMounts::marker_path(const std::string& path, uint64_t device) {
  return path + ".cached-" + std::to_string(device);
}

// Those of mounts that are forgotten. One that stays does no harm.
void DeadMounts::remove_markers(uint64_t kept) {
  std::set<std::string> needed = {marker_path(path_, kept)};
  for (const uint64_t device : devices_) needed.insert({marker_path(path_, device), users_path(path_, device)});
  const std::string directory = directory_of(path_);
  const Result<std::vector<std::string>> names = files_.list(directory);
  if (!names.ok()) return;
  for (const std::string& name : names.value()) {
    const std::string path = directory + "/" + name;
    if (path.starts_with(path_ + ".cached-") && !needed.contains(path)) static_cast<void>(files_.remove(path).ok());
  }
}

bool DeadMounts::were_cached() {
  MutexLock lock(mutex_);
  return !devices_.empty() && std::all_of(devices_.begin(), devices_.end(), [this](uint64_t device) {
    return files_.info(marker_path(path_, device)).ok();
  });
}

std::vector<ProcessName> DeadMounts::invalidate_cached(const std::string& file_name, size_t size_bytes) {
  MutexLock lock(mutex_);
  return find([&](const OpenFile& file) {
    if (!had_name(file, file_name)) return false;
    const Result<FileInfo> marker = files_.info(marker_path(path_, file.device));
    return marker.ok() && marker.value().size_bytes == 0 && !zero_in_holder(file, size_bytes);
  });
}

bool DeadMounts::have_expired_locked() {
  return listed_ != 0 && replaced_ns_ != 0 && clock_.monotonic_ns() - replaced_ns_ >= kExpiredNs;
}

bool DeadMounts::have_expired() {
  MutexLock lock(mutex_);
  return have_expired_locked();
}

const OpenFilesView& DeadMounts::view() {
  if (viewed_ns_ == 0 || clock_.monotonic_ns() - viewed_ns_ > kScanAgainNs) {
    view_ = view_open_files();
    viewed_ns_ = clock_.monotonic_ns();
  }
  return view_;
}

bool DeadMounts::sees_all_processes() {
  MutexLock lock(mutex_);
  return view().is_complete;
}

bool DeadMounts::is_name_open(const std::string& name) {
  MutexLock lock(mutex_);
  return view().names.contains(name.substr(name.rfind('/') + 1));
}

// An inode that the list lacks is an ordinary file, or belongs to another mount that has the device's number by now.
std::set<uint64_t> DeadMounts::names_of(const HiddenLock& lock) {
  std::set<uint64_t> found;
  if (std::find(devices_.begin(), devices_.end(), lock.device) == devices_.end()) return found;
  if (const auto names = names_.find(lock.device); names != names_.end()) {
    for (auto [at, end] = names->second.equal_range(lock.inode); at != end; ++at) found.insert(at->second);
  } else if (lock.process.pid != 0) {
    found.insert(kAnyName);
  }
  return found;
}

void DeadMounts::scan_hidden_locks() {
  if (devices_.empty() || (hidden_ && hidden_->empty())) return;
  const std::optional<std::vector<HiddenLock>> locks = hidden_locks();
  if (!locks) {
    const auto had_writers = [&](const auto& listed)
                                 NO_THREAD_SAFETY_ANALYSIS { return !without_writers_.contains(listed.first); };
    if (!hidden_ && std::any_of(names_.begin(), names_.end(), had_writers)) may_hide_writers_ = true;
    return;
  }
  auto& hidden = hidden_.emplace();
  for (const HiddenLock& lock : *locks) {
    for (const uint64_t name : names_of(lock)) hidden[lock.device].insert(name);
  }
}

void DeadMounts::scan_when_due() {
  const int64_t now_ns = clock_.monotonic_ns();
  if (scanned_ns_ != 0 && now_ns - scanned_ns_ <= kScanAgainNs) return;
  scanned_ns_ = now_ns;
  open_ = devices_.empty() ? std::vector<OpenFile>() : open_on_dead_devices(devices_);
  scan_hidden_locks();
  std::set<uint64_t> used;
  if (hidden_) {
    for (const auto& [device, names] : *hidden_) used.insert(device);
  }
  for (const OpenFile& file : open_) used.insert(file.device);
  std::erase_if(devices_, [&](uint64_t device) { return !used.contains(device); });
}

template <class Counts>
std::vector<ProcessName> DeadMounts::find(Counts counts) {
  std::vector<ProcessName> found;
  if (devices_.empty()) return found;
  scan_when_due();
  for (const OpenFile& file : open_) {
    const bool known = std::any_of(found.begin(), found.end(),
                                   [&](const ProcessName& process) { return process.pid == file.process.pid; });
    if (!known && counts(file)) found.push_back(file.process);
  }
  return found;
}

std::vector<ProcessName> DeadMounts::holders(const std::vector<std::string>& file_names) {
  MutexLock lock(mutex_);
  return find([&](const OpenFile& file) {
    return file_names.empty() || std::any_of(file_names.begin(), file_names.end(),
                                             [&](const std::string& name) { return had_name(file, name); });
  });
}

std::vector<ProcessName> DeadMounts::beginners(const std::string& database) {
  MutexLock lock(mutex_);
  if (have_expired_locked()) return {};
  std::map<int, int> without_wal;  // by process
  return find([&](const OpenFile& file) NO_THREAD_SAFETY_ANALYSIS {
    if (without_wal.empty()) {
      for (const OpenFile& each : open_) {
        without_wal[each.process.pid] += had_name(each, database) ? 1 : had_name(each, database + "-wal") ? -1 : 0;
      }
    }
    return without_wal[file.process.pid] > 0;
  });
}

std::vector<ProcessName> DeadMounts::lockers(const std::string& file_name, uint64_t first, uint64_t last) {
  MutexLock lock(mutex_);
  return find([&](const OpenFile& file) { return had_name(file, file_name) && has_locked(file, first, last); });
}

std::vector<ProcessName> DeadMounts::all_lockers(const std::string& file_name, uint64_t first, uint64_t last) {
  MutexLock lock(mutex_);
  return lockers_except({}, file_name, first, last);
}

std::vector<ProcessName> DeadMounts::wal_writers(const std::string& file_name, uint64_t byte) {
  MutexLock lock(mutex_);
  return lockers_except(without_writers_, file_name, byte, byte);
}

// The last scan knows all such files, as none can be opened there any more, and in WAL mode a connection keeps a
// lock on both.
std::vector<ProcessName> DeadMounts::lockers_except(const std::set<uint64_t>& devices, const std::string& file_name,
                                                    uint64_t first, uint64_t last) {
  std::vector<ProcessName> found = find([&](const OpenFile& file) {
    return !devices.contains(file.device) && had_name(file, file_name) && has_locked(file, first, last);
  });
  const auto counts = [&, name = name_hash(file_name)](uint64_t device, const std::set<uint64_t>& names) {
    return !devices.contains(device) && (names.contains(name) || names.contains(kAnyName));
  };
  const auto has_file = [&](const auto& mount) { return counts(mount.first, mount.second); };
  if (!found.empty() || !hidden_ || std::none_of(hidden_->begin(), hidden_->end(), has_file)) return found;
  const std::optional<std::vector<HiddenLock>> locks = hidden_locks();
  if (!locks) return {ProcessName()};
  for (const HiddenLock& lock : *locks) {
    const bool is_known = !found.empty() && found.back().pid == lock.process.pid;
    if (!is_known && lock.first <= last && lock.last >= first && counts(lock.device, names_of(lock))) {
      found.push_back(lock.process);
    }
  }
  return found;
}

}  // namespace litefs
