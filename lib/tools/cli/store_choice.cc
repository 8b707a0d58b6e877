#include "tools/cli/store_choice.h"

#include <algorithm>
#include <chrono>
#include <cstdlib>
#include <filesystem>
#include <set>
#include <sstream>
#include <thread>

#include "preload/protocol.h"
#include "tools/daemon/cli_config.h"
#include "tools/daemon/store_nodes.h"

namespace litefs {
namespace {

constexpr std::chrono::seconds kLateStartMax{10};
constexpr std::chrono::milliseconds kLateStartLookEvery{50};

const std::set<std::string> kCommandsForAll = {"status", "list",   "wait",   "sync",    "doctor",
                                               "lost",   "backup", "verify", "deleted", "promote"};
const std::set<std::string> kCommandsForOne = {"position", "events", "log",      "import",    "export",
                                               "restore",  "delete", "undelete", "snapshots", "kept",
                                               "history",  "diff",   "undo",     "changes",   "erase"};

// By its name, or by its path.
bool is_database_of(const Options& node, const std::string& word) {
  const ServeOptions& serve = node.program.serve;
  const std::string root = std::filesystem::path(serve.dir) / "", path = absolute_path(word);
  if (path.starts_with(root) && serve.choice.takes(path.substr(root.size()))) return true;
  const auto is_named = [&](const std::string& pattern) { return pattern != "*"; };
  return !word.starts_with('/') && serve.choice.takes(word) && std::ranges::any_of(serve.choice.patterns, is_named);
}

std::vector<std::string> data_dirs_where(const std::vector<Options>& nodes,
                                         const std::function<bool(const Options&)>& holds) {
  std::vector<std::string> found;
  for (const Options& node : nodes) {
    if (holds(node)) found.push_back(node.data_dir);
  }
  return found;
}

// An application that such nodes run needs no configuration.
std::vector<std::string> stores_of_environment(const std::vector<std::string>& late) {
  const char* const all = std::getenv(kDataDirsVariable);  // NOLINT(concurrency-mt-unsafe): one thread
  std::istringstream list(all != nullptr ? all : "");
  std::vector<std::string> found;
  for (std::string path; std::getline(list, path, ':');) {
    std::error_code unknown;
    if (std::filesystem::exists(path + "/node", unknown) || unknown || std::ranges::count(late, path) != 0)
      found.push_back(path);
  }
  return found;
}

Result<std::vector<std::string>> stores_of_config(const CliCall& call, const LoadedConfig& config, bool reads_store) {
  const StoreList list{config.options, config.of_stores};
  if (list.of_stores.empty() || (reads_store ? TRY(is_kept_together(list)) : is_kept_together_here(list)))
    return std::vector<std::string>();
  std::vector<std::string> found = data_dirs_where(list.of_stores, [&](const Options& node) {
    return !call.words().empty() && (is_database_of(node, call.words().front()) ||
                                     (!call.has("o") && is_database_of(node, call.words().back())));
  });
  if (found.empty()) found = data_dirs_where(list.of_stores, is_on_this_disk);
  return found.empty() ? data_dirs_where(list.of_stores, [](const Options&) { return true; }) : found;
}

// A node starts a moment after its file has come, and nothing tells when. If it does not, the command reports that.
void await_late_node(const std::string& data_dir, std::chrono::steady_clock::time_point until) {
  for (; std::chrono::steady_clock::now() < until; std::this_thread::sleep_for(kLateStartLookEvery)) {
    if (NodeClient(data_dir).fetch("GET", "/readyz").ok()) return;
  }
}

}  // namespace

Result<std::vector<std::string>> stores_of_call(CliCall& call, const std::string& command) {
  const bool is_for_all = kCommandsForAll.contains(command) || (command == "restore" && call.has("all")) ||
                          (command == "kept" && (call.words().empty() || call.words()[0] == "list"));
  const bool has_url = !call.words().empty() && call.words().front().contains("://");
  if ((!is_for_all && !kCommandsForOne.contains(command)) || call.has("data") || call.has("url") || has_url ||
      (call.has("from") && !call.has("into-cluster"))) {
    return std::vector<std::string>();
  }
  const bool reads_store = command == "restore" || command == "snapshots" || command == "backup" ||
                           command == "history" || command == "diff";
  const Result<LoadedConfig> config = load_config(
      {.path = call.value("config"), .expand_variables = !call.has("no-expand-env"), .ignores_security_errors = true});
  std::vector<std::string> found;
  const std::vector<std::string> late = data_dirs_where(waiting_nodes_of_environment(), is_on_this_disk);
  if (config.ok()) found = TRY(stores_of_config(call, config.value(), reads_store));
  if (!config.ok() && call.lacks_configuration(config.error())) found = stores_of_environment(late);
  if (command == "sync" || (command == "backup" && !call.words().empty() && call.words()[0] == "sync")) {
    const auto until = std::chrono::steady_clock::now() + TRY(call.duration("timeout", kLateStartMax));
    for (const std::string& data_dir : late) {
      if (std::ranges::count(found, data_dir) != 0) await_late_node(data_dir, until);
    }
  }
  if (is_for_all || found.size() < 2) return found;
  return Error(ErrorCode::kInvalid, "there is a node for each store, so name a database of the list, or give -data " +
                                        found[0] + " or " + found[1] + (found.size() > 2 ? " or another" : ""));
}

}  // namespace litefs
