// A PastDatabase on top of replays. If an object is gone, it asks for another replay of the same state.
#pragma once

#include "backup/read/replay.h"

namespace litefs {

// Gets the error that names the missing object. Answers a replay by a newer catalog, or kCorrupt if there is none.
using ReplayAgain = std::function<Result<std::shared_ptr<const Replay>>(const Error& missing)>;

std::shared_ptr<PastDatabase> past_database(Runtime& runtime, std::shared_ptr<const Replay> replay, ReplayAgain again);

}  // namespace litefs
