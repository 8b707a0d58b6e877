// Carries out one request of a client (ipc_protocol.h) on the node of this process. Thread rule: any thread; a request
// may sync, and waits as long as it says.
#pragma once

#include <sys/types.h>

#include "embed/ipc_protocol.h"
#include "embed/node_calls.h"

namespace litefs {

// `client`: the process that asks. It may have died since: its requests stay in the socket, its locks are gone.
// kInvalid: the request names no file of a database.
Result<Bytes> handle_request(NodeCalls& node, const IpcRequest& request, pid_t client);

}  // namespace litefs
