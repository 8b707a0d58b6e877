#include "tls/handshake.h"

namespace litefs {

Handshake::Handshake(SecureParts& parts, std::unique_ptr<Stream> socket, std::unique_ptr<TlsSession> session, Done done)
    : parts_(parts), socket_(std::move(socket)), session_(std::move(session)), done_(std::move(done)) {}

void Handshake::start(ByteView received) {
  session_->set_output([this](ByteView ciphertext) { socket_->write(ciphertext); });
  socket_->start({.on_data = [this](ByteView data) { advance(data); },
                  .on_closed =
                      [this](const Status&) {
                        std::exchange(done_, nullptr)(
                            Error(ErrorCode::kUnavailable, "the connection ended in the TLS handshake"));
                      }});
  advance(received);
}

void Handshake::advance(ByteView received) {
  has_received_ = has_received_ || !received.empty();
  const Result<ByteView> plaintext = session_->receive(received, parts_.plaintext);
  if (!plaintext.ok()) {
    parts_.refused.finish(std::move(socket_));  // with the alert
    return std::exchange(done_, nullptr)(plaintext.error());
  }
  if (!session_->is_established()) return;
  std::unique_ptr<Stream> stream =
      std::make_unique<SecureStream>(parts_, std::move(socket_), session_, plaintext.value());
  std::exchange(done_, nullptr)(std::move(stream));
}

}  // namespace litefs
