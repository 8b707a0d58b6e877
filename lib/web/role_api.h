// The operations that change who is the primary, who votes, and whether the application runs.
//
// Each exists twice. The typed operation (operations.h) is for the node's own user, who may also force a promotion or
// recover a cluster. The public route refuses those two, because they can lose transactions, and answers with LiteFS's
// status codes. Thread rule: the web loop's thread.
#pragma once

#include <cstddef>
#include <functional>
#include <string>

#include "http/exchange.h"
#include "web/operations.h"
#include "web/web_threads.h"

namespace litefs {

class Node;

class RoleApi {
 public:
  RoleApi(Node& node, WebThreads& threads) : node_(node), threads_(threads) {}

  Status run(const op::Call<op::Promote>& call);
  Status run(const op::Call<op::HandOff>& call);
  Status run(const op::Call<op::ControlApplication>& call);
  Status run(const op::Call<op::ChangeMembers>& call);

  // The public routes.
  Status promote(const HttpExchangePtr& exchange);
  Status hand_off(const HttpExchangePtr& exchange);
  Status control_application(const HttpExchangePtr& exchange);
  Status change_members(const HttpExchangePtr& exchange);

 private:
  using Done = std::function<void(Result<std::string>)>;
  // The two kinds of callers have separate limits, so that clients of the port cannot lock an operator out.
  struct Queue {
    size_t waiting_max = 0;
    size_t waiting = 0;
  };

  // Counts a request in. The result may be called on any thread, and then calls `done` on the web loop.
  Result<Done> admit(Queue& queue, const char* what, const Done& done);
  Result<Done> admit_local(const Done& done) { return admit(local_, "such requests", done); }
  // Answers 200 with an empty body, or 500 with `failure` before the reason.
  Result<Done> admit_primary_change(const HttpExchangePtr& exchange, const char* failure);
  // Answers 200 or 409, with a sentence.
  Result<Done> admit_cluster_change(const HttpExchangePtr& exchange);

  Node& node_;
  WebThreads& threads_;
  Queue local_{.waiting_max = 16};
  Queue public_{.waiting_max = 8};
};

}  // namespace litefs
