#include "tools/daemon/interim_proxy.h"

#include <future>
#include <string>
#include <string_view>
#include <utility>

#include "operations/client/node_client.h"

namespace litefs {
namespace {

constexpr size_t kInterimSyncThreads = 8;
constexpr int64_t kInterimConnectMaxMs = 1000;
constexpr int64_t kInterimIdleMs = 1000;
// Longer than a platform takes from its first request to the end of the old container.
constexpr std::chrono::seconds kInterimHoldMax{60};
constexpr std::chrono::milliseconds kInterimAskAgain{50};
constexpr std::string_view kInterimHealthy = "HTTP/1.1 200 OK\r\nContent-Length: 3\r\nConnection: close\r\n\r\nok\n";

// Reading goes on when the other side has taken the bytes.
void pass_on(Stream& from, Stream& to, ByteView bytes) {
  to.write(bytes);
  if (to.queued_bytes() > Stream::kLowWaterBytes) from.pause_reading();
}

bool is_out_of_reach(const std::string& data_dir) {
  const Result<NodeClient::Report> report = NodeClient(data_dir).status(NodeClient::no_databases());
  return !report.ok() && report.error().code() == ErrorCode::kNotFound;
}

}  // namespace

struct InterimProxy::Relay {
  std::unique_ptr<Stream> client;
  std::unique_ptr<Dial> dial{};
  std::unique_ptr<Stream> application{};
  bool awaits_response = false;
  bool is_read = false;  // the last request
  bool is_held = false;  // the response
  bool has_application_ended = false;
  Bytes held{};
  int64_t used_ms = 0;
};

InterimProxy::InterimProxy(Runtime& runtime, const Options& options, const Log& log)
    : runtime_(runtime),
      options_(options),
      loop_(runtime.make_loop(log)),
      ticker_(loop_->timer([this] { close_idle(); })),
      syncs_(runtime, "interim sync", kInterimSyncThreads) {}

Result<std::unique_ptr<InterimProxy>> InterimProxy::start(Runtime& runtime, const Options& options, const Log& log) {
  std::unique_ptr<InterimProxy> self(new InterimProxy(runtime, options, log));
  self->listener_ =
      TRY(self->loop_->listen(options.proxy.listen.text(), std::bind_front(&InterimProxy::accept, self.get())));
  if (options.durability.wants_copies() && is_out_of_reach(options.data_dir)) {
    self->passes_reads_ = true;
    log.warning("the other node cannot be asked, so until it ends writes wait, and reads can show unconfirmed writes")
        .kv("to_mend", "let both containers share /dev/shm, or stop the old one first");
  }
  self->ticker_->start(kInterimIdleMs, kInterimIdleMs);
  self->thread_ = runtime.start_thread("interim proxy", [&loop = *self->loop_] { loop.run(); });
  return self;
}

InterimProxy::~InterimProxy() {
  is_stopping_ = true;
  syncs_.stop();
  if (thread_) loop_->stop();
  thread_.reset();
}

void InterimProxy::stop_listening() {
  std::promise<void> closed;
  loop_->post([&] {
    listener_.reset();
    loop_->post([&] { closed.set_value(); });
  });
  closed.get_future().wait();
}

void InterimProxy::accept(std::unique_ptr<Stream> client) {
  if (relays_.size() >= options_.proxy.connections_max) return;
  const RelayPointer relay = relays_.emplace_back(std::make_shared<Relay>(Relay{std::move(client)}));
  relay->used_ms = loop_->now_ms();
  relay->dial =
      loop_->connect_to_application(options_.proxy.target.text(), kInterimConnectMaxMs,
                                    [this, weak = std::weak_ptr(relay)](Result<std::unique_ptr<Stream>> application) {
                                      if (!application.ok()) return end(*weak.lock());
                                      connect(weak.lock(), std::move(application).value());
                                    });
}

void InterimProxy::connect(const RelayPointer& relay, std::unique_ptr<Stream> application) {
  Relay& own = *relay;
  own.application = std::move(application);
  own.client->start({.on_data = [this, &own](ByteView bytes) { take_request(own, bytes); },
                     .on_closed = [this, &own](const Status&) { end(own); },
                     .on_drained = [&own] { own.is_held ? void() : own.application->resume_reading(); }});
  own.application->start(
      {.on_data = [this, weak = std::weak_ptr(relay)](ByteView bytes) { take_response(weak.lock(), bytes); },
       .on_closed = [this, &own](const Status&) { own.is_held ? void(own.has_application_ended = true) : end(own); },
       .on_drained = [&own] { own.client->resume_reading(); }});
}

void InterimProxy::take_request(Relay& relay, ByteView bytes) {
  const std::string_view text(reinterpret_cast<const char*>(bytes.data()), bytes.size());
  const bool is_first = !std::exchange(relay.awaits_response, true);
  relay.is_read = (is_first || relay.is_read) && (text.starts_with("GET ") || text.starts_with("HEAD "));
  if (is_first && text.starts_with("GET /litefs/health ")) {
    relay.client->write(as_bytes(kInterimHealthy));
    return end(relay);
  }
  if (relay.application->is_open()) pass_on(*relay.client, *relay.application, bytes);
}

void InterimProxy::take_response(const RelayPointer& relay, ByteView bytes) {
  relay->used_ms = loop_->now_ms();
  // "100 Continue" confirms nothing.
  const bool is_final =
      !std::string_view(reinterpret_cast<const char*>(bytes.data()), bytes.size()).starts_with("HTTP/1.1 100 ");
  const bool is_first = is_final && std::exchange(relay->awaits_response, false);
  if (!relay->is_held && (!is_first || !options_.durability.wants_copies()))
    return pass_on(*relay->application, *relay->client, bytes);
  relay->held.insert(relay->held.end(), bytes.begin(), bytes.end());
  if (std::exchange(relay->is_held, true)) return;
  relay->application->pause_reading();
  syncs_.post([this, weak = std::weak_ptr(relay), is_read = relay->is_read] {
    loop_->post([this, weak, is_confirmed = confirm(is_read)] {
      const RelayPointer waiting = weak.lock();
      if (!waiting || !waiting->client->is_open()) return;
      waiting->is_held = false;
      if (is_confirmed) waiting->client->write(std::exchange(waiting->held, {}));
      is_confirmed && !waiting->has_application_ended ? waiting->application->resume_reading() : end(*waiting);
    });
  });
}

bool InterimProxy::confirm(bool is_read) {
  for (const auto until = runtime_.now() + kInterimHoldMax; !is_stopping_ && runtime_.now() < until;) {
    if (is_read && passes_reads_ && is_out_of_reach(options_.data_dir)) return true;
    if (NodeClient(options_.data_dir).fetch("POST", "/sync?timeout=2s").ok()) return true;
    runtime_.sleep_for(kInterimAskAgain);
  }
  return false;
}

// The relay is destroyed in a later turn, as one of its own callbacks may be running.
void InterimProxy::end(Relay& relay) {
  relay.client->finish();
  if (relay.application) relay.application->close();
  loop_->post([this] { relays_.remove_if([](const RelayPointer& one) { return !one->client->is_open(); }); });
}

// A client's next connection reaches the node's own proxy.
void InterimProxy::close_idle() {
  for (const RelayPointer& relay : relays_) {
    const bool is_idle = !relay->awaits_response && !relay->is_held && relay->client->queued_bytes() == 0;
    if (!listener_ && is_idle && loop_->now_ms() - relay->used_ms >= kInterimIdleMs) end(*relay);
  }
}

}  // namespace litefs
