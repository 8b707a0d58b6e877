// Whether anybody else has a file open, also one that has no name, and in processes that this one cannot see.
// Thread rule: any thread.
#pragma once

#include <optional>

#include "env/file.h"

namespace litefs {

// Whether the file is open through any other description, in this process too. Nothing if the kernel does not tell: the
// file system has no leases, or the file is another user's.
std::optional<bool> is_open_elsewhere(File& file);

}  // namespace litefs
