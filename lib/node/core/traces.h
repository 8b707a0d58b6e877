// What a node writes down so that a later start can tell a first time from a loss.
//
// cluster.first-data lets empty nodes begin a cluster only once. A data directory cannot remember that, as it may be
// what is missing. So a node that has been in the cluster leaves the empty file STATE/litefs-clusters/ID/begun, where
// ID is cluster.id. STATE is the first of these that the node may write, and that holds neither its data nor the
// application's: $XDG_STATE_HOME, each of $STATE_DIRECTORY, /var/lib, ~/.local/state, and the parent of data.dir.
//
// DATA/lease-place has 16 hex digits: a hash of the bucket's URL, or of the coordinator's key, at the last start. A
// store that has lost the lease may hide a holder. A store in which this node has never seen the lease does not.
//
// Thread rule: any thread that may wait for a disk.
#pragma once

#include <string>

#include "config/options.h"
#include "env/file.h"

namespace litefs {

// Makes and answers STATE/litefs-clusters/ID. Empty: cluster.first-data is not set, or there is no such STATE.
std::string make_beginning_directory(FileSystem& files, const Options& options);
// For a node that leads or follows in its cluster.
Status note_beginning(FileSystem& files, const Options& options);
// Why cluster.first-data lets this node begin no cluster, with advice. Empty: it does, or is not set.
std::string beginning_obstacle(FileSystem& files, const Options& options);

// For a lease in a bucket, etcd or Consul. Answers whether the last start is known to have had it in another place.
Result<bool> note_lease_place(FileSystem& files, const Options& options);

}  // namespace litefs
