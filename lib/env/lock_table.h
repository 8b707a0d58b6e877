// The kernel's list of file locks, /proc/locks. Reading it may take some milliseconds. Thread rule: any thread.
#pragma once

#include <cstdint>
#include <iosfwd>
#include <optional>
#include <vector>

namespace litefs {

struct ListedLock {
  int pid = 0;  // -1: it is an open-file-description lock, whose owner the kernel does not name
  uint64_t device = 0;
  uint64_t inode = 0;
  uint64_t first = 0;
  uint64_t last = 0;
  bool is_exclusive = false;
};

// The locks that are held, from the text of /proc/locks or of a file in /proc/PID/fdinfo.
std::vector<ListedLock> parse_locks(std::istream& table);

// The POSIX locks of the processes in this PID namespace, and all open-file-description locks. One may be there twice.
// Nothing if the kernel lists no lock at all, although a node always has one.
std::optional<std::vector<ListedLock>> listed_locks();

}  // namespace litefs
