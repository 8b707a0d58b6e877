// Opens, makes, closes and unlinks the files of databases: NAME, -wal, -shm, -journal and super-journals.
//
// An application's open takes these steps:
//   1. The hooks admit or refuse it, at once or later (pending_opens.h). The node's own opens are not asked about.
//   2. Under the name's mutex the real file is made or opened, unless it is open already. IoModePolicy gives its mode.
//   3. The hooks hear of the open, and then the kernel gets its answer.
// The hooks hear of an admitted open that fails, too. An open whose answer the kernel no longer wants is closed again.
// file_handle.h says what a handle carries.
//
// Thread rule: serving threads and those of PendingOpens and DatabaseJobs. An int result is 0 or an errno.
#pragma once

#include <sys/stat.h>

#include <cstdint>
#include <memory>
#include <optional>

#include "env/owned_descriptor.h"
#include "fuse/fs/commit_outcomes.h"
#include "fuse/fs/companion_guard.h"
#include "fuse/fs/inode_ops.h"
#include "fuse/fs/mount_parts.h"
#include "fuse/fs/mount_tree.h"

namespace litefs {

struct CreateReply;
struct OpenReply;

class DatabaseFileOps {
 public:
  DatabaseFileOps(const MountParts& parts, const MountTree& tree, InodeOps& inodes, CompanionGuard& companions,
                  CommitOutcomes& outcomes)
      : parts_(parts), tree_(tree), inodes_(inodes), companions_(companions), outcomes_(outcomes) {}

  void open(fuse_req* request, const NodeView& view, int flags);
  void create(const OpenRequest& open);
  // For PendingOpens: opens or creates the file, or refuses it, and answers.
  void finish_open(const OpenRequest& open, const Status& admitted);
  void flush(fuse_req* request, uint64_t id, uint64_t handle);
  // Closes one open file of a node, if the node is still there. The caller gives its view up, as that holds the real
  // file open.
  void close(std::optional<NodeView> view, int flags, uint64_t handle = 0);
  // One attempt of until_settled(). The caller keeps `blocks` until it has answered (env/held_blocks.h).
  int unlink(fuse_req* request, NameState& name, uint64_t remakes, std::optional<OwnedDescriptor>* blocks);

 private:
  void submit(const OpenRequest& open);
  // Whether an application's open of such a file is told to PageCache.
  bool counts_as_user(FileKind kind) const { return parts_.cache && kind == FileKind::kShm; }
  // False: the open has failed, and no close follows.
  bool answer_open(const OpenRequest& open);
  void answer_create(const OpenRequest& open);
  void refuse_admitted(const OpenRequest& open, int error);
  int open_node(const OpenRequest& open, OpenReply* reply);
  int create_node(const OpenRequest& open, CreateReply* reply, uint64_t* id);
  int make_file(const OpenRequest& open, Descriptor* made, struct stat* info);
  int open_locked(NameState& name, NodeView view, int flags, OpenReply* reply) REQUIRES(name.mutex);
  int open_backing(const NodeView& view, bool by_sqlite, std::shared_ptr<const BackingFile>* file);
  int keep_backing(const NameState& name, Descriptor fd, IoMode mode, std::shared_ptr<const BackingFile>* file);

  const MountParts& parts_;
  const MountTree& tree_;
  InodeOps& inodes_;
  CompanionGuard& companions_;
  CommitOutcomes& outcomes_;
};

}  // namespace litefs
