// The system calls that may block. No thread sleeps in the kernel: a call reaches it only if it will return at once.
//
// Each function either lets the call go on, or sets the thread's `wait`. It is called again when that wait may be over.
#pragma once

#include "processes.h"

namespace litefs::sim {

class Waits {
 public:
  Waits(World& world, Processes& processes) : world_(world), processes_(processes), dice_(world.seed, "futex") {}

  // True: the call may go on.
  bool futex(Thread& thread);
  bool sleep(Thread& thread);
  bool poll(Thread& thread);
  bool epoll(Thread& thread);
  bool signal(Thread& thread);
  bool child(Thread& thread);
  bool lock(Thread& thread);
  // A read, a write or an accept on a pipe, a socket or the like.
  bool transfer(Thread& thread, Descriptor file, short event);
  // Has the call take that long.
  bool delay(Thread& thread, Nanos time);

 private:
  Nanos after(const Thread& thread, Nanos time) const;
  Nanos after_ms(const Thread& thread, int time_ms) const {
    return time_ms < 0 ? kNever : after(thread, time_ms * kMilli);
  }
  Nanos deadline_at(const Thread& thread, uint64_t address, std::optional<clockid_t> absolute = {}) const;
  bool is_due(const Thread& thread) const;
  // Answers the call if its time is over or a signal interrupts it.
  bool ends_early(Thread& thread, long at_deadline);
  long wake(const Thread& waker, uint64_t address, bool is_shared, int count);

  World& world_;
  Processes& processes_;
  Dice dice_;
};

}  // namespace litefs::sim
