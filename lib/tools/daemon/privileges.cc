#include "tools/daemon/privileges.h"

#include <grp.h>
#include <sys/prctl.h>
#include <unistd.h>

#include <atomic>
#include <cerrno>
#include <chrono>
#include <csignal>
#include <cstdlib>
#include <fstream>
#include <thread>

#include "env/capabilities.h"
#include "env/file.h"
#include "node/core/traces.h"
#include "tools/daemon/node_user.h"

namespace litefs {
namespace {

constexpr std::chrono::seconds kThreadsDropMax{30};
constexpr std::chrono::milliseconds kThreadsLookEvery{1};

struct NamedCapability {
  int number;
  const char* name;
};
// To make, open, change and lease other users' files in their name, and to see which files they have open.
constexpr NamedCapability kForOtherUsers[] = {
    {CAP_CHOWN, "CAP_CHOWN"},   {CAP_DAC_OVERRIDE, "CAP_DAC_OVERRIDE"}, {CAP_FOWNER, "CAP_FOWNER"},
    {CAP_FSETID, "CAP_FSETID"}, {CAP_SYS_PTRACE, "CAP_SYS_PTRACE"},     {CAP_LEASE, "CAP_LEASE"},
};

// Of the process, as a signal's handler is.
std::atomic<uint64_t> capabilities_to_keep{0};

void drop_in_this_thread(int signal, siginfo_t* info, void* /*context*/) {
  const int error = errno;
  if (info->si_code == SI_TKILL) {
    keep_thread_capabilities(capabilities_to_keep);
  } else {
    // A seccomp filter has sent it, to end the process.
    static_cast<void>(std::signal(signal, SIG_DFL));
    static_cast<void>(raise(signal));
  }
  errno = error;
}

// Sends SIGSYS to each thread that has more than `kept`. True: there is none.
Result<bool> tell_threads(const std::vector<std::string>& threads, uint64_t kept) {
  bool is_done = true;
  for (const std::string& thread : threads) {
    const std::string path = "/proc/self/task/" + thread + "/status";
    std::ifstream status(path);
    if (!status && errno != ENOENT && errno != ESRCH) return errno_error(errno, "read " + path);
    long id = std::strtol(thread.c_str(), nullptr, 10);
    uint64_t permitted = 0;
    for (std::string line; std::getline(status, line);) {
      const char* last_word = line.c_str() + (line.rfind('\t') + 1);
      // /proc may be that of an outer PID namespace.
      if (line.starts_with("NSpid:")) id = std::strtol(last_word, nullptr, 10);
      if (line.starts_with("CapPrm:")) permitted = std::strtoull(last_word, nullptr, 16);
    }
    if ((permitted & ~kept) == 0) continue;
    is_done = false;
    tgkill(getpid(), static_cast<pid_t>(id), SIGSYS);
  }
  return is_done;
}

// The kernel lets a thread change only its own capabilities. The node's threads block all signals but those of faults.
Status keep_in_all_threads(uint64_t kept) {
  capabilities_to_keep = kept;
  struct sigaction action = {};
  action.sa_sigaction = drop_in_this_thread;
  action.sa_flags = SA_SIGINFO | SA_RESTART;
  if (sigaction(SIGSYS, &action, nullptr) != 0 || !keep_thread_capabilities(kept)) {
    return errno_error(errno, "drop capabilities");
  }
  const std::unique_ptr<FileSystem> files = posix_file_system();
  const auto until = std::chrono::steady_clock::now() + kThreadsDropMax;
  do {
    const std::vector<std::string> threads = TRY(files->list("/proc/self/task"));
    // A thread may have started another before it took the signal.
    if (TRY(tell_threads(threads, kept)) && threads == TRY(files->list("/proc/self/task"))) return {};
    std::this_thread::sleep_for(kThreadsLookEvery);
  } while (std::chrono::steady_clock::now() < until);
  return Error(ErrorCode::kTimedOut, "a thread has not dropped its capabilities in time");
}

// Leaves the permitted capabilities as they are.
Status change_ids(const ProcessUser& user) {
  // A container may lack CAP_SETPCAP for this. Without new privileges the set gives nothing.
  for (int capability = 0; prctl(PR_CAPBSET_READ, capability, 0, 0, 0) >= 0; ++capability) {
    prctl(PR_CAPBSET_DROP, capability, 0, 0, 0);
  }
  if (prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) != 0 || prctl(PR_SET_KEEPCAPS, 1, 0, 0, 0) != 0 ||
      setgroups(user.groups.size(), user.groups.data()) != 0 || setresgid(user.gid, user.gid, user.gid) != 0 ||
      setresuid(user.uid, user.uid, user.uid) != 0 || prctl(PR_SET_KEEPCAPS, 0, 0, 0, 0) != 0) {
    const Error error = errno_error(errno, "user: become " + user.name);
    return Error(error.code(), error.message() + "; root needs CAP_SETUID and CAP_SETGID for that");
  }
  return {};
}

Status leave_root(const ProcessUser& user, const Options& options, const Log& log) {
  // Each change of the ids clears this.
  int at_parents_end = 0;
  prctl(PR_GET_PDEATHSIG, &at_parents_end, 0, 0, 0);
  TRY(user.check_directories(options));
  TRY(user.take_directory(options.data_dir));
  // Without it the node looks for another directory.
  if (const std::string state = make_beginning_directory(*posix_file_system(), options); !state.empty())
    static_cast<void>(user.take_directory(state).ok());
  if (const std::string& trace = options.program.trace_path; !trace.empty()) {
    // Without it the node runs all the same.
    static_cast<void>(user.take_directory(directory_of(trace)).ok());
    if (!user.may(trace, W_OK) || !user.may(directory_of(trace), W_OK)) {
      log.warning("the user may not write the trace file or its directory").kv("path", trace);
    }
  }
  TRY(change_ids(user));
  prctl(PR_SET_PDEATHSIG, at_parents_end, 0, 0, 0);
  // NOLINTBEGIN(concurrency-mt-unsafe): the process has one thread
  setenv("HOME", user.home.c_str(), 1);
  setenv("USER", user.name.c_str(), 1);
  setenv("LOGNAME", user.name.c_str(), 1);
  // NOLINTEND(concurrency-mt-unsafe)
  return {};
}

}  // namespace

