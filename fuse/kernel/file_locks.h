// Who has a file of the mount open or locked, by what the kernel tells in /proc: questions that make no request of the
// mount, so that a serving thread may ask them. Thread rule: any thread.
#pragma once

#include <sys/types.h>

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace litefs {

struct OpenDescriptor {
  std::string number;
  uint64_t inode = 0;
  bool write = false;  // it was opened for writing
  bool read = false;   // and for reading
};

// What the process has open on `device`; none where it cannot be seen.
std::vector<OpenDescriptor> open_descriptors(pid_t process, dev_t device);

// Whether a process that this one can see has the file open for writing alone.
bool is_open_write_only(dev_t device, uint64_t inode);

// A POSIX lock, as SQLite takes them; the node's own are of another kind.
struct FileLock {
  pid_t process = 0;
  bool exclusive = false;
  uint64_t first = 0;  // bytes of the file
  uint64_t last = 0;
  bool operator==(const FileLock&) const = default;
};

// Those of the processes that this one can see: of its PID namespace or one below it. Nothing: it cannot be found out.
// On a machine with more than some 50 locks it looks at every process's descriptors. A lock of a process whose
// descriptors it may not see can be missing there.
std::optional<std::vector<FileLock>> file_locks(dev_t device, uint64_t inode);

// Those of one process alone; none where it cannot be seen. To read the table of all waits for every core where the
// machine has been quiet: milliseconds.
std::vector<FileLock> locks_of(pid_t process, dev_t device, uint64_t inode);

// The process that may be writing a database in a rollback mode, by the locks on its file; 0: none. Those of `likely`
// are looked at first.
pid_t writer_of(dev_t device, uint64_t inode, pid_t likely);

// The process that has a thread; 0: it has ended.
pid_t process_of(pid_t thread);
// Whether two threads are of one process, and have not ended. Those that cannot be seen are all 0, and count as one.
bool is_same_process(pid_t thread, pid_t other);

// Whether the thread is being ended, so that it no longer sees what its requests answer.
bool is_ending(pid_t thread);
// Whether it is ending with an error, or was killed. Of another user's process only with CAP_SYS_PTRACE.
bool is_failing(pid_t thread);

}  // namespace litefs
