// The functions of litefs/operations.h about the node and its cluster.
#include <algorithm>
#include <array>

#include "base/text.h"
#include "embed/c_api.h"
#include "node/status/node_role.h"
#include "operations/embedded/c_call.h"
#include "operations/verify.h"

namespace litefs {
namespace {

// Of POST /sync.
constexpr std::chrono::milliseconds kSyncTimeoutMax = std::chrono::hours(1);

uint64_t id_in(const Json& hex) {
  uint64_t id = 0;
  return read_number(hex.text(), 16, id) ? id : 0;
}

Status tell_status(LibraryContext& operation, litefs_status_function take, void* context) {
  const std::string json = TRY(operation.node.status({.json = true})).text;
  const Json status = TRY(parse_answer(json));
  std::vector<std::string> problems;
  for (const Json& event : status["timeline"].items()) {
    if (event["lasts"].is_true() && event["severity"].text() != "routine")
      problems.push_back(event["hostname"].text() + ": " + event["what"].text());
  }
  std::vector<const char*> sentences;
  sentences.reserve(problems.size());
  for (const std::string& problem : problems) sentences.push_back(problem.c_str());
  const std::string role = status["role"].text();
  const std::string host_name = status["hostname"].text();
  const std::string primary_url = role == "primary" ? "" : status["primary"]["url"].text();
  const std::string durability = status["lease"]["durability"].text();
  auto out = sized_result<litefs_status>();
  out.role = role == "primary" ? LITEFS_ROLE_PRIMARY : role == "starting" ? LITEFS_ROLE_STARTING : LITEFS_ROLE_REPLICA;
  out.host_name = host_name.c_str();
  out.node_id = id_in(status["node_id"]);
  out.cluster_id = id_in(status["cluster_id"]);
  out.epoch = status["epoch"].number();
  out.primary_url = primary_url.c_str();
  out.durability = durability.c_str();
  out.problems = sentences.data();
  out.problem_count = static_cast<unsigned>(sentences.size());
  out.json = json.c_str();
  take(context, &out);
  return {};
}

Status tell_metrics(NodeClient& node, litefs_metric_function each, void* context) {
  const op::Metrics metrics = TRY(node.run(op::GetMetrics{.wants_samples = true}));
  for (const op::MetricSample& sample : metrics.samples) {
    auto out = sized_result<litefs_metric>();
    out.name = sample.name.c_str();
    out.labels = sample.labels.c_str();
    out.value = sample.value;
    if (each(context, &out) != 0) break;
  }
  return {};
}

Result<std::string> present_mark(NodeClient& node) { return TRY(node.run(op::GetLossMark())).mark; }

Status sync_since(LibraryContext& operation, const std::string& mark) {
  const op::Sync request{.timeout = std::min(operation.settings().timeout, kSyncTimeoutMax), .since = mark};
  const Result<op::Synced> synced = operation.node.run(request, {.silence_max = HttpPatience::kLong});
  if (synced.ok()) return {};
  // litefs_sync() documents only two codes for a node that cannot reach the durability level now.
  constexpr std::array kRefusals{ErrorCode::kBusy, ErrorCode::kReadOnly, ErrorCode::kUnavailable,
                                 ErrorCode::kCancelled};
  if (!std::ranges::contains(kRefusals, synced.error().code())) return synced.error();
  const bool is_primary = operation.access().role() == NodeRole::kPrimary;
  return Error(is_primary ? ErrorCode::kBusy : ErrorCode::kReadOnly, synced.error().message());
}

std::string fault_of(const VerifiedDatabase& database) {
  if (!database.damage.empty()) return "damaged: " + database.damage;
  if (!database.error.empty()) return "not verified: " + database.error;
  if (database.changed_outside_after.empty()) return "";
  return "its file was changed past the node after " + database.changed_outside_after;
}

Status verify_pages(LibraryContext& operation, const std::string& name, litefs_verified_function each, void* context) {
  // The node sends no more while a callback runs, and gives up after a while. So they come at the end.
  std::vector<VerifiedDatabase> found;
  TRY(verify_databases(name, operation, [&](const VerifiedDatabase& database) { found.push_back(database); }));
  for (const VerifiedDatabase& database : found) {
    const std::string detail = fault_of(database);
    const litefs_verified out{sizeof out,
                              database.name.c_str(),
                              database.is_ok ? 1 : 0,
                              c_position(database.position),
                              database.checked_bytes,
                              detail.c_str()};
    if (each == nullptr || each(context, &out) != 0) break;
  }
  const auto bad = std::ranges::find(found, false, &VerifiedDatabase::is_ok);
  return bad == found.end() ? Status() : Error(ErrorCode::kCorrupt, bad->name + ": " + fault_of(*bad));
}

Status tell_members(NodeClient& node, litefs_member_function each, void* context) {
  const Json cluster = TRY(parse_answer(TRY(node.run(op::GetCluster()))));
  for (const Json& member : cluster["lease"]["members"].items()) {
    const std::string host_name = member["hostname"].text();
    const std::string url = member["url"].text();
    const litefs_member out{sizeof out,
                            host_name.c_str(),
                            url.c_str(),
                            id_in(member["node_id"]),
                            member["voter"].is_true() ? 1 : 0,
                            member["in_sync"].is_true() ? 1 : 0};
    if (each(context, &out) != 0) break;
  }
  return {};
}

Result<op::ChangeMembers> member_change_of(const litefs_members_request& request) {
  if (request.action == LITEFS_MEMBERS_INIT) return op::ChangeMembers{"init"};
  if (request.action == LITEFS_MEMBERS_RECOVER) return op::ChangeMembers{"recover"};
  if (request.action < LITEFS_MEMBERS_JOIN || request.action > LITEFS_MEMBERS_REMOVE)
    return Error(ErrorCode::kInvalid, "action is none of LITEFS_MEMBERS_…");
  const std::string member = request.member == nullptr ? "" : request.member;
  constexpr size_t kMemberBytesMax = 512;
  if (member.empty() || member.size() > kMemberBytesMax ||
      std::ranges::any_of(member, [](uint8_t c) { return c <= ' '; }))
    return Error(ErrorCode::kInvalid, "member is no host name, URL or id");
  if (request.action == LITEFS_MEMBERS_REMOVE) return op::ChangeMembers{"remove", member};
  const bool is_non_voter = request.is_non_voter != 0;
  if (request.action == LITEFS_MEMBERS_ADD) return op::ChangeMembers{"add", member, "", is_non_voter};
  if (request.cluster_id == 0) return Error(ErrorCode::kInvalid, "a join needs cluster_id");
  return op::ChangeMembers{"join", member, hex16(request.cluster_id), is_non_voter};
}

}  // namespace

}  // namespace litefs

