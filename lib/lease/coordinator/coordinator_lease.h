// The leases that etcd or Consul decide on.
//
// The holder has a lock, which is bound to its session (etcd: a lease), and a durable record beside it
// (lease/coordinator/coordinator_view.h has the formats). The holder writes the record anew each third of its TTL. Each
// write is one transaction, on condition that lock and record are as the writer last read them.
//
// That the lock is gone proves nothing: a session may be revoked, and a coordinator may come back empty, while the
// holder counts on its deadline. So a candidate takes the lease only when the record says that it was released, or when
// the candidate has seen the record stand still for the holder's TTL. The candidate does not wait for the session then,
// which Consul lets live for twice its TTL. A node trusts an empty coordinator only if it has heard of no epoch, or
// only of those of a lease in another place.
//
// etcd keeps every version of the record until it is compacted: run it with --auto-compaction-retention.
//
// Thread rule: as lease/lease.h says; the factories may be called before the loop runs, and send nothing.
#pragma once

#include "config/lease_options.h"
#include "lease/lease.h"

namespace litefs {

// Both answer kInvalid for options that cannot work, and kUnsupported without libcurl or the build option
// `coordinators`. The path of the URLs is a prefix of the key.

// By the JSON gateway of etcd 3.4 or later. A URL may have a user and a password.
Result<std::unique_ptr<Lease>> etcd_lease(const LeaseEnvironment& environment, const LeaseOptions& options);
// A URL's password is the ACL token. The lock is LiteFS's, so that a LiteFS on the same key is not primary meanwhile.
Result<std::unique_ptr<Lease>> consul_lease(const LeaseEnvironment& environment, const LeaseOptions& options);

}  // namespace litefs
