// The mount as the front end of a daemon: its start and its stop. Thread rule: the main thread.
#pragma once

#include <memory>

#include "tools/daemon/daemon.h"

namespace litefs {

// `options` must outlive it.
std::unique_ptr<DaemonFrontEnd> mount_front_end(const Options& options, const Log& log);

}  // namespace litefs
