// Whether a closed database's file is all there. Thread rule: a pure function.
#pragma once

#include "sqlite/header.h"

namespace litefs {

// Whether a file of this size has as many pages as its header says. kInvalid, with the reason: it has not, or the
// header does not say (or is not to be trusted, by lockBtree's rule) and could be that of a copy that was cut off, too.
Status check_whole(const DatabaseHeader& header, uint64_t file_bytes);

}  // namespace litefs
