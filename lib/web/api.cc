#include "web/api.h"

#include "base/file_choice.h"
#include "base/json_writer.h"
#include "base/unit_text.h"
#include "node/core/node_file.h"
#include "node/node.h"
#include "node/readiness.h"
#include "web/answers.h"
#include "web/browser_guard.h"
#include "web/operation_http.h"

namespace litefs {
namespace {

constexpr char kOpenApi[] =
#include <openapi.json.h>

#include <algorithm>
#include <functional>
    ;

bool is_loopback(const std::string& peer) {
  return peer.starts_with("127.") || peer.starts_with("[::1]") || peer.starts_with("[::ffff:127.");
}

bool admits_client(HttpControl control, const HttpExchange& exchange) {
  const bool is_here = is_on_local_socket(exchange) || is_loopback(exchange.peer());
  return control == HttpControl::kAll || (control == HttpControl::kLocal && is_here);
}

// Only the parameters that say what is acted on: a client may put a token into any other by mistake.
std::string audit_text(const RequestHead& request) {
  constexpr size_t kValueBytesMax = 256;
  std::string text = request.method + " " + std::string(request.raw_path());
  for (const char* name : {"name", "nodeID", "role", "expires", "id", "action", "node", "all", "force", "local", "skip"}) {
    const std::optional<std::string> value = request.query(name);
    if (value && !Token::parse(*value).ok())
      text.append(" ").append(name).append("=").append(value->substr(0, kValueBytesMax));
  }
  return text;
}

Status respond_with(HttpExchange& exchange, const char* type, std::string_view body) {
  exchange.respond(200, type, body);
  return {};
}

Status respond_ok(HttpExchange& exchange, Node& node) {
  return respond_with(exchange, "text/plain", healthy_text(node) + "\n");
}

Status refuse_remote_write(Api&, const HttpExchangePtr&) {
  return Error(ErrorCode::kUnsupported,
               "this route of LiteFS's nodes is not served: write on the primary, or set 'replica-writes: forward'");
}

}  // namespace

template <class Op, auto kPart>
constexpr Api::Route Api::operation(AccessRole role, unsigned rules, Serve serve) {
  const auto call = [](Api& api, const std::any& any) {
    return (api.*kPart).run(std::any_cast<const op::Call<Op>&>(any));
  };
  return {Op::kMethod, Op::kPath, role, rules, serve, call};
}

template <class Op, auto kPart>
constexpr Api::Route Api::operation(AccessRole role, unsigned rules) {
  return operation<Op, kPart>(role, rules, [](Api& api, const HttpExchangePtr& exchange) {
    return op::serve<Op>(api.threads_, exchange, [&](const op::Call<Op>& call) { return (api.*kPart).run(call); });
  });
}

template <auto kPart, auto kFunction>
Status Api::handler(Api& api, const HttpExchangePtr& exchange) {
  return std::invoke(kFunction, api.*kPart, exchange);
}

// Clients of the port share reports, which limits their cost. The node's own user never waits behind those clients.
template <class Op>
Status Api::serve_report(Api& api, const HttpExchangePtr& exchange) {
  if (is_on_local_socket(*exchange))
    return op::serve<Op>(api.threads_, exchange, [&](const op::Call<Op>& call) { return api.monitor_.run(call); });
  return api.monitor_.share_report(exchange, TRY(op::read_request<Op>(exchange->request())), api.audience_);
}

// A new public route also goes into openapi.json and docs/reference/http-api.md.
const Api::Route Api::kRoutes[] = {
    {"GET", "/healthz", AccessRole::kAnyone, 0,
     [](Api& api, auto& exchange) { return respond_ok(*exchange, api.node_); }},
    {"GET", "/readyz", AccessRole::kAnyone, 0, [](Api& api, auto& exchange) { return api.readiness(*exchange); }},
    {"GET", "/info", AccessRole::kStatus, 0, [](Api& api, auto& exchange) { return api.info(*exchange); }},
    operation<op::GetStatus, &Api::monitor_>(AccessRole::kStatus, kNoWorker, serve_report<op::GetStatus>),
    operation<op::GetCluster, &Api::monitor_>(AccessRole::kStatus, kNoWorker, serve_report<op::GetCluster>),
    {"GET", "/metrics", AccessRole::kMetrics, 0, handler<&Api::monitor_, &Monitor::metrics>},
    {"GET", "/overview", AccessRole::kStatus, 0,
     [](Api& api, auto& exchange) { return api.monitor_.overview(exchange, api.audience_); }},
    {"GET", "/", AccessRole::kStatus, 0, [](Api&, auto& exchange) { return Monitor::page(*exchange); }},
    {"GET", "/page.css", AccessRole::kStatus, 0, [](Api&, auto& exchange) { return Monitor::style(*exchange); }},
    {"GET", "/page.js", AccessRole::kStatus, 0, [](Api&, auto& exchange) { return Monitor::script(*exchange); }},
    {"GET", "/openapi.json", AccessRole::kStatus, 0,
     [](Api&, auto& exchange) { return respond_with(*exchange, kJsonType, kOpenApi); }},

    {"GET", "/databases", AccessRole::kStatus, 0, handler<&Api::databases_, &DatabaseApi::list>},
    operation<op::GetDatabase, &Api::databases_>(AccessRole::kStatus, 0,
                                                 handler<&Api::databases_, &DatabaseApi::serve_one>),
    {"GET", "/position", AccessRole::kRead, 0, handler<&Api::databases_, &DatabaseApi::serve_position>},
    {"GET", "/events", AccessRole::kStatus, kEndsWithClient, handler<&Api::events_, &EventFeed::follow>},
    {"GET", "/changes", AccessRole::kStatus, 0, handler<&Api::changes_, &ChangesApi::list>},
    operation<op::FollowFeed, &Api::changes_>(AccessRole::kRead, kPortControl | kEndsWithClient,
                                              handler<&Api::changes_, &ChangesApi::follow>),
    {"POST", "/databases/{name}/changes", AccessRole::kRead, kPortControl | kEndsWithClient,
     handler<&Api::changes_, &ChangesApi::follow>},

    {"POST", "/promote", AccessRole::kAdmin, kControl, handler<&Api::roles_, &RoleApi::promote>},
    {"POST", "/handoff", AccessRole::kAdmin, kControl, handler<&Api::roles_, &RoleApi::hand_off>},
    {"POST", "/app", AccessRole::kAdmin, kControl, handler<&Api::roles_, &RoleApi::control_application>},
    {"POST", "/cluster/change", AccessRole::kAdmin, kControl, handler<&Api::roles_, &RoleApi::change_members>},

    {"POST", "/import", AccessRole::kAdmin, kControl | kEndsWithClient,
     [](Api& api, auto& exchange) { return api.transfers_.begin_import(exchange); }},
    {"GET", "/export", AccessRole::kRead, kControl,
     [](Api& api, auto& exchange) { return api.export_database(exchange); }},
    operation<op::Verify, &Api::catalog_>(AccessRole::kAdmin, kControl),
    {"POST", "/delete", AccessRole::kAdmin, kControl, handler<&Api::kept_, &KeptApi::delete_database>},
    {"POST", "/undelete", AccessRole::kAdmin, kControl, handler<&Api::kept_, &KeptApi::undelete>},
    {"POST", "/erase", AccessRole::kAdmin, kPortControl, handler<&Api::erase_, &EraseApi::erase>},
    {"GET", "/kept", AccessRole::kRead, 0, handler<&Api::kept_, &KeptApi::list>},
    {"GET", "/kept/export", AccessRole::kRead, kControl,
     [](Api& api, auto& exchange) { return api.kept_.export_copy(exchange, api.audience_); }},
    {"POST", "/kept/import", AccessRole::kAdmin, kControl | kEndsWithClient,
     [](Api& api, auto& exchange) { return api.kept_.import_keeping(exchange, false); }},
    {"POST", "/kept/continue", AccessRole::kAdmin, kControl | kEndsWithClient,
     [](Api& api, auto& exchange) { return api.kept_.import_keeping(exchange, true); }},
    {"POST", "/kept/restore", AccessRole::kAdmin, kControl, handler<&Api::kept_, &KeptApi::restore>},
    {"POST", "/kept/remove", AccessRole::kAdmin, kControl, handler<&Api::kept_, &KeptApi::remove>},

    operation<op::GetBackup, &Api::backup_>(AccessRole::kRead),
    operation<op::SyncBackup, &Api::backup_>(AccessRole::kAdmin, kPortControl | kEndsWithClient),
    operation<op::GetLossMark, &Api::sync_>(AccessRole::kRead),
    operation<op::Sync, &Api::sync_>(AccessRole::kRead),
    {"POST", "/tokens", AccessRole::kAdmin, kPortControl, handler<&Api::access_, &AccessControl::issue_token>},
    {"DELETE", "/tokens", AccessRole::kAdmin, kPortControl, handler<&Api::access_, &AccessControl::revoke_token>},
    {"POST", "/halt", AccessRole::kAdmin, 0, refuse_remote_write},
    {"DELETE", "/halt", AccessRole::kAdmin, 0, refuse_remote_write},
    {"POST", "/tx", AccessRole::kAdmin, 0, refuse_remote_write},

    // The routes below /local/.
    operation<op::GetMetrics, &Api::monitor_>(AccessRole::kAdmin),
    operation<op::Promote, &Api::roles_>(AccessRole::kAdmin, kLogged | kNoWorker),
    operation<op::HandOff, &Api::roles_>(AccessRole::kAdmin, kLogged | kNoWorker),
    operation<op::ControlApplication, &Api::roles_>(AccessRole::kAdmin, kLogged | kNoWorker),
    operation<op::ChangeMembers, &Api::roles_>(AccessRole::kAdmin, kLogged | kNoWorker),
    operation<op::CheckImport, &Api::catalog_>(AccessRole::kAdmin, kLogged),
    operation<op::CheckKeepable, &Api::catalog_>(AccessRole::kAdmin),
    operation<op::CapturePosition, &Api::catalog_>(AccessRole::kAdmin),
    operation<op::Delete, &Api::catalog_>(AccessRole::kAdmin, kLogged),
    operation<op::Export, &Api::catalog_>(AccessRole::kAdmin, kLogged | kEndsWithClient),
    operation<op::VerifyLocally, &Api::catalog_>(AccessRole::kAdmin, kEndsWithClient),
};

Api::Api(Node& node, WebThreads& threads, Importer importer, OperationRunner runner, TokenLedger tokens)
    : node_(node),
      threads_(threads),
      access_(node, threads, std::move(tokens)),
      reporter_(node, threads),
      monitor_(node, threads, reporter_),
      databases_(node, threads, reporter_),
      events_(node, threads),
      changes_(node, threads),
      transfers_(node, threads, std::move(importer)),
      kept_(node, threads, transfers_, std::move(runner)),
      erase_(node, threads),
      catalog_(node, threads),
      roles_(node, threads),
      backup_(node, threads),
      sync_(node, threads) {}

const Api::Route* Api::find_route(std::string_view path, std::string_view method) {
  if (method == "HEAD") method = "GET";
  const Route* const found = std::ranges::find_if(
      kRoutes, [&](const Route& route) { return route.path == path && (method.empty() || route.method == method); });
  return found == std::end(kRoutes) ? nullptr : found;
}

// The request's path as the table writes it. Empty for a local route on the port, where no such route exists.
std::string_view Api::route_path_of(HttpExchange& exchange) const {
  const std::string_view path = exchange.request().raw_path();
  if (path.starts_with(op::kLocalPrefix) && !is_on_local_socket(exchange)) return "";
  if (!path.starts_with(DatabaseApi::kPrefix)) return path;
  return changes_.database_of(path) ? op::FollowFeed::kPath : op::GetDatabase::kPath;
}

bool Api::needs_worker(const RequestHead& request) {
  const Route* const route = find_route(request.raw_path());
  return route == nullptr || !(route->rules & kNoWorker);
}

void Api::begin_stop() {
  is_stopping_ = true;
  events_.end_all();
  changes_.end_all();
}

// The node's own process may do whatever its user may do on the local socket.
void Api::call(const op::DirectCall& call) {
  const Route* const route = find_route(call.path, call.method);
  CHECK(route != nullptr && route->call != nullptr && !(route->rules & kControlledOnSocket));
  Status begun = begin(*route, {.method = std::string(call.method), .target = call.target}, "the node's own process");
  if (begun.ok()) begun = route->call(*this, call.call);
  if (!begun.ok()) call.refuse(begun.error());
}

void Api::serve(const HttpExchangePtr& exchange) {
  exchange->add_header("Date", http_date(node_.environment().clock.wall_ms()));
  const std::string_view path = route_path_of(*exchange);
  const Route* const route = find_route(path);
  // A half-closed connection looks like a closed one, and a wait must end when its client has gone.
  const bool waits = (route && route->rules & kEndsWithClient) || exchange->request().raw_path().ends_with("/wait");
  if (!waits) exchange->allow_half_close();
  const auto admitted = access_.admit(exchange, route ? route->role : AccessRole::kMetrics, path == "/position");
  if (const auto* refusal = std::get_if<AccessRefusal>(&admitted)) {
    const RequestHead& request = exchange->request();
    const bool opens_page = path == "/" && (request.method == "GET" || request.method == "HEAD") &&
                            request.headers.find("Authorization") == nullptr;
    return opens_page ? Monitor::ask_for_token(*exchange) : exchange->respond_line(refusal->status, refusal->line);
  }
  const auto& caller = std::get<Caller>(admitted);
  if (caller.role != AccessRole::kAnyone) {
    exchange->add_header("Litefs-Id", capital_hex16(node_.node_file().node().value));
    if (const uint64_t id = node_.node_file().cluster())
      exchange->add_header("Litefs-Cluster-Id", "LFSC" + capital_hex16(id));
  }
  route ? dispatch(exchange, path, caller) : exchange->respond_line(404, "404 page not found");
}

void Api::dispatch(const HttpExchangePtr& exchange, std::string_view path, const Caller& caller) {
  const Route* const route = find_route(path, exchange->request().method);
  if (route == nullptr) {
    std::string allowed;
    for (const Route& other : kRoutes) {
      if (other.path != path) continue;
      allowed.append(allowed.empty() ? "" : ", ").append(other.method == "GET" ? "GET, HEAD" : other.method);
    }
    exchange->add_header("Allow", allowed);
    return exchange->respond_line(405, "method not allowed");
  }
  if (const Status allowed = check_may_control(*exchange, *route); !allowed.ok())
    return exchange->respond_line(403, allowed.error().message());
  audience_ = audience_of(*exchange, caller);
  Status begun = begin(*route, exchange->request(), caller.who);
  if (begun.ok()) begun = route->serve(*this, exchange);
  if (begun.ok()) return;
  // Why a node is not ready may name its databases and peers.
  const bool is_withheld = route->role == AccessRole::kAnyone && caller.role < AccessRole::kStatus &&
                           begun.error().code() != ErrorCode::kInvalid;
  respond_error(*exchange, is_withheld ? Error(ErrorCode::kBusy, "not ready") : begun.error());
}

Status Api::check_may_control(HttpExchange& exchange, const Route& route) const {
  if (!(route.rules & kControlledOnPort) && !route.path.starts_with(op::kLocalPrefix)) return {};
  // Any site can have its visitors' browsers send requests to their localhost.
  TRY(check_not_from_page(exchange.request().headers, node_.options()));
  if (is_on_local_socket(exchange) && !(route.rules & kControlledOnSocket)) return {};
  if (admits_client(node_.options().http_control, exchange)) return {};
  return Error(ErrorCode::kInvalid, "http.control forbids this; run 'litefs' on the node's machine, without -url");
}

Status Api::begin(const Route& route, const RequestHead& request, const std::string& who) {
  if (!(route.rules & kNoWorker)) {
    if (is_stopping_) return node_is_stopping();
    if (!threads_.ensure_worker()) return Error(ErrorCode::kUnavailable, "no thread can be started for the request");
  }
  if (route.rules & kLogged)
    node_.environment().log.info("admin request").kv("request", audit_text(request)).kv("by", who);
  return {};
}

// A client that needed no token is an administrator only if http.control lets it act as one.
Audience Api::audience_of(const HttpExchange& exchange, const Caller& caller) const {
  const bool is_known = exchange.identity().is_encrypted || is_on_local_socket(exchange);
  const bool is_admin =
      caller.role == AccessRole::kAdmin && (is_known || admits_client(node_.options().http_control, exchange));
  return is_admin ? Audience::kAdministrators : Audience::kReaders;
}

Status Api::export_database(const HttpExchangePtr& exchange) {
  if (audience_ == Audience::kAdministrators || exchange->request().query("name") != kArchiveName)
    return transfers_.begin_export(exchange);
  exchange->respond_line(403, kFilesNeedAdmin);
  return {};
}

Status Api::info(HttpExchange& exchange) {
  const bool is_primary = node_.role() == NodeRole::kPrimary;
  const Options& options = node_.options();
  JsonWriter json;
  json.begin_object();
  if (const uint64_t id = node_.node_file().cluster()) json.key("clusterID").value("LFSC" + capital_hex16(id));
  json.key("isPrimary").value(is_primary).key("candidate").value(is_primary || node_.is_configured_candidate());
  json.key("path").value(options.data_dir).key("primary").begin_object();
  json.key("hostname").value(is_primary ? options.hostname : node_.primary_hostname());
  return respond_with(exchange, kJsonType, json.end_object().end_object().take());
}

Status Api::readiness(HttpExchange& exchange) {
  const std::optional<int64_t> lag_max_ms = TRY(parameter(exchange, "max-lag", parse_duration_ms));
  const std::optional<std::string> wanted = exchange.request().query("role");
  if (wanted && wanted != "primary" && wanted != "replica") {
    return Error(ErrorCode::kInvalid, "role: is neither primary nor replica");
  }
  if (is_winding_down_) return Error(ErrorCode::kBusy, "this node is stopping");
  TRY(check_ready(node_));
  const std::string role = node_role_name(node_.role());
  if (wanted && wanted != role) return Error(ErrorCode::kBusy, "this node's role is " + role);
  if (wanted == "primary" && !node_.takes_writes()) return node_.read_only();
  const std::optional<int64_t> lag_ms = node_.lag_ms();
  if (!lag_max_ms || (lag_ms && lag_ms <= lag_max_ms)) return respond_ok(exchange, node_);
  return Error(ErrorCode::kBusy, "this node's lag is " + (lag_ms ? duration_text(*lag_ms) : "not known"));
}

}  // namespace litefs
