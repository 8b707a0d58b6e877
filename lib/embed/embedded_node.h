// A node inside an application: the front end of a node without a mount. It takes the node's locks on the real files.
//
// Connections of this process use those files by SQLite's own descriptors, of which the VFS tells
// DeferredCloseFileSystem. The node's locks are open-file-description locks, which conflict with SQLite's even within
// one process. Threads that wait for a database or a position sleep here: those of this process, and those that answer
// clients (ipc_server.h). Thread rule: made and destroyed by one thread; the rest by any thread.
#pragma once

#include <chrono>
#include <functional>
#include <memory>
#include <string>

#include "base/mutex.h"
#include "embed/node_listener.h"
#include "env/deferred_close.h"
#include "services/node_services.h"

namespace litefs {

class EmbeddedNode final : private FrontEnd {
 public:
  // Processes that may have databases open at the start, and keep them open.
  struct OtherProcesses {
    // Clients of the previous owner, which go on using the databases.
    bool clients = false;
    // Processes that a killed owner had forked. They cannot use what they have open.
    bool orphans = false;
  };
  // Databases that are open at the start stay open. `files` knows of this process's connections and outlives the node;
  // the data directory's path is canonical.
  struct StartContext {
    DeferredCloseFileSystem& files;
    NodeMetrics& metrics;
    Importer importer;
    // Called when the node has taken the data directory and the port. An error ends the start.
    std::function<Result<OtherProcesses>()> taken{};
  };
  static Result<std::unique_ptr<EmbeddedNode>> open(const Options& options, const Log& log, NodeListener& listener,
                                                    const StartContext& context);
  ~EmbeddedNode() override;

  Node& node() { return *node_; }
  FileSystem& files() { return files_; }
  // DATA/db.
  const std::string& root() const { return root_; }

  // From here on every wait ends with kCancelled.
  void cancel_waits();
  // Node::stop(), and what has to end before.
  void stop();
  // Whether any process has this database's -shm mapped.
  Result<bool> index_in_use(const std::string& name);

  // Waits until a replica's database is shown (first_sync.h). kNotFound: the node is ready and has no database of this
  // name; kBusy: the database was not shown in time; kIo: it is stopped.
  Status wait_readable(const std::string& name, std::chrono::milliseconds timeout);
  // Records the deletion and removes the files. kNotFound; kReadOnly: on a replica; kBusy: processes have the database
  // open, and the message names them.
  Status delete_database(const std::string& name) override;
  // `drains`: a primary first captures what has been committed.
  Result<Position> position(const std::string& name, bool drains);
  // Waits until the database has been at `wanted`. Epoch 0: the TXID alone counts; checksum 0: it is not compared.
  // kTimedOut, kDiverged; kIo: the database is stopped.
  Status wait_position(const std::string& name, const Position& wanted, std::chrono::milliseconds timeout);
  // As BackupControl::sync(); an empty name means all databases. kUnsupported: no backup is configured.
  Status sync_backup(const std::string& name, std::chrono::milliseconds timeout);

 private:
  EmbeddedNode(NodeListener& listener, DeferredCloseFileSystem& files, std::string root)
      : listener_(listener), files_(files), root_(std::move(root)) {}
  Result<uint64_t> changes();
  bool wait_change(uint64_t seen, std::chrono::steady_clock::time_point until);
  void note_change();
  Status check_closed(const Database& database);

  // FrontEnd
  Result<std::unique_ptr<LockClient>> lock_client(const std::string& name) override;
  Status file_resized(const std::string&) override { return {}; }
  void file_created(const std::string&) override {}
  void file_removed(const std::string&) override {}
  void database_changed(const std::string&) override {
    note_change();
    listener_.state_changed();
  }
  void begins_capture(const std::shared_ptr<Database>& database) override;
  bool has_users() override;
  void position_moved(const std::string& name) override;
  void role_changed() override {
    note_change();
    listener_.role_changed();
  }
  void became_ready() override { note_change(); }

  NodeListener& listener_;
  DeferredCloseFileSystem& files_;
  const std::string root_;
  const std::unique_ptr<Clock> clock_ = system_clock();
  const std::unique_ptr<Random> random_ = system_random();
  std::unique_ptr<NodeServices> services_;
  Node* node_ = nullptr;  // that of services_

  Mutex mutex_;
  CondVar changed_ GUARDED_BY(mutex_);
  uint64_t changes_ GUARDED_BY(mutex_) = 0;
  bool cancelled_ GUARDED_BY(mutex_) = false;
};

}  // namespace litefs
