// Makes the two kinds of byte-range lock work together: the node's, which belong to an open file description, and
// SQLite's classic ones, which belong to a table of descriptors.
//
// On Linux they do by themselves. Under gVisor they conflict as they should, but a test (F_GETLK, F_OFD_GETLK) misses
// the shared locks of the other kind. Once probe_locks() has found that, a thread with a table of descriptors of its
// own, the keeper, takes and tests classic locks for the files of posix_file_system(). No close by another thread drops
// the keeper's locks, and SQLite in this process is as foreign to the keeper as SQLite in any other.
// docs/internals/serve.md section 7 has the reasons.
//
// The finding and the keeper exist once in a process, as its kernel does. Thread rule: any thread; a TwinLock by one
// thread at a time.
#pragma once

#include <fcntl.h>

#include <cstdint>
#include <string>

#include "env/file.h"

namespace litefs {

enum class LockSupport {
  kFull,
  kWithTwins,  // tests are partial, and the keeper makes up for that
  kNotTried,   // no file could be made there, as on a full disk
};

// Tries the locks on an empty file without a name in `directory`, or in the nearest directory above it that exists.
// To be called before files are opened there. kUnsupported: the locks do not work; the message says how they fail.
Result<LockSupport> probe_locks(const std::string& directory);

// Whether a probe has found that tests miss shared locks of the other kind.
bool are_lock_tests_partial();

// Whether any process, this one included, has a classic lock in the range. This process's twins do not count.
Result<bool> has_classic_lock(File& file, uint64_t start, uint64_t length);

// Whether somebody else has an exclusive lock of either kind in the range. Takes none.
Result<bool> has_exclusive_lock(File& file, uint64_t start, uint64_t length);

// The argument of fcntl() for a range. Length 0 reaches to the end of any file.
struct flock lock_request(uint64_t start, uint64_t length, LockKind kind);

// A classic shared lock beside a description's shared lock, for SQLite's tests to find. It protects nothing, so it may
// be missing for a moment. While it is held, the keeper has a descriptor of that description.
class TwinLock {
 public:
  // The dead man's switch of a wal-index. On no other byte does SQLite depend on a test for shared locks.
  static constexpr uint64_t kByte = 128;

  static bool is_needed_for(uint64_t start, uint64_t length) {
    return start <= kByte && (length == 0 || kByte - start < length);
  }
  // How many the process can hold.
  static int64_t count_max();

  TwinLock() = default;
  ~TwinLock() { release(); }
  TwinLock(const TwinLock&) = delete;
  TwinLock& operator=(const TwinLock&) = delete;

  // `file` has the shared lock. Does nothing if the twin is held.
  Status take(File& file);
  void release();
  bool is_held() const { return kept_ >= 0; }

 private:
  int kept_ = -1;  // the keeper's descriptor
  uint32_t generation_ = 0;
};

}  // namespace litefs
