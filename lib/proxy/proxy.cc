#include "proxy/proxy.h"

#include "env/process.h"
#include "http/server.h"
#include "node/failover/role_requests.h"
#include "node/readiness.h"
#include "proxy/application_probe.h"
#include "proxy/passage.h"
#include "proxy/rewrite.h"
#include "proxy/tickets.h"

namespace litefs {
namespace {

class LoopProxy final : public Proxy {
 public:
  explicit LoopProxy(Node& node) : node_(node) {}
  ~LoopProxy() override;

  Status listen();
  void serve() override;
  void report_crash_loop(std::chrono::milliseconds duration) override {
    loop_->post([this, duration] { crash_loop_until_ms_ = loop_->now_ms() + duration.count(); });
  }
  void wind_down() override { enter(ProxyStage::kWindingDown); }
  void close() override { enter(ProxyStage::kClosed); }
  bool is_drained() const override { return drained_stage_ == asked_stage_; }

 private:
  // Short, as on a primary all writes wait meanwhile. An application that ends in order finishes the rest itself.
  static constexpr int64_t kApplicationDrainMs = 3000;
  static constexpr int64_t kClientDrainMs = 60'000;
  static constexpr int64_t kEndWaitMs = 500;
  static constexpr int64_t kStopLookMs = 10;
  // Longer than another node keeps a connection idle.
  static constexpr int64_t kNodeIdleMs = 120'000;

  // Whether another node's request goes on. If not, it has been answered.
  bool admits(HttpExchange& exchange);
  void handle(const HttpExchangePtr& exchange, Passage::From from);
  void answer_health(const HttpExchangePtr& exchange);
  bool misses_primary_for_long();
  std::string why_unhealthy(bool application_listens);
  void enter(ProxyStage stage);
  void watch_drain();

