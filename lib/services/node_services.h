// A node with the services around it: TLS, the backup, the feeds, the HTTP API and the proxy. Every front end gets its
// node from here, so a service is wired in one place, and starts and stops in one order.
//
// The steps of a run:
//   1. create() takes the data directory and the ports. Before that it may restore an empty one from the backup.
//   2. The front end opens the databases, and gives itself to the node.
//   3. serve() admits peers and clients.
//   4. wind_down() makes the health checks fail. Requests under way go on until is_drained().
//   5. stop() ends the HTTP API, and then the node, which hands its role over and uploads what its backup lacks. The
//      local socket tells the status meanwhile.
//   6. close_proxy() lets the requests that have waited go to the next primary, until is_drained().
// Steps 4 and 6 may be left out.
//
// Thread rule: node() and web() by any thread; the rest by one thread at a time.
#pragma once

#include <chrono>
#include <functional>
#include <memory>

#include "node/node.h"
#include "tls/security.h"
#include "web/importer.h"
#include "web/operation_runner.h"

namespace litefs {

class BackupService;
class Bucket;
class LogThread;
class Proxy;
class WebService;
namespace changes {
class FeedService;
}

class NodeServices {
 public:
  struct Settings {
    Importer importer;                // for POST /import
    OperationRunner run_operation{};  // for the routes of web/kept_api.h
    // Proxy::create, which is no part of the library. Null: the keys below `proxy` have no effect.
    Result<std::unique_ptr<Proxy>> (*make_proxy)(Node& node) = nullptr;
    // How long a predecessor that was killed may keep the data directory and the port.
    std::chrono::milliseconds predecessor_max{0};
    // Asked while create() restores a backup or waits for its store, on the caller's thread. True: it ends, kCancelled.
    std::function<bool()> is_cancelled{};
    std::function<void()> before_proxy = [] {};  // which takes its port at once
    bool is_beside_application = false;          // these two as in BootstrapSettings
    Epoch displaced_from{};
    bool has_log = true;  // else its lines go nowhere, and need no thread
  };
  static Result<std::unique_ptr<NodeServices>> create(const NodeEnvironment& environment, const Options& given,
                                                      const Settings& settings);
  ~NodeServices();
  NodeServices(const NodeServices&) = delete;
  NodeServices& operator=(const NodeServices&) = delete;

  Node& node() { return *node_; }
  // Takes the calls of the node's own process.
  WebService& web() { return *web_; }
  // Null if there is none.
  Proxy* proxy() { return proxy_.get(); }

  Status serve();
  // Reads the files again. Connections stay, unless their peers are no longer trusted. An error changes nothing.
  Status reload_security(const SecurityOptions& options);
  // May be called again.
  void wind_down();
  // Whether the proxy is ready for the next step of a stop. The proxy limits how long that takes.
  bool is_drained() const;
  // May be called again.
  void stop();
  // Before stop(), if the data directory is gone: the stop does not wait for the backup.
  void abandon_backup();
  // After stop(): an error if the backup lacks commits, and no other node has taken over.
  const Status& backup_outcome() const { return backup_outcome_; }
  void close_proxy();
  // Ends the proxy and frees its port, at any step.
  void end_proxy();

 private:
  NodeServices();

  std::unique_ptr<Security> security_;
  std::unique_ptr<Runtime> runtime_;
  std::unique_ptr<Bucket> bucket_;               // null unless the lease is there
  std::unique_ptr<BackupService> backup_;        // null if there is none
  std::unique_ptr<RequestGate> proxied_writes_;  // null without a proxy
  std::unique_ptr<changes::FeedService> feeds_;  // null without changes.databases
  std::unique_ptr<Node> node_;
  std::unique_ptr<WebService> web_;
  Status backup_outcome_;
  std::unique_ptr<Proxy> proxy_;  // null if there is none
  std::shared_ptr<LogThread> log_thread_;
};

}  // namespace litefs
