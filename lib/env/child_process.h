// A child of this process: its start, its descriptors, signals to it, and its end. Destroying the object leaves the
// child alone.
//
// A process that has to reap all its children calls reap_all(), which gives each object its child's status. So no exit
// code is lost, and no signal reaches another process that has got the number. The list for that exists once in a
// process. Thread rule: any thread. The functions for the child make system calls only.
#pragma once

#include <sys/types.h>

#include <chrono>
#include <csignal>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/result.h"

namespace litefs {

class ChildProcess {
 public:
  // In place of a descriptor: the one that is there, /dev/null, and the pipe that run() reads.
  static constexpr int kSame = -1, kNull = -2, kOutput = -3;
  static constexpr std::chrono::milliseconds kForEver = std::chrono::milliseconds::max();

  struct Program {
    std::vector<std::string> words;
    const char* path = nullptr;      // null: the first word, which is looked for in PATH unless it has a slash
    std::vector<int> descriptors{};  // what it gets as 0, 1, 2 and so on
    std::optional<std::vector<std::string>> environment{};  // nothing: that of this process
    bool has_own_group = true;  // so that it is not taken for a part of the application (tools/daemon/process_group.h)
    bool keeps_blocked_signals = false;
  };
  struct Limits {
    std::chrono::milliseconds time_max = kForEver;  // then the program is killed
    std::function<bool()> is_cancelled{};           // then it gets SIGTERM, and is killed ten seconds later
    size_t output_bytes_max = size_t{1} << 20;      // the rest is dropped
  };
  struct Outcome {
    std::optional<int> exit_code{};  // nothing: it was killed at a limit
    std::string output{};
  };

  // `what` begins the message of an error.
  static Result<ChildProcess> spawn(const std::string& what, const Program& program);
  // Spawns the program and waits for its end, but not for processes that it leaves.
  static Result<Outcome> run(const std::string& what, Program program, const Limits& limits);
  // The child ends with its body. Without a body this returns in the child too, where pid() is 0.
  static Result<ChildProcess> fork(const std::string& what, const std::function<void()>& body);
  // The same past the handlers of fork(), with flags of clone(2). The child has its own session and takes no signal.
  // It sends none at its end, and reap_all() does not see it.
  static Result<ChildProcess> clone(const std::string& what, int flags, const std::function<void()>& body);
  static void reap_all();
  // The same for one process, which must have ended.
  static void reap(pid_t pid);
  // Whether waitid() has told of an end. Whatever its flags are, it also tells of each stop of a process that a thread
  // of this one traces, and only that thread may take those.
  static bool is_end(const siginfo_t& event);
  // For execve(). The words must outlive the result.
  static std::vector<char*> pointers_to(const std::vector<std::string>& words);

  // For the child: takes this name and its own process group, and blocks all signals.
  static void detach(const char* name);
  // For the child: makes these its descriptors 0, 1, 2 and so on, in that order, and closes all others.
  static bool keep_only(std::initializer_list<int> descriptors);
  // For the child: closes the descriptors from `first` on, now or at its execve(). Answers an errno, or 0.
  static int close_from(int first, bool at_exec);
  // For the child: it gets this signal when the thread ends that has started it.
  static bool signal_at_parents_end(int signal);

  // 0: there is no child.
  pid_t pid() const;
  // Nothing until wait() or reap_all() has seen the end. After a signal it is 128 and that number. -1: the status is
  // lost, because SIGCHLD is ignored or an application has taken it.
  std::optional<int> exit_code() const;
  bool has_died_of(int signal) const;
  // Answers exit_code().
  std::optional<int> wait(std::chrono::milliseconds time_max) const;
  void signal(int signal) const;
  // Waits only for a few seconds, as the child may hang in the kernel.
  void kill() const;

  struct State;

 private:
  // `make` answers as fork() does.
  static Result<ChildProcess> start(const std::string& what, const std::function<pid_t()>& make,
                                    const std::function<void()>& body);

  std::shared_ptr<State> state_;
};

}  // namespace litefs
