// What the classes that serve the mount's requests are given (operations.h). The mount owns all of it, and keeps it
// until the last request is answered. Thread rule: any thread; the references never change.
#pragma once

#include <fuse_lowlevel.h>
#include <sys/types.h>

#include <atomic>
#include <cerrno>
#include <functional>

#include "base/log.h"
#include "fuse/fs/database_jobs.h"
#include "fuse/fs/hooks.h"
#include "fuse/fs/local_files.h"
#include "fuse/fs/pending_opens.h"
#include "fuse/kernel/device.h"
#include "fuse/kernel/fusermount.h"
#include "fuse/kernel/io_mode_policy.h"
#include "fuse/kernel/node_table.h"
#include "fuse/kernel/notifier.h"
#include "fuse/kernel/page_cache.h"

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
  PageCache* cache;            // null: the mount has passthrough
  Placeholders* placeholders;  // null: the mount needs none
  // The mount's device, as stat has it; set before applications can find the mount.
  const std::atomic<dev_t>& mounted_as;
  // The thread that opens files for the node itself, through the mount: it sees hidden names, and
  // its opens are not put to before_open, which would wait for itself.
  pid_t own_client;
  Log log;
  mode_t root_mode_max = 07777;  // what a chmod may give the top directory

  bool is_own(fuse_req* request) const { return fuse_req_ctx(request)->pid == own_client || is_of_cache(request); }
  bool is_of_cache(fuse_req* request) const { return cache && cache->is_own(fuse_req_ctx(request)->pid); }
  // Whether the node must get its descriptor of this -shm before the request is served (PageCache::lacks_index).
  bool lacks_index(fuse_req* request, uint64_t node) const {
    return cache && !is_of_cache(request) && cache->lacks_index(node);
  }
  // Gets that descriptor, on no serving thread: the open needs one. Then calls `go_on` with 0 or an errno.
  void hold_index(uint64_t node, const std::function<void(int error)>& go_on) const {
    const std::optional<NodeView> view = nodes.find(node);
    if (!view) return go_on(ESTALE);
    const Status posted = jobs.post(view->node.name->text, [this, file = view->node, go_on] {
      const Status held = cache->hold_index(file);
      const bool is_gone =
          !held.ok() && (held.error().code() == ErrorCode::kNotFound || held.error().code() == ErrorCode::kExists);
      if (!held.ok() && !is_gone) log.warning("a wal-index cannot be followed").error(held.error());
      go_on(held.ok() ? 0 : is_gone ? ESTALE : EIO);
    });
    if (!posted.ok()) go_on(EIO);
  }
};

}  // namespace litefs
