// Finds out what a store can do, with a few small objects in `probe/` that stay there.
// Thread rule: any thread that may block.
#pragma once

#include "backup/store/object_store.h"
#include "env/runtime.h"

namespace litefs {

// Answers whether the store refuses a conditional PUT of a key that is taken. kUnsupported: its listings would hide
// packs from a reader.
Result<bool> probe_store(Runtime& runtime, ObjectStore& store);

}  // namespace litefs
