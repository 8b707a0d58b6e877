#include "lease/raft/raft_links.h"

#include <algorithm>

#include "env/net/address.h"

namespace litefs {

Result<std::string> raft_address_of(const std::string& url) {
  constexpr std::string_view kScheme = "http://";
  const size_t begin = url.starts_with(kScheme) ? kScheme.size() : 0;
  const Result<HostPort> address = parse_address(url.substr(begin, url.find('/', begin) - begin));
  if (!address.ok() || address.value().host.empty() || url.size() > kRaftTextBytesMax) {
    return Error(ErrorCode::kInvalid, "a raft node's URL is http://host:port, not \"" + url + "\"");
  }
  return address.value().text();
}

RaftLinks::RaftLinks(EventLoop& loop, int64_t patience_ms, OnMessage on_message)
    : loop_(loop),
      silent_beats_max_(std::max(kSilentBeatsMin, patience_ms / kBeatMs)),
      on_message_(std::move(on_message)),
      timer_(loop.timer([this] { beat(); })) {
  timer_->start(kBeatMs, kBeatMs);
}

void RaftLinks::send(const std::string& url, ByteView message) {
  if (outgoing_.size() == kLinksMax && !outgoing_.contains(url)) return;
  Outgoing& link = outgoing_[url];
  link.unused_beats = 0;
  if ((link.stream ? link.stream->queued_bytes() : link.waiting.size()) > kQueuedBytesMax) return;
  ByteWriter out(link.waiting);
  out.le32(static_cast<uint32_t>(message.size()));
  out.bytes(message);
  if (link.stream) {
    link.stream->write(std::exchange(link.waiting, {}));
  } else {
    dial(url, link);
  }
}

void RaftLinks::dial(const std::string& url, Outgoing& link) {
  if (link.dial || std::exchange(link.has_dialled, true)) return;
  const Result<std::string> address = raft_address_of(url);
  if (!address.ok()) return link.waiting.clear();
  link.dial = loop_.connect_to_node(
      address.value(), silent_beats_max_ * kBeatMs, [&link](Result<std::unique_ptr<Stream>> made) {
        const std::unique_ptr<Dial> over = std::move(link.dial);
        Bytes waiting = std::exchange(link.waiting, {});
        if (!made.ok()) return;
        link.stream = std::move(made).value();
        link.silent_beats = 0;
        link.stream->start({.on_data = [&link](ByteView) { link.silent_beats = 0; },
                            .on_closed = [&link](const Status&) { link.stream.reset(); }});
        link.stream->write(ByteView(kLeasePreface));
        link.stream->write(std::move(waiting));
      });
}

void RaftLinks::accept(std::unique_ptr<Stream> stream, ByteView received) {
  if (incoming_.size() == kLinksMax) return;
  // The caller may be a node that has just started, and waits for an answer.
  for (auto& [url, link] : outgoing_) link.has_dialled = false;
  Incoming& link = incoming_.emplace_back();
  // `received` may belong to the callbacks that start() replaces.
  link.partial.assign(received.begin(), received.end());
  link.stream = std::move(stream);
  link.stream->start({.on_data = [this, &link](ByteView bytes) { read(link, bytes); },
                      .on_closed = [&link](const Status&) { link.stream.reset(); }});
  read(link, {});
}

void RaftLinks::read(Incoming& link, ByteView bytes) {
  link.silent_beats = 0;
  link.partial.insert(link.partial.end(), bytes.begin(), bytes.end());
  ByteView rest = link.partial;
  while (rest.size() >= 4) {
    const size_t size = load_le32(rest.data());
    if (size > kRaftMessageBytesMax) return link.stream.reset();
    if (rest.size() < 4 + size) break;
    if (size != 0 && !on_message_(rest.subspan(4, size)).ok()) return link.stream.reset();
    rest = rest.subspan(4 + size);
  }
  link.partial.erase(link.partial.begin(), link.partial.end() - static_cast<ptrdiff_t>(rest.size()));
}

void RaftLinks::beat() {
  static constexpr uint8_t kZeros[4] = {};
  for (auto& [url, link] : outgoing_) {
    ++link.unused_beats;
    link.has_dialled = false;
    if (link.stream && ++link.silent_beats > silent_beats_max_) link.stream.reset();
    if (link.stream && link.stream->queued_bytes() == 0) link.stream->write(ByteView(kZeros));
    if (!link.waiting.empty()) dial(url, link);
  }
  std::erase_if(outgoing_, [](const auto& link) { return link.second.unused_beats > kUnusedBeatsMax; });
  for (Incoming& link : incoming_) {
    const bool has_received = link.silent_beats++ == 0;
    if (has_received && link.stream && link.stream->queued_bytes() == 0) link.stream->write(ByteView(kZeros, 1));
  }
  incoming_.remove_if([this](const Incoming& link) { return !link.stream || link.silent_beats > silent_beats_max_; });
}

}  // namespace litefs
