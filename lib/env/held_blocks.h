// A file system frees the blocks of an unlinked file at its last close, which may take as long as a sync. Who unlinks a
// file for somebody who waits can answer first. Thread rule: as OwnedDescriptor.
#pragma once

#include <string>

#include "env/owned_descriptor.h"

namespace litefs {

// Keeps the blocks of the file at `path` (as of openat) for as long as the answer lives, whose end drops no lock of the
// process. Keeps nothing where the file cannot be opened, or the disk is nearly full: the next write may need the room.
OwnedDescriptor hold_blocks(int directory, const std::string& path);
OwnedDescriptor hold_blocks(const std::string& path);

}  // namespace litefs