  Node& node_;
  const ProxyOptions& options_ = node_.options().proxy;
  const Log& log_ = node_.environment().log;
  const std::unique_ptr<EventLoop> loop_ = node_.environment().runtime.make_loop(log_);
  size_t connections_max_ = 0;
  Tickets tickets_{node_.environment().random};
  std::optional<ProxyParts> parts_;
  std::optional<HttpServer> for_clients_;
  std::optional<HttpServer> for_nodes_;  // a flood of clients must not close the connections of replicas
  std::unique_ptr<Listener> listener_;
  std::unique_ptr<Timer> stop_timer_;
  std::optional<ApplicationProbe> probe_;
  int64_t crash_loop_until_ms_ = 0;
  std::optional<int64_t> misses_primary_since_ms_;  // by the health checks
  int64_t drain_until_ms_ = 0;
  bool is_ending_ = false;
  ProxyStage asked_stage_ = ProxyStage::kServing;  // the owner's thread's
  std::atomic<ProxyStage> drained_stage_{ProxyStage::kServing};
  std::unique_ptr<Thread> thread_;
};

Status LoopProxy::listen() {
  // Two servers, and two descriptors for each connection: a quarter of the process's in all.
  connections_max_ = std::min<uint64_t>(options_.connections_max, TRY(open_files_limit()).rlim_cur / 16);
  Result<std::unique_ptr<Listener>> listener = loop_->listen(
      options_.listen.text(), [this](std::unique_ptr<Stream> stream) { for_clients_->accept(std::move(stream)); });
  if (!listener.ok()) return listener.error().with_context("proxy.addr");
  listener_ = std::move(listener).value();
  return {};
}

void LoopProxy::serve() {
  parts_.emplace(node_, *loop_);
  probe_.emplace(*loop_, options_.target.text());
  const HttpLimits client_limits{.connections_max = connections_max_,
                                 .head_ms = options_.read_header_ms,
                                 .idle_ms = options_.idle_ms,
                                 .body_ms = options_.read_ms,
                                 .response_ms = options_.write_ms};
  const HttpLimits node_limits{.connections_max = connections_max_, .idle_ms = kNodeIdleMs};
  for_clients_.emplace(*loop_, log_, client_limits,
                       [this](const auto& exchange) { handle(exchange, Passage::From::kClient); });
  for_nodes_.emplace(*loop_, log_, node_limits,
                     [this](const auto& exchange) { handle(exchange, Passage::From::kNode); });
  log_.info("proxy listening")
      .kv("address", listener_->address())
      .kv("target", options_.target.text())
      .kv("max_connections", connections_max_);
  const auto accept_node = [this](std::unique_ptr<Stream> stream, ByteView received) {
    if (parts_->stage == ProxyStage::kClosed) return;
    stream->outlive_trust();
    stream->write(ByteView(kProxyGreeting));
    for_nodes_->accept(std::move(stream), received);
  };
  node_.share_port(kProxyPreface, accept_on(*loop_, accept_node), /*takes_restricted=*/true);
  thread_ = node_.environment().runtime.start_thread("proxy", [this] { loop_->run(); });
}

LoopProxy::~LoopProxy() {
  if (!thread_) return;
  close();
  loop_->post([this] {
    is_ending_ = true;
    drain_until_ms_ = std::min(drain_until_ms_, loop_->now_ms() + kEndWaitMs);
  });
  thread_.reset();
}

void LoopProxy::enter(ProxyStage stage) {
  if (!thread_ || stage <= asked_stage_) return;
  asked_stage_ = stage;
  if (stage == ProxyStage::kClosed) node_.share_port(kProxyPreface, nullptr);
  loop_->post([this, stage] {
    if (parts_->stage == ProxyStage::kServing) parts_->had_primary = node_.is_primary() || node_.reaches_primary();
    parts_->stage = stage;
    parts_->stage_since_ms = loop_->now_ms();
    parts_->pool.drop(parts_->application);  // an application may wait for its idle connections before it ends
    for_clients_->drain();
    if (stage == ProxyStage::kClosed) listener_.reset();
    drain_until_ms_ = loop_->now_ms() + (stage == ProxyStage::kClosed ? kClientDrainMs : kApplicationDrainMs);
    if (!stop_timer_) stop_timer_ = loop_->timer([this] { watch_drain(); });
    stop_timer_->start(0, kStopLookMs);
  });
}

void LoopProxy::watch_drain() {
  const ProxyStage stage = parts_->stage;
  if (stage == ProxyStage::kClosed) for_nodes_->dismiss_idle(not_primary_response());
  const bool is_busy =
      stage == ProxyStage::kClosed ? for_clients_->is_busy() || for_nodes_->is_busy() : parts_->in_application > 0;
  if (is_busy && loop_->now_ms() < drain_until_ms_) return;
  if (drained_stage_.exchange(stage) != stage && is_busy) {
    log_.warning("the stop does not wait any longer for the proxy's requests");
  }
  if (!is_ending_) return;
  stop_timer_->stop();
  // Else the loop would go on for as long as their clients end one after the other.
  for_clients_.reset();
  for_nodes_.reset();
  probe_.reset();
  loop_->stop();
}

// The connection may be from before a change of `security`. Its node then asks again, on a new one if it is let in.
bool LoopProxy::admits(HttpExchange& exchange) {
  using Verdict = Tickets::Verdict;
  const Verdict verdict = exchange.identity().may_follow() ? tickets_.check(exchange) : Verdict::kVoid;
  if (verdict == Verdict::kVoid) {
    exchange.close_after_response();
    exchange.respond(not_primary_response(), "");
  }
  return verdict == Verdict::kAdmitted;
}

void LoopProxy::handle(const HttpExchangePtr& exchange, Passage::From from) {
  if (from == Passage::From::kNode && !admits(*exchange)) return;
  const RequestHead& request = exchange->request();
  const std::string path = request.path();
  const bool reads = is_get_or_head(request);
  Passage::Kind kind = Passage::Kind::kWrite;
  const bool is_probe = reads && request.headers.find(kLocalHeader) && !request.headers.find("X-Forwarded-For");
  const bool is_local = is_probe || matches_path(options_.passthrough, path);
  if (from == Passage::From::kClient && !options_.standby && is_local) {
    kind = Passage::Kind::kPassthrough;
  } else if (reads && path == kProxyHealthPath) {
    return answer_health(exchange);
  } else if (reads && !matches_path(options_.always_forward, path) && !parts_->strays.is_forwarded(path)) {
    if (from == Passage::From::kClient || !request.headers.find(kWritesHeader)) kind = Passage::Kind::kRead;
  }
  std::make_shared<Passage>(*parts_, exchange, kind, from)->start();
}

void LoopProxy::answer_health(const HttpExchangePtr& exchange) {
  exchange->allow_half_close();
  probe_->ask([this, exchange](bool listens) {
    if (exchange->is_over()) return;
    exchange->add_header("Date", http_date(node_.environment().clock.wall_ms()));
    const std::string why = why_unhealthy(listens);
    why.empty() ? exchange->respond_line(200, healthy_text(node_)) : exchange->respond_line(503, why);
  });
}

// With the lease in a bucket such a standby has no lag, as it follows the backup. During a failover it must stay
// healthy, to hold the requests.
bool LoopProxy::misses_primary_for_long() {
  if (!node_.options().lease.is_in_bucket() || node_.role() != NodeRole::kReplica || node_.reaches_primary()) {
    misses_primary_since_ms_.reset();
    return false;
  }
  if (!misses_primary_since_ms_) misses_primary_since_ms_ = loop_->now_ms();
  return loop_->now_ms() - *misses_primary_since_ms_ > 2 * node_.options().lease.coordinator.ttl_ms;
}

std::string LoopProxy::why_unhealthy(bool application_listens) {
  const bool is_cut_off = misses_primary_for_long();
  if (parts_->stage != ProxyStage::kServing) return "Stopping";
  if (const std::optional<DiskTrouble> disk = node_.disk().trouble()) return std::string("Disk is ") + disk->name();
  if (parts_->positions.has_stopped_database()) return "Database stopped";
  const bool lags = options_.lag_max_ms > 0 && node_.lag_ms().value_or(INT64_MAX) > options_.lag_max_ms;
  if (lags) return "Replication lag exceeded";
  if (node_.application().is_unhealthy) return "Application unhealthy";
  if (!check_ready(node_).ok() || node_.requests().is_joining()) return "Node not ready";
  if (options_.standby && node_.role() != NodeRole::kPrimary) return is_cut_off ? "Primary unreachable" : "";
  if (loop_->now_ms() < crash_loop_until_ms_) return "Application keeps crashing";
  return application_listens ? "" : "Application not listening";
}

}  // namespace

Result<std::unique_ptr<Proxy>> Proxy::create(Node& node) {
  if (!node.options().proxy.is_wanted()) return std::unique_ptr<Proxy>();
  auto proxy = std::make_unique<LoopProxy>(node);
  TRY(proxy->listen());
  return std::unique_ptr<Proxy>(std::move(proxy));
}

}  // namespace litefs
