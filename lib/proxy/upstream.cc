#include "proxy/upstream.h"

#include "proxy/tickets.h"

namespace litefs {

Upstream::Upstream(EventLoop& loop, Destination destination) : destination_(std::move(destination)) {
  const auto done = [this](Result<std::unique_ptr<Stream>> stream) {
    shared_from_this()->connected(std::move(stream));
  };
  dial_ = destination_.is_node ? loop.connect_to_node(destination_.address, kConnectMs, done)
                               : loop.connect_to_application(destination_.address, kConnectMs, done);
  if (!destination_.is_node) return;
  greeting_limit_ = loop.timer([this] { shared_from_this()->fail(Error(ErrorCode::kTimedOut, "no answer in time")); });
  greeting_limit_->start(kConnectMs);
}

void Upstream::connected(Result<std::unique_ptr<Stream>> stream) {
  if (!stream.ok()) return fail(stream.error());
  if (stream.value()->identity().is_restricted())
    return fail(Error(ErrorCode::kInvalid, "that node has a read replica's credential, so it is not the primary"));
  stream_ = std::move(stream).value();
  stream_->outlive_trust();  // a request under way is finished
  stream_->set_low_water(0);
  stream_->start({.on_data = [this](ByteView data) { shared_from_this()->received(data); },
                  .on_closed = [this](const Status& why) { shared_from_this()->closed(why); },
                  .on_peer_end = destination_.is_node ? std::function<void()>()
                                                      : [this] { shared_from_this()->peer_ended(); },
                  .on_drained =
                      [this] {
                        if (const auto user = user_.lock()) user->upstream_drained();
                      }});
  destination_.is_node ? stream_->write(ByteView(kProxyPreface)) : become_ready();
}

void Upstream::become_ready() {
  dial_.reset();
  greeting_limit_.reset();
  phase_ = Phase::kReady;
  if (const auto user = user_.lock()) user->upstream_connected();
}

void Upstream::send_head(RequestHead& request) {
  CHECK(is_ready());
  phase_ = Phase::kAsked;
  read_before_request_ = stream_->bytes_read();
  written_before_request_ = stream_->bytes_written();
  parser_.set_answers_head(request.method == "HEAD");
  request.headers.remove(kTicketHeader);
  if (destination_.is_node) request.headers.add(kTicketHeader, std::to_string(ticket_));
  stream_->write(as_bytes(request.text()));
}

void Upstream::received(ByteView data) {
  if (phase_ == Phase::kConnecting && data.size() == 1 && data[0] == kProxyGreeting[0]) return become_ready();
  if (phase_ != Phase::kAsked) return fail(Error(ErrorCode::kCorrupt, "an answer has come before the request"));
  while (const auto user = user_.lock()) {
    const Result<HttpStep> step = parser_.next(data);
    if (!step.ok()) return fail(step.error());
    switch (step.value()) {
      case HttpStep::kMore: return user->response_paused();
      case HttpStep::kHead: {
        ResponseHead& head = parser_.response();
        ticket_ = take_ticket(head.headers, kTicketHeader);
        if (!destination_.is_node) ticket_ = 0;
        if (head.status == 101) parser_.switch_protocols();
        is_interim_ = head.status < 200 && head.status != 101;
        is_interim_ ? user->interim_response(std::move(head))
                    : user->response_began(std::move(head), parser_.body_bytes());
        break;
      }
      case HttpStep::kBody: user->response_part(parser_.body()); break;
      case HttpStep::kEnd:
        if (is_interim_) break;
        // Bytes behind the response would be taken for the answer to another client.
        phase_ = parser_.keeps_alive() && data.empty() && stream_->queued_bytes() == 0 ? Phase::kReady : Phase::kOver;
        return user->response_ended();
    }
  }
}

// The kernel resets a connection that is closed with unread bytes, and acknowledges none that come after the close.
void Upstream::peer_ended() {
  has_unread_bytes_ = stream_->has_unacknowledged_bytes();
  stream_->close();
  closed({});
}

void Upstream::closed(const Status& why) {
  if (!why.ok() && !destination_.is_node) has_unread_bytes_ = true;
  if (phase_ == Phase::kConnecting && (why.ok() || why.error().code() != ErrorCode::kInvalid)) {
    return fail(Error(ErrorCode::kUnavailable, "that node starts, stops, or has no proxy in its configuration"));
  }
  if (!why.ok()) return fail(why.error());
  if (!parser_.ends_with_connection()) return fail(Error(ErrorCode::kUnavailable, "the connection was closed"));
  phase_ = Phase::kOver;
  if (const auto user = user_.lock()) user->response_ended();
}

void Upstream::fail(const Error& error) {
  phase_ = Phase::kOver;
  dial_.reset();
  greeting_limit_.reset();
  if (stream_) stream_->close();
  if (const auto user = user_.lock()) user->upstream_failed(error);
}

// A machine that crashes closes no connection. If it becomes the primary again, it does so in a later epoch.
bool UpstreamPool::is_usable(const Idle& idle) const {
  Upstream& upstream = *idle.upstream;
  if (!upstream.is_ready() || loop_.now_ms() >= idle.until_ms || upstream.owner().has_gone()) return false;
  if (!upstream.destination().is_node) return true;
  return upstream.stream().identity().is_node && idle.epoch != Epoch() && idle.epoch == primary_epoch_();
}

std::shared_ptr<Upstream> UpstreamPool::take(const Destination& destination, const ProxyClient& client) {
  std::erase_if(idle_, [&](const Idle& idle) {
    const ProxyClient& owner = idle.upstream->owner();
    return client.number != 0 && owner.number == client.number && owner.user != client.user;
  });
  for (const uint64_t owner : {client.number, uint64_t{0}}) {
    for (auto idle = idle_.rbegin(); idle != idle_.rend(); ++idle) {
      const Upstream& one = *idle->upstream;
      if (one.owner().number != owner || one.destination() != destination || !is_usable(*idle)) continue;
      std::shared_ptr<Upstream> upstream = std::move(idle->upstream);
      idle_.erase(std::next(idle).base());
      return upstream;
    }
  }
  auto upstream = std::make_shared<Upstream>(loop_, destination);
  if (destination.is_node) return upstream;
  drop_old();
  if (new_.empty()) crowding_timer_->start(kCrowdedAfterMs, kCrowdedAfterMs / 2);
  new_.emplace_back(upstream, loop_.now_ms());
  return upstream;
}

bool UpstreamPool::is_crowded() {
  std::erase_if(new_, [](const auto& one) {
    const std::shared_ptr<Upstream> upstream = one.first.lock();
    return !upstream || !upstream->awaits_first_answer();
  });
  return !new_.empty() && loop_.now_ms() - new_.front().second >= kCrowdedAfterMs;
}

void UpstreamPool::make_way() {
  if (is_crowded()) std::erase_if(idle_, [](const Idle& idle) { return idle.upstream->owner().number != 0; });
  if (new_.empty()) crowding_timer_->stop();
}

void UpstreamPool::give_back(std::shared_ptr<Upstream> upstream) {
  if (!upstream->is_ready() || (upstream->owner().number != 0 && is_crowded())) return;
  upstream->stream().resume_reading();
  if (idle_.empty()) timer_->start(kApplicationIdleMs, kApplicationIdleMs);
  if (idle_.size() == kIdleMax) idle_.pop_front();
  const bool is_node = upstream->destination().is_node;
  const int64_t idle_ms = is_node ? kNodeIdleMs : kApplicationIdleMs;
  idle_.push_back({std::move(upstream), loop_.now_ms() + idle_ms, is_node ? primary_epoch_() : Epoch()});
}

// Discards a response.
class UpstreamPool::Unheard final : public UpstreamUser, public std::enable_shared_from_this<Unheard> {
 public:
  Unheard(UpstreamPool& pool, std::shared_ptr<Upstream> upstream) : pool_(pool), upstream_(std::move(upstream)) {
    timer_->start(kAnswerMaxMs);
  }

