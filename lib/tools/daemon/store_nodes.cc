#include "tools/daemon/store_nodes.h"

#include <algorithm>
#include <cstdlib>
#include <memory>
#include <optional>
#include <string>

#include "backup/bootstrap/local_data.h"
#include "backup/bootstrap/store_access.h"
#include "backup/store/retrying_store.h"
#include "base/json_writer.h"
#include "json/json.h"

namespace litefs {
namespace {

constexpr std::chrono::seconds kFirstStoreAnswerMax{30};
constexpr const char* kWaitingNodesVariable = "LITEFS_WAITING_NODES";

bool has_state(const Options& node) {
  const Result<bool> has = has_any_history(*posix_file_system(), node.data_dir);
  return !has.ok() || has.value();
}

bool has_file(const Options& node) {
  const Result<std::vector<std::string>> files = find_sqlite_files(*posix_file_system(), node);
  return files.ok() && !files.value().empty();
}

// Whether the first store's own node would not have a database of this name.
bool is_name_of_all(const StoreList& list, const std::string& name) {
  return list.together.program.serve.choice.takes(name) && !list.of_stores.front().program.serve.choice.takes(name);
}

// The databases that the node's store has. One whose backup is Litestream's has an empty name.
Result<std::vector<std::string>> stored_names(const Options& node, const Log& log,
                                              const StoreAccess::Patience& patience) {
  const std::unique_ptr<FileSystem> files = posix_file_system();
  const std::unique_ptr<Clock> clock = system_clock();
  const std::unique_ptr<Random> random = system_random();
  NodeMetrics metrics;
  const NodeEnvironment env{*files, *clock, *random, system_runtime(), log, metrics};
  const std::unique_ptr<StoreAccess> store = TRY(StoreAccess::open(env, node.backup, ""));
  std::vector<std::string> names;
  const Status read = store->run(patience, "the start waits for a store of the list", [&]() -> Status {
    const BackupSummary summary = TRY(store->summary()).value_or(BackupSummary());
    for (const BackedUpDatabase& database : summary.databases) {
      if (database.size_bytes != 0) names.push_back(database.name);
    }
    Status alone = names.empty() ? store->check_no_litestream(node.program.serve.choice) : Status();
    if (alone.ok() || is_transient(alone.error())) return alone;
    names.emplace_back();
    return {};
  });
  if (!read.ok()) return read.error().with_context(node.backup.url);
  return names;
}

// A backup of Litestream's does not count, as release 0.3.0 may have continued it in the first store.
bool has_own_backup(const Options& node, const Log& log, const StoreAccess::Patience& patience) {
  const Result<std::vector<std::string>> names = stored_names(node, log, patience);
  return names.ok() && !names.value().empty() && !names.value().front().empty();
}

Result<bool> ask_whether_together(const StoreList& list, const Log& log, const StoreAccess::Patience& patience) {
  if (is_kept_together_here(list)) return true;
  if (std::ranges::any_of(list.of_stores, has_state)) return false;
  const Result<std::vector<std::string>> names = stored_names(list.of_stores.front(), log, patience);
  if (names.ok()) return std::ranges::any_of(names.value(), std::bind_front(is_name_of_all, list));
  if (names.error().code() != ErrorCode::kReadOnly) return names.error();
  // A machine may have no right to another one's store, but its keys may also have expired.
  const auto is_apart = [&](const Options& node) { return has_file(node) || has_own_backup(node, log, patience); };
  if (std::any_of(list.of_stores.begin() + 1, list.of_stores.end(), is_apart)) return false;
  return Error(ErrorCode::kReadOnly, names.error().message() +
                                         ". That store is the first of the list, and may have all its databases: mend "
                                         "the credentials, or list only this machine's databases");
}

}  // namespace

bool is_on_this_disk(const Options& node) { return has_state(node) || has_file(node); }

std::string waiting_nodes_variable(const std::vector<Options>& nodes) {
  JsonWriter json(JsonWriter::Layout::kOneLine);
  json.begin_array();
  for (const Options& node : nodes) {
    if (has_state(node)) continue;
    const ServeOptions& serve = node.program.serve;
    json.begin_object().key("data").value(node.data_dir).key("dir").value(serve.dir).key("patterns").begin_array();
    for (const std::string& pattern : serve.choice.patterns) json.value(pattern);
    json.end_array().key("excluded").begin_array();
    // Each node excludes the directories of all others, which would make a long list too large for a variable.
    if (std::ranges::any_of(serve.choice.patterns, has_wildcard)) {
      for (const std::string& pattern : serve.choice.excluded) json.value(pattern);
    }
    json.end_array().end_object();
  }
  std::string line = json.end_array().take();
  std::erase(line, '\n');
  return kWaitingNodesVariable + ("=" + line);
}

std::vector<Options> waiting_nodes_of_environment() {
  const char* const text = std::getenv(kWaitingNodesVariable);  // NOLINT(concurrency-mt-unsafe): one thread
  std::vector<Options> nodes;
  for (const Json& described : Json::parse_written(text != nullptr ? text : "").value_or(Json()).items()) {
    Options& node = nodes.emplace_back();
    ServeOptions& serve = node.program.serve;
    node.data_dir = described["data"].text();
    serve.dir = described["dir"].text();
    for (const Json& pattern : described["patterns"].items()) serve.choice.patterns.push_back(pattern.text());
    for (const Json& pattern : described["excluded"].items()) serve.choice.excluded.push_back(pattern.text());
  }
  return nodes;
}

bool is_kept_together_here(const StoreList& list) {
  const Result<std::vector<std::string>> known = entries_of(*posix_file_system(), list.together.data_dir + "/meta");
  return known.ok() && std::ranges::any_of(known.value(), [&](const std::string& entry) {
           const std::optional<std::string> name = unescape_database_name(entry);
           return name && is_name_of_all(list, *name);
         });
}

Result<bool> is_kept_together(const StoreList& list) {
  return ask_whether_together(list, Log(null_log_sink()), {.time_max = kFirstStoreAnswerMax});
}

Result<std::vector<PlannedNode>> plan_nodes(const StoreList& list, const Log& log,
                                            const std::function<bool()>& is_cancelled) {
  if (list.of_stores.empty()) return std::vector<PlannedNode>{{list.together}};
  if (TRY(ask_whether_together(list, log, {is_cancelled}))) {
    log.warning("all databases stay in the first one's store, where their backup has begun; keep that one first")
        .kv("url", list.together.backup.url);
    return std::vector<PlannedNode>{{list.together}};
  }
  bool restores_all = std::ranges::none_of(list.of_stores, is_on_this_disk);
  for (const Options& node : list.of_stores) {
    if (restores_all) restores_all = !TRY(stored_names(node, log, {is_cancelled})).empty();
  }
  std::vector<PlannedNode> nodes;
  for (const Options& node : list.of_stores) {
    nodes.push_back({node, !restores_all && !node.program.serve.is_restore_asked && !is_on_this_disk(node)});
    if (!nodes.back().awaits_file) continue;
    log.info("a listed database is missing, and is backed up once it is there; restore-if-db-not-exists would fetch it")
        .kv("directory", node.program.serve.dir)
        .kv("name", node.program.serve.choice.patterns.front());
  }
  return nodes;
}

}  // namespace litefs
