#include "files.h"

#include <fcntl.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>

#include <sstream>

namespace litefs::sim {
namespace {

using Kind = FileCall::Kind;

// Where a call has a path: the arguments of its directory (-1: none) and of its text.
struct PathAt {
  int directory;
  int text;
};

struct PathCall {
  Kind kind;
  std::vector<PathAt> paths;
  bool needs_room = false;
};

const std::map<long, PathCall> kPathCalls = {
    {SYS_openat, {Kind::kOpen, {{0, 1}}}},
    {SYS_stat, {Kind::kStat, {{-1, 0}}}},
    {SYS_lstat, {Kind::kStat, {{-1, 0}}}},
    {SYS_newfstatat, {Kind::kStat, {{0, 1}}}},
    {SYS_statx, {Kind::kStat, {{0, 1}}}},
    {SYS_truncate, {Kind::kWrite, {{-1, 0}}}},
    {SYS_utimensat, {Kind::kSetTimes, {{0, 1}}}},
    {SYS_mkdir, {Kind::kName, {{-1, 0}}, true}},
    {SYS_mkdirat, {Kind::kName, {{0, 1}}, true}},
    {SYS_mknodat, {Kind::kName, {{0, 1}}, true}},
    {SYS_rmdir, {Kind::kName, {{-1, 0}}}},
    {SYS_unlink, {Kind::kName, {{-1, 0}}}},
    {SYS_unlinkat, {Kind::kName, {{0, 1}}}},
    {SYS_link, {Kind::kName, {{-1, 1}}, true}},
    {SYS_linkat, {Kind::kName, {{2, 3}}, true}},
    {SYS_symlink, {Kind::kName, {{-1, 1}}, true}},
    {SYS_symlinkat, {Kind::kName, {{1, 2}}, true}},
    {SYS_rename, {Kind::kName, {{-1, 0}, {-1, 1}}, true}},
    {SYS_renameat, {Kind::kName, {{0, 1}, {2, 3}}, true}},
    {SYS_renameat2, {Kind::kName, {{0, 1}, {2, 3}}, true}},
};

constexpr unsigned kDiskMajor = 259;
constexpr Nanos kHungDiskRetry = 100 * kMilli;
constexpr Nanos kLeasedFileRetry = kMilli;
constexpr Nanos kLeaseBreakTime = 45 * kSecond;  // the default of fs.lease-break-time

std::string parent_of(std::string path) {
  while (path.ends_with('/')) path.pop_back();
  return path.substr(0, path.rfind('/') + 1);
}

std::string name_of(const std::string& path) {
  const std::string rest = path.substr(parent_of(path).size());
  return rest.substr(0, rest.find('/'));
}

std::shared_ptr<Inode> inode_at(Disk& disk, const std::string& path, int flags = 0) {
  struct stat file {};
  return fstatat(AT_FDCWD, path.c_str(), &file, flags) == 0 ? disk.inode_of(file) : nullptr;
}

template <class Time>
void set_time(Time& time, Nanos value) {
  time.tv_sec = value / kSecond;
  time.tv_nsec = static_cast<uint32_t>(value % kSecond);
}

void set_times(const Thread& thread, Disk& disk, Inode& inode) {
  inode.changed = disk.stamp();
  const timespec given =
      thread.word(2) == 0 ? timespec{0, UTIME_NOW} : thread.read<std::array<timespec, 2>>(thread.word(2))[1];
  if (given.tv_nsec == UTIME_OMIT) return;
  inode.modified = given.tv_nsec == UTIME_NOW ? inode.changed : given.tv_sec * kSecond + given.tv_nsec;
}

}  // namespace

bool FileCall::may_fail_with(int error) const {
  if (error == EROFS) return changes_disk();
  return error == ENOSPC ? needs_room : kind != Kind::kSetTimes;
}

Files::Files(World& world, Waits& waits)
    : world_(world),
      waits_(waits),
      dice_(world.seed, "files"),
      sync_takes_(dice_.among({100 * kMicro, kMilli, 8 * kMilli})) {}

void Files::add_disk(const std::string& top, Machine& machine, bool may_lose_power) {
  struct stat file {};
  must(stat(top.c_str(), &file), top.c_str());
  disks_.push_back(std::make_unique<Disk>(world_, top, machine, disks_.size(), may_lose_power));
  mounted_[file.st_dev] = disks_.back().get();
}

void Files::cut_power(const Machine& machine) {
  for (const auto& [device, disk] : mounted_) {
    if (&disk->machine() == &machine) disk->cut_power();
  }
}

Disk* Files::disk_of(dev_t device) {
  const auto found = mounted_.find(device);
  return found == mounted_.end() ? nullptr : found->second;
}

std::optional<FileCall> Files::on_descriptor(const Thread& thread, int descriptor, const struct stat& file) {
  Disk* const disk = disk_of(file.st_dev);
  if (!disk) return {};
  FileCall call{Kind::kWrite, disk, {thread.resolve(descriptor, "")}, thread.call() != SYS_ftruncate};
  switch (thread.call()) {
    case SYS_read:
    case SYS_readv:
    case SYS_pread64:
    case SYS_preadv: return FileCall{Kind::kRead, disk, {}};
    case SYS_fstat: return FileCall{Kind::kStat, disk, {}};
    case SYS_fsync:
    case SYS_fdatasync: return FileCall{Kind::kSync, disk, call.paths};
    default: return call;
  }
}

std::optional<FileCall> Files::on_path(const Thread& thread) {
  const auto found = kPathCalls.find(thread.call());
  if (found == kPathCalls.end()) return {};
  std::vector<std::string> paths;
  for (const PathAt& at : found->second.paths) {
    paths.push_back(
        thread.resolve(at.directory < 0 ? AT_FDCWD : thread.number(at.directory), thread.text(thread.word(at.text))));
  }
  std::optional<FileCall> call = on_paths(found->second.kind, std::move(paths));
  if (call) call->needs_room = found->second.needs_room;
  return call;
}

std::optional<FileCall> Files::on_paths(Kind kind, std::vector<std::string> paths) {
  struct stat file {};
  const bool is_there = kind != Kind::kName && stat(paths[0].c_str(), &file) == 0;
  if (!is_there && stat(parent_of(paths[0]).c_str(), &file) != 0) return {};
  Disk* const disk = disk_of(file.st_dev);
  return disk ? std::optional(FileCall{kind, disk, std::move(paths)}) : std::nullopt;
}

std::optional<FileCall> Files::on_mapping(const Thread& thread) {
  std::istringstream mappings(read_file(thread.proc("maps")));
  for (std::string line; std::getline(mappings, line);) {
    const std::string range = line.substr(0, line.find(' '));
    if (thread.word(0) >= std::stoull(range.substr(range.find('-') + 1), {}, 16)) continue;
    return on_paths(Kind::kSync, {thread.proc("map_files/" + range.substr(range.find_first_not_of('0')))});
  }
  return {};
}

bool Files::perform(Thread& thread, const FileCall& call) {
  const Machine& owner = call.disk->machine();
  // No signal interrupts this wait. A sync that has begun may end.
  if (owner.has_hung_disk && &owner == &thread.machine() && !thread.wait &&
      (call.changes_disk() || call.kind == Kind::kSync)) {
    thread.stalled_until = world_.now + kHungDiskRetry;
    return false;
  }
  if (call.kind == Kind::kOpen && (thread.number(2) & O_PATH) == 0 && has_lease(call.paths[0])) {
    const bool waits = (thread.number(2) & O_NONBLOCK) == 0;
    if (waits) thread.stalled_until = world_.now + kLeasedFileRetry;
    if (!waits) thread.answer(-EAGAIN);
    return !waits;
  }
  switch (call.kind) {
    case Kind::kRead: break;
    case Kind::kStat: tell_status(thread); break;
    case Kind::kOpen: open(thread, call); break;
    case Kind::kName: change_names(thread, call); break;
    case Kind::kWrite:
    case Kind::kSetTimes:
    case Kind::kSync:
      if (call.kind == Kind::kSync &&
          !waits_.delay(thread, owner.extra_sync_time + dice_.between(sync_takes_ / 2, 2 * sync_takes_))) {
        return false;
      }
      const std::shared_ptr<Inode> inode = inode_at(*call.disk, call.paths[0]);
      if (!inode) break;
      call.disk->before_use(*inode, call.paths[0], thread.machine(), call.kind == Kind::kWrite);
      if (call.kind == Kind::kSetTimes) set_times(thread, *call.disk, *inode);
      if (call.kind == Kind::kSync) call.disk->sync(inode, call.paths[0]);
  }
  return true;
}

// Zeros: there is no such file.
Files::FileId Files::id_of(const std::string& path) {
  struct stat file {};
  return stat(path.c_str(), &file) == 0 ? FileId{file.st_dev, file.st_ino} : FileId();
}

void Files::set_lease(Thread& thread) {
  const std::string descriptor = thread.resolve(thread.number(0), "");
  if (thread.number(2) == F_UNLCK && leases_.erase(id_of(descriptor)) != 0) return thread.answer(0);
  if (thread.number(2) != F_WRLCK || thread.execute() != 0) return;
  must(fcntl(thread.borrow(thread.number(0)).get(), F_SETLEASE, F_UNLCK), "F_SETLEASE");
  leases_[id_of(descriptor)] = {descriptor, world_.now + kLeaseBreakTime};
}

// A lease also ends when its holder closes the file, or dies.
bool Files::has_lease(const std::string& path) {
  const auto found = leases_.empty() ? leases_.end() : leases_.find(id_of(path));
  if (found == leases_.end()) return false;
  if (id_of(found->second.descriptor) == found->first && world_.now < found->second.until) return true;
  leases_.erase(found);
  return false;
}

void Files::open(Thread& thread, const FileCall& call) {
  const int flags = thread.number(2);
  if ((flags & O_DSYNC) != 0) throw std::runtime_error("O_DSYNC is not simulated");
  if (const std::shared_ptr<Inode> inode = inode_at(*call.disk, call.paths[0])) {
    call.disk->before_use(*inode, call.paths[0], thread.machine(), (flags & O_TRUNC) != 0);
  } else if ((flags & O_CREAT) != 0) {
    change_names(thread, call);
  }
}

// Looks at what each name leads to before and after the call.
void Files::change_names(Thread& thread, const FileCall& call) {
  Disk& disk = *call.disk;
  Disk::Change before, change;
  for (const std::string& path : call.paths) {
    struct stat directory {
    }, file{};
    if (stat(parent_of(path).c_str(), &directory) != 0 || disk_of(directory.st_dev) != &disk) return;
    const bool is_there = lstat(path.c_str(), &file) == 0 && file.st_dev == directory.st_dev;
    before.push_back({disk.inode_of(directory), name_of(path), is_there ? disk.inode_of(file) : nullptr});
    if (is_there) disk.before_use(*before.back().inode, path, thread.machine(), false);
  }
  if (thread.execute() < 0) return;
  for (size_t i = 0; i < before.size(); ++i) {
    const std::shared_ptr<Inode> inode = inode_at(disk, call.paths[i], AT_SYMLINK_NOFOLLOW);
    if (inode != before[i].inode) change.push_back({before[i].directory, before[i].name, inode});
  }
  disk.after_naming(change, thread.machine());
}

void Files::tell_status(Thread& thread) {
  if (thread.execute() != 0) return;
  if (thread.call() == SYS_statx) {
    auto told = thread.read<struct statx>(thread.word(4));
    Disk* const disk = disk_of(makedev(told.stx_dev_major, told.stx_dev_minor));
    if (!disk) return;
    struct stat file {};
    file.st_ino = told.stx_ino;
    file.st_mode = told.stx_mode;
    const Inode& inode = *disk->inode_of(file);
    told.stx_ino = inode.number;
    told.stx_dev_major = kDiskMajor;
    told.stx_dev_minor = static_cast<uint32_t>(disk->number());
    told.stx_mask |= STATX_BTIME;
    set_time(told.stx_btime, inode.born);
    set_time(told.stx_atime, inode.born);
    set_time(told.stx_mtime, inode.modified);
    set_time(told.stx_ctime, inode.changed);
    return thread.write(thread.word(4), told);
  }
  const uint64_t address = thread.word(thread.call() == SYS_newfstatat ? 2 : 1);
  auto told = thread.read<struct stat>(address);
  Disk* const disk = disk_of(told.st_dev);
  if (!disk) return;
  const Inode& inode = *disk->inode_of(told);
  told.st_ino = inode.number;
  told.st_dev = makedev(kDiskMajor, disk->number());
  set_time(told.st_atim, inode.born);
  set_time(told.st_mtim, inode.modified);
  set_time(told.st_ctim, inode.changed);
  thread.write(address, told);
}

}  // namespace litefs::sim
