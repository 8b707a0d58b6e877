// Makes the descriptors of a stranger's process fit for libuv.
//
// libuv aborts its process if it cannot make its first pipe, or has to close one of the three standard descriptors.
//
// Thread rule: any thread.
#pragma once

#include "base/result.h"

namespace litefs {

// Gives /dev/null to the standard descriptors that are closed, as SQLite does. An error: too few others are free.
Status prepare_descriptors();

}  // namespace litefs
