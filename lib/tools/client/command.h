// What the commands that work for a while share: where they print, and when they are to end early.
// Thread rule: the main thread.
#pragma once

#include <chrono>
#include <ostream>
#include <vector>

#include "base/result.h"
#include "tools/client/node_client.h"
#include "tools/client/progress.h"
#include "tools/client/signals.h"

namespace litefs {

// A database that has come in or gone out.
struct Transferred {
  std::string name;
  uint64_t size_bytes = 0;
  std::string position;
};

struct CommandContext {
  std::ostream& err;
  bool err_is_terminal = false;
  int in_fd = 0;  // for the file "-"
  int out_fd = 1;
  Signals& signals;
  NodeClient& node;
  std::vector<Transferred> transferred{};  // for --json

  // Takes note of such a database. Answers "NAME: SIZE, at POSITION".
  std::string report(const std::string& name, uint64_t size_bytes, const std::string& position);
  // kCancelled once a signal has asked this program to end.
  Status check_interrupted() { return wait(std::chrono::milliseconds(0)); }
  // Waits this long. kCancelled, at once, when such a signal comes.
  Status wait(std::chrono::milliseconds time_max);
};

}  // namespace litefs
