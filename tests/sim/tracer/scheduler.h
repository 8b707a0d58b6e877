// Runs one thread at a time. After each system call the dice may choose another; if none can run, the time jumps to
// the next deadline. A seed also decides how often that happens, and whether threads stall.
#pragma once

#include <ostream>

#include "calls.h"
#include "kernel.h"

namespace litefs::sim {

class Scheduler {
 public:
  // `steps`, unless it is null, gets a line for each call.
  Scheduler(World& world, Processes& processes, Kernel& kernel, std::ostream* steps);

  // Returns the first process's exit status. Throws if all threads wait for ever.
  int run();
  uint64_t call_count() const { return call_count_; }

 private:
  // Runs the thread until the dice take it off, or it cannot go on.
  void give_turn(Thread& thread);
  void count_call(const Thread& thread);
  void fill_page(const Thread& thread, bool may_switch);
  Thread& choose();

  World& world_;
  Processes& processes_;
  Kernel& kernel_;
  std::ostream* steps_;
  Dice dice_;
  uint64_t switch_one_in_;
  uint64_t stall_one_in_;
  uint64_t switch_one_lock_in_;
  uint64_t call_count_ = 0;
  SharedPage* page_;  // mapped until the process ends
  std::vector<pollfd> events_;
  std::vector<Thread*> watchers_;  // of each event
  std::vector<Thread*> ready_;
};

}  // namespace litefs::sim
