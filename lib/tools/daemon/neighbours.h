// Lets a guard end the frozen applications of other nodes of its cluster on the same machine, before it starts its own.
// A frozen application keeps its ports and locks, and its node may be unable to tell it that another node leads.
//
// While its application lives, a guard listens on an abstract socket that is named after the cluster. If the
// application is frozen when another guard connects, the guard kills it before it hangs up. Otherwise it hangs up at
// once.
//
// Thread rule: any thread.
#pragma once

#include <cstdint>

#include "env/descriptor.h"

namespace litefs {

// Not valid if all names are taken.
Descriptor listen_for_neighbours(uint64_t cluster);
// Hangs up on the guards that have connected.
void dismiss_neighbours(const Descriptor& listener);
// Returns when all other guards have hung up, or after a few seconds.
void end_frozen_neighbours(uint64_t cluster);

}  // namespace litefs
