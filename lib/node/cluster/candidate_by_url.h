// Finds the role of a node that has the static lease, a lease.advertise-url and no lease.candidate.
//
// The node is the primary if the URL leads to an address and the port on which it listens. Every other node is a
// replica. So one file can be copied to all machines.
//
// Thread rule: any thread that may wait for a name server.
#pragma once

#include "config/options.h"
#include "env/file.h"

namespace litefs {

// Sets `options.candidate` if the configuration has left it open. kUnavailable: the URL's name cannot be resolved, and
// the directory has no role yet. kInvalid: the URL leads to several machines, or would change the directory's role.
Status find_candidate_by_url(FileSystem& files, Options& options);

}  // namespace litefs
