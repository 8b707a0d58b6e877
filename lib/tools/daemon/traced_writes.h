// Stands in for the preloaded library (preload/hooks.h) in a traced program, as far as the lease goes. It holds the
// same calls back, and asks the node the same questions:
//
//   the write lock of a transaction, and the first lock of an empty database   wait for the lease
//   a read lock, in a new container (serve/starting_application.h)              asks for it
//   a database's removal, and the opening or renaming that replaces it          wait for the lease
//
// It finds the nodes as the library does, so set_own_node() comes first. Thread rule: any thread.
#pragma once

#include <atomic>
#include <cstdint>

#include "tools/daemon/syscall_tracer.h"

namespace litefs {

class TracedWrites {
 public:
  // `reads_ask_until_ms`: as in kReadsAskVariable.
  explicit TracedWrites(int64_t reads_ask_until_ms) : reads_ask_until_ms_(reads_ask_until_ms) {}

  // As SyscallTracer::Rules::at_call. This object must outlive the result.
  SyscallTracer::Hold at_call(const TracedCall& call);

 private:
  SyscallTracer::Hold at_lock(const TracedCall& call);

  const int64_t reads_ask_until_ms_;
  std::atomic<int64_t> reads_free_until_ms_{0};
};

}  // namespace litefs
