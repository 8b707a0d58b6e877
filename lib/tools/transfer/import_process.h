// A daemon's Importer (web/importer.h) and OperationRunner: they run `litefs` as a process of its own.
//
// That one writes through the mount, as an application does. The node must not: killed in the midst of a request to
// itself, it would wait for its own answer for ever. And SQLite reads a stranger's file outside of the node.
// Thread rule: any thread that may wait.
#pragma once

#include "web/importer.h"
#include "web/operation_runner.h"

namespace litefs {

// Whether a node has started this process for a client of its HTTP API.
bool is_run_by_node();
// Then a command that fails prints this, by which the node learns the error's code.
std::string failure_mark(const Error& error);

Status import_by_process(const std::string& data_dir, const ImportJob& job);
Result<std::string> run_by_process(const std::string& data_dir, const OperationJob& job);

}  // namespace litefs
