// Asking a node as a command does: through the socket in its data directory (node/admin/local_requests.h), or
// by HTTP (docs/reference/http-api.md).
//
// Errors are sentences for the user: kNotFound when no node runs with this data directory,
// kUnavailable when it is stopping, and the node's own code and words when it refuses.
// Thread rule: one thread at a time.
#pragma once

#include <functional>
#include <string>

#include "base/bytes.h"
#include "base/result.h"
#include "json/json.h"
#include "node/status/status_view.h"
#include "operations/client/blocking_http.h"

namespace litefs {

// Reads a node's JSON answer, or one line of it. kCorrupt: it is no JSON.
Result<Json> parse_answer(std::string_view text);

class NodeClient {
 public:
  // `data_dir` is absolute, or empty for a node that is known by `address` alone. Where both are given, `address` is
  // for a user who may not ask the socket.
  explicit NodeClient(const std::string& data_dir, HostPort address = {})
      : data_dir_(data_dir), address_(std::move(address)) {}
  // The node at LiteFS's default address. `why` is added to the error where there is none.
  static NodeClient guessed(const std::string& why);
  // For receive(), where the node works for long before it answers.
  void set_silence_max(std::chrono::milliseconds time) { silence_max_ = time; }
  // For the node's port. Its own user needs none, and asks through DATA/api.sock.
  void set_login(LoginSources sources) { login_sources_ = std::move(sources); }
  // It is asked while any request waits, and its error ends that.
  void set_check(std::function<Status()> check) { check_ = std::move(check); }
  const std::string& data_dir() const { return data_dir_; }
  bool is_remote() const { return data_dir_.empty(); }
  // Of a remote node.
  std::string url() const { return http_url(address_); }
  // kNotFound if nothing has named this node. A command that destroys data must not act on a guess.
  Status check_named() const { return why_guessed_.empty() ? Status() : Error(ErrorCode::kNotFound, why_guessed_); }

  struct Report {
    std::string text;
    bool is_starting = false;
  };
  Result<Report> status(const StatusView& view, const HttpPatience& patience = {});
  // The JSON of the node alone.
  static StatusView no_databases() { return {.json = true, .pattern = "/"}; }
  // That JSON, parsed.
  Result<Json> summary();

  // By HTTP, with the errors of blocking_http.h.
  Status connect(BlockingHttp& http);
  // Connects, sends a request without a body, and reads the head of its answer.
  Status call(BlockingHttp& http, const std::string& method, const std::string& target);
  // Answers the whole body.
  Result<std::string> fetch(const std::string& method, const std::string& target, const HttpPatience& patience = {});
  // Whether such a request may succeed later.
  static bool may_pass(const Error& error);

  // Through the socket.
  // The answer to one line, as a whole.
  Result<std::string> ask(const std::string& request);
  // What follows "ok", as it comes. An error of `take`, or of `check`, which is asked while nothing comes, ends it.
  Status receive(const std::string& request, const std::function<Status(ByteView)>& take,
                 const std::function<Status()>& check);
  // As receive(), for an answer that is text. Its last line end is left out.
  Result<std::string> receive_text(const std::string& request, const std::function<Status()>& check = {});

 private:
  // Nothing: the local socket is the only way.
  Result<std::optional<HostPort>> find_address();
  std::string socket_path() const;
  Error explained(const Error& error) const;
  Error stopping() const;

  std::string data_dir_;
  HostPort address_;
  std::string why_guessed_;
  std::chrono::milliseconds silence_max_{0};
  std::function<Status()> check_;
  std::optional<LoginSources> login_sources_;  // nothing: the node is known to have no TLS
};

// Whether a process has the data directory, also one whose sockets are out of reach.
bool is_data_dir_locked(const std::string& data_dir);

}  // namespace litefs
