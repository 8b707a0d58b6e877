#include "web/api.h"

#include "base/file_choice.h"
#include "base/unit_text.h"
#include "config/primary_alone.h"
#include "node/failover/role_requests.h"
#include "node/node.h"
#include "node/readiness.h"
#include "node/status/status_view.h"
#include "web/answers.h"
#include "web/browser_guard.h"

namespace litefs {
namespace {

constexpr std::string_view kReads = "GET, HEAD";
constexpr std::string_view kChangesPath = "/databases/{name}/changes";
constexpr char kOpenApi[] =
#include <openapi.json.h>
    ;

// As LiteFS writes ids.
std::string capital_hex16(uint64_t id) {
  std::string text = hex16(id);
  for (char& digit : text) digit = digit >= 'a' ? static_cast<char>(digit - 'a' + 'A') : digit;
  return text;
}

bool is_loopback(const std::string& peer) {
  return peer.starts_with("127.") || peer.starts_with("[::1]") || peer.starts_with("[::ffff:127.");
}

bool admits_client(HttpControl control, const HttpExchange& exchange) {
  const bool is_here = !exchange.identity().local_user.empty() || is_loopback(exchange.peer());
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

// A new one goes into openapi.json and docs/reference/http-api.md, too.
const Api::Route Api::kRoutes[] = {
    {"/healthz", kReads, AccessRole::kAnyone,
     [](Api& api, auto& exchange) { return respond_ok(*exchange, api.node_); }},
    {"/readyz", kReads, AccessRole::kAnyone, [](Api& api, auto& exchange) { return api.readiness(*exchange); }},
    {"/info", kReads, AccessRole::kStatus, [](Api& api, auto& exchange) { return api.info(*exchange); }},
    {"/status", kReads, AccessRole::kStatus, [](Api& api, auto& exchange) { return api.status(exchange); }},
    {"/databases", kReads, AccessRole::kStatus, [](Api& api, auto& exchange) { return api.databases_.list(exchange); }},
    {DatabaseApi::kPrefix, kReads, AccessRole::kStatus,
     [](Api& api, auto& exchange) { return api.databases_.serve_one(exchange); }},
    {kChangesPath, "GET, HEAD, POST", AccessRole::kRead,
     [](Api& api, auto& exchange) { return api.changes_.follow(exchange); }, true},
    {"/position", kReads, AccessRole::kRead,
     [](Api& api, auto& exchange) { return api.databases_.serve_position(exchange); }},
    {"/changes", kReads, AccessRole::kStatus, [](Api& api, auto& exchange) { return api.changes_.list(exchange); }},
    {"/events", kReads, AccessRole::kStatus, [](Api& api, auto& exchange) { return api.events_.follow(exchange); }},
    {"/promote", "POST", AccessRole::kAdmin, [](Api& api, auto& exchange) { return api.promote(exchange); }, true},
    {"/handoff", "POST", AccessRole::kAdmin, [](Api& api, auto& exchange) { return api.hand_off(exchange); }, true},
    {"/app", "POST", AccessRole::kAdmin, [](Api& api, auto& exchange) { return api.control_app(exchange); }, true},
    {"/import", "POST", AccessRole::kAdmin,
     [](Api& api, auto& exchange) { return api.transfers_.begin_import(exchange); }, true},
    {"/export", kReads, AccessRole::kRead,
     [](Api& api, auto& exchange) { return api.export_database(exchange); }, true},
    {"/cluster", kReads, AccessRole::kStatus, [](Api& api, auto& exchange) { return api.show_cluster(exchange); }},
    {"/cluster/change", "POST", AccessRole::kAdmin,
     [](Api& api, auto& exchange) { return api.change_cluster(exchange); }, true},
    {"/verify", "POST", AccessRole::kAdmin, [](Api& api, auto& exchange) { return api.verify_.begin(exchange); }, true},
    {"/delete", "POST", AccessRole::kAdmin,
     [](Api& api, auto& exchange) { return api.kept_.delete_database(exchange); }, true},
    {"/undelete", "POST", AccessRole::kAdmin,
     [](Api& api, auto& exchange) { return api.kept_.undelete(exchange); }, true},
    {"/erase", "POST", AccessRole::kAdmin, [](Api& api, auto& exchange) { return api.erase_.erase(exchange); }, true},
    {"/kept", kReads, AccessRole::kRead, [](Api& api, auto& exchange) { return api.kept_.list(exchange); }},
    {"/kept/export", kReads, AccessRole::kRead,
     [](Api& api, auto& exchange) { return api.kept_.export_copy(exchange, api.audience_); }, true},
    {"/kept/import", "POST", AccessRole::kAdmin,
     [](Api& api, auto& exchange) { return api.kept_.import_keeping(exchange, false); }, true},
    {"/kept/continue", "POST", AccessRole::kAdmin,
     [](Api& api, auto& exchange) { return api.kept_.import_keeping(exchange, true); }, true},
    {"/kept/restore", "POST", AccessRole::kAdmin,
     [](Api& api, auto& exchange) { return api.kept_.restore(exchange); }, true},
    {"/kept/remove", "POST", AccessRole::kAdmin,
     [](Api& api, auto& exchange) { return api.kept_.remove(exchange); }, true},
    {"/backup", kReads, AccessRole::kRead, [](Api& api, auto& exchange) { return api.backup_.show(exchange); }},
    {"/backup/sync", "POST", AccessRole::kAdmin, [](Api& api, auto& exchange) { return api.backup_.sync(exchange); },
     true},
    {"/sync", "GET, HEAD, POST", AccessRole::kRead, [](Api& api, auto& exchange) { return api.sync_.serve(exchange); }},
    {"/tokens", "POST, DELETE", AccessRole::kAdmin,
     [](Api& api, auto& exchange) {
       return exchange->request().method == "POST" ? api.access_.issue_token(exchange)
                                                   : api.access_.revoke_token(exchange);
     },
     true},
    {"/halt", "POST, DELETE", AccessRole::kAdmin, refuse_remote_write},
    {"/tx", "POST", AccessRole::kAdmin, refuse_remote_write},
    {"/metrics", kReads, AccessRole::kMetrics, [](Api& api, auto& exchange) { return api.monitor_.metrics(exchange); }},
    {"/overview", kReads, AccessRole::kStatus,
     [](Api& api, auto& exchange) { return api.monitor_.overview(exchange, api.audience_); }},
    {"/", kReads, AccessRole::kStatus, [](Api&, auto& exchange) { return Monitor::page(*exchange); }},
    {"/page.css", kReads, AccessRole::kStatus, [](Api&, auto& exchange) { return Monitor::style(*exchange); }},
    {"/page.js", kReads, AccessRole::kStatus, [](Api&, auto& exchange) { return Monitor::script(*exchange); }},
    {"/openapi.json", kReads, AccessRole::kStatus,
     [](Api&, auto& exchange) { return respond_with(*exchange, kJsonType, kOpenApi); }},
};

Api::Api(Node& node, WebThreads& threads, Importer importer, OperationRunner runner, TokenLedger tokens)
    : node_(node),
      threads_(threads),
      access_(node, threads, std::move(tokens)),
      reporter_(node, threads),
      monitor_(node, reporter_),
      databases_(node, threads, reporter_),
      events_(node, threads),
      changes_(node, threads),
      transfers_(node, threads, std::move(importer)),
      kept_(node, threads, transfers_, std::move(runner)),
      erase_(node, threads),
      verify_(node, threads),
      backup_(node, threads),
      sync_(node, threads) {}

void Api::serve(const HttpExchangePtr& exchange) {
  exchange->add_header("Date", http_date(node_.environment().clock.wall_ms()));
  std::string_view path = exchange->request().raw_path();
  const bool is_feed = changes_.database_of(path).has_value();
  // A client that has closed its connection looks the same, and these must end with their clients.
  const bool waits = is_feed || path == "/events" || path == "/import" || path == "/kept/import" ||
                     path == "/kept/continue" || path == "/backup/sync" || path.ends_with("/wait");
  if (!waits) exchange->allow_half_close();
  if (path.starts_with(DatabaseApi::kPrefix)) path = is_feed ? kChangesPath : DatabaseApi::kPrefix;
  const Route* const route =
      std::find_if(std::begin(kRoutes), std::end(kRoutes), [path](const Route& each) { return each.path == path; });
  const bool is_route = route != std::end(kRoutes);
  const auto admitted = access_.admit(exchange, is_route ? route->role : AccessRole::kMetrics, path == "/position");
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
  is_route ? dispatch(exchange, *route, caller) : exchange->respond_line(404, "404 page not found");
}

void Api::dispatch(const HttpExchangePtr& exchange, const Route& route, const Caller& caller) {
  const RequestHead& request = exchange->request();
  const std::vector<std::string_view> methods = split_list(route.methods, ',');
  if (std::find(methods.begin(), methods.end(), request.method) == methods.end()) {
    exchange->add_header("Allow", std::string(route.methods));
    return exchange->respond_line(405, "method not allowed");
  }
  if (route.is_control) {
    const Status allowed = check_may_control(*exchange, route);
    if (!allowed.ok()) return exchange->respond_line(403, allowed.error().message());
    node_.environment().log.info("admin request").kv("request", audit_text(request)).kv("by", caller.who);
  }
  audience_ = audience_of(*exchange, caller);
  const Status begun = route.serve(*this, exchange);
  if (begun.ok()) return;
  // Why a node is not ready may name its databases and peers.
  const bool is_withheld = route.role == AccessRole::kAnyone && caller.role < AccessRole::kStatus &&
                           begun.error().code() != ErrorCode::kInvalid;
  respond_error(*exchange, is_withheld ? Error(ErrorCode::kBusy, "not ready") : begun.error());
}

Status Api::check_may_control(HttpExchange& exchange, const Route& route) const {
  // Any site can have its visitors' browsers send requests to their localhost.
  TRY(check_not_from_page(exchange.request().headers, node_.options()));
  if (admits_client(node_.options().http_control, exchange)) return {};
  const bool is_own_user = !exchange.identity().local_user.empty();
  // Their commands have no other way.
  const std::string_view path = route.path;
  if (is_own_user && (path == "/tokens" || path == "/backup/sync" || path == "/erase" || path == kChangesPath))
    return {};
  return Error(ErrorCode::kInvalid, "http.control forbids this; run 'litefs' on the node's machine, without -url");
}

// A client that needed no token is an administrator only if http.control lets it act as one.
Audience Api::audience_of(const HttpExchange& exchange, const Caller& caller) const {
  const bool is_known = exchange.identity().is_encrypted || !exchange.identity().local_user.empty();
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

Status Api::status(const HttpExchangePtr& exchange) {
  const std::optional<std::string> view = exchange->request().query("view");
  if (view) {
    const std::optional<StatusView> parsed = parse_status_request(*view);
    if (!parsed) return Error(ErrorCode::kInvalid, "view: is not 'text' or 'json', then a page and a pattern");
    TRY(parse_pattern(parsed->pattern));
  }
  const char* type = view ? "text/plain; charset=utf-8" : kJsonType;
  const auto render = [&node = node_, view](const NodeReport& report) {
    NodeStatus status = report.status;
    if (node.options().fuse_other_files == OtherFiles::kLocal) {
      status.local_files = count_local_files(node.environment().files, node.options().data_dir);
    }
    return view ? status_reply(std::move(status), *view, node.environment().clock.wall_ms()) : status_json(status);
  };
  return reporter_.answer(exchange, type, render, audience_);
}

// Never by force, which may lose transactions: that takes the command on the node's machine.
Status Api::promote(const HttpExchangePtr& exchange) {
  if (may_be_primary(node_.options())) {
    node_.requests().promote(false, TRY(begin_role_request(exchange, "handoff failed: ")));
  } else {
    exchange->respond_line(409, "not eligible to become primary");
  }
  return {};
}

Status Api::hand_off(const HttpExchangePtr& exchange) {
  const std::string name = exchange->request().query("nodeID").value_or("");
  if (name.empty()) return Error(ErrorCode::kInvalid, "invalid node id");
  const uint64_t id = std::strtoull(name.c_str(), nullptr, 16);
  node_.requests().hand_off(name == capital_hex16(id) ? hex16(id) : name,
                            TRY(begin_role_request(exchange, "cannot handoff: ")));
  return {};
}

Status Api::control_app(const HttpExchangePtr& exchange) {
  const std::string action = exchange->request().query("action").value_or("");
  if (!is_app_action(action)) return Error(ErrorCode::kInvalid, "action: is not stop, start or restart");
  node_.requests().control_application(action, TRY(begin_told_request(exchange)));
  return {};
}

Status Api::show_cluster(const HttpExchangePtr& exchange) {
  const std::optional<std::string> view = exchange->request().query("view");
  if (view && view != "text") return Error(ErrorCode::kInvalid, "view: is not 'text'");
  const std::string id = hex16(node_.node_file().cluster());
  return reporter_.answer(exchange, view ? "text/plain; charset=utf-8" : kJsonType, [=](const NodeReport& report) {
    if (view) return "cluster " + id + "\n" + lease_text(report.status.lease);
    JsonWriter json;
    write_lease(json.begin_object().key("cluster_id").value(id).key("lease"), report.status.lease);
    return json.end_object().take();
  });
}

// Never `recover`, for the same reason as no forced promotion.
Status Api::change_cluster(const HttpExchangePtr& exchange) {
  const std::string action = exchange->request().query("action").value_or("");
  const bool adds = action == "join" || action == "add";
  if (!adds && action != "init" && action != "remove")
    return Error(ErrorCode::kInvalid, "action: is not init, join, add or remove");
  std::vector<std::string> words{action};
  const auto require = [&](const std::string& name) -> Status {
    words.push_back(exchange->request().query(name).value_or(""));
    return words.back().empty() ? Error(ErrorCode::kInvalid, name + " required") : Status();
  };
  if (action != "init") TRY(require("node"));
  if (action == "join") TRY(require("cluster-id"));
  if (adds && TRY(parameter(*exchange, "non-voter", parse_bool)).value_or(false)) words.emplace_back("non-voter");
  node_.requests().change_cluster(words, TRY(begin_told_request(exchange)));
  return {};
}

// As the next one, for a request whose answer is a sentence.
Result<std::function<void(Result<std::string>)>> Api::begin_told_request(const HttpExchangePtr& exchange) {
  if (role_requests_ == kRoleRequestsMax) return too_many("changes of the cluster");
  ++role_requests_;
  return threads_.reply_to<Result<std::string>>([this, exchange](const Result<std::string>& done) {
    --role_requests_;
    exchange->respond_line(done.ok() ? 200 : 409, done.ok() ? done.value() : done.error().message());
  });
}

// Answers what is to be called at its end.
Result<std::function<void(Result<std::string>)>> Api::begin_role_request(const HttpExchangePtr& exchange,
                                                                         const char* failure) {
  if (role_requests_ == kRoleRequestsMax) return too_many("changes of the primary");
  ++role_requests_;
  return threads_.reply_to<Result<std::string>>([this, exchange, failure](const Result<std::string>& done) {
    --role_requests_;
    done.ok() ? exchange->respond(ResponseHead(), "") : exchange->respond_line(500, failure + done.error().message());
  });
}

}  // namespace litefs
