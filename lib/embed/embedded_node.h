// A node inside an application: the front end of a node without a mount. It takes the node's locks on the real files.
//
// Connections of this process use those files by SQLite's own descriptors, of which the VFS tells
// DeferredCloseFileSystem. The node's locks are open-file-description locks, which conflict with SQLite's even within
// one process. Thread rule: made and destroyed by one thread; the rest by any thread.
#pragma once

#include <chrono>
#include <functional>
#include <memory>
#include <string>

#include "db/database.h"
#include "embed/node_calls.h"
#include "embed/node_listener.h"
#include "node/core/front_end.h"
#include "services/node_services.h"
#include "sqlite/deferred_close.h"

namespace litefs {

class EmbeddedNode final : public NodeCalls, private FrontEnd {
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
    DeathWitness* witness = nullptr;  // outlives the node
    bool has_log = true;
    OperationRunner run_operation{};
  };
  static Result<std::unique_ptr<EmbeddedNode>> open(const Options& options, const Log& log, NodeListener& listener,
                                                    const StartContext& context);
  ~EmbeddedNode() override;

  EmbeddedNode* embedded() override { return this; }
  FileSystem& files() { return files_; }
  WebService& web() { return services_->web(); }
  // DATA/db.
  const std::string& root() const { return root_; }

  // Node::stop(), and what has to end before.
  void stop();
  // After stop(), as NodeServices has it.
  const Status& backup_outcome() const { return services_->backup_outcome(); }
  // Whether any process has this database's -shm mapped.
  Result<bool> index_in_use(const std::string& name);

  // Records the deletion and removes the files. kNotFound; kReadOnly: on a replica; kBusy: processes have the database
  // open, and the message names them.
  Status delete_database(const std::string& name) override;

 private:
  EmbeddedNode(NodeListener& listener, DeferredCloseFileSystem& files, std::string root)
      : listener_(listener), files_(files), root_(std::move(root)) {}
  Status capture(const std::string& name) override;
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
  void catch_up() override;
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
};

}  // namespace litefs
