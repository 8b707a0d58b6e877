#include "tools/daemon/process_group.h"

#include <fcntl.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <filesystem>
#include <fstream>
#include <map>
#include <sstream>

#include "env/file.h"

namespace litefs {
namespace {

struct ListedProcess {
  pid_t pid = 0;
  pid_t group = 0;
};

// Another PID namespace's /proc has other numbers.
bool proc_is_ours() {
  std::error_code failed;
  return std::filesystem::read_symlink("/proc/self", failed) == std::to_string(getpid());
}

std::multimap<pid_t, ListedProcess> processes_by_parent() {
  std::multimap<pid_t, ListedProcess> found;
  if (!proc_is_ours()) return found;
  std::error_code failed;
  for (std::filesystem::directory_iterator entry("/proc", failed), end; entry != end; entry.increment(failed)) {
    ListedProcess process;
    if (!(std::istringstream(entry->path().filename()) >> process.pid)) continue;
    // "PID (NAME) STATE PARENT GROUP ...", where NAME may hold any character (proc(5)).
    std::string text;
    std::getline(std::ifstream(entry->path() / "stat"), text, '\0');
    std::istringstream fields(text.substr(text.rfind(')') + 1));
    char state = 0;
    pid_t parent = 0;
    if (fields >> state >> parent >> process.group) found.emplace(parent, process);
  }
  return found;
}

}  // namespace

Result<std::unique_ptr<ProcessGroup>> ProcessGroup::create(bool is_guarded) {
  std::unique_ptr<ProcessGroup> group(new ProcessGroup());
  group->parent_ = getpid();
  group->is_guarded_ = is_guarded;
  group->is_shared_ = !is_guarded && Descriptor(open("/dev/tty", O_RDONLY | O_NONBLOCK | O_CLOEXEC)).valid();
  if (group->is_shared_) {
    for (const auto& [parent, process] : processes_by_parent()) {
      if (parent == group->parent_) group->earlier_children_.insert(process.pid);
    }
    return group;
  }
  int ends[2];
  if (pipe2(ends, O_CLOEXEC) != 0) return errno_error(errno, "exec: make a pipe");
  group->lifeline_[0] = Descriptor(ends[0]);
  group->lifeline_[1] = Descriptor(ends[1]);
  return group;
}

ProcessGroup::~ProcessGroup() {
  if (is_shared_ || leader_ == 0 || is_empty()) return;
  for (Descriptor& end : lifeline_) end.release();
}

int ProcessGroup::enter() const {
  if (is_shared_) {
    // The order closes the race: a parent that has died until now is no longer ours.
    if (prctl(PR_SET_PDEATHSIG, SIGTERM) != 0) return errno;
    return getppid() == parent_ ? 0 : ECANCELED;
  }
  if (setpgid(0, 0) != 0) return errno;
  // Both ends, as the order in which a dying process's files close is the kernel's.
  for (const Descriptor& end : lifeline_) {
    // The owner last: at O_ASYNC gVisor signals at once that the pipe can be written.
    if (fcntl(end.get(), F_SETSIG, is_guarded_ ? SIGKILL : SIGTERM) != 0 || fcntl(end.get(), F_SETFL, O_ASYNC) != 0 ||
        fcntl(end.get(), F_SETOWN, -getpid()) != 0) {
      return errno;
    }
  }
  return 0;
}

std::vector<pid_t> ProcessGroup::members_in_shared_group() const {
  std::multimap<pid_t, ListedProcess> processes = processes_by_parent();
  std::vector<pid_t> members;
  for (std::vector<pid_t> parents{parent_}; !parents.empty();) {
    const auto child = processes.extract(parents.back());
    if (child.empty()) {
      parents.pop_back();
    } else if (child.mapped().group == getpgrp() && !earlier_children_.contains(child.mapped().pid)) {
      members.push_back(child.mapped().pid);
      parents.push_back(child.mapped().pid);
    }
  }
  return members;
}

bool ProcessGroup::is_empty() const {
  if (is_shared_) return members_in_shared_group().empty();
  // Members whose parents have ended are our children. Unlike kill(), this cannot take a stranger's group that has got
  // the same number for ours.
  siginfo_t info{};
  return waitid(P_PGID, static_cast<id_t>(leader_), &info, WEXITED | WNOHANG | WNOWAIT) != 0;
}

void ProcessGroup::signal(int signal) const {
  if (is_shared_) {
    for (const pid_t member : members_in_shared_group()) kill(member, signal);
  } else if (!is_empty()) {
    kill(-leader_, signal);
  }
}

std::vector<pid_t> descendants() {
  const std::multimap<pid_t, ListedProcess> processes = processes_by_parent();
  std::vector<pid_t> found{getpid()};
  for (size_t i = 0; i < found.size() && i <= processes.size(); ++i) {
    for (auto [child, end] = processes.equal_range(found[i]); child != end; ++child) found.push_back(child->second.pid);
  }
  return {found.begin() + 1, found.end()};
}

bool is_shell(pid_t process) {
  // Not by its name, which for a script is the script's.
  std::error_code failed;
  const std::string program =
      std::filesystem::read_symlink("/proc/" + std::to_string(process) + "/exe", failed).filename();
  const std::set<std::string> shells{"ash", "bash", "busybox", "dash", "ksh", "mksh", "sh", "zsh"};
  return proc_is_ours() && shells.contains(program);
}

}  // namespace litefs
