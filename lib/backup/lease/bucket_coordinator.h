// A bucket as the coordinator of a lease (docs/internals/backup.md section 7).
//
// Two objects lie beside the backup. Both are JSON, and neither is encrypted:
//
//   lease          {"litefs-lease":1,"lock":TEXT,"record":TEXT,"note":TEXT}, the three keys of coordinator_view.h.
//                  It is written only on condition that it is as it was read.
//   lease-request  {"epoch":HEX,"node":HEX,"hostname":…,"url":…,"nonce":HEX}: that node asks the holder of that
//                  epoch to hand off. It is written without a condition. With the node 0 it is a call, which only
//                  wakes a quiet holder.
//
// A bucket has neither sessions nor watches. So the lock stays when its holder dies, the holder polls the request, and
// the other nodes poll the lease.
//
// Thread rule: as Coordinator. The factory may be called before the loop runs, and sends nothing.
#pragma once

#include "backup/store/open_store.h"
#include "lease/coordinator/coordinator.h"

namespace litefs {

Result<std::unique_ptr<Coordinator>> bucket_coordinator(const LeaseEnvironment& environment,
                                                        const BackupEnvironment& backup_environment,
                                                        const BackupOptions& backup, const LeaseOptions& lease);

}  // namespace litefs
