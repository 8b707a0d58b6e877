// Another process, which releases the lease when this one has died. So a death costs the cluster no timeout, and the
// timeout can be long enough for a machine that is merely slow.
//
// Thread rule: the loop's thread. No call waits.
#pragma once

#include <string>

namespace litefs {

class DeathWitness {
 public:
  virtual ~DeathWitness() = default;
  // Replaces the last Lease::will(). Empty: the lease is left to run out.
  virtual void leave(const std::string& will) = 0;
  // Takes a copy of a guard's connection (standby_protocol.h), before the guard is told anything. The will is executed
  // only when every guard has hung up.
  virtual void await_guard(int socket) = 0;
};

}  // namespace litefs
