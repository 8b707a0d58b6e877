// Has the kernel stop an application whose guard is too late to freeze it (guard.h).
//
// A timer can signal only its own process. So the backstop is a child of the guard that a timer kills just after the
// deadline. It is the only writer of a pipe, on which the watchdog has a lifeline with SIGSTOP for each of the
// application's process groups (watchdog.h).
//
// Thread rule: a process with one thread.
#pragma once

#include <sys/types.h>

#include <cstdint>
#include <optional>

#include "base/result.h"
#include "env/child_process.h"
#include "env/descriptor.h"

namespace litefs {

class Backstop {
 public:
  // Before the supervisor's fork(). Nothing: this system cannot open a pipe a second time.
  static std::optional<Backstop> create();
  // In the child of that fork().
  void close_writer() { writer_.reset(); }

  // For Lifeline::create_on().
  int pipe() const { return pipe_.get(); }
  // Starts the process if there is none.
  Status set_deadline(int64_t until_ms);
  // 0: there is none.
  pid_t pid() const { return has_fired() ? 0 : process_.pid(); }
  // Whether the process has ended since the last set_deadline(), and so has stopped the application. That is as of the
  // last ChildProcess::reap_all(), so the guard never replaces a process whose end it has not seen.
  bool has_fired() const { return process_.exit_code().has_value(); }

 private:
  Descriptor pipe_;
  Descriptor writer_;  // until the first process has it: without a writer the lifelines may signal
  Descriptor deadlines_;
  ChildProcess process_;
};

}  // namespace litefs
