// When a file was made. Unlike its other times, no copy and no restore of files can carry this one over.
//
// Thread rule: any thread.
#pragma once

#include <cstdint>

#include "env/file.h"

namespace litefs {

// In nanoseconds since 1970; 0 where the file system does not tell.
int64_t birth_time_ns(const File& file);

}  // namespace litefs
