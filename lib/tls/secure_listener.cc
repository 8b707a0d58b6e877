#include "tls/secure_listener.h"

#include <algorithm>

namespace litefs {
namespace {

constexpr int64_t kPendingLookMs = 1000;
// A record's type, version and length, then its first message's type and length (RFC 8446 sections 5.1 and 4).
constexpr size_t kRecordHeadBytes = 5;
constexpr size_t kHelloHeadBytes = kRecordHeadBytes + 4;

}  // namespace

Result<std::unique_ptr<Listener>> SecureListener::listen(SecureParts& parts, const std::string& address,
                                                         EventLoop::OnAccept on_accept) {
  std::unique_ptr<SecureListener> made(new SecureListener(parts, std::move(on_accept)));
  made->listener_ = TRY(parts.loop.listen(
      address, [listener = made.get()](std::unique_ptr<Stream> socket) { listener->accepted(std::move(socket)); }));
  return std::unique_ptr<Listener>(std::move(made));
}

SecureListener::SecureListener(SecureParts& parts, EventLoop::OnAccept on_accept)
    : parts_(parts), on_accept_(std::move(on_accept)), timer_(parts.loop.timer([this] { drop_late(); })) {}

void SecureListener::accepted(std::unique_ptr<Stream> socket) {
  if (!parts_.security.credentials()) {
    return on_accept_(std::make_unique<SecureStream>(parts_, std::move(socket), nullptr, ByteView()));
  }
  if (pending_.size() == kPendingMax) make_room();
  if (pending_.empty()) timer_->start(kPendingLookMs, kPendingLookMs);
  const auto pending = pending_.insert(pending_.end(), {.peer = socket->peer(), .since_ms = parts_.loop.now_ms()});
  pending->socket = std::move(socket);
  pending->socket->start({.on_data = [this, pending](ByteView data) { first_bytes(pending, data); },
                          .on_closed = [this, pending](const Status&) { pending_.erase(pending); }});
}

void SecureListener::make_room() {
  std::map<std::string, size_t> counts;
  for (const Pending& pending : pending_) ++counts[address_without_port(pending.peer)];
  const auto most =
      std::max_element(counts.begin(), counts.end(), [](auto& a, auto& b) { return a.second < b.second; });
  pending_.erase(std::find_if(pending_.begin(), pending_.end(), [&](const Pending& pending) {
    return address_without_port(pending.peer) == most->first;
  }));
}

void SecureListener::first_bytes(PendingList::iterator pending, ByteView data) {
  Bytes& first = pending->first;
  ByteWriter(first).bytes(data);
  Credentials::Ptr credentials = parts_.security.credentials();
  if (first[0] != TlsSession::kHandshakeByte || !credentials) {
    auto stream = std::make_unique<SecureStream>(parts_, std::move(pending->socket), nullptr, first);
    pending_.erase(pending);
    return on_accept_(std::move(stream));
  }
  if (first.size() < kHelloHeadBytes) return;
  // OpenSSL would take the memory for whatever length the hello claims, up to 128 KB.
  const size_t record_bytes = load_be16(&first[3]), hello_bytes = load_be32(&first[kRecordHeadBytes]) & 0xffffff;
  const bool is_bounded = record_bytes >= kHelloHeadBytes - kRecordHeadBytes &&
                          std::max(record_bytes, hello_bytes) <= TlsSession::kRecordBytesMax;
  if (!is_bounded || failures_.is_exceeded(pending->peer, parts_.loop.now_ms())) {
    const char* why =
        is_bounded ? "too many of its handshakes have failed; it has to wait" : "its first message is malformed";
    parts_.security.note_failed_handshake(pending->peer, false, Error(ErrorCode::kInvalid, why));
    pending_.erase(pending);
  } else if (first.size() >= kRecordHeadBytes + record_bytes) {
    begin_handshake(pending, std::move(credentials));
  }
}

void SecureListener::begin_handshake(PendingList::iterator pending, Credentials::Ptr credentials) {
  Result<std::unique_ptr<TlsSession>> session =
      TlsSession::create(std::move(credentials), TlsSession::Side::kServer, "", parts_.security.clock().wall_ms());
  if (!session.ok()) return handshake_ended(pending, session.error());
  pending->handshake = std::make_unique<Handshake>(
      parts_, std::move(pending->socket), std::move(session).value(),
      [this, pending](Result<std::unique_ptr<Stream>> stream) { handshake_ended(pending, std::move(stream)); });
  pending->handshake->start(std::exchange(pending->first, {}));
}

void SecureListener::handshake_ended(PendingList::iterator pending, Result<std::unique_ptr<Stream>> stream) {
  const bool is_node = pending->handshake && pending->handshake->is_between_nodes();
  const std::string peer = pending->peer;
  pending_.erase(pending);
  if (stream.ok()) return on_accept_(std::move(stream).value());
  // Port scans and health checks just leave.
  if (stream.error().code() == ErrorCode::kUnavailable) return;
  if (is_node) failures_.count(peer, parts_.loop.now_ms());
  parts_.security.note_failed_handshake(peer, is_node, stream.error());
}

void SecureListener::drop_late() {
  pending_.remove_if([&](const Pending& pending) { return parts_.loop.now_ms() - pending.since_ms >= kPendingMaxMs; });
  if (pending_.empty()) timer_->stop();
}

}  // namespace litefs