 private:
  // Only the connection's end tells the application that the client has gone.
  static constexpr int64_t kAnswerMaxMs = 100;

  void end() { pool_.unheard_.erase(shared_from_this()); }
  void upstream_connected() override {}
  void upstream_failed(const Error& /*error*/) override { end(); }
  void upstream_drained() override {}
  void interim_response(ResponseHead /*head*/) override {}
  // A node that sends a request back may be about to stop.
  void response_began(ResponseHead head, BodyLength /*body_bytes*/) override {
    if (head.status == 421) end();
  }
  void response_part(ByteView /*part*/) override {}
  void response_paused() override {}
  void response_ended() override {
    upstream_->set_user({});
    pool_.give_back(upstream_);
    end();
  }

  UpstreamPool& pool_;
  const std::shared_ptr<Upstream> upstream_;
  const std::unique_ptr<Timer> timer_ = pool_.loop_.timer([this] { end(); });
};

void UpstreamPool::give_back_when_answered(std::shared_ptr<Upstream> upstream) {
  if (unheard_.size() == kIdleMax) return;
  Upstream& awaited = *upstream;
  awaited.set_user(*unheard_.insert(std::make_shared<Unheard>(*this, std::move(upstream))).first);
}

int64_t UpstreamPool::time_left_ms(const Destination& destination) const {
  for (auto idle = idle_.rbegin(); idle != idle_.rend(); ++idle) {
    if (idle->upstream->destination() == destination && is_usable(*idle)) return idle->until_ms - loop_.now_ms();
  }
  return 0;
}

void UpstreamPool::drop(const Destination& destination) {
  std::erase_if(idle_, [&](const Idle& idle) { return idle.upstream->destination() == destination; });
}

void UpstreamPool::drop_quiet(int64_t quiet_ms) {
  std::erase_if(idle_, [&](const Idle& idle) {
    return idle.upstream->destination().is_node && loop_.now_ms() - (idle.until_ms - kNodeIdleMs) >= quiet_ms;
  });
}

void UpstreamPool::drop_old() {
  std::erase_if(idle_, [&](const Idle& idle) { return !is_usable(idle); });
  if (idle_.empty()) timer_->stop();
}

}  // namespace litefs
