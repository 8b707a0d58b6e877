// A TLS handshake over a connected socket. It has no deadline of its own.
// Thread rule: the loop's thread. May be destroyed at any time, also inside `done`.
#pragma once

#include "tls/secure_stream.h"

namespace litefs {

class Handshake {
 public:
  // Called once. The errors are TlsSession's, and kUnavailable if the connection has ended.
  using Done = std::function<void(Result<std::unique_ptr<Stream>>)>;

  Handshake(SecureParts& parts, std::unique_ptr<Stream> socket, std::unique_ptr<TlsSession> session, Done done);
  // With what has been read from the socket already. May call `done`.
  void start(ByteView received);

  bool is_between_nodes() const { return session_->is_between_nodes(); }
  bool has_received() const { return has_received_; }

 private:
  void advance(ByteView received);

  SecureParts& parts_;
  std::unique_ptr<Stream> socket_;
  const std::shared_ptr<TlsSession> session_;
  Done done_;
  bool has_received_ = false;
};

}  // namespace litefs
