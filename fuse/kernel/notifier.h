// Tells the kernel what has changed behind the mount.
//
// The kernel keeps names, attributes and cached pages for a day (inode_ops.h). Whoever removes, replaces, resizes or
// writes a real file other than through the mount must say so here: after the change, as the kernel asks again at once.
// Without a word of ours the change may stay unseen until the day is over.
//
// Who waits for whom. A notification about a name waits in the kernel for the directory's lock. LOOKUP, CREATE, UNLINK,
// RENAME, MKDIR, RMDIR and FSYNCDIR hold that lock until they are answered (fs/fuse/dir.c, fuse_reverse_inval_entry;
// FUSE_EXPIRE_ONLY takes it all the same). A notification about cached pages waits for a page that a READ or WRITE has
// locked. So callers only post these two. A thread that holds no lock and serves no request sends them.
//
// Until one is sent the kernel asks again wherever that matters. Opening a file that no longer has its name is ESTALE,
// upon which the kernel looks the name up anew. Where files are made behind the mount, the kernel does not remember
// that a name is missing (MountHooks::made_behind_mount).
//
// A notification about attributes takes no such lock (fuse_reverse_inval_inode with a negative offset). It is sent at
// once, on the caller's thread.
//
// Thread rule: any thread.
#pragma once

#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/log.h"
#include "base/mutex.h"
#include "base/result.h"
#include "fuse/kernel/device.h"
#include "fuse/kernel/node_table.h"
#include "fuse/kernel/quiet_thread.h"

namespace litefs {

inline constexpr size_t kNotificationsMax = 65536;

class Notifier {
 public:
  enum class Change {
    kEntry,  // the name (a path) has been made or removed; for each directory on its way apart
    kData,   // attributes, and contents: the kernel drops its cached pages
  };

  Notifier(Device& device, NodeTable& nodes, const Log& log) : device_(device), nodes_(nodes), log_(log) {}

  // After the handshake.
  Status start();
  // Queues a notification; one that is queued already is not queued again. kBusy: the queue is
  // full; kCancelled: the mount is stopping. `until_told` is kept until the kernel has been told, or will not be.
  Status post(Change change, const std::string& name, std::shared_ptr<void> until_told = nullptr);
  // Size, times, mode or owner of the file of this name have changed; that the kernel knows no such file is success.
  // Whoever opens the file next does not get the pages that the kernel has kept, but those of now.
  Status tell_attributes(const std::string& name);
  // The same for mode and owner alone: the kernel keeps its pages.
  Status tell_permissions(const std::string& name);
  // Waits until all that was posted before has been told. Not for a thread that serves the mount, which
  // could wait for itself. False: not by the deadline; it will still be done.
  bool wait_told(Deadline deadline);

  // Drops what is queued. After the connection has ended; false: the thread still runs at the
  // deadline, and is abandoned.
  bool stop(Deadline deadline);

 private:
  using Item = std::pair<Change, std::string>;

  void run(int device);
  Status tell_kernel(int device, Change change, const std::string& name);

  Device& device_;
  NodeTable& nodes_;
  Log log_;
  Mutex mutex_;
  CondVar changed_;
  std::deque<Item> queue_ GUARDED_BY(mutex_);
  // The items of queue_, and what is kept until each is sent.
  std::map<Item, std::vector<std::shared_ptr<void>>> queued_ GUARDED_BY(mutex_);
  uint64_t posted_ GUARDED_BY(mutex_) = 0;  // how many have ever been queued
  uint64_t told_ GUARDED_BY(mutex_) = 0;
  bool stopping_ GUARDED_BY(mutex_) = false;
  std::optional<Status> started_ GUARDED_BY(mutex_);
  std::unique_ptr<QuietThread> thread_;
};

}  // namespace litefs
