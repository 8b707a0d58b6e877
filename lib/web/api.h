// The table of everything that a node can be asked, and the checks that come before each row's function.
//
// A request arrives by HTTP, from the port or from DATA/api.sock, or as a direct call from the node's own process.
// Thread rule: the web loop's thread.
#pragma once

#include <any>
#include <atomic>
#include <string>
#include <string_view>

#include "web/access_control.h"
#include "web/backup_api.h"
#include "web/catalog_api.h"
#include "web/changes_api.h"
#include "web/database_api.h"
#include "web/erase_api.h"
#include "web/event_feed.h"
#include "web/kept_api.h"
#include "web/monitor.h"
#include "web/operations.h"
#include "web/role_api.h"
#include "web/sync_api.h"
#include "web/transfers.h"

namespace litefs {

class Api {
 public:
  Api(Node& node, WebThreads& threads, Importer importer, OperationRunner runner, TokenLedger tokens);

  void serve(const HttpExchangePtr& exchange);
  void call(const op::DirectCall& call);
  TokenKeeper& tokens() { return access_.tokens(); }
  EraseApi& erasures() { return erase_; }
  void security_changed() { access_.security_changed(); }
  // By any thread. From here on /readyz answers 503.
  void wind_down() { is_winding_down_ = true; }
  // Ends the streams of events and changes. From here on only requests that need no worker are served.
  void begin_stop();
  static bool needs_worker(const RequestHead& request);

 private:
  enum Rule : unsigned {
    kLogged = 1,             // as an "admin request"
    kControlledOnPort = 2,   // http.control restricts it on the port
    kControlledOnSocket = 4,  // and `http.control: none` also forbids it on the local socket
    kEndsWithClient = 8,     // a client that half-closes its connection cancels the request
    kNoWorker = 16,          // on the local socket it starts no thread, and is also served while the node stops

    kControl = kLogged | kControlledOnPort | kControlledOnSocket,
    kPortControl = kLogged | kControlledOnPort,  // for commands that have no route below /local/
  };
  // An error is sent as the answer.
  using Serve = Status (*)(Api& api, const HttpExchangePtr& exchange);
  struct Route {
    std::string_view method;  // GET includes HEAD
    std::string_view path;
    AccessRole role;  // the same for all methods of a path
    unsigned rules;
    Serve serve;
    Status (*call)(Api& api, const std::any& call) = nullptr;  // of a typed operation
  };
  static const Route kRoutes[];

  // The row of a typed operation, whose function is run() of the member `kPart`.
  template <class Op, auto kPart>
  static constexpr Route operation(AccessRole role, unsigned rules = 0);
  // The same for an operation whose HTTP form is written by hand.
  template <class Op, auto kPart>
  static constexpr Route operation(AccessRole role, unsigned rules, Serve serve);
  // A `Serve` that calls a function of the member `kPart`.
  template <auto kPart, auto kFunction>
  static Status handler(Api& api, const HttpExchangePtr& exchange);

  // Null if there is none. With an empty method, any row of the path.
  static const Route* find_route(std::string_view path, std::string_view method = "");
  std::string_view route_path_of(HttpExchange& exchange) const;
  void dispatch(const HttpExchangePtr& exchange, std::string_view path, const Caller& caller);
  Status check_may_control(HttpExchange& exchange, const Route& route) const;
  // The last step before a row's function.
  Status begin(const Route& route, const RequestHead& request, const std::string& who);
  Audience audience_of(const HttpExchange& exchange, const Caller& caller) const;
  template <class Op>
  static Status serve_report(Api& api, const HttpExchangePtr& exchange);
  Status export_database(const HttpExchangePtr& exchange);
  Status info(HttpExchange& exchange);
  Status readiness(HttpExchange& exchange);

  Node& node_;
  WebThreads& threads_;
  AccessControl access_;
  Reporter reporter_;
  Monitor monitor_;
  DatabaseApi databases_;
  EventFeed events_;
  ChangesApi changes_;
  Transfers transfers_;
  KeptApi kept_;
  EraseApi erase_;
  CatalogApi catalog_;
  RoleApi roles_;
  BackupApi backup_;
  SyncApi sync_;
  Audience audience_ = Audience::kReaders;  // of the request that is being dispatched
  std::atomic<bool> is_winding_down_{false};
  bool is_stopping_ = false;
};

}  // namespace litefs
