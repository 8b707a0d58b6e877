// GET /events: a line of JSON for each transaction and each change of the primary (docs/reference/http-api.md has the format).
//
// A commit only notes its event, and only while a client follows. Events leave in rounds, which are the rarer the more
// clients there are. Beyond kLinesPerSecond for all clients together, a round has only each database's last event,
// marked as behind a gap. A client that resumes gets what it has missed from the change log, at its own pace, and then
// joins the rounds. Thread rule: the web loop's thread.
#pragma once

#include <list>

#include "http/exchange.h"
#include "node/core/watchers.h"
#include "web/web_threads.h"

namespace litefs {

class Node;

class EventFeed final : private NodeWatcher {
 public:
  static constexpr size_t kClientsMax = 256;
  static constexpr size_t kLinesPerSecond = 20'000;
  // For all clients together. Beyond it those with more than their share are cut off. They can resume.
  static constexpr size_t kUnreadBytesMax = 32u << 20;

  EventFeed(Node& node, WebThreads& threads);
  ~EventFeed() override;

  Status follow(const HttpExchangePtr& exchange);
  // Sends what waits for a round, and ends the responses.
  void end_all();

 private:
  struct Event {
    std::string name;
    TransactionInfo transaction;
  };
  struct Client;

  void position_moved(const std::string& name, std::span<const TransactionInfo> steps) override;
  void role_changed() override;
  void ask_for_round() REQUIRES(mutex_);
  static void keep_last_of_each(std::vector<Event>& events);

  void run_round();
  size_t count_lines(const std::vector<Event>& events) const;
  std::vector<Event> take_events();
  void cut_off_slow_clients();
  void send_news();
  std::string role_line(const char* type) const;
  void drop_ended();
  void look_at_clients_ahead();
  void replay_next();

  Node& node_;
  WebThreads& threads_;
  const std::unique_ptr<Timer> pause_;
  const std::unique_ptr<Timer> second_look_;
  bool is_second_look_due_ = false;
  std::list<std::shared_ptr<Client>> clients_;  // the one whose replay is next comes first
  std::pair<bool, std::string> role_;           // whether this is the primary, else which node is; as last told
  size_t lines_allowed_ = kLinesPerSecond;
  int64_t allowed_ms_ = 0;
  bool is_replaying_ = false;

  Mutex mutex_;
  std::vector<Event> events_ GUARDED_BY(mutex_);
  size_t events_max_ GUARDED_BY(mutex_) = kLinesPerSecond;
  bool has_news_ GUARDED_BY(mutex_) = false;
  bool is_round_coming_ GUARDED_BY(mutex_) = false;
};

}  // namespace litefs
