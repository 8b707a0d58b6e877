// Writes to an object that changes. Google and Cloudflare take one write a second to an object, and refuse the others.
// Thread rule: any thread that may block.
#pragma once

#include <functional>

#include "base/result.h"
#include "env/runtime.h"

namespace litefs {

using ObjectWrite = std::function<Status()>;

// Calls `write`, and if the store is unavailable once more after a second. A store without the limit is not slowed.
Status write_within_rate(Runtime& runtime, const ObjectWrite& write);

}  // namespace litefs
