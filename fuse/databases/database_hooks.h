// Joins a node and its mount: it gives the mount its hooks (docs/internals/fuse.md's table), and does on the mount what
// the node asks for.
//
// It tells the databases itself which of their files applications have open. OpenAdmission, DatabaseWrites,
// DatabaseNames and VirtualFiles serve the other hooks. None of them keeps replicated state. Thread rule: any thread.
#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <string>

#include "fuse/databases/access_policy.h"
#include "fuse/databases/copies_in.h"
#include "fuse/databases/database_names.h"
#include "fuse/databases/database_writes.h"
#include "fuse/databases/open_admission.h"
#include "fuse/databases/refusal_log.h"
#include "fuse/databases/virtual_files.h"
#include "fuse/fs/hooks.h"
#include "fuse/fs/mount.h"
#include "node/core/front_end.h"
#include "node/node.h"

namespace litefs {

class DatabaseHooks final : public MountHooks, public FrontEnd {
 public:
  DatabaseHooks(Node& node, const Log& log);

  // The mount that these hooks serve, once it stands; null before and after.
  void set_mount(Mount* mount) { mount_ = mount; }
  // Until this is called opens wait, so that nobody is refused a database that is just being started. Those that make a
  // file do not, as the kernel cannot wait with them, nor those for writing alone.
  void take_opens() { admission_.take_opens(); }

  // MountHooks
  WriteHooks& writes() override { return writes_; }
  NameHooks& names() override { return names_; }
  VirtualFileHooks& virtual_files() override { return virtual_files_; }
  void serves_from(const std::shared_ptr<PageCache>& cache) override;
  void before_open(const Opening& opening, std::function<void(Status)> done) override {
    admission_.before_open(opening, std::move(done));
  }
  bool awaits_creation(const FileName& file) override { return admission_.awaits_creation(file); }
  void not_opened(const Opening& opening) override;
  void opened(const FileName& file, const HowOpened& how) override;
  Status before_close(const FileName& file, uint32_t pid) override;
  bool is_being_copied(const FileName& file) override { return copies_.is_pending(file.database); }
  void one_closed(const FileName& file, const HowOpened& how) override;
  void closed(const FileName& file) override;
  bool may_pass_through(const FileName& journal) override;
  bool guards_wal(const FileName& wal) override;
  bool guards_database(const FileName& file) override;
  bool add_wal_user(uint32_t pid, bool writes_past_node) override;
  void add_lockable(const std::string& file_name, uint64_t inode, int descriptor) override {
    node_.dead_mounts().add_file(file_name, inode, descriptor);
  }
  bool takes_databases() override { return node_.is_primary(); }

  // FrontEnd
  Result<std::unique_ptr<LockClient>> lock_client(const std::string& name) override;
  Status file_resized(const std::string& file_name) override;
  Status attributes_changed(const std::string& file_name) override;
  Status file_written(const std::string& name) override;
  std::unique_ptr<File> shared_index(std::unique_ptr<File> real, bool is_locked) override;
  void file_created(const std::string& file_name) override;
  void file_removed(const std::string& file_name) override { file_created(file_name); }  // the kernel forgets either
  void database_changed(const std::string& name) override { admission_.database_changed(name); }
  void begins_capture(const std::shared_ptr<Database>& database) override;
  std::optional<Status> passthrough() override {
    Mount* mount = mount_;
    return mount ? std::optional(mount->passthrough()) : std::nullopt;
  }
  Status catch_up_with(const std::string& name) override;
  bool has_users() override { return copies_.has_open(); }
  bool is_mounted_file(const std::string& file_name, const FileInfo& opened) override;
  void header_withheld(const std::string& wal_name, const WithheldHeader& header) override;

 private:
  Node& node_;
  Log log_;
  const bool is_sidecar_under_init_;
  std::atomic<Mount*> mount_{nullptr};
  std::atomic<bool> has_told_of_outsider_{false};
  std::shared_ptr<PageCache> cache_;  // null: the mount has passthrough. Set before any other thread calls
  RefusalLog refusals_;
  AccessPolicy access_;
  CopiesIn copies_;
  OpenAdmission admission_;
  DatabaseWrites writes_;
  DatabaseNames names_;
  VirtualFiles virtual_files_;
};

}  // namespace litefs
