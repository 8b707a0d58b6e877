// GET /databases, /databases/NAME and /databases/NAME/wait. Thread rule: the web loop's thread.
#pragma once

#include "http/exchange.h"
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

  Status list(const HttpExchangePtr& exchange);
  // For a path that begins with kPrefix.
  Status serve_one(const HttpExchangePtr& exchange);

 private:
  struct Waiter;

  void show(const std::string& name);
  Result<std::string> database_json(const std::string& name);
  Status wait(const HttpExchangePtr& exchange, const std::string& name);
  bool answer_if_there(const HttpExchangePtr& exchange, const std::string& name, const Position& wanted);

  Node& node_;
  WebThreads& threads_;
  Reporter& reporter_;
  DatabaseWaits waits_;
  // Each database that a worker looks at, and the requests that have come since. So a busy one takes but one worker.
  std::map<std::string, std::vector<std::pair<HttpExchangePtr, std::shared_ptr<bool>>>> shown_;
  const std::shared_ptr<bool> ticket_ = std::make_shared<bool>();  // each request that is under way holds it
};

}  // namespace litefs
