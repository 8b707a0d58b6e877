// What the classes that serve the mount's requests are given (operations.h). The mount owns all of it, and keeps it
// until the last request is answered. Thread rule: any thread; the references never change.
#pragma once

#include <fuse_lowlevel.h>
#include <sys/types.h>

#include <atomic>

#include "base/log.h"
#include "fuse/fs/database_jobs.h"
#include "fuse/fs/hooks.h"
#include "fuse/fs/local_files.h"
#include "fuse/fs/pending_opens.h"
#include "fuse/kernel/device.h"
#include "fuse/kernel/io_mode_policy.h"
#include "fuse/kernel/node_table.h"
#include "fuse/kernel/notifier.h"

namespace litefs {

struct MountParts {
  int directory;  // the data directory
  // Ordinary files, where the mount has them; else null, and it refuses them.
  LocalFiles* local;
  Device& device;
  Notifier& notifier;
  NodeTable& nodes;
  PendingOpens& pending;
  DatabaseJobs& jobs;
  MountHooks& hooks;
  const IoModePolicy& io_modes;
  // The mount's device, as stat has it; set before applications can find the mount.
  const std::atomic<dev_t>& mounted_as;
  // The thread that opens files for the node itself, through the mount: it sees hidden names, and
  // its opens are not put to before_open, which would wait for itself.
  pid_t own_client;
  Log log;

  bool is_own(fuse_req* request) const { return fuse_req_ctx(request)->pid == own_client; }
};

}  // namespace litefs
