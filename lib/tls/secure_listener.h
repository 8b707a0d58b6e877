// A node's port. While the node has credentials, a connection that begins with a TLS handshake is handed on when that
// is done, and any other as a plain one, with its first bytes. Whether a peer may speak is for the taker to ask
// (Stream::identity).
//
// Until its whole first record has come, a connection costs only the bytes that it has sent. Handshakes are limited in
// number and time, and a host whose certificates keep failing is turned away before any work is done.
// Thread rule: the loop's thread.
#pragma once

#include <list>

#include "tls/failure_limit.h"
#include "tls/handshake.h"

namespace litefs {

class SecureListener final : public Listener {
 public:
  // The oldest connection of the host that has the most makes room.
  static constexpr size_t kPendingMax = 160;
  static constexpr int64_t kPendingMaxMs = 10'000;

  static Result<std::unique_ptr<Listener>> listen(SecureParts& parts, const std::string& address,
                                                  EventLoop::OnAccept on_accept);

  uint16_t port() const override { return listener_->port(); }
  const std::string& address() const override { return listener_->address(); }

 private:
  // Far above what a node with a wrong secret causes, so that it gets in once it is set right.
  static constexpr int64_t kFailuresAtOnce = 200;
  static constexpr int64_t kFailurePauseMs = 20;

  struct Pending {
    std::string peer;
    int64_t since_ms = 0;
    std::unique_ptr<Stream> socket{};  // until the handshake has it
    Bytes first{};
    std::unique_ptr<Handshake> handshake{};
  };
  using PendingList = std::list<Pending>;

  SecureListener(SecureParts& parts, EventLoop::OnAccept on_accept);
  void accepted(std::unique_ptr<Stream> socket);
  void make_room();
  void first_bytes(PendingList::iterator pending, ByteView data);
  void begin_handshake(PendingList::iterator pending, Credentials::Ptr credentials);
  void handshake_ended(PendingList::iterator pending, Result<std::unique_ptr<Stream>> stream);
  void drop_late();

  SecureParts& parts_;
  const EventLoop::OnAccept on_accept_;
  FailureLimit failures_{kFailuresAtOnce, kFailurePauseMs};
  PendingList pending_;
  const std::unique_ptr<Timer> timer_;
  std::unique_ptr<Listener> listener_;
};

}  // namespace litefs
