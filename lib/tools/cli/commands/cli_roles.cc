#include "tools/cli/commands/cli_roles.h"

#include <chrono>
#include <map>
#include <ostream>

#include "base/text.h"
#include "config/primary_alone.h"
#include "json/json.h"

namespace litefs {
namespace {

constexpr std::chrono::seconds kHintAfter{30};

// For `list` only the action is set.
Result<op::ChangeMembers> cluster_request_of(CliCall& call) {
  const std::vector<std::string>& words = call.words();
  const std::map<std::string, size_t> arguments = {{"list", 0}, {"init", 0},   {"join", 2},
                                                   {"add", 1},  {"remove", 1}, {"recover", 0}};
  const std::string verb = words.empty() ? "" : words[0];
  const auto wrong = [&](const std::string& why) { return call.wrong("cluster " + verb + " " + why); };
  if (!arguments.contains(verb)) return call.wrong("cluster takes list, init, join, add, remove or recover");
  if (words.size() != 1 + arguments.at(verb))
    return wrong("takes " + std::to_string(arguments.at(verb)) + " arguments");
  if (verb == "recover" && !call.has("force")) {
    return wrong("needs -force: make sure first that the other voters are stopped, and stay so");
  }
  const bool adds = verb == "join" || verb == "add";
  if ((call.has("non-voter") && !adds) || (call.has("force") && verb != "recover")) {
    return wrong("has no such flag");
  }
  return op::ChangeMembers{verb, words.size() > 1 ? words[1] : "", words.size() > 2 ? words[2] : "",
                           call.has("non-voter")};
}

Result<std::string> change_members_by_url(CliCall& call, NodeClient& node, const op::ChangeMembers& request) {
  TRY(node.check_named());
  if (request.action == "recover")
    return call.wrong_value("recover is not taken over HTTP: give -config or -data, on the node's machine");
  return node.fetch("POST", op::target_of(request, "/cluster/change"));
}

}  // namespace

Result<int> promote_command(CliCall& call) {
  NodeClient node = TRY(call.node());
  if (node.is_remote()) {
    if (call.has("force"))
      return call.wrong("-force is not taken over HTTP: give -config or -data, on the node's machine");
    TRY(node.fetch("POST", "/promote"));
    call.show_done(call.out(), "that node is the primary");
  } else {
    call.show_done(call.out(), TRY(node.run(op::Promote{call.has("force")})));
  }
  return 0;
}

Result<int> handoff_command(CliCall& call) {
  if (call.words().size() > 1) return call.wrong("handoff takes one node");
  const std::string successor = call.words().empty() ? "" : call.words()[0];
  NodeClient node = TRY(call.node());
  if (node.is_remote() && successor.empty()) return call.wrong("a handoff over HTTP needs NODE");
  if (call.has("if-primary")) {
    const std::string answer = TRY(node.fetch("GET", "/info"));
    const Json info = TRY(parse_answer(answer));
    if (!info["isPrimary"].is_true()) {
      call.show_done(call.out(), "the node is not the primary, so nothing is handed off");
      return 0;
    }
  }
  if (node.is_remote()) {
    TRY(node.fetch("POST", "/handoff?nodeID=" + percent_encode(successor), {.silence_max = HttpPatience::kLong}));
    call.show_done(call.out(), successor + " is the primary");
  } else {
    auto hint_at = std::chrono::steady_clock::now() + kHintAfter;
    const auto hint = [&] {
      if (call.has("json") || std::chrono::steady_clock::now() < hint_at) return Status();
      hint_at = std::chrono::steady_clock::time_point::max();
      call.err()
          << "the handoff still waits: 'litefs status' shows for what, and 'litefs promote' here takes the role back"
          << std::endl;
      return Status();
    };
    call.show_done(call.out(), TRY(node.run(op::HandOff{successor}, {HttpPatience::kLong, hint})));
  }
  return 0;
}

Result<int> app_command(CliCall& call) {
  const std::string action = call.words().size() == 1 ? call.words()[0] : "";
  if (!is_app_action(action)) return call.wrong("app takes stop, start or restart");
  NodeClient node = TRY(call.node());
  const std::string answer =
      TRY(node.is_remote() ? node.fetch("POST", "/app?action=" + action, {.silence_max = HttpPatience::kLong})
                           : node.run(op::ControlApplication{action}, {.silence_max = HttpPatience::kLong}));
  call.show_done(call.out(), without_blanks(answer));
  return 0;
}

Result<int> cluster_command(CliCall& call) {
  const op::ChangeMembers request = TRY(cluster_request_of(call));
  NodeClient node = TRY(call.node());
  if (request.action == "list") {
    const op::GetCluster list = call.has("json") ? op::GetCluster() : op::GetCluster{"text"};
    call.show(without_blanks(TRY(node.run(list))) + "\n");
  } else {
    const std::string done = TRY(node.is_remote() ? change_members_by_url(call, node, request) : node.run(request));
    call.show_done(call.out(), without_blanks(done));
  }
  return 0;
}

}  // namespace litefs
