// The OperationRunner (web/operation_runner.h) of a node that runs inside an application.
// Thread rule: any thread that may wait.
#pragma once

#include "web/operation_runner.h"

namespace litefs {

class NodeAccess;

// The VFS must stay registered for `access` meanwhile.
Result<std::string> run_embedded_job(NodeAccess& access, const OperationJob& job);

}  // namespace litefs
