// Finds out whether a store can hold a lease. Some take a condition of a write, and ignore it.
// Thread rule: any thread that may block.
#pragma once

#include <functional>
#include <memory>

#include "backup/store/open_store.h"

namespace litefs {

inline constexpr const char* kLeaseKey = "lease";

// `open` makes the store for some options, so that its caller can cancel it. Answers the options with which conditions
// work. kUnsupported: they do not.
using OpenStore = std::function<Result<std::shared_ptr<ObjectStore>>(const BackupOptions&)>;
Result<BackupOptions> probe_conditions(Runtime& runtime, BackupOptions options, const OpenStore& open);

}  // namespace litefs