Result<Privileges> Privileges::become_user(const Options& options, const Log& log) {
  Privileges privileges(options);
  if (options.program.user.name.empty()) return privileges;
  const ProcessUser user = TRY(ProcessUser::find(options.program.user));
  if (geteuid() == 0) {
    TRY(leave_root(user, options, log));
  } else if (geteuid() != user.uid || (!options.program.user.group.empty() && getegid() != user.gid)) {
    return Error(ErrorCode::kInvalid, "user: only root can become " + user.name + ":" + std::to_string(user.gid) +
                                          ", and this process is " + std::to_string(geteuid()) + ":" +
                                          std::to_string(getegid()) + "; start it as root or as that user");
  }
  const uint64_t present = thread_capabilities().permitted;
  privileges.user_ = user.name;
  if (user.serves_others(options)) {
    for (const NamedCapability& one : kForOtherUsers) privileges.kept_ |= capability_bit(one.number) & present;
  } else {
    privileges.options_.fuse_uid = geteuid();
    privileges.options_.fuse_gid = getegid();
  }
  uint64_t effective = privileges.kept_ | capability_bit(CAP_NET_BIND_SERVICE) | capability_bit(CAP_DAC_READ_SEARCH);
  if (!options.fuse_dir.empty()) effective |= capability_bit(CAP_SYS_ADMIN);
  // Raised for /dev/fuse alone: the user can put links into the data directory.
  const uint64_t permitted = effective | (options.fuse_dir.empty() ? 0 : capability_bit(CAP_DAC_OVERRIDE));
  if (!set_thread_capabilities({.effective = effective & present, .permitted = permitted & present})) {
    return errno_error(errno, "drop capabilities");
  }
  return privileges;
}

Status Privileges::finish_start(const Log& log) const {
  if (user_.empty()) return {};
  TRY(keep_in_all_threads(kept_));
  std::string names;
  for (const NamedCapability& one : kForOtherUsers) {
    if ((kept_ & capability_bit(one.number)) != 0) names.append(names.empty() ? "" : ",").append(one.name);
  }
  if (names.empty()) {
    log.info("privileges dropped").kv("user", user_).kv("kept", "none");
  } else {
    log.info("privileges dropped")
        .kv("user", user_)
        .kv("kept", names)
        .kv("reason", "with fuse.allow-other, fuse.uid or fuse.gid the mount has files of other users");
  }
  return {};
}

}  // namespace litefs
