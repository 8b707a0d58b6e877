// Finds out whether a directory's file system takes writes.
//
// The probe has a file without a name there, so applications see nothing of it, and a crash leaves nothing. Its calls
// block for as long as the disk hangs. Their errors are the system's (env/file.h).
//
// Thread rule: one thread at a time.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <utility>

#include "base/result.h"
#include "env/owned_descriptor.h"

namespace litefs {

class DiskProbe {
 public:
  struct Room {
    uint64_t free_bytes = 0;  // 0 also if no inode is free
    uint64_t capacity_bytes = 0;
  };

  explicit DiskProbe(std::string directory) : directory_(std::move(directory)) {}

  const std::string& directory() const { return directory_; }
  // Writes zero bytes. That blocks on a frozen file system and fails on a read-only one, but does not reach the device.
  Status touch();
  // Fails with EROFS if this process may not create a file in the directory.
  Status check_permission() const;
  // Writes one block and syncs it.
  Status write_through();
  // `counts_reserved`: the blocks that the file system keeps for root count as free. A file system without a size has
  // the capacity 0.
  Result<Room> room(bool counts_reserved) const;

 private:
  Result<int> descriptor();

  std::string directory_;
  std::optional<OwnedDescriptor> file_;
};

// These two read the kernel's statistics, and never block on a disk.

// Whether a task of this machine waits for I/O, or a request is under way on any block device. True if that is unknown.
bool is_any_disk_awaited();
// How many writes the block device with this st_dev has completed. 0: it is no block device.
uint64_t completed_writes_of(uint64_t device);

}  // namespace litefs
