// Who still has files open of this node's earlier mounts.
//
// A connection of before goes on reading what the kernel has cached of a dead mount's file, with locks that nobody else
// sees, while it finds the files that it opens by name (a journal, say) in the mount that took the dead one's place. So
// a database is not for others before such connections are closed or cut off (db/files/cut_off.h).
//
// The devices of this boot's mounts stand in a file: "BOOT-ID", then "MAJOR:MINOR", one a line, replaced atomically. A
// mount where no application could write a database has " read-only" behind it. A "+" before a device says that the
// mount *expires*, as every mount does: the kernel keeps its databases' attributes for kDatabaseAttributesMs at most.
// A mount on which nobody has a file open is forgotten.
//
// A mount without passthrough also has a *marker*: a file beside that one, named after the device. It is empty until
// the wal-indexes in the mount's cache have been made invalid (fuse/kernel/index_watchdog.h).
//
// Each mount also has a *list of users* there, which tells the next node whom it may be unable to find. It is an array
// of pairs of 64-bit numbers, which are zero until they are set:
//
//   0       1, 0             a process outside the node's PID namespace has opened a WAL
//   1       1, NAMESPACE     a WAL was passed through to a writer in that namespace, which may outlive the node
//   2 + N   INODE, NAME      the database or -shm that the node's descriptor N served last
//
// Names are FNV-1a hashes. A list that cannot be written is removed.
//
// Thread rule: any thread.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/mutex.h"
#include "base/result.h"
#include "env/clock.h"
#include "env/file.h"
#include "env/process.h"

namespace litefs {

// For how long the kernel may answer fstat() of a database by itself. Afterwards fstat() fails on a dead mount.
inline constexpr int64_t kDatabaseAttributesMs = 400;

// Zeroes the first bytes of an open file in the kernel's cache, also on a dead mount. `zeros` is /dev/zero. Makes
// system calls only. False: the file cannot be mapped.
bool zero_cached_bytes(int descriptor, int zeros, size_t size_bytes);

class DeadMounts {
 public:
  // kCorrupt: the file is there and is something else.
  static Result<std::unique_ptr<DeadMounts>> open(FileSystem& files, Clock& clock, const std::string& path);

  // A mount with this device (as stat has it) begins: it will be a dead one at the next start.
  Status add(uint64_t device, bool read_only);
  // A process is opening a WAL on that mount; `pid` is 0 for an outsider. False: it must not write the WAL past the
  // node, as the next node could not find its transaction.
  bool add_wal_user(uint32_t pid, bool writes_past_node);
  // A file that SQLite locks is being opened there. The node has `descriptor` for as long as the file is open.
  void add_file(const std::string& file_name, uint64_t inode, int descriptor);
  // Whether an earlier mount may have passed a WAL through to a process whose locks this node cannot find.
  bool may_hide_writers();
  // Whether an earlier mount had WAL users outside its PID namespace.
  bool had_outsiders();
  // Processes that have a file open of which the path in its mount ends with one of these names. Processes that this
  // user may not look at are left out. Who has none will have none, but by way of somebody who has.
  std::vector<ProcessName> holders(const std::vector<std::string>& file_names);
  // Those that have any file open there. The kernel keeps all that was open on such a mount for as long.
  std::vector<ProcessName> users() { return holders({}); }
  // Whether there are earlier mounts, and no application could write a database on any of them.
  bool were_read_only() {
    MutexLock lock(mutex_);
    return were_read_only_;
  }
  // Those that have this database open more often than its -wal, on a mount that has not expired: a connection that
  // has read nothing yet may be among them.
  std::vector<ProcessName> beginners(const std::string& database);
  // Those that have one of these bytes locked, in a file with such a name: as of now. Processes that this user may not
  // look at are left out.
  std::vector<ProcessName> lockers(const std::string& file_name, uint64_t first, uint64_t last);
  // The same with those processes, for a database in WAL mode or its -shm. If there are some, it takes milliseconds.
  std::vector<ProcessName> all_lockers(const std::string& file_name, uint64_t first, uint64_t last);
  // All lockers of this byte, on the mounts that have passed a WAL through to a writer.
  std::vector<ProcessName> wal_writers(const std::string& file_name, uint64_t byte);

