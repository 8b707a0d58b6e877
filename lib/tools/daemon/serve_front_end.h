// The front end of `litefs serve` (serve/plain_front_end.h), as a daemon runs it. Thread rule: the main thread.
#pragma once

#include <memory>

#include "tools/daemon/daemon.h"

namespace litefs {

std::unique_ptr<DaemonFrontEnd> serve_front_end();

}  // namespace litefs
