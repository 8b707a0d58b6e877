#include "processes.h"

#include <elf.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <sys/personality.h>
#include <sys/prctl.h>
#include <sys/ptrace.h>
#include <sys/syscall.h>
#include <sys/wait.h>

#include <algorithm>
#include <csignal>

namespace litefs::sim {
namespace {

[[noreturn]] void become(char* const* command, const std::vector<long>& untraced) {
  std::vector<sock_filter> rules = {BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(seccomp_data, nr))};
  for (const long call : untraced) {
    rules.push_back(BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, static_cast<uint32_t>(call), 0, 1));
    rules.push_back(BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW));
  }
  rules.push_back(BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_TRACE));
  const sock_fprog filter{static_cast<unsigned short>(rules.size()), rules.data()};
  // With fixed addresses, containers that are ordered by pointers repeat too.
  if (personality(ADDR_NO_RANDOMIZE) >= 0 && ptrace(PTRACE_TRACEME, 0, nullptr, nullptr) == 0 && raise(SIGSTOP) == 0 &&
      syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, SECCOMP_FILTER_FLAG_SPEC_ALLOW, &filter) == 0) {
    execv(command[0], command);
  }
  perror(command[0]);
  _exit(127);
}

}  // namespace

void Processes::start(char* const* command, const std::vector<long>& untraced) {
  first_ = must(fork(), "fork");
  if (first_ == 0) become(command, untraced);
  int status = 0;
  await_status(first_, first_, status);
  constexpr long kOptions = PTRACE_O_TRACESYSGOOD | PTRACE_O_TRACESECCOMP | PTRACE_O_TRACECLONE | PTRACE_O_TRACEFORK |
                            PTRACE_O_TRACEVFORK | PTRACE_O_TRACEEXEC | PTRACE_O_EXITKILL;
  must(ptrace(PTRACE_SETOPTIONS, first_, nullptr, kOptions), "PTRACE_SETOPTIONS");
  threads_.try_emplace(first_, first_, std::make_shared<Process>(Process{first_, 0, &world_.machine("")}));
}

Thread* Processes::find(pid_t id) {
  const auto found = threads_.find(id);
  return found == threads_.end() ? nullptr : &found->second;
}

void Processes::advance(Thread& thread) {
  const pid_t process = thread.process->id;
  const bool ends_alone = thread.has_call && thread.call() == SYS_exit;
  const bool goes_on = thread.has_call && thread.call() != SYS_exit_group && thread.call() != SYS_execve;
  thread.has_call = false;
  thread.wait.reset();
  for (int signal = 0;;) {
    thread.resume(signal);
    int status = 0;
    if (!await_stop(thread.id(), std::exchange(signal, 0) != 0 || !goes_on, status)) break;
    switch (const int event = status >> 16) {
      case PTRACE_EVENT_SECCOMP:
        thread.fetch_call();
        thread.has_call = true;
        return;
      case PTRACE_EVENT_EXEC: prepare_program(thread); break;
      case 0: signal = WSTOPSIG(status); break;
      default:
        adopt_child(thread, event == PTRACE_EVENT_VFORK);
        if (thread.is_suspended) return;
    }
  }
  if (!ends_alone) return reap(process);
  // The kernel has cleared the word on which pthread_join() waits.
  for (auto& [id, other] : threads_) {
    if (other.process->id == process && other.wait && other.wait->is_futex_shared) {
      other.wait->has_news = other.wait->is_futex_woken = true;
    }
  }
}

bool Processes::await_stop(pid_t id, bool may_end_others, int& status) {
  for (;;) {
    const pid_t found = await_status(may_end_others ? -1 : id, id, status);
    if (found == id && WIFSTOPPED(status)) return true;
    note(found, status);
    if (found == id) return false;
  }
}

void Processes::note(pid_t id, int status) {
  if (WIFSTOPPED(status)) {
    stopped_early_.insert(id);
    return;
  }
  const Thread* const thread = find(id);
  if (!thread) return;  // an orphan, whose end was noted before
  const std::shared_ptr<Process> process = thread->process;
  threads_.erase(id);
  if (id != process->id) return;
  release_vfork(*process);
  tell_of_signal(process->parent);
  if (id == first_) exit_status_ = WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
}

// The kernel reports the leader last, when the files are closed and the locks are free.
void Processes::reap(pid_t process) {
  int status = 0;
  while (find(process)) await_stop(process, true, status);
  for (pid_t orphan = 0; (orphan = waitpid(-1, &status, __WALL | WNOHANG)) > 0;) note(orphan, status);
}

void Processes::kill(pid_t process) {
  must(::kill(process, SIGKILL), "kill");
  reap(process);
}

void Processes::tell_of_signal(pid_t process) {
  for (auto& [id, thread] : threads_) {
    if (thread.process->id != process) continue;
    thread.may_have_signal = true;
    if (thread.wait) thread.wait->has_news = true;
  }
}

void Processes::adopt_child(Thread& parent, bool is_vfork) {
  unsigned long message = 0;
  must(ptrace(PTRACE_GETEVENTMSG, parent.id(), nullptr, &message), "PTRACE_GETEVENTMSG");
  const auto id = static_cast<pid_t>(message);
  int status = 0;
  if (stopped_early_.erase(id) == 0) await_status(id, id, status);
  std::shared_ptr<Process> process = parent.process;
  if (tgkill(process->id, id, 0) != 0) {
    process = std::make_shared<Process>(Process{id, process->id, process->machine, false, is_vfork ? parent.id() : 0});
  }
  threads_.try_emplace(id, id, process).first->second.may_have_signal = parent.may_have_signal;
  parent.is_suspended = is_vfork;
}

void Processes::release_vfork(Process& child) {
  if (Thread* const parent = find(std::exchange(child.suspends, 0))) parent->is_suspended = false;
}

void Processes::prepare_program(Thread& thread) {
  release_vfork(*thread.process);
  const std::string variables = '\0' + read_file(thread.proc("environ"));
  if (const size_t at = variables.find('\0' + std::string(kMachineVariable)); at != std::string::npos) {
    thread.process->machine = &world_.machine(variables.c_str() + at + 1 + kMachineVariable.size());
    thread.machine().has_power = true;
  }
  // The stack has the count of the arguments, their list, that of the variables, and the auxiliary vector.
  thread.fetch_call();
  const auto lists = thread.read<uint64_t>(thread.stack()) + std::count(variables.begin(), variables.end(), '\0') + 2;
  for (uint64_t at = thread.stack() + lists * sizeof(uint64_t);; at += sizeof(Elf64_auxv_t)) {
    const auto entry = thread.read<Elf64_auxv_t>(at);
    if (entry.a_type == AT_NULL) return;
    // Without the vDSO the C library asks the kernel for the time.
    if (entry.a_type == AT_SYSINFO_EHDR) thread.write<uint64_t>(at, AT_IGNORE);
    if (entry.a_type == AT_RANDOM) thread.write_bytes(entry.a_un.a_val, entropy_.bytes(16));
  }
}

}  // namespace litefs::sim
