// The routes below /kept, /delete and /undelete. Each runs the command of that name on the node's machine
// (command_runner.h), so that it does the same with -url as without. A command that fails is answered with 409.
// Thread rule: the web loop's thread.
#pragma once

#include "web/command_runner.h"
#include "web/report.h"
#include "web/transfers.h"

namespace litefs {

class KeptApi {
 public:
  // `runner` is empty in a node that runs inside an application. Then each route answers 501.
  KeptApi(Node& node, WebThreads& threads, Transfers& transfers, CommandRunner runner)
      : node_(node), threads_(threads), transfers_(transfers), runner_(std::move(runner)) {}

  Status list(const HttpExchangePtr& exchange);
  Status export_copy(const HttpExchangePtr& exchange, Audience audience);
  Status restore(const HttpExchangePtr& exchange);
  // As POST /import, but the present state is kept. `has_condition`: it must be at the position `after`.
  Status import_keeping(const HttpExchangePtr& exchange, bool has_condition);
  Status remove(const HttpExchangePtr& exchange);
  Status delete_database(const HttpExchangePtr& exchange);
  Status undelete(const HttpExchangePtr& exchange);

 private:
  // Each takes a worker, and needs a second one for its own requests to the node.
  static constexpr size_t kAtOnceMax = 2;

  Status check_has_runner() const;
  Status check_has_no_files(const std::string& id) const;
  Result<std::string> run_on_worker(const CommandJob& job) const;
  Status answer_with(const HttpExchangePtr& exchange, CommandJob job);

  Node& node_;
  WebThreads& threads_;
  Transfers& transfers_;
  const CommandRunner runner_;
  size_t running_ = 0;
};

}  // namespace litefs
