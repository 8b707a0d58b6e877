// Tells systemd how a service of Type=notify stands, by the protocol of sd_notify(3). Thread rule: any thread.
#pragma once

#include <string>

#include "base/log.h"

namespace litefs {

// Sends lines such as "READY=1" to $NOTIFY_SOCKET, where that is set. Logs a failure; waits for a second at most.
void notify_service_manager(const std::string& state, const Log& log);

}  // namespace litefs
