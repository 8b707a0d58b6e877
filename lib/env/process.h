// This process's limits, and who has files open: those of a mount whose daemon is gone, or any. Thread rule: any
// thread.
#pragma once

#include <sys/resource.h>

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/result.h"

namespace litefs {

// How many files this process may have open now: before the limit is raised, what programs that it starts should have
// (select() knows no descriptor above 1023).
Result<rlimit> open_files_limit();
// Raises the number of files that this process may have open to what the system allows it, and answers that.
Result<uint64_t> raise_open_files_max();

// A node that had no descriptor left could neither take a connection nor capture what an application commits. So where
// a program shares them out, applications' files leave some to the node's, and those some to its connections: who has a
// database open goes on, and who comes then has to wait.
enum class DescriptorUse { kApplications, kNode };
void share_open_files(uint64_t open_files_max);
// Whether a file for this use may keep the descriptor that it has just got: the kernel gives out the lowest free one.
bool may_keep_descriptor(int descriptor, DescriptorUse use);
// Before a database is opened, which is for its applications: kBusy where they have no descriptor left.
Status check_descriptors();
// Whether any was refused since the last call.
bool were_descriptors_short();

// The present path of the file that this process has open, or has mapped at this address. If the file is removed, the
// path leads to another file or to none.
std::string path_of_descriptor(int descriptor);
std::string path_of_mapping(const void* address);

// This process's own id.
int process_id();
// The machine's name; "localhost" where it has none.
std::string machine_hostname();

// What the file `stat` of a process or thread says. One that is gone has these values.
struct ProcessStat {
  char state = 'X';
  int64_t pid = -1, parent = -1, session = -1, flags = 0, exit_status = 0;
  int64_t faults_of_children = 0;  // of those that have ended
  int64_t start_ticks = -1;        // since the boot. Some sandboxes give 0
};
// `directory` lies under /proc.
ProcessStat process_stat(const std::string& directory);

// The numbers of that field in a file of /proc, such as `status` or `io`.
std::vector<int64_t> field_numbers(const std::string& path, const std::string& field);
// The first number of that field in the file `status` of a process or thread. -1: it is gone.
int64_t status_number(int pid, const std::string& field);

// As in /proc/PID/comm. Empty: it is gone.
std::string process_name(int pid);

struct ProcessName {
  int pid = 0;
  std::string command;  // as in /proc/PID/comm
};

struct OpenFile {
  ProcessName process;
  std::string path;  // as the kernel has it; from its mount's own root, where the mount is detached
  uint64_t device = 0;
  std::string descriptor{};  // its number in that process
};

// The files that processes have open on these devices (as stat has them), where they are dead mounts' devices: asking
// for the file's attributes answers ENOTCONN. Processes that this user may not look at are left out.
std::vector<OpenFile> open_on_dead_devices(const std::vector<uint64_t>& devices);

// What other processes have open, as far as this one can tell.
struct OpenFilesView {
  // False if there may be processes that it cannot see: it runs in a PID namespace, or may not look at some.
  bool is_complete = false;
  std::set<std::string> names;  // of the files, without their directories
};
OpenFilesView view_open_files();

// Whether the process has a POSIX lock on one of these bytes, taken by that descriptor: as of now.
bool has_locked(const OpenFile& file, uint64_t first, uint64_t last);

struct HiddenLock {
  ProcessName process;  // pid 0: it is an open-file-description lock, whose owner the kernel does not name
  uint64_t device = 0;
  uint64_t inode = 0;
  uint64_t first = 0;
  uint64_t last = 0;
};
// Those of listed_locks() whose process is unknown, or one that this user may not look at.
std::optional<std::vector<HiddenLock>> hidden_locks();
// False if /proc/locks is masked or missing.
bool can_list_locks();
// Tells this process's PID namespace from the others that exist now. Empty if it is unknown.
std::string pid_namespace();

// Other processes that have one of these files open, by whatever path. Processes that this user may not look at are
// left out.
std::vector<ProcessName> processes_with_open(const std::vector<std::string>& paths);

// Looks for other processes that use one of these databases, and may write it, but whose locks the preloaded library
// does not see. That library sets O_NONBLOCK on a database's descriptor. A process that this one traces counts as having
// it. The paths have no symbolic links.
struct DatabaseUsers {
  std::set<std::string> open;      // the databases that some process is seen to use in WAL mode
  std::set<std::string> unhooked;  // those of them that such a process has open
};
DatabaseUsers find_database_users(const std::set<std::string>& databases);

// Whether the process is that other one, or has been started by it through any number of others.
bool descends_from(int pid, int ancestor);

// Whether that process has mapped a file of this name.
bool has_mapped(int pid, const std::string& name);

// Whether that process keeps others from reading some of the file by a POSIX lock, whoever else does so elsewhere in
// it.
Result<bool> has_exclusive_lock(int descriptor, pid_t process);

// This one, as they would be named.
ProcessName this_process();
// By its effective user.
bool runs_as_root();

// "python3 (pid 42), sqlite3 (pid 7)"; the first few.
std::string process_list_text(const std::vector<ProcessName>& processes);

}  // namespace litefs
