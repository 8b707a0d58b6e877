#include "env/process.h"

#include <dirent.h>
#include <fcntl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <limits>
#include <map>
#include <sstream>

#include "base/words.h"
#include "env/file.h"
#include "env/lock_table.h"
#include "env/pid_namespace.h"

namespace litefs {
namespace {

constexpr uint64_t kForConnections = 64;
constexpr uint64_t kForNode = 256;
// Of the process, as its limit is.
std::atomic<uint64_t> node_descriptors_end{UINT64_MAX};
std::atomic<uint64_t> application_descriptors_end{UINT64_MAX};
std::atomic<bool> descriptors_short{false};

constexpr size_t kNamedMax = 5;

// Calls visit(name) for each entry of a directory. False: it is there, and cannot be read.
template <class Visit>
bool for_each_entry(const std::string& path, Visit visit) {
  DIR* dir = opendir(path.c_str());
  if (!dir) return errno == ENOENT || errno == ESRCH;
  while (struct dirent* entry = readdir(dir)) visit(std::string(entry->d_name));
  closedir(dir);
  return true;
}

bool is_on_dead_device(const std::string& link, const std::vector<uint64_t>& devices, uint64_t& device) {
  // Asks nobody, so that no other mount's daemon has to answer.
  struct statx info;
  if (statx(AT_FDCWD, link.c_str(), AT_STATX_DONT_SYNC, STATX_TYPE, &info) != 0) return false;
  device = makedev(info.stx_dev_major, info.stx_dev_minor);
  if (std::find(devices.begin(), devices.end(), device) == devices.end()) return false;
  // The number may be a living mount's by now. Past the kernel's cache, which goes on answering for a dead mount's
  // files.
  return statx(AT_FDCWD, link.c_str(), AT_STATX_FORCE_SYNC, STATX_BASIC_STATS, &info) != 0 && errno == ENOTCONN;
}

ProcessName name_process(const std::string& pid) {
  ProcessName process;
  process.pid = std::atoi(pid.c_str());
  if (FILE* comm = std::fopen(("/proc/" + pid + "/comm").c_str(), "re")) {
    char text[64] = "";
    if (std::fgets(text, sizeof text, comm)) process.command = text;
    std::fclose(comm);
    while (!process.command.empty() && process.command.back() == '\n') process.command.pop_back();
  }
  return process;
}

// Calls visit(pid, link, path) for each file or directory that a process has open: the link of its descriptor, and what
// that leads to. False: some could not be looked at.
template <class Visit>
bool for_each_open_file(Visit visit) {
  bool sees_all = true;
  const bool is_listed = for_each_entry("/proc", [&](const std::string& pid) {
    if (pid.find_first_not_of("0123456789") != std::string::npos) return;
    const bool is_read = for_each_entry("/proc/" + pid + "/fd", [&](const std::string& fd) {
      if (fd[0] == '.') return;
      const std::string link = "/proc/" + pid + "/fd/" + fd;
      char target[4096];
      const ssize_t n = readlink(link.c_str(), target, sizeof target - 1);
      if (n < 0 && errno != ENOENT && errno != ESRCH) sees_all = false;
      // Anything else is a socket or a pipe.
      if (n > 0 && target[0] == '/') visit(pid, link, std::string(target, static_cast<size_t>(n)));
    });
    sees_all = sees_all && is_read;
  });
  return is_listed && sees_all;
}

}  // namespace

Result<rlimit> open_files_limit() {
  rlimit limit = {};
  if (getrlimit(RLIMIT_NOFILE, &limit) != 0) return errno_error(errno, "asking how many files may be open");
  return limit;
}

Result<uint64_t> raise_open_files_max() {
  rlimit limit = TRY(open_files_limit());
  if (limit.rlim_cur < limit.rlim_max) {
    limit.rlim_cur = limit.rlim_max;
    if (setrlimit(RLIMIT_NOFILE, &limit) != 0) {
      return errno_error(errno, "raising the limit of open files to " + std::to_string(limit.rlim_max));
    }
  }
  return static_cast<uint64_t>(limit.rlim_cur);
}

void share_open_files(uint64_t open_files_max) {
  const uint64_t for_connections = std::min(kForConnections, open_files_max / 8);
  const uint64_t for_node = std::min(kForNode, open_files_max / 4);
  node_descriptors_end = open_files_max - for_connections;
  application_descriptors_end = open_files_max - for_connections - for_node;
}

bool may_keep_descriptor(int descriptor, DescriptorUse use) {
  const uint64_t end = use == DescriptorUse::kNode ? node_descriptors_end : application_descriptors_end;
  if (static_cast<uint64_t>(descriptor) < end) return true;
  descriptors_short = true;
  return false;
}

Status check_descriptors() {
  if (application_descriptors_end == UINT64_MAX) return {};
  const int lowest = open("/", O_PATH | O_CLOEXEC);  // a chroot may have no /dev/null
  const int error = errno;
  if (lowest >= 0) close(lowest);
  if (lowest >= 0 && may_keep_descriptor(lowest, DescriptorUse::kApplications)) return {};
  return errno_error(lowest >= 0 ? EMFILE : error, "opening one more database");
}

bool were_descriptors_short() { return descriptors_short.exchange(false); }

std::string path_of_descriptor(int descriptor) {
  std::error_code ignored;
  return std::filesystem::read_symlink("/proc/self/fd/" + std::to_string(descriptor), ignored);
}

std::string path_of_mapping(const void* address) {
  std::ifstream mappings("/proc/self/maps");
  for (std::string line; std::getline(mappings, line);) {
    const size_t path = line.find('/');
    if (path != std::string::npos && std::strtoull(line.c_str(), nullptr, 16) == reinterpret_cast<uintptr_t>(address)) {
      return line.substr(path);
    }
  }
  return "";
}

int process_id() { return getpid(); }

std::string machine_hostname() {
  char name[256] = "";
  if (gethostname(name, sizeof name - 1) != 0 || name[0] == '\0') return "localhost";
  return name;
}

std::vector<OpenFile> open_on_dead_devices(const std::vector<uint64_t>& devices) {
  std::vector<OpenFile> found;
  for_each_open_file([&](const std::string& pid, const std::string& link, const std::string& path) {
    uint64_t device = 0;
    if (!is_on_dead_device(link, devices, device)) return;
    found.push_back({name_process(pid), path, device, link.substr(link.rfind('/') + 1)});
  });
  return found;
}

bool runs_as_root() { return geteuid() == 0; }

OpenFilesView view_open_files() {
  OpenFilesView view;
  const std::string own = std::to_string(getpid());
  const bool sees_all = for_each_open_file([&](const std::string& pid, const std::string&, const std::string& path) {
    if (pid != own) view.names.insert(path.substr(path.rfind('/') + 1));
  });
  // With hidepid, /proc does not even list the processes of other users.
  view.is_complete = sees_all && access("/proc/1", F_OK) == 0 && is_in_first_pid_namespace("/proc/self") == true;
  return view;
}

// A line is "lock:   1: POSIX  ADVISORY  READ 4711 00:3c:17 123 123".
bool has_locked(const OpenFile& file, uint64_t first, uint64_t last) {
  std::ifstream table("/proc/" + std::to_string(file.process.pid) + "/fdinfo/" + file.descriptor);
  for (std::string line; std::getline(table, line);) {
    if (!line.starts_with("lock:")) continue;
    const size_t end_at = line.rfind(' ');
    const size_t start_at = line.rfind(' ', end_at - 1);
    const uint64_t start = std::strtoull(line.c_str() + start_at, nullptr, 10);
    const bool to_end = line.ends_with("EOF");
    if (start <= last && (to_end || std::strtoull(line.c_str() + end_at, nullptr, 10) >= first)) return true;
  }
  return false;
}

std::optional<std::vector<HiddenLock>> hidden_locks() {
  const std::optional<std::vector<ListedLock>> locks = listed_locks();
  if (!locks) return std::nullopt;
  const auto may_look_at = [](const std::string& pid) {
    char target[1];
    return readlink(("/proc/" + pid + "/exe").c_str(), target, sizeof target) >= 0 &&
           faccessat(AT_FDCWD, ("/proc/" + pid + "/fd").c_str(), R_OK, AT_EACCESS) == 0;
  };
  std::map<std::string, std::optional<ProcessName>> hidden;  // by pid; nothing for a process that is not hidden
  hidden["-1"] = ProcessName();
  std::vector<HiddenLock> found;
  for (const ListedLock& lock : *locks) {
    const std::string pid = std::to_string(lock.pid);
    const auto [owner, is_new] = hidden.try_emplace(pid);
    if (is_new && !may_look_at(pid)) owner->second = name_process(pid);
    if (owner->second) found.push_back({*owner->second, lock.device, lock.inode, lock.first, lock.last});
  }
  return found;
}

bool can_list_locks() {
  struct stat info;
  return stat("/proc/locks", &info) == 0 && S_ISREG(info.st_mode) && std::ifstream("/proc/locks").is_open();
}

std::string pid_namespace() {
  std::error_code ignored;
  return std::filesystem::read_symlink("/proc/self/ns/pid", ignored);
}

std::string process_name(int pid) { return name_process(std::to_string(pid)).command; }

std::vector<int64_t> field_numbers(const std::string& path, const std::string& field) {
  std::ifstream file(path);
  std::vector<int64_t> found;
  for (std::string line; found.empty() && std::getline(file, line);) {
    if (!line.starts_with(field + ":")) continue;
    Words numbers(std::string_view(line).substr(field.size() + 1));
    for (int64_t number = 0; numbers.number(number);) found.push_back(number);
  }
  return found;
}

int64_t status_number(int pid, const std::string& field) {
  const std::vector<int64_t> numbers = field_numbers("/proc/" + std::to_string(pid) + "/status", field);
  return numbers.empty() ? -1 : numbers.front();
}

DatabaseUsers find_database_users(const std::set<std::string>& databases) {
  struct Use {
    bool has_index = false;
    bool may_write = false;
    bool is_hooked = false;
  };
  std::map<std::pair<std::string, std::string>, Use> uses;  // by process and database
  const std::string own = std::to_string(getpid());
  for_each_open_file([&](const std::string& pid, const std::string& link, const std::string& path) {
    const bool is_index = path.ends_with("-shm");
    const std::string database = path.substr(0, path.size() - (is_index ? 4 : 0));
    if (pid == own || !databases.contains(database)) return;
    Use& use = uses[{pid, database}];
    use.has_index = use.has_index || is_index;
    if (is_index) return;
    std::ifstream info("/proc/" + pid + "/fdinfo" + link.substr(link.rfind('/')));
    std::string word;
    while (info >> word && word != "flags:") continue;
    int flags = 0;
    if (info >> word) Words(word).number(flags, 8);
    use.may_write = use.may_write || (flags & O_ACCMODE) == O_RDWR;
    const std::string tracer = "/proc/self/task/" + std::to_string(status_number(std::stoi(pid), "TracerPid"));
    use.is_hooked = use.is_hooked || (flags & O_NONBLOCK) != 0 || access(tracer.c_str(), F_OK) == 0;
  });
  DatabaseUsers found;
  for (const auto& [user, use] : uses) {
    if (use.has_index) found.open.insert(user.second);
    if (use.has_index && use.may_write && !use.is_hooked && name_process(user.first).command != this_process().command)
      found.unhooked.insert(user.second);
  }
  return found;
}

std::vector<ProcessName> processes_with_open(const std::vector<std::string>& paths) {
  struct FileId {
    dev_t device;
    ino_t inode;
  };
  std::multimap<std::string, FileId> files;  // by the name in its directory
  for (const std::string& path : paths) {
    struct stat info;
    if (stat(path.c_str(), &info) == 0) {
      files.emplace(path.substr(path.rfind('/') + 1), FileId{info.st_dev, info.st_ino});
    }
  }
  std::vector<ProcessName> found;
  for_each_open_file([&](const std::string& pid, const std::string& link, const std::string& path) {
    if (!found.empty() && found.back().pid == std::atoi(pid.c_str())) return;
    // By name first: asking about a file on some other, dead mount could wait.
    const auto [first, last] = files.equal_range(path.substr(path.rfind('/') + 1));
    struct stat info;
    if (first == last || stat(link.c_str(), &info) != 0) return;
    const bool holds = std::any_of(first, last, [&](const auto& file) {
      return info.st_dev == file.second.device && info.st_ino == file.second.inode;
    });
    if (holds) found.push_back(name_process(pid));
  });
  // A node's watchdog shares its descriptors (fuse/kernel/index_watchdog.h).
  std::erase_if(found, [](const ProcessName& one) { return one.pid == getpid() || one.command == "litefs-watchdog"; });
  return found;
}

namespace {

constexpr off_t kFileEnd = std::numeric_limits<off_t>::max();

Result<bool> has_exclusive_lock_in(int descriptor, pid_t process, off_t start, off_t end) {
  struct flock lock;
  std::memset(&lock, 0, sizeof lock);
  lock.l_type = F_RDLCK;
  lock.l_whence = SEEK_SET;
  lock.l_start = start;
  lock.l_len = end == kFileEnd ? 0 : end - start;
  if (fcntl(descriptor, F_OFD_GETLK, &lock) != 0) return errno_error(errno, "looking for locks on a file");
  if (lock.l_type == F_UNLCK) return false;
  if (lock.l_pid == process) return true;
  // The kernel names one lock of several: the others are before and behind it.
  const off_t lock_end = lock.l_len == 0 ? kFileEnd : lock.l_start + lock.l_len;
  if (lock.l_start > start && TRY(has_exclusive_lock_in(descriptor, process, start, lock.l_start))) return true;
  return lock_end < end && TRY(has_exclusive_lock_in(descriptor, process, lock_end, end));
}

}  // namespace

// "PID (NAME) STATE ...", where NAME may hold any character. The fields are numbered as in proc(5).
ProcessStat process_stat(const std::string& directory) {
  std::string text;
  std::getline(std::ifstream(directory + "/stat"), text, '\0');
  std::istringstream rest(text.substr(text.rfind(')') + 1));
  char state = 0;
  if (!(rest >> state)) return {};
  int64_t field[53] = {0, std::strtoll(text.c_str(), nullptr, 10)};
  for (size_t i = 4; i < std::size(field) && rest >> text; ++i) field[i] = std::strtoll(text.c_str(), nullptr, 10);
  return {state, field[1], field[4], field[6], field[9], field[52], field[11], field[22]};
}

bool descends_from(int pid, int ancestor) {
  while (pid > 0 && pid != ancestor) pid = static_cast<int>(process_stat("/proc/" + std::to_string(pid)).parent);
  return pid == ancestor;
}

bool has_mapped(int pid, const std::string& name) {
  std::ifstream maps("/proc/" + std::to_string(pid) + "/maps");
  for (std::string line; std::getline(maps, line);) {
    if (line.find("/" + name) != std::string::npos) return true;
  }
  return false;
}

Result<bool> has_exclusive_lock(int descriptor, pid_t process) {
  return has_exclusive_lock_in(descriptor, process, 0, kFileEnd);
}

ProcessName this_process() { return name_process(std::to_string(getpid())); }

std::string process_list_text(const std::vector<ProcessName>& processes) {
  std::string text;
  for (size_t i = 0; i < processes.size() && i < kNamedMax; ++i) {
    if (i > 0) text += ", ";
    text += processes[i].pid == 0 ? "an unknown process"
                                  : processes[i].command + " (pid " + std::to_string(processes[i].pid) + ")";
  }
  if (processes.size() > kNamedMax) text += ", …";
  return text;
}

}  // namespace litefs
