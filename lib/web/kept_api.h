// The routes below /kept, /delete and /undelete. Each has the operation of that name run on the node's machine
// (operation_runner.h), so that a command does the same with -url as without.
// Thread rule: the web loop's thread.
#pragma once

#include "web/operation_runner.h"
#include "web/report.h"
#include "web/transfers.h"

namespace litefs {

class KeptApi {
 public:
  KeptApi(Node& node, WebThreads& threads, Transfers& transfers, OperationRunner runner)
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
  using Kind = OperationJob::Kind;
  // Each takes a worker, and needs a second one for its own requests to the node.
  static constexpr size_t kAtOnceMax = 2;

  Status check_has_no_files(const std::string& id) const;
  Result<std::string> run_on_worker(const OperationJob& job) const;
  Status run(const HttpExchangePtr& exchange, OperationJob job);
  Status answer_with(const HttpExchangePtr& exchange, std::function<Result<std::string>()> work);

  Node& node_;
  WebThreads& threads_;
  Transfers& transfers_;
  const OperationRunner runner_;
  size_t running_ = 0;
};

}  // namespace litefs
