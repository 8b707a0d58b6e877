// The paths of the node's port (docs/reference/http-api.md, openapi.json), and the answers that need no module of their own.
// Thread rule: the web loop's thread.
#pragma once

#include "web/access_control.h"
#include "web/backup_api.h"
#include "web/changes_api.h"
#include "web/database_api.h"
#include "web/erase_api.h"
#include "web/event_feed.h"
#include "web/kept_api.h"
#include "web/monitor.h"
#include "web/sync_api.h"
#include "web/transfers.h"
#include "web/verify_api.h"

namespace litefs {

class Api {
 public:
  Api(Node& node, WebThreads& threads, Importer importer, OperationRunner runner, TokenLedger tokens);

  void serve(const HttpExchangePtr& exchange);
  TokenKeeper& tokens() { return access_.tokens(); }
  EraseApi& erasures() { return erase_; }
  void security_changed() { access_.security_changed(); }
  void end_streams() {
    events_.end_all();
    changes_.end_all();
  }
  // By any thread.
  void wind_down() { is_winding_down_ = true; }

 private:
  struct Route {
    std::string_view path;
    std::string_view methods;  // as the header Allow has them
    AccessRole role;
    // An error is the answer.
    Status (*serve)(Api& api, const HttpExchangePtr& exchange);
    bool is_control = false;  // see HttpControl. Each such request is logged
  };
  static const Route kRoutes[];
  static constexpr size_t kRoleRequestsMax = 8;

  void dispatch(const HttpExchangePtr& exchange, const Route& route, const Caller& caller);
  Status check_may_control(HttpExchange& exchange, const Route& route) const;
  Audience audience_of(const HttpExchange& exchange, const Caller& caller) const;
  Status export_database(const HttpExchangePtr& exchange);
  Status info(HttpExchange& exchange);
  Status readiness(HttpExchange& exchange);
  Status status(const HttpExchangePtr& exchange);
  Status promote(const HttpExchangePtr& exchange);
  Status hand_off(const HttpExchangePtr& exchange);
  Status control_app(const HttpExchangePtr& exchange);
  Result<std::function<void(Result<std::string>)>> begin_told_request(const HttpExchangePtr& exchange);
  Status show_cluster(const HttpExchangePtr& exchange);
  Status change_cluster(const HttpExchangePtr& exchange);
  Result<std::function<void(Result<std::string>)>> begin_role_request(const HttpExchangePtr& exchange,
                                                                      const char* failure);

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
  VerifyApi verify_;
  BackupApi backup_;
  SyncApi sync_;
  Audience audience_ = Audience::kReaders;  // of the request that is being dispatched
  size_t role_requests_ = 0;  // that are under way
  std::atomic<bool> is_winding_down_{false};
};

}  // namespace litefs
