#include "fuse/cli_roles.h"

#include <map>

#include "node/local_requests.h"

namespace litefs {

Result<std::string> cluster_request_of(const std::vector<std::string>& words, const ClusterFlags& flags) {
  const std::map<std::string, size_t> arguments = {{"list", 0}, {"init", 0},   {"join", 2},
                                                   {"add", 1},  {"remove", 1}, {"recover", 0}};
  const std::string verb = words.empty() ? "" : words[0];
  const auto wrong = [&](const std::string& why) { return Error(ErrorCode::kInvalid, "cluster " + verb + " " + why); };
  if (!arguments.contains(verb))
    return Error(ErrorCode::kInvalid, "cluster takes list, init, join, add, remove or recover");
  if (words.size() != 1 + arguments.at(verb))
    return wrong("takes " + std::to_string(arguments.at(verb)) + " arguments");
  if (verb == "recover" && !flags.force) {
    return wrong("needs --force: make sure first that the other voters are stopped, and stay so");
  }
  const bool adds = verb == "join" || verb == "add";
  if ((flags.json && verb != "list") || (flags.non_voter && !adds) || (flags.force && verb != "recover")) {
    return wrong("has no such flag");
  }
  std::string line;
  for (const std::string& word : words) line += word + " ";
  return cluster_request(line + (flags.json ? "json" : flags.non_voter ? "non-voter" : ""));
}

Result<std::string> ask_and_wait(const std::string& request, CommandContext& context) {
  std::string answer;
  const auto take = [&](ByteView bytes) {
    answer.append(bytes.begin(), bytes.end());
    return Status();
  };
  TRY(context.node.receive(request, take, [&] { return context.check_interrupted(); }));
  if (answer.ends_with('\n')) answer.pop_back();
  return answer;
}

}  // namespace litefs
