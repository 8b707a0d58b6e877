// All that a node tells about itself at one moment, fetched once for all clients that ask at the same time.
//
// A report costs the node's loop a walk over all databases. So reports take at most a tenth of its time, however many
// clients ask. Thread rule: the web loop's thread, unless a function says otherwise.
#pragma once

#include <map>
#include <optional>

#include "db/kept/lost_state.h"
#include "http/exchange.h"
#include "json/fields.h"
#include "node/core/watchers.h"
#include "node/status/status.h"
#include "web/web_threads.h"

namespace litefs {

class Database;
class Node;

struct NodeReport {
  NodeStatus status;
  std::map<std::string, std::vector<LostState>> lost;  // by database, the oldest first; also of deleted databases
};

void describe(fields::Is<LostState> auto& state, auto field) {
  field("id", state.id(), {"For `litefs lost`."});
  field("position", state.position);
  field("kept_at_ms", state.kept_wall_ms, {"Since 1970."});
  field("why", state.why);
  field("transactions", state.transactions, {"At most so many were on this node alone."});
  field("size_bytes", state.size_bytes());
}

// A database as the routes below /databases show it.
struct DatabaseReport {
  const DatabaseStatus& database;
  std::optional<std::vector<LostState>> lost{};
};

void describe(fields::Is<DatabaseReport> auto& report, auto field) {
  describe(report.database, field);
  field("lost", report.lost, {.help = "Not in /status.", .is_omitted_if_null = true});
}

// An application's arguments, output and files may hold its secrets, so only administrators get them.
enum class Audience : uint8_t { kReaders, kAdministrators };
inline constexpr const char* kFilesNeedAdmin = "this has the application's files, which need the role admin";

class Reporter final : private NodeWatcher {
 public:
  // Called on a worker, one at a time.
  using Render = std::function<std::string(const NodeReport&)>;

  Reporter(Node& node, WebThreads& threads);
  ~Reporter() override;

  // Answers with what `render` makes of a report that is begun after this call. Requests with the same target and
  // audience share one rendering. kBusy: too many wait for one.
  Status answer(const HttpExchangePtr& exchange, const char* content_type, Render render,
                Audience audience = Audience::kReaders);
  // A report that is shared with nobody. For a worker.
  NodeReport of_node();
  // A report with nothing of the status but this database, at a cost that does not grow with the others. For a worker.
  NodeReport of_database(const std::shared_ptr<Database>& database);

 private:
  using Text = std::shared_ptr<const std::string>;
  using Renders = std::vector<std::pair<Audience, Render>>;
  struct Question {
    const char* content_type = nullptr;
    Render render;
    std::vector<std::weak_ptr<HttpExchange>> askers;
  };

  void state_kept() override { ++states_kept_; }
  void begin();
  static void send(const Question& question, const Text& text);
  // These two on a worker.
  std::vector<Text> render_all(const Renders& renders);
  void add_lost(NodeReport& report, const std::string* only);

  Node& node_;
  WebThreads& threads_;
  std::map<std::pair<Audience, std::string>, Question> questions_;  // with their target
  bool is_busy_ = false;                       // a report is being made, or the pause behind it lasts
  const std::unique_ptr<Timer> pause_;
  std::vector<std::weak_ptr<const std::string>> unsent_;  // render_all()'s

  std::atomic<uint64_t> states_kept_{0};
  Mutex lost_mutex_;  // for workers, as the disk is read under it
  std::vector<LostStates::Entry> lost_ GUARDED_BY(lost_mutex_);
  std::optional<uint64_t> listed_at_ GUARDED_BY(lost_mutex_);  // states_kept_ then
};

}  // namespace litefs
