// The witness: a child of the node that sleeps until the node's process dies, and then releases the lease for it. The
// idea is Falcon's (Leners and others, SOSP 2011): a layer beside the process knows of its death for certain.
//
// 1. The node sends its will at each change, and a copy of each guard's connection.
// 2. When the node's end of the channel closes, the witness ends the connections in its place. Each guard ends its
//    application, and hangs up.
// 3. The witness executes the will.
//
// A witness that may have missed a message is dismissed, and does nothing. If it dies with its node, as when a whole
// container is killed, the lease runs out.
//
// Thread rule: start() while the process has one thread; the rest as DeathWitness says.
#pragma once

#include <sys/types.h>

#include <atomic>
#include <memory>
#include <string>

#include "config/options.h"
#include "env/descriptor.h"
#include "node/core/death_witness.h"

namespace litefs {

class WitnessProcess final : public DeathWitness {
 public:
  // Null: no other node can take the lease, or the process cannot be made, which is logged.
  static std::unique_ptr<WitnessProcess> start(const Options& options, const Log& log);
  // Dismisses the witness.
  ~WitnessProcess() override;

  void leave(const std::string& will) override;
  void await_guard(int socket) override;

 private:
  explicit WitnessProcess(Log log) : log_(std::move(log)) {}
  Status fork_witness(const Options& options);
  void send(const std::string& text, const int* socket);
  void dismiss();

  const Log log_;
  std::atomic<bool>* is_dismissed_ = nullptr;  // in memory that both processes share
  Descriptor channel_;
  pid_t pid_ = 0;
  std::string will_;
};

}  // namespace litefs
