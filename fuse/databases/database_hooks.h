// What the mount's requests mean to a node's databases (docs/internals/fuse.md's table), and what the node asks of the
// mount.
//
// Keeps no replicated state: only the opens that wait for a database to become readable, the copies on their way in,
// and what was refused last. Thread rule: any thread.
#pragma once

#include <chrono>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "base/mutex.h"
#include "fuse/databases/copies_in.h"
#include "fuse/fs/hooks.h"
#include "fuse/fs/mount.h"
#include "node/node.h"

namespace litefs {

// It has over 30 functions, as each hook of the mount and each call of the node has its own.
class DatabaseHooks final : public MountHooks, public FrontEnd {
 public:
  DatabaseHooks(Node& node, const Log& log);

  // The mount that these hooks serve, once it stands; null before and after.
  void set_mount(Mount* mount) { mount_ = mount; }
  // Until this is called opens wait, so that nobody is refused a database that is just being started. Those that make a
  // file do not, as the kernel cannot wait with them, nor those for writing alone.
  void take_opens();

  // MountHooks
  void before_open(const Opening& opening, std::function<void(Status)> done) override;
  void not_opened(const Opening& opening) override;
  void opened(const FileName& file, const HowOpened& how) override;
  Status before_close(const FileName& file, uint32_t pid) override;
  bool is_being_copied(const FileName& file) override { return copies_.is_pending(file.database); }
  void one_closed(const FileName& file, const HowOpened& how) override;
  void closed(const FileName& file) override;
  Status before_write(const FileName& file, uint64_t offset_bytes, ByteView data) override;
  Status may_write(const FileName& file, const Writer& writer) override;
  Status before_resize(const FileName& file, uint64_t size_bytes) override;
  void after_resize(const FileName& file, uint64_t size_bytes) override;
  void after_chmod(const FileName& file) override;
  Status before_emptying(const FileName& file, uint32_t pid) override;
  Status before_sync(const FileName& file) override;
  void after_sync(const FileName& file, const Status& synced) override;
  Status before_unlink(const FileName& file) override;
  void after_unlink(const FileName& file) override;
  void removed_unasked(const FileName& file) override { file_removed(file.text()); }
  Status may_rename(const Renaming& renaming) override;
  Status before_rename(const Renaming& renaming) override;
  void after_rename(const Renaming& renaming) override;
  Status before_mkdir(const std::string& name) override;
  Status before_rmdir(const std::string& name) override;
  bool is_virtual_name(const std::string& name) override;
  Result<std::optional<std::string>> virtual_file(const std::string& name) override;
  std::optional<size_t> virtual_size(const std::string& name) override;
  std::optional<int64_t> virtual_time_ms(const std::string& name) override;
  bool is_lock_file(const std::string& name) override;
  void lock_file_opened(const std::string& name) override;
  std::vector<std::string> virtual_names() override;
  bool is_visible(const FileName& file) override;
  bool is_settled(const FileName& file) override;
  bool made_behind_mount(const FileName& file) override;
  bool may_pass_through(const FileName& journal) override;
  bool guards_wal(const FileName& wal) override;
  void commit_frame_written(const FileName& wal, uint64_t offset_bytes, std::function<void(Status)> done) override;
  bool yields_name(const std::string& name) override;
  bool takes_databases() override { return node_.is_primary(); }

  // FrontEnd
  Result<std::unique_ptr<LockClient>> lock_client(const std::string& name) override;
  Status file_resized(const std::string& file_name) override;
  Status file_written(const std::string& name) override;
  void file_created(const std::string& file_name) override;
  void file_removed(const std::string& file_name) override;
  void database_changed(const std::string& name) override;
  void begins_capture(const std::shared_ptr<Database>& database) override;
  bool has_users() override { return copies_.has_open(); }

 private:
  using Opens = std::vector<std::function<void(Status)>>;

  void open_on_primary(const Opening& opening, std::function<void(Status)> done);
  Status make_renamed(const Renaming& renaming);
  Status may_open_on_primary(const Opening& opening);
  void open_wal_on_primary(const Opening& opening, std::function<void(Status)> done);
  void open_on_replica(const Opening& opening, std::function<void(Status)> done);
  void wait_readable(const std::string& name, const Opens& opens);
  void wake_on_replica(std::shared_ptr<Database> database, const Opens& opens);
  Status empty_database(Database& database);
  Status begin_copy_over(Database& database);
  Status before_database_write(Database& database, uint64_t offset_bytes, ByteView data);
  std::shared_ptr<Database> started(const FileName& file, Status* why);
  std::optional<std::string> node_file(const std::string& name);
  bool shows_lock_file(const std::string& name);
  std::shared_ptr<Database> positioned(const std::string& name);
  Status refused(const FileName& file, Status status);

  // -- database_hooks_role.cc
  Status check_primary(const FileName& file);
  Status check_captured(const FileName& file, Database& database);
  Status commit_journal(const FileName& journal, const std::shared_ptr<Database>& database);
  bool is_async(const FileName& file) const;
  bool wants_guard(const FileName& wal, Database& database);
  ReplicaOpen replica_open() const;
  std::shared_ptr<Database> captured(const FileName& file);
  std::shared_ptr<Database> told_of_sync(const FileName& file);
  bool replica_is_read_only() const;

  Node& node_;
  Log log_;
  std::atomic<Mount*> mount_{nullptr};
  std::atomic<bool> told_of_halt_{false};
  CopiesIn copies_;
  Mutex mutex_;
  bool takes_opens_ GUARDED_BY(mutex_) = false;
  std::vector<std::function<void()>> early_opens_ GUARDED_BY(mutex_);
  std::map<std::string, Opens> waiting_ GUARDED_BY(mutex_);      // by database
  std::map<std::string, Deadline> refusals_ GUARDED_BY(mutex_);  // when each was last
};

}  // namespace litefs
