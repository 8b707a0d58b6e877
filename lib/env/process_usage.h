// What this process takes of its machine, and what is left. Thread rule: any thread that may wait for a disk.
#pragma once

#include <optional>

#include "env/file.h"

namespace litefs {

// Each is absent where the system does not tell it.
struct ProcessUsage {
  std::optional<uint64_t> resident_bytes;
  std::optional<uint64_t> cpu_us;
  std::optional<uint64_t> open_files;
  std::optional<uint64_t> open_files_max;
  std::optional<uint64_t> disk_free_bytes;
};
ProcessUsage process_usage(FileSystem& files, const std::string& data_dir);

}  // namespace litefs
