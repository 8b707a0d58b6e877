#include "env/process_usage.h"

#include <unistd.h>

#include <cinttypes>
#include <cstdio>
#include <ctime>

#include "env/process.h"

namespace litefs {
namespace {

std::optional<uint64_t> if_told(const Result<uint64_t>& number) {
  return number.ok() ? std::optional(number.value()) : std::nullopt;
}

Result<uint64_t> resident_bytes(FileSystem& files) {
  Bytes text(128);
  TRY(TRY(files.open("/proc/self/statm", OpenMode::kReadOnly))->read_at(0, text));
  text.back() = 0;
  uint64_t pages = 0;
  if (std::sscanf(reinterpret_cast<const char*>(text.data()), "%*u %" SCNu64, &pages) != 1) {
    return Error(ErrorCode::kCorrupt, "/proc/self/statm has no second number");
  }
  return pages * static_cast<uint64_t>(sysconf(_SC_PAGESIZE));
}

Result<uint64_t> count_open_files(FileSystem& files) {
  // From Linux 6.2 on the directory's size is that number, which spares listing it.
  const uint64_t told = TRY(files.info("/proc/self/fd")).size_bytes;
  if (told != 0) return told;
  return uint64_t{TRY(files.list("/proc/self/fd")).size()};
}

Result<uint64_t> disk_free_bytes(FileSystem& files, const std::string& directory) {
  return TRY(files.open(directory, OpenMode::kReadOnly))->free_bytes();
}

}  // namespace

ProcessUsage process_usage(FileSystem& files, const std::string& data_dir) {
  ProcessUsage usage;
  usage.resident_bytes = if_told(resident_bytes(files));
  usage.open_files = if_told(count_open_files(files));
  usage.disk_free_bytes = if_told(disk_free_bytes(files, data_dir));
  if (const Result<rlimit> limit = open_files_limit(); limit.ok()) usage.open_files_max = limit.value().rlim_cur;
  if (timespec cpu; clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &cpu) == 0) {
    usage.cpu_us = static_cast<uint64_t>(cpu.tv_sec) * 1'000'000 + static_cast<uint64_t>(cpu.tv_nsec) / 1000;
  }
  return usage;
}

}  // namespace litefs
