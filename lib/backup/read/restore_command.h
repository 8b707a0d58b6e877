// The command that the log offers if a start takes a state out of a database. Thread rule: any thread.
#pragma once

#include <string>

#include "base/log.h"
#include "base/types.h"
#include "config/options.h"

namespace litefs {

// A shell's command line that makes the backup's state at `position` the newest one, on the node with these options.
std::string restore_command(const Options& options, const std::string& name, const Position& position);
// Warns that the state at `position`, which the node has found on its disk, gives way to the backup's newest.
void tell_outdated(const Log& log, const Options& options, const std::string& name, const Position& position);

}  // namespace litefs
