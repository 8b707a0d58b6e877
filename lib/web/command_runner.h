// How the HTTP API runs a command of `litefs` for a client. Such a command uses SQLite and the mount as an application
// does, which the node's own process must not.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "base/result.h"

namespace litefs {

struct CommandJob {
  std::vector<std::string> command;  // its name, verb and flags. A client's text only after a flag's "="
  std::vector<std::string> words{};  // may be a client's text, and are never read as flags
  std::function<bool()> is_cancelled{};
};

// Returns what the command has printed with -json, or its error's sentence. Thread rule: any thread that may wait.
using CommandRunner = std::function<Result<std::string>(const CommandJob&)>;

}  // namespace litefs