  // The path of a mount's marker, where `path` is that of open().
  static std::string marker_path(const std::string& path, uint64_t device);
  // Whether processes have files open on earlier mounts, and none of those had passthrough: they reach no real file.
  bool were_cached();
  // Zeroes the first bytes of the files with this name, in the cache of mounts whose marker is empty. It borrows their
  // holders' descriptors, which needs the right to trace them. Answers the holders where that failed.
  std::vector<ProcessName> invalidate_cached(const std::string& file_name, size_t size_bytes);

  // Whether there are earlier mounts, a new one has taken their place, and they have expired.
  bool have_expired();
  // view_open_files(), of the last moments: whether it is complete, and has a file of this name.
  bool sees_all_processes();
  bool is_name_open(const std::string& name);

 private:
  DeadMounts(FileSystem& files, Clock& clock, const std::string& path) : files_(files), clock_(clock), path_(path) {}
  Status parse(const std::string& text) REQUIRES(mutex_);
  Status read_users(uint64_t device) REQUIRES(mutex_);
  bool set_user_entry(size_t index, uint64_t number, uint64_t name);
  std::set<uint64_t> names_of(const HiddenLock& lock) REQUIRES(mutex_);
  void scan_hidden_locks() REQUIRES(mutex_);
  std::vector<ProcessName> lockers_except(const std::set<uint64_t>& devices, const std::string& file_name,
                                          uint64_t first, uint64_t last) REQUIRES(mutex_);
  void remove_markers(uint64_t kept) REQUIRES(mutex_);
  void scan_when_due() REQUIRES(mutex_);
  bool have_expired_locked() REQUIRES(mutex_);
  const OpenFilesView& view() REQUIRES(mutex_);
  template <class Counts>
  std::vector<ProcessName> find(Counts counts) REQUIRES(mutex_);

  FileSystem& files_;
  Clock& clock_;
  const std::string path_;
  Mutex mutex_;
  std::vector<uint64_t> devices_ GUARDED_BY(mutex_);  // dead, and somebody has files open there
  std::set<uint64_t> read_only_ GUARDED_BY(mutex_);   // of these
  bool were_read_only_ GUARDED_BY(mutex_) = false;
  std::vector<OpenFile> open_ GUARDED_BY(mutex_);  // found by the last scan
  int64_t scanned_ns_ GUARDED_BY(mutex_) = 0;      // 0: never
  size_t listed_ GUARDED_BY(mutex_) = 0;  // by the file
  int64_t replaced_ns_ GUARDED_BY(mutex_) = 0;      // 0: this run has no mount yet
  OpenFilesView view_ GUARDED_BY(mutex_);
  int64_t viewed_ns_ GUARDED_BY(mutex_) = 0;  // 0: never

  std::map<uint64_t, std::multimap<uint64_t, uint64_t>> names_ GUARDED_BY(mutex_);  // by device and inode, as listed
  // By device, the names of the files with hidden_locks(). Nothing until a scan has succeeded.
  std::optional<std::map<uint64_t, std::set<uint64_t>>> hidden_ GUARDED_BY(mutex_);
  std::set<uint64_t> without_writers_ GUARDED_BY(mutex_);  // no WAL was passed through to a writer there
  bool may_hide_writers_ GUARDED_BY(mutex_) = false;
  bool had_outsiders_ GUARDED_BY(mutex_) = false;
  // After `mutex_`. An open on the mount takes only this one, as a scan may wait for the mount.
  Mutex users_mutex_;
  std::unique_ptr<File> users_ GUARDED_BY(users_mutex_);  // null: this run has no mount yet
  const std::string namespace_ = pid_namespace();
  const bool can_list_locks_ = can_list_locks();
};

}  // namespace litefs
