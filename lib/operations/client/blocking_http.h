// One HTTP request of a command line program, on a connection of its own. Each function waits until it is done; bodies
// pass in pieces, both ways.
//
// kUnavailable: there is no connection, or it broke. kTimedOut: the other side was silent for too long. A machine that
// has vanished is noticed within a minute, by TCP's keep-alive. Thread rule: one thread.
#pragma once

#include <chrono>
#include <functional>
#include <optional>
#include <string>

#include "env/net/address.h"
#include "env/owned_descriptor.h"
#include "http/parser.h"
#include "operations/client/node_login.h"
#include "tls/session.h"

namespace litefs {

struct HttpPatience {
  // For answers that come when long work is done.
  static constexpr std::chrono::hours kLong{24};
  static constexpr std::chrono::milliseconds kCheckEvery{100};

  std::chrono::milliseconds silence_max{90'000};
  // Is asked several times a second during a wait, which its error ends.
  std::function<Status()> check{};
};

inline std::string http_url(const HostPort& address) { return "http://" + address.text(); }

class BlockingHttp {
 public:
  explicit BlockingHttp(HttpPatience patience = {}) : patience_(std::move(patience)) {}

  Status connect(const HostPort& address);
  // To a node's port, with TLS and a token if the login has them.
  Status connect(const HostPort& address, const NodeLogin& login);
  // To a unix-domain socket, by a path of any length. kNotFound: nobody listens there. kReadOnly: no permission.
  Status connect_local(const std::string& path);
  // Sends the request's head.
  Status begin(const std::string& method, const std::string& target, uint64_t body_bytes = 0);
  // Sends a part of the body. False: the other side has answered or left already, and answer() says why.
  Result<bool> send(ByteView bytes);

  // Reads the answer's head. Another status than 200 is an error with the answer's sentence: kNotFound for 404, kBusy
  // for 503, kTimedOut for 504, else kInvalid.
  Status answer();
  // Of the answer; 0 until its head has come.
  int status() const { return status_; }
  // The body of an answer that answer() has returned as an error.
  const std::string& refusal() const { return refusal_; }
  std::string header(std::string_view name) { return std::string(parser_.response().headers.get(name)); }
  BodyLength body_bytes() const { return parser_.body_bytes(); }
  // The next part of the body, valid until the next call; empty at its end.
  Result<ByteView> read();
  Result<std::string> read_all();

 private:
  bool open_socket(int family);
  // Answers poll()'s events.
  Result<int> wait_for(short events, std::chrono::milliseconds time_max);
  Status begin_tls(const Credentials::Ptr& credentials);
  Result<bool> send_raw(ByteView bytes);
  // Fills unparsed_, perhaps with nothing. False: the other side has ended.
  Result<bool> receive();
  Result<HttpStep> next_step();

  const HttpPatience patience_;
  HostPort address_;
  std::string shown_;  // for messages
  std::optional<OwnedDescriptor> socket_{std::in_place};
  std::unique_ptr<TlsSession> tls_;
  std::string token_;
  Bytes ciphertext_;  // that is still to be sent
  Bytes plaintext_;
  HttpParser parser_{HttpParser::Kind::kResponses};
  int status_ = 0;
  std::string refusal_;
  Bytes buffer_;
  ByteView unparsed_;  // of buffer_ or plaintext_
};

}  // namespace litefs
