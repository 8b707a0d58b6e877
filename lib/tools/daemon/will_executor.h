// Reaches the lease as a dead node did, and releases it (witness_process.h).
//
// Thread rule: a process with one thread. It loses its capabilities, unless it is root's.
#pragma once

#include <string>

#include "base/result.h"
#include "config/options.h"
#include "env/clock.h"

namespace litefs {

// `will` is the node's last Lease::will(). Tries for a few seconds.
Status execute_will(const Options& options, const std::string& will, Clock& clock);

}  // namespace litefs
