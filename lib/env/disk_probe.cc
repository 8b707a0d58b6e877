#include "env/disk_probe.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <sstream>
#include <vector>

#include "base/words.h"
#include "env/file.h"

namespace litefs {
namespace {

constexpr size_t kProbeBlockBytes = 4096;
// ext4 counts up to 2%, or 16 MB, as free that not even root can have. These leave a margin.
constexpr uint64_t kWithheldShare = 32;
constexpr uint64_t kWithheldBytesMax = uint64_t{32} << 20;

struct BlockDevice {
  uint64_t device = 0;
  uint64_t completed_writes = 0;
  uint64_t in_flight = 0;
};

// Empty if it cannot be read.
std::string kernel_statistics(const char* path) {
  const OwnedDescriptor file = OwnedDescriptor::from([path] { return open(path, O_RDONLY | O_CLOEXEC); });
  std::string text;
  std::array<char, kProbeBlockBytes> piece{};
  for (ssize_t size = 0; (size = read(file.get(), piece.data(), piece.size())) > 0;)
    text.append(piece.data(), static_cast<size_t>(size));
  return text;
}

// Linux's Documentation/admin-guide/iostats.rst numbers the fields behind the name from 1.
std::vector<BlockDevice> block_devices() {
  // The field for write requests also counts flushes, which a frozen file system still sends.
  constexpr size_t kWrittenSectorsField = 7;
  constexpr size_t kInFlightField = 9;
  std::vector<BlockDevice> devices;
  std::istringstream table(kernel_statistics("/proc/diskstats"));
  for (std::string line; std::getline(table, line);) {
    Words words(line);
    unsigned major_number = 0;
    unsigned minor_number = 0;
    std::string name;
    std::array<uint64_t, kInFlightField> fields{};
    words.number(major_number).number(minor_number).word(name);
    for (uint64_t& field : fields) words.number(field);
    if (words)
      devices.push_back({makedev(major_number, minor_number), fields[kWrittenSectorsField - 1], fields.back()});
  }
  return devices;
}

int open_nameless(const std::string& directory) {
  const int file = open(directory.c_str(), O_TMPFILE | O_WRONLY | O_CLOEXEC, S_IRUSR | S_IWUSR);
  if (file >= 0 || (errno != EOPNOTSUPP && errno != EISDIR)) return file;
  const std::string path = directory + "/.litefs-probe";
  const int named = open(path.c_str(), O_CREAT | O_EXCL | O_WRONLY | O_CLOEXEC, S_IRUSR | S_IWUSR);
  const int error = errno;
  unlink(path.c_str());  // also one that a crash has left, so that the next try succeeds
  errno = error;
  return named;
}

}  // namespace

Result<int> DiskProbe::descriptor() {
  if (file_) return file_->get();
  OwnedDescriptor opened = OwnedDescriptor::from([this] { return open_nameless(directory_); });
  if (opened.get() < 0) return errno_error(errno, "create a file in " + directory_);
  return file_.emplace(std::move(opened)).get();
}

Status DiskProbe::touch() {
  const int file = TRY(descriptor());
  // An XFS that has shut down lets an empty write pass, but no fstat().
  struct stat info {};
  if (pwrite(file, "", 0, 0) != 0 || fstat(file, &info) != 0) return errno_error(errno, "write in " + directory_);
  return {};
}

// Before Linux 5.8 faccessat() ignores capabilities, so only a real attempt counts.
Status DiskProbe::check_permission() const {
  if (faccessat(AT_FDCWD, directory_.c_str(), W_OK, AT_EACCESS) == 0) return {};
  int error = 0;
  const OwnedDescriptor file = OwnedDescriptor::from([&] {
    const int opened = open_nameless(directory_);
    if (opened < 0) error = errno;
    return opened;
  });
  if (error != EACCES && error != EPERM) return {};
  return errno_error(EROFS, "").with_message("this node's user may not write in " + directory_);
}

Status DiskProbe::write_through() {
  const int file = TRY(descriptor());
  const std::string block(kProbeBlockBytes, 'p');
  if (pwrite(file, block.data(), block.size(), 0) >= 0 && fdatasync(file) == 0) return {};
  Error error = errno_error(errno, "write in " + directory_);
  file_.reset();  // the error may stick to the file, as on NFS
  return error;
}

Result<DiskProbe::Room> DiskProbe::room(bool counts_reserved) const {
  struct statvfs system {};
  if (statvfs(directory_.c_str(), &system) != 0) return errno_error(errno, "statvfs " + directory_);
  if ((system.f_flag & ST_RDONLY) != 0) return errno_error(EROFS, "write in " + directory_);
  const uint64_t unit_bytes = system.f_frsize;
  Room room{.free_bytes = system.f_bavail * unit_bytes, .capacity_bytes = system.f_blocks * unit_bytes};
  const uint64_t unused_bytes = system.f_bfree * unit_bytes;
  const uint64_t withheld_bytes = std::min({room.capacity_bytes / kWithheldShare, kWithheldBytesMax, unused_bytes});
  if (counts_reserved) room.free_bytes = std::max(room.free_bytes, unused_bytes - withheld_bytes);
  if (system.f_files != 0 && system.f_ffree == 0) room.free_bytes = 0;
  return room;
}

// Neither source is enough. A request that is throttled or held back has not reached its device, and a task that waits
// for the journal of XFS does not count as blocked.
bool is_any_disk_awaited() {
  return !kernel_statistics("/proc/stat").contains("\nprocs_blocked 0\n") ||
         std::ranges::any_of(block_devices(), [](const BlockDevice& one) { return one.in_flight != 0; });
}

uint64_t completed_writes_of(uint64_t device) {
  const std::vector<BlockDevice> devices = block_devices();
  const auto found = std::ranges::find(devices, device, &BlockDevice::device);
  return found == devices.end() ? 0 : found->completed_writes;
}

}  // namespace litefs
