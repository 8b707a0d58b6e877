// 1. A short body is read.
// 2. route() decides where the request goes. It runs again whenever something has changed, and last when a connection
//    is at hand. Up to here no application has seen anything.
// 3. The request is sent. A node that is not the primary says so, which leads back to 2; a long body waits for that
//    node's "100 Continue", and a body that the client holds back for the application's. A request whose ticket has
//    been withdrawn (tickets.h) also goes back to 2. After any other failure only a read may, once.
// 4. On the node whose application has answered, the response to a write is held until its cookie is made. With
//    durability.at: response, each part of any response is held until it has passed the output gate.
//    With files.dir, a replica holds the response to a read until it knows that no file has changed. Else it drops the
//    response, and goes back to 2 for the primary. A read that outlasts a handoff goes on as a replica's.
// 5. The response is passed on. A failure from here on cuts the client's connection.
#include "proxy/passage.h"

#include <charconv>

#include "node/core/files_control.h"
#include "node/failover/role_requests.h"
#include "proxy/response_scope.h"
#include "proxy/rewrite.h"
#include "proxy/tickets.h"

namespace litefs {
namespace {

// Marks a node's own 421, which an application's cannot imitate.
constexpr const char* kNotPrimaryHeader = "Litefs-Not-Primary";
// Between nodes: the Expect is the client's, and not only the sending node's.
constexpr const char* kClientExpectsHeader = "Litefs-Client-Expects";
// Between nodes: see pass_on_close().
constexpr const char* kClosedHeader = "Litefs-Application-Closed";
// Between nodes: ProxyClient::number.
constexpr const char* kClientHeader = "Litefs-Client";
// If Fly.io cannot connect to the primary in that time, it gives the request back with kReplayFailedHeader. It never
// gives back a request that the primary may have received, and it does not replay a request a second time.
constexpr const char* kReplayFallback = ";timeout=2s;fallback=prefer_self";
constexpr const char* kReplayFailedHeader = "Fly-Replay-Failed";

bool client_asks_first(const RequestHead& request, Passage::From from) {
  if (request.body_bytes == 0u || request.is_http_1_0) return false;
  if (from == Passage::From::kNode) return request.headers.find(kClientExpectsHeader);
  return equal_but_for_case(request.headers.get("Expect"), "100-continue");
}

}  // namespace

ResponseHead not_primary_response() {
  return {.status = 421, .headers = {{{kNotPrimaryHeader, "1"}, {"Content-Length", "0"}}}};
}

Passage::Passage(ProxyParts& parts, HttpExchangePtr exchange, Kind kind, From from)
    : parts_(parts),
      exchange_(std::move(exchange)),
      request_(exchange_->request()),
      kind_(kind),
      from_(from),
      cookie_(WriteCookie::of_request(request_.headers)),
      client_asks_first_(client_asks_first(request_, from)),
      keeps_body_(!client_asks_first_ && request_.body_bytes.value_or(UINT64_MAX) <= kKeptBodyBytesMax) {}

void Passage::start() {
  // This callback owns the passage.
  exchange_->on_gone([self = shared_from_this()] {
    self->count_wait();
    const std::shared_ptr<Upstream> upstream = self->release_upstream();
    if (upstream && self->is_tunnel_) upstream->stream().finish();  // with the client's last words
    const bool is_plain = self->request_.method != "HEAD" && !self->request_.wants_upgrade;
    if (upstream && upstream->destination().is_node && self->phase_ == Phase::kSent && self->is_sent_whole_ && is_plain)
      self->parts_.pool.give_back_when_answered(upstream);
  });
  if (from_ == From::kClient) {
    ++parts_.counts.requests;
    parts_.spare.note_client();
  }
  rewrite_for_next_hop(request_);
  request_.headers.remove(kClientExpectsHeader);
  request_.headers.remove(kWithdrawHeader);
  name_client();
  if (from_ == From::kClient) name_visitor();
  if (!keeps_body_ || request_.body_bytes == 0u) return route();
  exchange_->read_body([this](ByteView part) { ByteWriter(kept_body_).bytes(part); },
                       [this] { shared_from_this()->route(); });
}

void Passage::name_client() {
  if (from_ == From::kNode) {
    const std::string* named = request_.headers.find(kClientHeader);
    if (named) std::from_chars(named->data(), named->data() + named->size(), client_.number);
  } else if (const std::shared_ptr<HttpClientMark> mark = exchange_->returning_client()) {
    client_ = {.number = mark->number, .here = mark};
    if (mark->number == 0) mark->number = ++parts_.last_client;
  }
  for (const char* name : {"Cookie", "Authorization", "X-Forwarded-For", "Forwarded", "X-Real-IP"})
    client_.user = client_.user * 31 + std::hash<std::string_view>()(request_.headers.get(name));
}

void Passage::name_visitor() {
  const std::string peer = address_of_peer(exchange_->peer());
  const auto has_peer = [&](const AddressRange& range) { return range.contains(peer); };
  const bool is_balancer = std::ranges::any_of(parts_.options.balancers, has_peer);
  const bool is_named = is_balancer && !request_.headers.get("X-Forwarded-For").empty();
  add_forwarded_headers(request_.headers, is_named ? "" : peer);
  if (!is_balancer || is_named || request_.body_bytes == 0u) return;
  client_ = {};  // the connection may be that of many visitors
  parts_.repeats
      .line(LogLevel::kWarning, "a load balancer sets no X-Forwarded-For, so all its visitors have one address",
            "balancer", "", parts_.loop.now_ms())
      .kv("balancer", peer);
}

// An application may refuse the node's own requests unless they have its visitors' Host.
void Passage::note_site() {
  constexpr int64_t kNoteEveryMs = 1000;
  parts_.notes_site_ms = parts_.loop.now_ms() + kNoteEveryMs;
  parts_.writes.set_site_headers(site_header_lines(request_.headers));
}

void Passage::route() {
  const bool is_stale = parts_.is_stale();
  if (kind_ == Kind::kPassthrough) return use(parts_.application);
  if (kind_ == Kind::kWrite || parts_.options.standby || parts_.stage != ProxyStage::kServing) return route_to_primary();
  if (parts_.is_ahead() || waiting_.stray == StrayFiles::Change::kVital) return route_to_primary();
  // A node without peers that has seen no other holder has the newest data, also while its bucket is away.
  const auto is_last_holder = [&node = parts_.node] {
    return !node.options().takes_peers && !node.lag_ms() && node.requests().refuses_writers();
  };
  if (is_stale && !is_last_holder()) return route_stale_read();
  if (waiting_.prefers_primary && parts_.node.reaches_primary()) return route_to_primary();
  const ReadPlace place = parts_.positions.place_of_read(cookie_);
  if (place.kind == ReadPlace::Kind::kHere) return use(parts_.application);
  if (place.kind == ReadPlace::Kind::kPrimary || has_waited_for_position()) return route_to_primary();
  release_upstream();
  const bool was_watched = watch_ && watch_->database == place.database;
  if (!was_watched) trace("waits for " + place.database);
  wait_for(Awaited::kPosition, place.database);
  if (!was_watched && !exchange_->is_over()) route();  // the database may have moved just before the wait began
}

void Passage::route_stale_read() {
  if (parts_.node.lag_ms()) {
    if (parts_.node.reaches_primary()) return route_to_primary();
    return fail(503, "Proxy error: no primary available", "this replica is further behind than proxy.max-lag");
  }
  // A node that has just started or handed off learns its lag with the primary's next heartbeat.
  const int64_t now_ms = parts_.loop.now_ms();
  const int64_t waited_ms = now_ms - waiting_.since_ms.try_emplace(Awaited::kPrimary, now_ms).first->second;
  if (waited_ms >= std::min(kLagUnknownMs, parts_.options.primary_wait_ms / 2)) return route_to_primary();
  release_upstream();
  wait_for(Awaited::kPrimary);
}

// Whether a replica leaves the read to its primary. The position may be of another history, and never come: a replica
// that has had everything since the read began need not wait to the end. Nor does one whose source is silent.
bool Passage::has_waited_for_position() {
  const auto since = waiting_.since_ms.find(Awaited::kPosition);
  if (since == waiting_.since_ms.end() || !parts_.node.reaches_primary()) return false;
  waiting_.connected_ms = parts_.loop.now_ms();
  const int64_t waited_ms = parts_.loop.now_ms() - since->second, max_ms = parts_.options.position_wait_ms;
  const std::optional<int64_t> lag_ms = parts_.node.lag_ms();
  const bool is_in_vain = lag_ms && (*lag_ms < waited_ms || *lag_ms >= kDoubtfulLagMs);
  return waited_ms >= max_ms || (waited_ms >= max_ms / 10 && is_in_vain);
}

void Passage::route_to_primary() {
  // Taken before the look at the role, so that no handoff can come between the two.
  const bool needs_ticket = kind_ == Kind::kWrite || parts_.options.standby;
  RequestGate::Ticket ticket = needs_ticket ? parts_.writes.enter() : nullptr;
  if (parts_.stage != ProxyStage::kClosed && parts_.positions.is_on_primary()) {
    const bool is_serving = parts_.stage == ProxyStage::kServing;
    if (is_serving && (ticket || !needs_ticket)) return use(parts_.application, std::move(ticket));
    // Also another node's request waits here: sent back, it would use up its time for finding a primary.
    release_upstream();
    return wait_for(is_serving ? Awaited::kGate : Awaited::kHandoff);
  }
  if (from_ == From::kNode) {
    trace("is sent back");
    return exchange_->respond(not_primary_response(), "");
  }
  const Options& options = parts_.node.options();
  const bool promotes = options.lease.promotes_on_write && options.candidate && parts_.stage == ProxyStage::kServing;
  // A former primary counts as ahead until its databases have stopped capturing. A read may need no lease after that,
  // so it waits. This look comes first, as capturing may stop between the two.
  const bool may_need_no_lease = !needs_ticket && parts_.node.may_capture();
  // If no other node takes the lease, only this one can confirm what it has.
  const bool is_left_ahead = parts_.is_ahead() && parts_.node.primary_hostname().empty();
  if (promotes && (kind_ == Kind::kWrite || parts_.options.standby || is_left_ahead)) {
    const bool is_bucket_away = parts_.node.requests().refuses_writers();
    if (is_bucket_away && !may_need_no_lease)
      return fail(503, "Proxy error: no primary available", "the bucket that has the lease is away");
    if (!is_bucket_away && !std::exchange(has_asked_for_lease_, true))
      parts_.node.requests().promote_for_write([](const Status&) {});
  } else if (!parts_.options.fly_replay || request_.headers.find(kReplayFailedHeader)) {
    const Destination primary = primary_of(parts_.node);
    if (!primary.address.empty() && !parts_.node.requests().is_joining()) return use(primary);
  } else if (const std::string host = parts_.node.primary_hostname(); !host.empty()) {
    trace("is to be replayed on " + host);
    return exchange_->respond({.headers = {{{"Fly-Replay", "instance=" + host + kReplayFallback}}}}, "");
  }
  release_upstream();
  wait_for(Awaited::kPrimary);
}

void Passage::use(const Destination& destination, RequestGate::Ticket ticket) {
  if (!upstream_ || upstream_->destination() != destination) {
    release_upstream();
    if (destination.is_node && parts_.node.lag_ms() >= kDoubtfulLagMs) parts_.pool.drop_quiet(kDoubtfulLagMs);
    upstream_ = is_repeated_ ? std::make_shared<Upstream>(parts_.loop, destination)
                             : parts_.pool.take(destination, client_);
    upstream_->set_user(weak_from_this());
  }
  if (upstream_->is_ready()) return send(std::move(ticket));
  waiting_.since_ms.try_emplace(destination.is_node ? Awaited::kPrimary : Awaited::kApplication, parts_.loop.now_ms());
  look_again_and_again();
}

// Has route() called again, or gives up where the time for that is over.
void Passage::wait_for(Awaited awaited, const std::string& database) {
  if (awaited == Awaited::kPrimary && std::exchange(waiting_.prefers_primary, false)) return route();
  const int64_t now_ms = parts_.loop.now_ms();
  const int64_t waited_ms = now_ms - waiting_.since_ms.try_emplace(awaited, now_ms).first->second;
  waiting_.uncounted_since_ms = waiting_.uncounted_since_ms.value_or(now_ms);
  const ProxyOptions& options = parts_.options;
  const bool may_reconnect = waiting_.connected_ms && now_ms - *waiting_.connected_ms < kReconnectMaxMs;
  if (awaited == Awaited::kPosition && waited_ms >= options.position_wait_ms && !may_reconnect) {
    return fail(504, "Proxy timeout", database + " has not reached the position in the client's cookie");
  }
  if (awaited == Awaited::kHandoff && waited_ms >= options.target_wait_ms) {
    return fail(503, "Proxy error: no primary available", "this primary stops, and its application has not ended yet");
  }
  if (awaited == Awaited::kApplication && parts_.stage != ProxyStage::kServing && kind_ == Kind::kPassthrough) {
    return fail(503, "Proxy error: this node is stopping", last_failure_);
  }
  // A node that has stopped hears of no other primary than the one that it knows.
  const bool none_will_come = parts_.stage == ProxyStage::kClosed &&
                              (parts_.node.role() == NodeRole::kPrimary || parts_.node.primary_url().empty() ||
                               (!parts_.had_primary && now_ms - parts_.stage_since_ms >= kClosedWaitMs));
  if (awaited == Awaited::kPrimary && (waited_ms >= options.primary_wait_ms || none_will_come)) {
    return fail(503, "Proxy error: no primary available", last_failure_.empty() ? "none is known" : last_failure_);
  }
  if (awaited == Awaited::kApplication && waited_ms >= options.target_wait_ms) {
    if (parts_.node.application().is_held)
      return fail(503, "Proxy error: the application is stopped for maintenance", "'litefs app start' starts it");
    return fail(502, "Proxy error: the application takes no connection at proxy.target", last_failure_);
  }
  look_again_and_again();
  if (watch_ && watch_->database == database) return;
  if (awaited != Awaited::kPosition)
    trace(awaited == Awaited::kApplication ? "waits for the application" : "waits for a primary");
  watch_ = Watch{database, parts_.waits.wait(database, [this] { shared_from_this()->route(); })};
}

void Passage::count_wait() {
  if (const std::optional<int64_t> since_ms = std::exchange(waiting_.uncounted_since_ms, std::nullopt))
    parts_.counts.waits.add(((phase_ == Phase::kUnsent ? parts_.loop.now_ms() : sent_.at_ms) - *since_ms) * 1'000'000);
}

void Passage::look_again_and_again() {
  if (timer_) return;
  timer_ = parts_.loop.timer([this] {
    const auto self = shared_from_this();
    phase_ == Phase::kUnsent ? route() : watch_primary();
  });
  timer_->start(kLookEveryMs, kLookEveryMs);
}

// A primary that hangs closes no connection. One that has handed off gets some time to answer what it has begun, and
// may finish a response for as long as that moves. An endless response is cut, so that its client finds the new
// primary.
void Passage::watch_primary() {
  if (!upstream_ || parts_.stage == ProxyStage::kClosed) return;  // a closed node follows nobody any more
  if (upstream_->open_ticket() != 0 && parts_.loop.now_ms() >= sent_.withdraws_at_ms) withdraw(*upstream_);
  const bool knows_primary = !parts_.node.primary_hostname().empty();
  const bool is_primary = knows_primary && primary_of(parts_.node) == upstream_->destination();
  const bool is_replaced = !is_primary && (knows_primary || parts_.node.is_primary());
  const uint64_t bytes_read = upstream_->stream().bytes_read();
  const bool has_moved = std::exchange(sent_.bytes_read, bytes_read) != bytes_read || !may_read_response();
  const bool may_go_on = sent_.is_endless ? !is_replaced : has_moved;
  int64_t wait_ms = parts_.options.primary_wait_ms;
  if (is_replaced && (parts_.options.standby || sent_.is_endless)) wait_ms = std::min(wait_ms, kFormerActiveWaitMs);
  const std::optional<int64_t> lag_ms = parts_.node.lag_ms();
  const bool is_heard = is_primary && parts_.node.reaches_primary() && lag_ms && *lag_ms < kDoubtfulLagMs;
  sent_.was_primary_silent = (sent_.was_primary_silent || lag_ms >= kDoubtfulLagMs) && !is_heard && !has_moved;
  if (is_replaced && sent_.was_primary_silent) wait_ms = -1;
  if (is_primary || (phase_ == Phase::kAnswered && may_go_on)) {
    sent_.primary_seen_ms = parts_.loop.now_ms();
  } else if (parts_.loop.now_ms() - sent_.primary_seen_ms > wait_ms) {
    upstream_failed(Error(ErrorCode::kTimedOut, "that node is not the primary any more, and has not answered"));
  }
}

// The first try takes an idle connection, as most silences are those of a slow application.
void Passage::withdraw(const Upstream& silent) {
  sent_.withdraws_at_ms = INT64_MAX;
  sent_.withdrawal = std::make_shared<Withdrawal>(parts_.loop, silent.open_ticket(), [this](auto outcome, auto& used) {
    shared_from_this()->withdrawal_ended(outcome, used);
  });
  sent_.withdrawal->send_over(parts_.pool.take(silent.destination(), {}));
}

void Passage::withdrawal_ended(Withdrawal::Outcome outcome, const std::shared_ptr<Upstream>& used) {
  using Outcome = Withdrawal::Outcome;
  sent_.withdrawal.reset();
  // What has ended one connection has probably ended the idle ones too.
  if (outcome != Outcome::kNotWithdrawn) parts_.pool.drop(used->destination());
  if (outcome != Outcome::kNoAnswer) parts_.pool.give_back(used);
  if (phase_ != Phase::kSent || exchange_->is_over()) return;
  if (outcome == Outcome::kWithdrawn && !is_streaming_) {
    trace("has not reached the primary, and is sent again");
    release_upstream();
    phase_ = Phase::kUnsent;
    return route();
  }
  if (!upstream_) return fail_unanswered(true);
  if (outcome == Outcome::kNoAnswer) sent_.withdraws_at_ms = parts_.loop.now_ms() + kWithdrawAfterMs;
}

void Passage::send(RequestGate::Ticket ticket) {
  const bool is_node = upstream_->destination().is_node;
  if (parts_.options.debug) trace(is_node ? "goes to the primary" : "goes to the application");
  phase_ = Phase::kSent;
  watch_.reset();
  sent_ = {.at_ms = parts_.loop.now_ms(), .primary_seen_ms = parts_.loop.now_ms()};
  // A health check on a passthrough path must not fail because the replicas or the bucket are away.
  const bool is_exempt = kind_ == Kind::kPassthrough && is_get_or_head(request_);
  sent_.application = parts_.node.application();
  if (!is_node && !is_exempt) sent_.stamp = parts_.node.outputs().stamp();
  sent_.refused_files = parts_.refused_files();
  if (!is_node) {
    in_application_.emplace(parts_, std::move(ticket));
    parts_.counts.is_target_reached = true;
    if (keeps_body_) ++parts_.counts.unanswered;  // an upload may take any time
  }
  is_node ? look_again_and_again() : timer_.reset();
  if (is_node) sent_.withdraws_at_ms = sent_.at_ms + kWithdrawAfterMs;
  if (kind_ == Kind::kRead && !is_node && !parts_.options.standby && parts_.node.options().replica_writes.forwards) {
    sent_.commit_count = parts_.positions.commit_count();
    sent_.files = parts_.positions.position_of_files();
  }
  if (kind_ == Kind::kWrite || sent_.commit_count) sent_.move_count = parts_.positions.move_count();
  if (kind_ == Kind::kRead && !is_node && !parts_.options.standby) sent_.strays = parts_.strays.stamp();
  if (sent_.strays && parts_.node.role() != NodeRole::kPrimary) sent_.stray_check = StrayCheck{};
  const bool may_write = kind_ == Kind::kWrite || waiting_.stray != StrayFiles::Change::kNone;
  request_.headers.remove(kWritesHeader);
  if (is_node && may_write && is_get_or_head(request_)) request_.headers.add(kWritesHeader, "1");
  request_.headers.remove(kClientHeader);
  if (is_node && client_.number != 0) request_.headers.add(kClientHeader, std::to_string(client_.number));
  if (!is_node && request_.body_bytes != 0u) upstream_->reserve_for(client_);
  if (client_asks_first_ || (is_node && !keeps_body_)) return send_head_and_ask();
  // Not with a long body: the close would come in its midst, and destroy an early answer.
  const bool is_last = !is_node && !kept_body_.empty() && !request_.wants_upgrade && client_.number == 0;
  if (is_last) request_.headers.set("Connection", "close");
  upstream_->send_head(request_);
  if (!keeps_body_) return stream_body(!request_.body_bytes);
  upstream_->stream().write(ByteView(kept_body_));
  is_sent_whole_ = true;
}

// The body follows in interim_response().
void Passage::send_head_and_ask() {
  const bool is_node = upstream_->destination().is_node;
  RequestHead head = request_;
  head.headers.add("Expect", "100-continue");
  if (is_node && client_asks_first_) head.headers.add(kClientExpectsHeader, "1");
  upstream_->send_head(head);
  if (is_node) return;
  timer_ = parts_.loop.timer([this] { shared_from_this()->interim_response({.status = 100}); });
  timer_->start(kContinueWaitMs);
}

void Passage::stream_body(bool is_chunked) {
  is_streaming_ = true;
  // The upstream is gone where its response has ended early, and is held.
  const auto on_part = [this, is_chunked](ByteView part) {
    if (!upstream_) return;
    Stream& stream = upstream_->stream();
    if (is_chunked) stream.write(as_bytes(chunk_start(part.size())));
    stream.write(part);
    if (is_chunked) stream.write(as_bytes(kChunkEnd));
    if (stream.queued_bytes() > kQueuedBytesMax) exchange_->pause_body();
  };
  exchange_->read_body(on_part, [this, is_chunked] {
    if (upstream_ && is_chunked) upstream_->stream().write(as_bytes(kLastChunk));
    is_sent_whole_ = true;
  });
}

std::shared_ptr<Upstream> Passage::release_upstream() {
  if (upstream_) upstream_->set_user({});
  return std::move(upstream_);
}

void Passage::upstream_failed(const Error& error) {
  const std::shared_ptr<Upstream> upstream = release_upstream();
  const bool is_node = upstream->destination().is_node;
  last_failure_ = upstream->destination().address + ": " + error.message();
  in_application_.reset();
  held_.clear();
  if (!is_node && phase_ == Phase::kSent) timer_.reset();
  if (!is_node && phase_ == Phase::kUnsent) parts_.counts.is_target_reached = false;
  if (phase_ == Phase::kUnsent && !is_node && waiting_.needs_same_run) return fail_unanswered(false);
  if (phase_ == Phase::kUnsent) return wait_for(is_node ? Awaited::kPrimary : Awaited::kApplication);
  if (phase_ == Phase::kSent && repeats_read(*upstream)) {
    phase_ = Phase::kUnsent;
    return route();
  }
  if (phase_ == Phase::kSent && client_.number != 0 && !is_streaming_ && upstream->may_have_been_stale() &&
      upstream->is_request_unread())
    return pass_on_close();
  // A node that has been silent for so long would not answer a withdrawal either.
  if (phase_ != Phase::kSent || upstream->open_ticket() == 0 || error.code() == ErrorCode::kTimedOut)
    return fail_unanswered(is_node);
  parts_.pool.drop(upstream->destination());
  if (!sent_.withdrawal) withdraw(*upstream);
}

// A read may be what has ended the application. So it goes to a later run only if that cannot be the case.
bool Passage::repeats_read(const Upstream& failed) {
  if (kind_ == Kind::kWrite || !is_get_or_head(request_) || is_streaming_ || std::exchange(is_repeated_, true))
    return false;
  const bool is_ended_by_node =
      parts_.options.standby && (parts_.node.application().stops != sent_.application.stops ||
                                 !parts_.node.commits().has_lease() || parts_.stage != ProxyStage::kServing);
  if (failed.destination().is_node || failed.is_request_unread() || is_ended_by_node) return true;
  waiting_.needs_same_run = failed.may_have_been_stale();
  return waiting_.needs_same_run;
}

void Passage::fail_unanswered(bool is_node) {
  fail(502,
       std::string("Proxy error: no valid answer from the ") + (is_node ? "primary" : "application") +
           "; the request may have been carried out",
       last_failure_);
}

// The application has closed a connection without reading the request, as one does that replaces its workers. The
// client sees the same on its own connection, and may repeat the request. A 502 would be shown to its user.
void Passage::pass_on_close() {
  release_upstream();
  trace("has met the close of a kept connection");
  if (from_ == From::kClient) return exchange_->abort();
  exchange_->respond({.status = 502, .headers = {{{kClosedHeader, "1"}}}}, "");
}

void Passage::interim_response(ResponseHead head) {
  if (head.status == 100) {
    if (!keeps_body_ && !is_streaming_) stream_body(!request_.body_bytes);
  } else if (exchange_->queued_bytes() <= kQueuedBytesMax) {
    remove_hop_headers(head.headers, false);
    exchange_->inform(head);
  }
}

void Passage::response_began(ResponseHead head, BodyLength body_bytes) {
  const bool is_node = upstream_->destination().is_node;
  if (is_node && head.headers.find(kNotPrimaryHeader) && !is_streaming_) {
    phase_ = Phase::kUnsent;
    // A primary that stops keeps a request until it has handed off. That time does not count.
    const auto since = waiting_.since_ms.find(Awaited::kPrimary);
    if (since != waiting_.since_ms.end()) since->second += parts_.loop.now_ms() - sent_.at_ms;
    return upstream_failed(Error(ErrorCode::kReadOnly, "that node is not the primary"));
  }
  if (is_node && head.headers.find(kClosedHeader)) return pass_on_close();
  phase_ = Phase::kAnswered;
  if (in_application_) in_application_->note_answer();
  count_wait();
  if (from_ == From::kClient && head.status >= 500) ++parts_.counts.server_errors;
  if (!is_node) {
    ++parts_.counts.responses;
    parts_.counts.unanswered = 0;
  }
  sent_.is_success = head.status >= 200 && head.status < 300;
  if (sent_.is_success && parts_.loop.now_ms() >= parts_.notes_site_ms) note_site();
  if (sent_.is_success) interim_response({.status = 100});  // RFC 9110 section 10.1.1: it may read the body later
  is_node ? timer_->start(kWatchResponseEveryMs, kWatchResponseEveryMs) : timer_.reset();
  is_tunnel_ = head.status == 101;
  if (is_tunnel_ && !request_.wants_upgrade)
    return upstream_failed(Error(ErrorCode::kCorrupt, "101 was not asked for"));
  head.headers.remove(kNotPrimaryHeader);
  head.headers.remove(kClosedHeader);
  if (sent_.stamp && parts_.waits_at_response) narrow_scope(head.headers);
  head.headers.remove(kDatabasesHeader);
  remove_hop_headers(head.headers, is_tunnel_ || head.status == 426);
  if (is_tunnel_ || head.headers.get("Content-Type").starts_with("text/event-stream")) {
    sent_.is_endless = true;
    exchange_->set_endless();
    if (!is_node && kind_ == Kind::kWrite && !is_get_or_head(request_))
      sent_.streamed_write = parts_.writes.begin_stream();
    in_application_.reset();
    if (!is_node && parts_.options.standby && is_get_or_head(request_)) end_with_application();
  }
  if (!is_node && kind_ == Kind::kWrite && head.status < 400) check_coverage();
  sent_.awaits_cookie = !is_node && kind_ == Kind::kWrite && !parts_.options.standby;
  sent_.body_bytes = body_bytes;
  if (sent_.stray_check) hold_for_strays();
  pass_on({.head = std::move(head), .body_bytes = body_bytes});
  if (!sent_.awaits_cookie) return;
  parts_.positions.cookie_after(sent_.move_count, cookie_, [weak = weak_from_this()](const WriteCookie& cookie) {
    const auto self = weak.lock();
    if (!self || !self->held_.head()) return;
    cookie.set_in_response(self->held_.head()->headers);
    self->sent_.awaits_cookie = false;
    self->release_held();
  });
}

void Passage::check_coverage() {
  ++parts_.node.environment().metrics.proxied_writes;
  sent_.awaits_coverage = parts_.writes.check_coverage(parts_.on_loop([weak = weak_from_this()](const Status& covered) {
    const auto self = weak.lock();
    if (!self || !self->held_.head() || self->exchange_->is_over()) return;
    self->sent_.awaits_coverage = false;
    if (covered.ok()) return self->release_held();
    self->drop_response();
    self->fail(502, kUnreplicatedWriteText, covered.error().message());
  }));
}

// An application that ends in order waits for its responses, and all new requests wait for it.
void Passage::end_with_application() {
  timer_ = parts_.loop.timer([this] {
    const auto self = shared_from_this();
    const bool is_ending =
        parts_.node.application().stops != sent_.application.stops || parts_.stage != ProxyStage::kServing;
    if (!is_ending || !upstream_ || !exchange_->has_begun()) return;
    release_upstream();
    exchange_->abort();
  });
  timer_->start(kWatchResponseEveryMs, kWatchResponseEveryMs);
}

void Passage::response_part(ByteView part) {
  if (!held_.is_empty() || (sent_.stamp && parts_.gates(*sent_.stamp))) {
    return pass_on({.body = Bytes(part.begin(), part.end())});
  }
  exchange_->write(part);
  if (exchange_->queued_bytes() > kQueuedBytesMax) upstream_->stream().pause_reading();
}

void Passage::narrow_scope(const HttpHeaders& response) {
  std::vector<std::string> names = named_databases(parts_.options.scopes, request_, response);
  if (names.empty()) return;
  const bool may_write = kind_ != Kind::kRead || is_tunnel_ || waiting_.stray != StrayFiles::Change::kNone;
  if (may_write && parts_.node.environment().keeper) names.emplace_back(kArchiveName);
  sent_.scope = std::move(names);
}

// A part may tell of any commit before it, so only the parts of one read share a wait.
void Passage::pass_on(HeldResponse::Part part) {
  const uint64_t number = held_.add(std::move(part));
  if (upstream_ && !held_.has_room()) upstream_->stream().pause_reading();
  if (!sent_.stamp || !parts_.gates(*sent_.stamp)) return output_waited(number, {});
  sent_.unasked_part = number;
}

void Passage::response_paused() {
  if (const std::optional<uint64_t> number = std::exchange(sent_.unasked_part, std::nullopt)) await_output(*number);
}

void Passage::await_output(uint64_t number) {
  std::vector<std::string> open = sent_.scope;
  std::erase_if(open, [this](const std::string& name) { return parts_.node.outputs().is_clear(*sent_.stamp, name); });
  if (open.empty()) return output_waited(number, check_files());
  OutputGate::Stamp since = *sent_.stamp;
  since.refused_files = sent_.refused_files;
  parts_.wait_for_output(since, open, [weak = weak_from_this(), number](const Status& waited) {
    if (const auto self = weak.lock()) self->output_waited(number, waited);
  });
}

// For a response that passes no round of the output gate.
Status Passage::check_files() const {
  return parts_.refused_files() == sent_.refused_files ? Status() : refused_file_error();
}

// The check comes at the response's end, unless that may be far.
void Passage::hold_for_strays() {
  const BodyLength body_bytes = sent_.body_bytes;
  if (!sent_.is_endless && body_bytes && *body_bytes <= HeldResponse::kOwnBytesMax) return;
  sent_.stray_check->timer = parts_.loop.timer([this] { shared_from_this()->check_strays(); });
  sent_.stray_check->timer->start(sent_.is_endless || body_bytes ? 0 : kStreamHeldMs);
}

void Passage::check_strays() {
  if (!sent_.stray_check || held_.is_empty() || std::exchange(sent_.stray_check->is_asked, true)) return;
  parts_.strays.check(*sent_.strays, [weak = weak_from_this()](StrayFiles::Change change) {
    if (const auto self = weak.lock()) self->strays_checked(change);
  });
}

void Passage::strays_checked(StrayFiles::Change change) {
  using Change = StrayFiles::Change;
  if (!sent_.stray_check || !sent_.stray_check->is_asked || held_.is_empty() || exchange_->is_over()) return;
  if (change == Change::kRoutine && sent_.stray_check->covers_term) change = Change::kVital;
  sent_.stray_check.reset();
  if (change == Change::kNone) return release_held();
  const bool may_repeat = !is_streaming_ && !exchange_->has_begun() && !parts_.strays.may_have_committed(*sent_.strays);
  if (!may_repeat && !exchange_->has_begun()) parts_.strays.remember(request_.path());
  const bool is_worth_repeating = may_repeat && waiting_.stray == Change::kNone && parts_.node.reaches_primary();
  if (change == Change::kRoutine && !is_worth_repeating) return release_held();
  drop_response();
  if (!may_repeat) {
    return fail(502,
                "Proxy error: a replica cannot keep the files that have changed during this request, which may have "
                "been carried out in part; list its path in proxy.always-forward",
                exchange_->has_begun() ? "its response has begun before a handoff"
                                       : "it cannot run twice; this node forwards the path from now on");
  }
  trace("may have changed a file, and runs again");
  waiting_ = {.stray = change, .prefers_primary = change == Change::kRoutine};
  phase_ = Phase::kUnsent;
  is_tunnel_ = false;
  route();
}

void Passage::output_waited(uint64_t number, const Status& waited) {
  if (!held_.holds(number) || exchange_->is_over()) return;
  if (waited.ok()) {
    if (thaw_ && number >= thaw_->last_part) thaw_.reset();
    held_.allow(number);
    return release_held();
  }
  if (!awaits_thaw(number, waited.error())) output_failed(waited.error());
}

// If no other node leads before this one does again, the commits are still there, and the next term can confirm them.
bool Passage::awaits_thaw(uint64_t number, const Error& why) {
  const ApplicationState application = parts_.node.application();
  const bool is_late =
      why.code() == ErrorCode::kReadOnly || application.is_suspended || !parts_.node.commits().has_lease();
  const bool may_thaw = parts_.options.standby ? is_late && application.streak == sent_.application.streak
                                               : why.code() == ErrorCode::kReadOnly && may_outlast_term();
  if (!may_thaw) return false;
  if (!thaw_ || !held_.holds(thaw_->last_part)) {
    thaw_ = Thaw{number, why, parts_.loop.now_ms(), parts_.loop.timer([this] { shared_from_this()->look_for_thaw(); })};
  }
  thaw_->last_part = std::max(thaw_->last_part, number);
  thaw_->timer->start(kLookEveryMs);
  return true;
}

void Passage::look_for_thaw() {
  if (!held_.holds(thaw_->last_part) || exchange_->is_over()) return;
  if (!parts_.options.standby) return look_for_end_of_term();
  // In this order: if the streak has not ended by now, the stamp's term belongs to it.
  const OutputGate::Stamp stamp = parts_.node.outputs().stamp();
  const ApplicationState application = parts_.node.application();
  if (application.streak != sent_.application.streak || parts_.stage != ProxyStage::kServing ||
      parts_.loop.now_ms() - thaw_->since_ms >= parts_.options.primary_wait_ms) {
    return output_failed(thaw_->why);
  }
  if (application.is_suspended || !stamp.is_primary) return thaw_->timer->start(kLookEveryMs);
  await_term(stamp);
}

// The request has begun when it has, whichever term confirms it.
void Passage::await_term(OutputGate::Stamp now) {
  now.wall_ms = sent_.stamp->wall_ms;
  sent_.stamp = now;
  await_output(thaw_->last_part);
}

// A replica that a write promotes has no rule for the rest of a response.
bool Passage::may_outlast_term() const {
  return kind_ == Kind::kRead && !is_tunnel_ && !sent_.stamp->is_ahead && !parts_.node.options().lease.promotes_on_write;
}

void Passage::look_for_end_of_term() {
  Node& node = parts_.node;
  const bool has_ended = node.role() == NodeRole::kReplica && !node.may_capture();
  const OutputGate::Stamp now = node.outputs().stamp();
  const bool is_later_term = now.terms > sent_.stamp->last_term();
  if (has_ended && node.outputs().has_left_all_confirmed(*sent_.stamp)) return go_on_as_replica(now);
  const int64_t waited_ms = parts_.loop.now_ms() - thaw_->since_ms;
  const bool is_overdue = waited_ms >= parts_.options.primary_wait_ms ||
                          (waited_ms >= kBlockedWriterMaxMs && !held_.has_room() && node.may_capture());
  if (has_ended || is_later_term || is_overdue || parts_.stage != ProxyStage::kServing)
    return output_failed(thaw_->why);
  if (!now.is_primary || !node.commits().has_lease()) return thaw_->timer->start(kLookEveryMs);
  await_term(now);  // the handoff has been taken back
}

// Changes to files that the term has not stored are now a replica's, and count as such.
void Passage::go_on_as_replica(OutputGate::Stamp now) {
  const Status files = check_files();
  if (!files.ok()) return output_failed(files.error());
  sent_.stamp = OutputGate::Stamp{.terms = now.terms};
  if (sent_.strays) {
    if (!sent_.stray_check) sent_.stray_check = StrayCheck{};
    sent_.stray_check->covers_term = true;
    upstream_ ? hold_for_strays() : check_strays();
  }
  if (thaw_ && held_.holds(thaw_->last_part)) output_waited(thaw_->last_part, {});
}

void Passage::drop_response() {
  held_.clear();
  release_upstream();
  in_application_.reset();
}

void Passage::output_failed(const Error& why) {
  drop_response();
  const bool is_harmless = kind_ != Kind::kWrite && is_get_or_head(request_);
  if (is_harmless && why.code() == ErrorCode::kReadOnly && !exchange_->has_begun() && !is_streaming_ &&
      !std::exchange(is_repeated_, true)) {
    // A second run here would find the first one's changes to files, which are about to be undone.
    if (parts_.node.environment().keeper && !parts_.options.standby) waiting_.stray = StrayFiles::Change::kVital;
    phase_ = Phase::kUnsent;
    is_tunnel_ = false;
    return route();
  }
  fail(502, "Proxy error: the response is not confirmed; the request may have been carried out", why.message());
}

// What a slow client has not taken stays in held_, where it counts against the limit of all responses.
void Passage::release_held() {
  while (!sent_.awaits_cookie && !sent_.awaits_coverage && !sent_.stray_check &&
         (held_.head() || exchange_->queued_bytes() <= HeldResponse::kOwnBytesMax)) {
    std::optional<HeldResponse::Part> part = held_.take();
    if (!part) break;
    if (part->head) {
      mark_writes_of_read(part->head->headers);
      exchange_->begin(std::move(*part->head), part->body_bytes);
      exchange_->on_drained([this] { release_held(); });
      if (is_tunnel_) stream_body(false);
    }
    if (!part->body.empty()) exchange_->write(part->body);
    if (!part->is_end) continue;
    if (in_application_) in_application_->allow_handoff();
    sent_.streamed_write.reset();
    return exchange_->end();
  }
  if (!upstream_) return;
  may_read_response() ? upstream_->stream().resume_reading() : upstream_->stream().pause_reading();
}

// Nothing tells which request has committed, so all that were under way get the cookie. A response that is meant for
// shared caches gets none, as they would not keep it.
void Passage::mark_writes_of_read(HttpHeaders& response) {
  if (!sent_.commit_count) return;
  const bool has_files = sent_.files && sent_.files != parts_.positions.position_of_files();
  if (!has_files && *sent_.commit_count == parts_.positions.commit_count()) return;
  if (response.get("Cache-Control").find("public") != std::string_view::npos) return;
  parts_.positions.cookie_of_read(sent_.move_count, cookie_, has_files).set_in_response(response, /*is_of_read=*/true);
}

bool Passage::may_read_response() const { return held_.has_room() && exchange_->queued_bytes() <= kQueuedBytesMax; }

void Passage::response_ended() {
  std::shared_ptr<Upstream> upstream = release_upstream();
  // Some applications send a body for HEAD, a moment later. One that refuses a request often leaves its body unread.
  const bool may_have_left_body =
      request_.body_bytes != 0u && !upstream->destination().is_node && (client_.number == 0 || !sent_.is_success);
  const bool may_be_out_of_step = request_.method == "HEAD" || request_.wants_upgrade || may_have_left_body;
  const bool is_wanted = parts_.stage == ProxyStage::kServing || upstream->destination().is_node;
  if (is_sent_whole_ && !may_be_out_of_step && is_wanted) parts_.pool.give_back(std::move(upstream));
  pass_on({.is_end = true});
  response_paused();
  check_strays();
}

// The client is not told the detail, which has the cluster's addresses and names.
void Passage::fail(int status, const std::string& line, const std::string& detail) {
  count_wait();
  ++parts_.counts.failures;
  parts_.counts.set_last_failure(line + ": " + detail);
  parts_.repeats.line(LogLevel::kWarning, "the proxy has failed a request", "proxy", line, parts_.loop.now_ms())
      .kv("status", status)
      .kv("path", request_.raw_path())
      .kv("why", detail);
  exchange_->add_header("Date", http_date(parts_.node.environment().clock.wall_ms()));
  exchange_->has_begun() ? exchange_->abort() : exchange_->respond_line(status, line);
}

void Passage::trace(const std::string& step) {
  if (!parts_.options.debug) return;
  parts_.log.info("proxy request").kv("method", request_.method).kv("path", request_.raw_path()).kv("step", step);
}

}  // namespace litefs
