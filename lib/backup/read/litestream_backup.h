// Recognizes a backup that Litestream has written, which this program cannot read.
// Thread rule: any thread that may block.
#pragma once

#include "backup/store/object_store.h"
#include "base/file_choice.h"
#include "env/runtime.h"

namespace litefs {

// kExists says how to bring it in. It may be at the top of the store, or below the name of a file that a pattern of
// `choice` takes.
Status check_not_litestreams(Runtime& runtime, ObjectStore& store, const FileChoice& choice);

}  // namespace litefs
