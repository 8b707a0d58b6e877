// A process's access to the node of a data directory. Several processes may use one data directory: one of them, the
// owner, runs the node; the others are its clients.
//
// A process that opens a data directory owns the node if no other process does; else it becomes a client. When the
// owner ends, in whatever way, one of the clients becomes the owner, and the others become clients of that one.
// SQLite's connections stay open meanwhile. What they ask for waits, up to kOwnerMax; then it fails as a full disk
// would, so that SQLite takes the transaction back. Commits in the WAL do not wait: the next owner captures them.
//
// Only a process with the directory's settings may own the node, or join it (node/cluster/stored_settings.h).
//
// A process that finds `litefs serve` running is its guest (guest_server.h), and stays one when that node ends.
//
// DATA/lock has two locks (node_file.h). The owner holds the first. The owner and all clients share the second, so that
// a new owner learns whether other processes have the databases open.
//
// Thread rule: opened and destroyed by one thread, while no connection has a database open; the rest by any thread.
#pragma once

#include <atomic>
#include <chrono>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "base/log.h"
#include "base/mutex.h"
#include "config/open_options.h"
#include "embed/current_owner.h"
#include "embed/directory_use.h"
#include "embed/importer_slot.h"
#include "embed/ipc_server.h"
#include "embed/node_listener.h"
#include "env/beneath.h"
#include "services/past_states.h"
#include "services/witness_link.h"
#include "sqlite/deferred_close.h"

namespace litefs {

inline constexpr const char* kBackupMayLackText = "the backup may lack the last commits";

class NodeAccess final : private NodeListener {
 public:
  static constexpr std::chrono::milliseconds kOwnerMax{30'000};

  // kClientOnly is for a command, which knows no option but the data directory, and so must never run the node.
  enum class Mode { kOwnerOrClient, kClientOnly };
  static Result<std::unique_ptr<NodeAccess>> open(const OpenOptions& given, NodeListener& listener, Mode mode);
  ~NodeAccess() override;
  // For a process that ends while its threads still use databases. Stops this process's node in order, and frees
  // nothing. The next owner captures what is committed from then on.
  void end();
  // As litefs_close() and litefs_stop(). Only the destructor may follow.
  Status close();
  Status stop(std::chrono::milliseconds timeout);

  DeferredCloseFileSystem& files() { return files_; }
  const Options& options() const { return options_; }
  const Log& log() const { return log_; }
  const std::string& vfs_name() const { return vfs_name_; }
  NodeListener& listener() { return listener_; }
  // DATA/db, without symbolic links.
  const std::string& root() const { return directory_->root(); }
  // This process's node; null while another process owns the node. It stays until the access is destroyed.
  std::shared_ptr<EmbeddedNode> own_node() { return owner_.get().node; }
  bool is_guest() const { return is_guest_; }
  NodeRole role();
  std::string primary_hostname();

  Result<std::string> address();
  Result<NodeStatus> status();
  Result<std::optional<int64_t>> lag_ms();
  // As EmbeddedNode's functions of these names.
  Result<Position> position(const std::string& name, bool drains);
  Status wait_position(const std::string& name, const Position& wanted, std::chrono::milliseconds timeout);
  Status wait_ready(std::chrono::milliseconds timeout);
  Status delete_database(const std::string& name);
  Status sync_backup(const std::string& name, std::chrono::milliseconds timeout);
  // A connection of this process begins a write transaction on the primary.
  void note_write(const std::string& name);
  // For a process that is about to leave the node. Waits up to backup.stop-timeout until the backup has the commits of
  // this process, and all commits if this process runs the primary. Another process that runs the node may be ending
  // too, so its presence is not enough.
  Status upload_last_commits();
  // Whether a commit is to wait for confirm_commit(), unless its connection has a durability of its own.
  bool confirms_commits(const std::string& name) const;
  Result<CommitMark> mark_commit(const std::string& name);
  // kOutcomeUnknown, whatever the reason is. It waits for durability.timeout, or for `wait_min_ms` if that is longer.
  Status confirm_commit(const std::string& name, const Result<CommitMark>& mark, int64_t wait_min_ms = 0);
  // Stands for the term in which the node was last seen to be the primary. 0: none. Costs next to nothing.
  uint64_t last_term() const { return last_term_; }
  // Waits until what the database showed at some time after last_term() was `term` has reached its durability level.
  // kReadOnly: the node has not been the primary ever since.
  Status confirm_read(const std::string& name, uint64_t term);
  // Waits until the connected replicas have what is committed. An error: they have not, or they have left before
  // they had it.
  Status wait_for_replicas(std::chrono::steady_clock::time_point until);
  // A connection of this process has opened the database by another VFS.
  void report_bypass(const std::string& name);
  // From here on the listener is told of positions. An owner's listener always is.
  void follow_positions();

  // For the gates of this process.
  CurrentOwner& owner() { return owner_; }
  // For POST /import, whenever this process runs the node.
  ImporterSlot& importer() { return importer_; }
  // Each process reads the backup by itself, whichever runs the node.
  PastStates& past() { return *past_; }

 private:
  NodeAccess(const OpenOptions& given, NodeListener& listener, Mode mode)
      : options_(given.options),
        log_(given.log),
        has_log_(given.has_log),
        vfs_name_(given.vfs_name),
        listener_(listener),
        mode_(mode) {}
  Status become_owner();
  Status become_client(bool is_opening);
  Status join();
  void run();
  void take_over();
  void tell_positions();
  std::shared_ptr<IpcServer> server();
  template <class Work>
  auto with_owner(const Work& work) -> decltype(work(NodeOwner()));

  std::set<std::string> written();
  Status sync_own_commits(bool runs_node, std::chrono::steady_clock::time_point until);

  // NodeListener
  void role_changed() override;
  void position_moved(const std::string& name) override;
  void state_changed() override;

  Options options_;
  const Log log_;
  const bool has_log_;
  const std::string vfs_name_;
  NodeListener& listener_;
  const Mode mode_;
  std::atomic<uint64_t> last_term_{0};
  Mutex written_mutex_;  // a leaf
  std::set<std::string> written_ GUARDED_BY(written_mutex_);
  bool is_guest_ = false;  // constant once it is open
  ImporterSlot importer_;
  NodeMetrics metrics_;
  SharedDirectory databases_;
  const std::unique_ptr<FileSystem> real_files_ = posix_file_system(&metrics_.fsync, databases_);
  DeferredCloseFileSystem files_{*real_files_};
  std::unique_ptr<DirectoryUse> directory_;
  std::unique_ptr<WitnessLink> witness_;  // null: there is none
  CurrentOwner owner_;
  const std::unique_ptr<Clock> clock_ = system_clock();
  const std::unique_ptr<Random> random_ = system_random();
  std::unique_ptr<PastStates> past_;  // null if open() has failed early

  Mutex mutex_;
  std::shared_ptr<IpcServer> server_ GUARDED_BY(mutex_);  // of an owner
  std::atomic<bool> follows_{false};
  std::map<std::string, Position> told_;  // thread_'s own
  std::thread thread_;                    // of a client
};

}  // namespace litefs
