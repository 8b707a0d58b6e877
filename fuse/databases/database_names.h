// What the mount's names mean to a node's databases: which of them exist, and what an unlink or a rename does.
//
// To unlink a database's file deletes the database, and to unlink its journal commits a transaction. Only a node that
// takes writes lets a database or a directory be removed or renamed. What is refused is logged.
//
// Thread rule: as in fs/hooks.h, and tell_kernel() on any thread; it has no state.
#pragma once

#include <atomic>
#include <string>
#include <utility>

#include "fuse/databases/access_policy.h"
#include "fuse/databases/copies_in.h"
#include "fuse/databases/refusal_log.h"
#include "fuse/fs/hooks.h"
#include "fuse/fs/mount.h"
#include "node/node.h"

namespace litefs {

class DatabaseNames final : public NameHooks {
 public:
  DatabaseNames(Node& node, const std::atomic<Mount*>& mount, RefusalLog& refusals, AccessPolicy& access,
                CopiesIn& copies, Log log)
      : node_(node), mount_(mount), refusals_(refusals), access_(access), copies_(copies), log_(std::move(log)) {}

  Status before_unlink(const FileName& file) override;
  void after_unlink(const FileName& file) override;
  void removed_unasked(const FileName& file) override { tell_kernel(file.text()); }
  Status may_rename(const Renaming& renaming) override;
  Status before_rename(const Renaming& renaming) override;
  void after_rename(const Renaming& renaming) override;
  Status before_mkdir(const std::string& name) override;
  Status before_rmdir(const std::string& name) override;
  bool is_visible(const FileName& file) override;
  bool is_settled(const FileName& file) override;
  bool made_behind_mount(const FileName& file) override;

  // Has the kernel look a name up again, as its file was made or removed behind the mount. Does not wait.
  void tell_kernel(const std::string& file_name);

 private:
  Status make_renamed(const Renaming& renaming);

  Node& node_;
  const std::atomic<Mount*>& mount_;  // null while the mount does not stand
  RefusalLog& refusals_;
  AccessPolicy& access_;
  CopiesIn& copies_;
  Log log_;
};

}  // namespace litefs
