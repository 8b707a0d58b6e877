// Has the kernel signal a process group when this process dies, whatever kills it.
//
// A lifeline is a pipe that only this process has open. When one end closes, the kernel signals the owner of the other
// (F_SETOWN in fcntl(2)). So destroying a lifeline sends the signal too. A later group with the same number never gets
// it.
//
// Thread rule: one thread at a time.
#pragma once

#include <sys/types.h>

#include <array>

#include "base/result.h"
#include "env/descriptor.h"

namespace litefs {

class Lifeline {
 public:
  static Result<Lifeline> create(int signal);
  // One that signals when the last writer of another process's pipe has gone. `pipe` is either end.
  static Result<Lifeline> create_on(int pipe, int signal);

  // Also for a child of fork(), before its exec; async-signal-safe. Answers an errno, or 0.
  int attach(pid_t group) const;
  int attach_to_process(pid_t process) const { return attach(-process); }
  // Leaves the pipe open for as long as this process lives.
  void keep_until_exit();

 private:
  std::array<Descriptor, 2> ends_;
  int signal_ = 0;
};

}  // namespace litefs
