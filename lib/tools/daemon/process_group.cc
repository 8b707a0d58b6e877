#include "tools/daemon/process_group.h"

#include <fcntl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>

#include "env/child_process.h"

namespace litefs {

Result<std::unique_ptr<ProcessGroup>> ProcessGroup::create(bool is_guarded) {
  std::unique_ptr<ProcessGroup> group(new ProcessGroup());
  group->parent_ = getpid();
  group->is_shared_ = !is_guarded && Descriptor(open("/dev/tty", O_RDONLY | O_NONBLOCK | O_CLOEXEC)).valid();
  if (group->is_shared_) {
    group->is_new_ = started_from_now();
  } else {
    group->lifeline_ = TRY(Lifeline::create(is_guarded ? SIGKILL : SIGTERM));
  }
  return group;
}

ProcessGroup::~ProcessGroup() {
  if (is_shared_ || leader_ == 0 || is_empty()) return;
  lifeline_.keep_until_exit();
}

int ProcessGroup::enter() const {
  if (is_shared_) {
    // The order closes the race: a parent that has died until now is no longer ours.
    if (!ChildProcess::signal_at_parents_end(SIGTERM)) return errno;
    return getppid() == parent_ ? 0 : ECANCELED;
  }
  return setpgid(0, 0) == 0 ? lifeline_.attach(getpid()) : errno;
}

std::vector<ListedProcess> ProcessGroup::members_in_shared_group() const {
  const auto is_outside = [](const ListedProcess& process) { return getpgid(process.pid) != getpgrp(); };
  std::vector<ListedProcess> members =
      descendants([&](const ListedProcess& child) { return !is_outside(child) && is_new_(child); });
  std::erase_if(members, is_outside);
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
    for (const ListedProcess& member : members_in_shared_group()) kill(member.pid, signal);
  } else if (!is_empty()) {
    kill(-leader_, signal);
  }
}

}  // namespace litefs
