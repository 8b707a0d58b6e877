// A bucket as the coordinator of a lease (docs/internals/backup.md section 7).
//
// Two objects lie beside the backup. Both are JSON, and neither is encrypted:
//
//   lease          {"litefs-lease":1,"environment":…,"lock":TEXT,"record":TEXT,"note":TEXT}: the writer's
//                  deploy_environment, and the three keys of coordinator_view.h. It is written only on condition that
//                  it is as it was read.
//   lease-request  {"epoch":HEX,"node":HEX,"hostname":…,"url":…,"environment":…,"nonce":HEX}: that node asks the holder
//                  of that epoch to hand off. It is written without a condition. With the node 0 it is a call, which
//                  only wakes a quiet holder.
//
// A *container* is a node without a URL, or with `lease.promote: on-write`. A test run of its image looks like its next
// deploy. So a request from or to a container needs the same environment name on both sides, and both sides check that.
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
