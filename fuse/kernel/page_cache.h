// The node's way to what the kernel has cached of a mount without passthrough (docs/internals/fuse.md section 9).
//
// Applications map -shm there, so the wal-index is in that cache and the real file lags behind it. And they read the
// database from that cache, which a write to the real file does not reach. So the node reads and writes these files
// through its own mount, with a *cache descriptor*.
//
// Promises: while an application has a -shm open that is not empty, the node has a cache descriptor of it, so reading
// an index never opens a file. Without a descriptor the real file is complete. The node maps nothing of the mount: a
// killed process writes its mappings back before it closes the device, and would wait for itself.
//
// Three threads share a descriptor table without the device (mount_client.h says why). One opens and closes, one reads
// and one writes, so that a read waits for nothing but the READ of a page. The mount answers their requests without
// asking the hooks.
//
// Thread rule: any thread. A serving thread may call read(), write() with a deadline, and what says that it does not
// wait.
#pragma once

#include <sys/types.h>

#include <array>
#include <atomic>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>

#include "base/bytes.h"
#include "base/mutex.h"
#include "base/result.h"
#include "env/descriptor.h"
#include "fuse/kernel/index_watchdog.h"
#include "fuse/kernel/node_table.h"
#include "fuse/kernel/quiet_thread.h"

namespace litefs {

class PageCache : public std::enable_shared_from_this<PageCache> {
 public:
  // The file is closed with the last reference.
  struct CacheDescriptor;
  using Handle = std::shared_ptr<const CacheDescriptor>;
  enum class Wait {
    kUntilDeadline,
    kUntilAnswered,  // or the mount stops: for a write that must not take effect after the caller has given up
  };

  // `nodes` lives until stop() has returned. stop() is due even after an error of start().
  PageCache(std::string mount_dir, NodeTable& nodes, std::chrono::milliseconds call_max)
      : mount_dir_(std::move(mount_dir)), nodes_(nodes), call_max_(call_max) {}
  Status start();
  IndexWatchdog& watchdog() { return *watchdog_; }
  // Waits until the descriptors that nobody refers to are closed.
  void settle();
  // After the connection has ended: has the open indexes made invalid, and ends the threads. False: one still runs.
  bool stop(Deadline deadline);

  // ---- for the mount's handlers; these do not wait, but for hold_index() and load_index() ----

  bool is_own(pid_t thread) const;
  // Whether the OPEN that one of the threads waits for is to drop the file's cached pages.
  bool drops_pages() const { return drops_pages_; }
  // An application opens, or has made, the -shm with this node. One remove_user() follows each.
  void add_user(uint64_t node, bool has_made_it);
  void remove_user(uint64_t node);
  // Whether hold_index() must come before the answer to an OPEN, or to a request that lets the file grow. It cannot
  // come before the answer to a CREATE, for which the kernel has the directory locked.
  bool lacks_index(uint64_t node);
  Status hold_index(const FileNode& node);
  // Whether the index has grown to this size since its pages were last read into the cache. load_index() does that, and
  // waits. A fault of a page that is not cached is SIGBUS for the application if the node is killed at that moment.
  bool is_index_unread(uint64_t node, uint64_t size_bytes);
  void load_index(uint64_t node, uint64_t size_bytes);

  // ---- for the node ----

  // The descriptor of the real file with this identity; null: there is none. Does not wait.
  Handle find(const FileIdentity& identity);
  // Opens a database or a -shm, unless it is open. May wait for the directory's lock. kExists: the name is another
  // file's.
  Result<Handle> open(const std::string& name, const FileIdentity& identity);
  // Has the kernel drop its pages of a database, which nobody may write meanwhile. A notification would do the same,
  // but its thread holds the device, and may wait for a READ that a kill leaves behind.
  Status drop_pages(const std::string& name);
  // The same without waiting. `done` is called on one of the threads, unless the mount stops first.
  void drop_pages_soon(const std::string& name, std::function<void(const Status&)> done);
  Result<size_t> read(const Handle& file, uint64_t offset_bytes, MutableByteView out);
  Status write(const Handle& file, uint64_t offset_bytes, ByteView data, Wait wait);
  Status truncate(const Handle& file, uint64_t size_bytes, Wait wait);

 private:
  struct Lane {
    CondVar has_job;
    std::deque<std::function<void()>> jobs;
    std::unique_ptr<QuietThread> thread;
    std::atomic<pid_t> thread_id{0};
  };
  struct Users {
    size_t count = 0;
    bool is_new = false;  // one of them has made the file
    Handle index;
    uint64_t loaded_bytes = 0;
  };
  enum LaneKind : size_t { kOpens, kReads, kWrites };

  Status begin_table(int lifeline);
  void run(Lane& lane);
  bool post(LaneKind lane, std::function<void()> job);
  template <class T>
  Result<T> call(LaneKind lane, Wait wait, std::function<Result<T>()> job);
  Result<Descriptor> open_path(const std::string& name, bool must_drop);
  Result<Handle> open_now(const std::string& name, const FileIdentity& identity);

  const std::string mount_dir_;
  NodeTable& nodes_;
  const std::chrono::milliseconds call_max_;
  Descriptor lifeline_;  // the watchdog's; in the table that has the device
  std::unique_ptr<IndexWatchdog> watchdog_;
  std::atomic<bool> drops_pages_{false};
  Mutex mutex_;  // also guards the lanes' jobs
  CondVar answered_;
  std::array<Lane, 3> lanes_;
  bool stopping_ GUARDED_BY(mutex_) = false;
  std::optional<Status> started_ GUARDED_BY(mutex_);
  std::map<uint64_t, Users> users_ GUARDED_BY(mutex_);  // by node
  // By the real file's device and inode.
  std::map<std::pair<uint64_t, uint64_t>, std::weak_ptr<const CacheDescriptor>> open_ GUARDED_BY(mutex_);
};

}  // namespace litefs
