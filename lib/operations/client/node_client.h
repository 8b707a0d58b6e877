// Asks a node: directly if this process runs the node, otherwise by HTTP through the socket in its data directory or
// through its port.
//
// Errors are sentences for the user: kNotFound when no node runs with this data directory,
// kUnavailable when it is stopping, and the node's own code and words when it refuses.
// Thread rule: one thread at a time.
#pragma once

#include <atomic>
#include <chrono>
#include <functional>
#include <future>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "base/bytes.h"
#include "base/result.h"
#include "json/json.h"
#include "node/status/status_view.h"
#include "operations/client/blocking_http.h"
#include "web/operation_http.h"
#include "web/operations.h"

namespace litefs {

class WebService;

class NodeClient {
 public:
  // `data_dir` is absolute, or empty for a node that is known by `address` alone. Where both are given, `address` is
  // for a user who may not ask the socket.
  explicit NodeClient(const std::string& data_dir, HostPort address = {})
      : data_dir_(data_dir), address_(std::move(address)) {}
  // The node at LiteFS's default address. `why` is added to the error where there is none.
  static NodeClient guessed(const std::string& why);
  // `find` returns the node's service if this process runs the node, and null otherwise. It is asked before each call,
  // as a process can take a node over at any time.
  void set_own_node(std::function<WebService*()> find) { find_own_node_ = std::move(find); }
  // For the node's port. Its own user needs none, and asks through DATA/api.sock.
  void set_login(LoginSources sources) { login_sources_ = std::move(sources); }
  // It is asked while any request waits, and its error ends that.
  void set_check(std::function<Status()> check) { check_ = std::move(check); }
  const std::string& data_dir() const { return data_dir_; }
  bool is_remote() const { return data_dir_.empty(); }
  // Once true, it stays true.
  bool is_own_node() const { return find_own_node_ && find_own_node_() != nullptr; }
  // Of a remote node.
  std::string url() const { return http_url(address_); }
  // kNotFound if nothing has named this node. A command that destroys data must not act on a guess.
  Status check_named() const { return why_guessed_.empty() ? Status() : Error(ErrorCode::kNotFound, why_guessed_); }

  // Runs an operation of web/operations.h, and returns its answer.
  template <class Op>
  Result<typename Op::Answer> run(const Op& request, const HttpPatience& patience = {}) {
    if (is_own_node()) return run_directly(request, patience);
    BlockingHttp http(with_check(patience));
    TRY(send(http, Op::kMethod, op::target_of(request)));
    return op::read_answer<typename Op::Answer>(TRY(http.read_all()));
  }

  // Runs an operation whose answer is Pieces, and passes the bytes to `take` as they come. An error of `take` ends it.
  // `check` takes the place of set_check()'s.
  template <class Op>
  Status receive(const Op& request, const std::function<Status(ByteView)>& take, const std::function<Status()>& check) {
    if (is_own_node()) return receive_directly(TRY(run_directly(request, {.check = check})), take, check);
    BlockingHttp http({.check = check});
    TRY(send(http, Op::kMethod, op::target_of(request)));
    for (ByteView part; !(part = TRY(http.read())).empty();) TRY(take(part));
    return {};
  }

  // Only if is_own_node().
  template <class Op>
  Result<typename Op::Answer> run_directly(const Op& request, const HttpPatience& patience = {}) {
    using Outcome = Result<typename Op::Answer>;
    const auto outcome = std::make_shared<Outcome>(stopping());
    auto done = std::make_shared<std::promise<void>>();
    const std::future<void> is_done = done->get_future();
    op::Call<Op> call{request, [outcome, done = std::move(done)](Outcome answer) {
                        *outcome = std::move(answer);
                        done->set_value();
                      }};
    const std::shared_ptr<std::atomic<bool>> is_abandoned = call.is_abandoned;
    op::DirectCall direct{Op::kMethod, Op::kPath, op::target_of(request), {}, call.reply};
    direct.call = std::move(call);
    const Status waited = post_and_wait(std::move(direct), is_done, with_check(patience));
    *is_abandoned = true;
    TRY(waited);
    return std::move(*outcome);
  }

  struct Report {
    std::string text;
    bool is_starting = false;
  };
  Result<Report> status(const StatusView& view, const HttpPatience& patience = {.silence_max = kStatusWaitMax});
  // The JSON of the node alone.
  static StatusView no_databases() { return {.json = true, .pattern = "/"}; }
  // That JSON, parsed.
  Result<Json> summary();

  // For routes that have no typed operation. These always use HTTP, and have the errors of blocking_http.h.
  Status connect(BlockingHttp& http);
  // Connects, sends a request without a body, and reads the head of its answer.
  Status call(BlockingHttp& http, const std::string& method, const std::string& target);
  // Answers the whole body.
  Result<std::string> fetch(const std::string& method, const std::string& target, const HttpPatience& patience = {});
  // Whether such a request may succeed later.
  static bool may_pass(const Error& error);

 private:
  static constexpr std::chrono::seconds kStatusWaitMax{30};

  HttpPatience with_check(const HttpPatience& patience) const;
  Status connect_to_socket(BlockingHttp& http) const;
  // As call(), but an error has the node's own code if the node names it.
  Status send(BlockingHttp& http, std::string_view method, const std::string& target);
  // `is_done` also becomes ready if a stopping node drops the call, because that destroys the promise.
  Status post_and_wait(op::DirectCall call, const std::future<void>& is_done, const HttpPatience& patience);
  static Status receive_directly(const Pieces& pieces, const std::function<Status(ByteView)>& take,
                                 const std::function<Status()>& check);
  Error explained(const Error& error) const;
  Error stopping() const;

  std::string data_dir_;
  HostPort address_;
  std::string why_guessed_;
  std::function<Status()> check_;
  std::function<WebService*()> find_own_node_;
  std::optional<LoginSources> login_sources_;  // nothing: the node is known to have no TLS
};

// Whether a process has the data directory, also one whose sockets are out of reach.
bool is_data_dir_locked(const std::string& data_dir);

}  // namespace litefs
