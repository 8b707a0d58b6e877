// Tells a data directory that was unpacked in its original's place from a clone, and from one that an image has
// brought.
//
// DATA/place has a line for the directory and for each one above it: a hash, in hex, of that directory's device, inode
// and birth time, of the data directory's real path, and of the boot id. A copy for which one of the lines still holds
// lies where the original lay, so the original is gone.
//
// Thread rule: the process has the data directory's lock.
#pragma once

#include <string>

#include "node/core/node_environment.h"

namespace litefs {

// False if that cannot be proved, as on a file system without birth times.
bool is_in_noted_place(const NodeEnvironment& environment, const std::string& data_dir);
// A failure only leaves a later start without the proof.
void note_place(const NodeEnvironment& environment, const std::string& data_dir);

}  // namespace litefs
