// Decides whether an application may open or make a database's file or a companion, and when.
//
// An open waits while the node starts, while an idle database is opened again, and on a replica until the database can
// be read. It holds no thread meanwhile. A creation never waits, as the kernel has the directory locked. Each `done` is
// called at most once, on any thread; the mount has the deadline (fs/pending_opens.h).
//
// Thread rule: any thread; no `done` is called under the mutex.
#pragma once

#include <atomic>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "base/mutex.h"
#include "fuse/databases/access_policy.h"
#include "fuse/databases/copies_in.h"
#include "fuse/databases/refusal_log.h"
#include "fuse/fs/hooks.h"
#include "fuse/fs/mount.h"
#include "node/node.h"

namespace litefs {

class OpenAdmission {
 public:
  using Opening = MountHooks::Opening;

  OpenAdmission(Node& node, const std::atomic<Mount*>& mount, RefusalLog& refusals, AccessPolicy& access,
                CopiesIn& copies)
      : node_(node), mount_(mount), refusals_(refusals), access_(access), copies_(copies) {}

  // Ends the wait of the opens that have come during the node's start.
  void take_opens();
  // As MountHooks::before_open().
  void before_open(const Opening& opening, std::function<void(Status)> done);
  // As MountHooks::awaits_creation(). With replica-writes: forward it has the primary create the database.
  bool awaits_creation(const FileName& file);
  // Decides on an open of a database that this node captures; also on one that has waited for the end of a copy.
  void open_on_primary(const Opening& opening, std::function<void(Status)> done);
  // Answers the opens that wait for this database, if its state now decides them.
  void database_changed(const std::string& name);

 private:
  using Opens = std::vector<std::function<void(Status)>>;
  struct Creation {
    std::atomic<int64_t> until_ms{0};
    bool is_asked = false;  // under the mutex
  };

  Status may_open_on_primary(const Opening& opening);
  void open_wal_on_primary(const Opening& opening, const std::function<void(Status)>& done);
  void open_on_replica(const Opening& opening, std::function<void(Status)> done);
  void wait_readable(const std::string& name, const Opens& opens);
  void wake_on_replica(const std::shared_ptr<Database>& database, const Opens& opens);

  Node& node_;
  const std::atomic<Mount*>& mount_;  // null while the mount does not stand
  RefusalLog& refusals_;
  AccessPolicy& access_;
  CopiesIn& copies_;
  Mutex mutex_;
  bool takes_opens_ GUARDED_BY(mutex_) = false;
  std::vector<std::function<void()>> early_opens_ GUARDED_BY(mutex_);
  std::map<std::string, Opens> waiting_ GUARDED_BY(mutex_);  // by database
  std::map<std::string, std::shared_ptr<Creation>> creations_ GUARDED_BY(mutex_);
};

}  // namespace litefs
