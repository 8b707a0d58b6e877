// Hooks without effect. They make the mount a bare pass-through, for its own tests and for the benchmarks.
#pragma once

#include <memory>

#include "fuse/fs/hooks.h"

namespace litefs {

std::unique_ptr<MountHooks> no_hooks();

}  // namespace litefs