// Within the namespace, g++ would take them for other functions than the header's, and not export them.
using namespace litefs;  // NOLINT(*-using-namespace)

extern "C" {

int litefs_get_status(litefs_node* node, litefs_status_function take, void* context, const litefs_control* control) {
  return run_c_operation(node, control, [&](LibraryContext& operation) -> Status {
    TRY(check_given(take != nullptr, "take"));
    return tell_status(operation, take, context);
  });
}

int litefs_metrics(litefs_node* node, char** text, const litefs_control* control) {
  return run_c_operation(node, control, [&](LibraryContext& operation) -> Status {
    return hand_out_text(TRY(operation.node.run(op::GetMetrics())).text, text);
  });
}

int litefs_list_metrics(litefs_node* node, litefs_metric_function each, void* context, const litefs_control* control) {
  return run_c_operation(node, control, [&](LibraryContext& operation) -> Status {
    TRY(check_given(each != nullptr, "each"));
    return tell_metrics(operation.node, each, context);
  });
}

int litefs_sync_mark(litefs_node* node, char** mark, const litefs_control* control) {
  return run_c_operation(node, control, [&](LibraryContext& operation) -> Status {
    return hand_out_text(TRY(present_mark(operation.node)), mark);
  });
}

int litefs_sync(litefs_node* node, const char* mark, const litefs_control* control) {
  return run_c_operation(node, control, [&](LibraryContext& operation) -> Status {
    return sync_since(operation, mark == nullptr ? TRY(present_mark(operation.node)) : std::string(mark));
  });
}

int litefs_verify(litefs_node* node, const char* database, litefs_verified_function each, void* context,
                  const litefs_control* control) {
  return run_c_operation(node, control, [&](LibraryContext& operation) -> Status {
    return verify_pages(operation, TRY(database_or_all(database)), each, context);
  });
}

int litefs_list_members(litefs_node* node, litefs_member_function each, void* context, const litefs_control* control) {
  return run_c_operation(node, control, [&](LibraryContext& operation) -> Status {
    TRY(check_given(each != nullptr, "each"));
    return tell_members(operation.node, each, context);
  });
}

int litefs_change_members(litefs_node* node, const litefs_members_request* request, const litefs_control* control) {
  return run_c_operation(node, control, [&](LibraryContext& operation) -> Status {
    TRY(check_sized(request, "request"));
    TRY(operation.node.run(TRY(member_change_of(*request))));
    return {};
  });
}

}  // extern "C"
