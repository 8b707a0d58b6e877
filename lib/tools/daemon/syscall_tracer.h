// Holds system calls of other processes back, by ptrace(2). It needs Linux 5.3.
//
// A traced process stops twice at each system call, so it is traced only while it is chosen. The tracer is a thread of
// its ancestor, as Yama allows no other. If the tracer ends or dies, the kernel lets all processes go on. As after
// SIGSTOP and SIGCONT, a call such as epoll_wait() can end with EINTR.
//
// It takes SIGURG for itself, and turns off the SIGCHLD for stopped children. Thread rule: any thread.
#pragma once

#include <sys/types.h>

#include <array>
#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "base/result.h"
#include "env/worker_pool.h"

namespace litefs {

// A thread at the beginning of a system call. Its memory can be read only within Rules::at_call.
struct TracedCall {
  pid_t thread = 0;
  uint64_t number = 0;
  std::array<uint64_t, 6> arguments{};

  // Both fail if the process has hidden its memory, as a change of its user does until it runs another program.
  bool read(uint64_t address, std::span<std::byte> into) const;
  std::optional<std::string> path_at(uint64_t address) const;
};

class SyscallTracer {
 public:
  enum class Then {
    kGoesOn,
    kActs,    // it goes on, on the strength of an answer that settle() voids
    kLeaves,  // its process is not traced until it runs another program
  };
  // Runs on a thread of its own while the call waits. `is_void`: nobody waits for it any more.
  using Hold = std::function<Then(const std::atomic<bool>& is_void)>;
  // All are called by the tracer's thread, and every traced process waits meanwhile.
  struct Rules {
    // The processes to trace now, or none. Those that they start are traced from their beginning.
    std::function<std::vector<pid_t>()> choose;
    // Whether to choose often, as a process that has to be traced may start at any moment.
    std::function<bool()> expects_program;
    // Null: the call goes on at once.
    std::function<Hold(const TracedCall&)> at_call;
    std::function<void(pid_t, const Error&)> cannot_trace;  // may be repeated
  };

  // An error says why no process can be traced here.
  static Status check_system();
  explicit SyscallTracer(Rules rules);
  ~SyscallTracer();
  SyscallTracer(const SyscallTracer&) = delete;
  SyscallTracer& operator=(const SyscallTracer&) = delete;

  // Chooses now. When this returns, each call of those processes that acts has ended, or its Hold begins later. Only a
  // thread that is stuck in the kernel is not waited for.
  void settle();

 private:
  struct HeldCall {
    Hold hold;
    uint64_t round = 0;  // of settle(), when the Hold began
    std::atomic<bool> is_void{false}, has_ended{false};
    Then then = Then::kGoesOn;
  };
  struct Tracee {
    bool is_settled = false;  // it is in no call that has not been seen, or that has been held
    std::shared_ptr<HeldCall> held{};
  };

  void run();
  void wait_while_idle(uint64_t settled_round, Runtime::TimePoint until);
  bool choose();
  Status attach(pid_t process, std::vector<pid_t>& added);
  void take_events();
  void take_stop(pid_t thread, int code);
  void begin_hold(Tracee& tracee, Hold hold);
  void end_holds();
  void resume(pid_t thread, int signal);
  void leave(pid_t thread);
  void forget(pid_t thread);
  void wake();

  const Rules rules_;
  // These are the thread's own.
  std::map<pid_t, Tracee> tracees_;    // by thread
  std::map<pid_t, std::string> left_;  // by process: the program that it had then
  Runtime::TimePoint chooses_often_until_;
  bool is_tracing_ = false;  // also threads that the kernel has attached, and has not told of yet
  bool is_leaving_ = true;   // nothing is chosen

  std::atomic<uint64_t> round_{0};  // counts the calls of settle()
  std::atomic<bool> is_stopping_{false};
  std::atomic<bool> has_ended_hold_{false};
  std::atomic<pid_t> thread_id_{0};  // 0: it traces nothing
  Mutex mutex_;                      // a leaf
  CondVar changed_;
  uint64_t settled_round_ GUARDED_BY(mutex_) = 0;
  WorkerPool holds_;
  std::unique_ptr<Thread> thread_;
};

}  // namespace litefs
