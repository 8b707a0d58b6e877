// Takes each system call to the part that simulates it, and lets the faults strike.
//
// It answers by itself what would differ between two runs: the time, random bytes, a boot's id, and use of resources.
#pragma once

#include "files.h"
#include "network.h"

namespace litefs::sim {

class Kernel {
 public:
  enum class Outcome {
    kUnrelated,  // the call is on a file of the real machine, such as a library, and is no part of the trace
    kGoesOn,
    kYields,
    kWaits,
    kEnded,  // the thread is gone
  };

  // `scratch` is a path for a file of the simulator's own.
  Kernel(World& world, Processes& processes, std::string scratch);

  // They neither wait nor differ between runs.
  static std::vector<long> untraced_calls();

  Network& network() { return network_; }
  Files& files() { return files_; }

  Outcome perform(Thread& thread);

 private:
  Outcome on_descriptor(Thread& thread, int argument, short event);
  Outcome on_file(Thread& thread, const std::optional<FileCall>& call);
  Outcome open_stand_in(Thread& thread);
  Outcome send_signal(Thread& thread);
  void tell_time(Thread& thread) const;
  // Nothing: no fault is due.
  std::optional<Outcome> strike(Thread& thread, const FileCall* call);
  void cut_power(Machine& machine);
  long control(const std::string& command);

  World& world_;
  Processes& processes_;
  const std::string scratch_;
  Waits waits_;
  Files files_;
  Network network_;
  Dice entropy_;
};

}  // namespace litefs::sim
