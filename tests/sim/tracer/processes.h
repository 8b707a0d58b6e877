// The simulation's processes and threads, from their start to their end.
//
// All threads are stopped, except the one in advance(). That one runs until it enters its next system call, so its
// previous call is complete before another thread runs.
#pragma once

#include <poll.h>

#include <map>
#include <memory>
#include <set>
#include <vector>

#include "tracee.h"

namespace litefs::sim {

// The variable that names a program's machine. Without it a process is on its parent's.
inline constexpr std::string_view kMachineVariable = "LITEFS_SIM_MACHINE=";

struct Process {
  pid_t id;
  pid_t parent;
  Machine* machine;
  bool is_frozen = false;
  pid_t suspends = 0;  // the thread that has called vfork()
};

// Why a thread does not run. When one of these comes about, its call is looked at again.
struct Wait {
  Nanos deadline = kNever;  // by its machine's monotonic clock
  std::vector<Descriptor> borrowed;
  std::vector<pollfd> events;  // of the borrowed files
  uint64_t futex = 0;
  bool is_futex_shared = false;
  bool is_futex_woken = false;
  bool has_news = false;  // of a signal, a child or the futex
};

struct Thread : Tracee {
  Thread(pid_t id, std::shared_ptr<Process> owner) : Tracee(id), process(std::move(owner)) {}
  Machine& machine() const { return *process->machine; }

  std::shared_ptr<Process> process;
  bool has_call = false;
  bool is_suspended = false;  // in vfork()
  bool may_have_signal = false;
  std::optional<Wait> wait;
  Nanos stalled_until = 0;
};

class Processes {
 public:
  explicit Processes(World& world) : world_(world), entropy_(world.seed, "exec") {}

  // The first process. `untraced` are the calls that it and its descendants make without a stop.
  void start(char* const* command, const std::vector<long>& untraced);
  // The first process's status for a shell, once it has ended.
  std::optional<int> exit_status() const { return exit_status_; }

  std::map<pid_t, Thread>& threads() { return threads_; }
  Thread* find(pid_t id);

  // These two may end threads, and so invalidate references to them.
  void advance(Thread& thread);
  void kill(pid_t process);

  void tell_of_signal(pid_t process);

 private:
  // False: the thread has ended.
  bool await_stop(pid_t id, bool may_end_others, int& status);
  void note(pid_t id, int status);
  void reap(pid_t process);
  void adopt_child(Thread& parent, bool is_vfork);
  void prepare_program(Thread& thread);
  void release_vfork(Process& child);

  World& world_;
  Dice entropy_;
  std::map<pid_t, Thread> threads_;
  std::set<pid_t> stopped_early_;  // new threads whose parents have not reported them yet
  pid_t first_ = 0;
  std::optional<int> exit_status_;
};

}  // namespace litefs::sim
