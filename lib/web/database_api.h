// GET /databases, /databases/NAME, /databases/NAME/wait and /position. Thread rule: the web loop's thread.
#pragma once

#include "http/exchange.h"
#include "web/operations.h"
#include "web/report.h"

namespace litefs {

class DatabaseApi {
 public:
  static constexpr std::string_view kPrefix = "/databases/";
  static constexpr int64_t kWaitMs = 30'000;
  static constexpr int64_t kWaitMaxMs = 3'600'000;
  // Half of the server's connections: these cannot be ended to make room for others.
  static constexpr long kWaitsMax = 512;

  DatabaseApi(Node& node, WebThreads& threads, Reporter& reporter);

  Status run(const op::Call<op::GetDatabase>& call) { return ask(call.reply, call.request.name, &Shown::whole); }
  Status list(const HttpExchangePtr& exchange);
  // For a path that begins with kPrefix.
  Status serve_one(const HttpExchangePtr& exchange);
  // Only while this node leads. Read replicas may ask, so it tells nothing that they do not learn by following.
  Status serve_position(const HttpExchangePtr& exchange);

 private:
  struct Waiter;
  // The answers about one database.
  struct Shown {
    std::string whole;
    std::string position;
  };
  using Reply = std::function<void(Result<std::string>)>;
  struct Asker {
    Reply reply;
    std::string Shown::*answer;
    std::shared_ptr<bool> ticket;
  };

  Status ask(Reply reply, const std::string& name, std::string Shown::*answer);
  void show(const std::string& name);
  Result<Shown> look_at(const std::string& name);
  Status wait(const HttpExchangePtr& exchange, const std::string& name);
  bool answer_if_there(const HttpExchangePtr& exchange, const std::string& name, const Position& wanted);

  Node& node_;
  WebThreads& threads_;
  Reporter& reporter_;
  DatabaseWaits waits_;
  // Each database that a worker looks at, and the requests that have come since. So a busy one takes but one worker.
  std::map<std::string, std::vector<Asker>> shown_;
  const std::shared_ptr<bool> ticket_ = std::make_shared<bool>();  // each request that is under way holds it
};

}  // namespace litefs
