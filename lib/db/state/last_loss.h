// DATA/last-loss: when this node has last given up something that a program may have written on it. `litefs sync`
// fails for the jobs that had begun by then (docs/operate/durability.md).
//
// The file's first line is "ID BOOT BOOTTIME NAME", with three numbers of 16 hex digits: a random one, a hash of the
// machine's boot id, and the milliseconds since that boot. It is overwritten in place, so that threads need no lock
// and a full disk refuses only the first one. If the line cannot be read, the file's time stands for it.
//
// Thread rule: any thread that may do disk I/O.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "db/state/database_environment.h"

namespace litefs {

struct LastLoss {
  uint64_t id = 0;  // another one for each loss
  int64_t age_ms = 0;
  std::string database{};  // empty: not known
};

// To be called before the database's content is overwritten, removed or put aside.
Status note_loss(const DatabaseEnvironment& env, const std::string& database);
// The same for a loss that nothing can prevent any more. A failure is logged.
void note_past_loss(const DatabaseEnvironment& env, const std::string& database);
// Nothing: there has been none in this data directory.
Result<std::optional<LastLoss>> read_last_loss(FileSystem& files, Clock& clock, const std::string& data_dir);

}  // namespace litefs
