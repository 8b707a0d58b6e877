#include "web/role_api.h"

#include <cstdlib>
#include <vector>

#include "config/primary_alone.h"
#include "node/failover/role_requests.h"
#include "node/node.h"
#include "web/answers.h"
#include "web/operation_http.h"

namespace litefs {
namespace {

Status check_app_action(const std::string& action) {
  return is_app_action(action) ? Status() : Error(ErrorCode::kInvalid, "action: is not stop, start or restart");
}

// Checks the request, and returns the arguments of RoleRequests::change_cluster().
Result<std::vector<std::string>> member_change_arguments(const op::ChangeMembers& request, bool may_recover) {
  const std::string& action = request.action;
  if (action == "init" || (action == "recover" && may_recover)) return std::vector{action};
  if (action != "join" && action != "add" && action != "remove")
    return Error(ErrorCode::kInvalid, "action: is not init, join, add or remove");
  if (request.node.empty()) return Error(ErrorCode::kInvalid, "node required");
  if (action == "join" && request.cluster_id.empty()) return Error(ErrorCode::kInvalid, "cluster-id required");
  std::vector arguments{action, request.node};
  if (action == "join") arguments.push_back(request.cluster_id);
  if (action != "remove" && request.is_non_voter) arguments.emplace_back("non-voter");
  return arguments;
}

}  // namespace

Result<RoleApi::Done> RoleApi::admit(Queue& queue, const char* what, const Done& done) {
  if (queue.waiting == queue.waiting_max) return too_many(what);
  ++queue.waiting;
  return threads_.reply_to<Result<std::string>>([&queue, done](const Result<std::string>& outcome) {
    --queue.waiting;
    done(outcome);
  });
}

Status RoleApi::run(const op::Call<op::Promote>& call) {
  node_.requests().promote(call.request.force, TRY(admit_local(call.reply)));
  return {};
}

Status RoleApi::run(const op::Call<op::HandOff>& call) {
  node_.requests().hand_off(call.request.node, TRY(admit_local(call.reply)));
  return {};
}

Status RoleApi::run(const op::Call<op::ControlApplication>& call) {
  TRY(check_app_action(call.request.action));
  node_.requests().control_application(call.request.action, TRY(admit_local(call.reply)));
  return {};
}

Status RoleApi::run(const op::Call<op::ChangeMembers>& call) {
  const std::vector<std::string> arguments = TRY(member_change_arguments(call.request, /*may_recover=*/true));
  node_.requests().change_cluster(arguments, TRY(admit_local(call.reply)));
  return {};
}

Result<RoleApi::Done> RoleApi::admit_primary_change(const HttpExchangePtr& exchange, const char* failure) {
  return admit(public_, "changes of the primary", [exchange, failure](const Result<std::string>& done) {
    done.ok() ? exchange->respond(ResponseHead(), "") : exchange->respond_line(500, failure + done.error().message());
  });
}

Result<RoleApi::Done> RoleApi::admit_cluster_change(const HttpExchangePtr& exchange) {
  return admit(public_, "changes of the cluster", [exchange](const Result<std::string>& done) {
    exchange->respond_line(done.ok() ? 200 : 409, done.ok() ? done.value() : done.error().message());
  });
}

Status RoleApi::promote(const HttpExchangePtr& exchange) {
  if (may_be_primary(node_.options())) {
    node_.requests().promote(/*force=*/false, TRY(admit_primary_change(exchange, "handoff failed: ")));
  } else {
    exchange->respond_line(409, "not eligible to become primary");
  }
  return {};
}

Status RoleApi::hand_off(const HttpExchangePtr& exchange) {
  const std::string name = exchange->request().query("nodeID").value_or("");
  if (name.empty()) return Error(ErrorCode::kInvalid, "invalid node id");
  const uint64_t id = std::strtoull(name.c_str(), nullptr, 16);
  const std::string successor = name == capital_hex16(id) ? hex16(id) : name;
  node_.requests().hand_off(successor, TRY(admit_primary_change(exchange, "cannot handoff: ")));
  return {};
}

Status RoleApi::control_application(const HttpExchangePtr& exchange) {
  const std::string action = TRY(op::read_request<op::ControlApplication>(exchange->request())).action;
  TRY(check_app_action(action));
  node_.requests().control_application(action, TRY(admit_cluster_change(exchange)));
  return {};
}

Status RoleApi::change_members(const HttpExchangePtr& exchange) {
  const op::ChangeMembers request = TRY(op::read_request<op::ChangeMembers>(exchange->request()));
  const std::vector<std::string> arguments = TRY(member_change_arguments(request, /*may_recover=*/false));
  node_.requests().change_cluster(arguments, TRY(admit_cluster_change(exchange)));
  return {};
}

}  // namespace litefs
