// The application that `exec` names, run as a child of litefs.
//
// It gets litefs's environment, working directory and standard streams, no other descriptor of litefs, no blocked
// signal, and the default effect of each signal that litefs has changed. process_group.h says which processes belong to
// it. A signal that the terminal sends reaches them by itself and is not forwarded. When litefs dies without having
// ended it (SIGKILL), the kernel sends it SIGTERM. Thread rule: the main thread, as that signal may come when the
// thread ends that started it.
#pragma once

#include <sys/resource.h>

#include <chrono>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "base/log.h"
#include "base/result.h"
#include "config/options.h"
#include "tools/client/signals.h"
#include "tools/daemon/process_group.h"
#include "tools/daemon/run_reporter.h"

namespace litefs {

class ApplicationTracer;

// As in a shell.
inline constexpr int kNotStartedCode = 127;

// Whether execvp() would find a file by this word.
bool names_program(const std::string& word);

struct ChildSettings {
  std::string directory{};               // its working directory, where that may not be ours any more
  std::optional<rlimit> descriptors{};   // its limit of open files, where that is not to be ours
  std::vector<std::string> variables{};  // "NAME=VALUE", in place of ours
  bool is_guarded = false;               // see ProcessGroup::create()
  int cgroup = -1;                       // see ApplicationCgroup::entrance()
  const OutputRelay* output = nullptr;   // takes its standard output and error
  ApplicationTracer* tracer = nullptr;
};

struct Supervision {
  const std::vector<ExecCommand>& commands;
  bool candidate = false;  // of this node: commands with if_candidate run only then
  // Asked after each Signals::wake(): whether the node has failed, so that the application must stop.
  std::function<bool()> node_failed;
  ChildSettings child{};
  std::function<void()> before_last = [] {};  // all other commands have ended, or one has failed
  std::function<void()> reload = [] {};       // SIGHUP has come
  // Else a command that cannot be started, or one before the last that fails, leaves litefs waiting for a signal.
  bool exit_on_error = true;
  std::function<void()> gave_up = [] {};    // that wait begins
  std::function<void()> wind_down = [] {};  // the application is about to end for good; may be called again
  // Asked again and again after wind_down(). The application gets the signal to stop when this is true.
  std::function<bool()> is_drained = [] { return true; };
  // The last command, or any under a guard, fails again and again, soon after its start. It has recovered if no call
  // follows in this time.
  std::function<void(std::chrono::milliseconds)> crash_loop = [](std::chrono::milliseconds) {};
  bool is_server = false;  // the last command is to run on, so an early end with 0 is a failure too
  // Before each start of a command. It may wait. After an error the command counts as one that cannot be started.
  std::function<Status(bool is_last)> before_start = [](bool) { return Status(); };
  RunReporter::Send report = nullptr;  // of each command but a guard, which reports for itself
};

// Runs the commands in order; each but the last must end with 0 before the next one starts. One that ends is started
// again where its `restart` says so. While one runs, signals other than SIGHUP are forwarded to it. SIGTERM and SIGINT
// also mean that nothing more is started; a second one of them, or its stop_timeout_ms, kills the application. Without
// a command (or with the last one skipped) it waits for a signal that stops. The service manager is told "ready" when
// the last command runs.
//
// A signal to stop goes to the command, which may have its own order for ending its workers; where the command is a
// shell, to its whole group. What is left of the group when the command has ended gets SIGTERM, and is waited for. Only
// what a command before the last has left on success goes on, until the last has ended.
//
// litefs inherits the processes whose parents have ended. It takes their exit codes, so that they do not stay as
// zombies.
//
// The value is litefs's exit code: that of the last command that ran; 0 when there was none and a signal came; 1 when
// the node has failed. An error: a command could not be started.
Result<int> supervise(const Supervision& supervision, Signals& signals, const Log& log);

}  // namespace litefs
