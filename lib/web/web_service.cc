#include "web/web_service.h"

#include <future>
#include <utility>

#include "env/data_layout.h"
#include "http/server.h"
#include "node/core/pulse.h"
#include "node/node.h"
#include "repl/peer_server.h"
#include "web/api.h"

namespace litefs {

struct WebService::Parts {
  Parts(Node& node, Importer importer, OperationRunner runner, TokenLedger tokens)
      : loop(node.environment().runtime.make_loop(node.environment().log)),
        threads(node.environment().runtime, *loop, pool_size(node.options(), 0, 1).kept),
        api(node, threads, std::move(importer), std::move(runner), std::move(tokens)),
        port_server(std::in_place, *loop, node.environment().log, HttpLimits(), std::bind_front(&Api::serve, &api)),
        local_server(std::in_place, *loop, node.environment().log, HttpLimits(), std::bind_front(&Api::serve, &api)) {}

  void accept(std::unique_ptr<Stream> stream, ByteView received) {
    if (port_server && threads.ensure_worker()) port_server->accept(std::move(stream), received);
  }

  const std::unique_ptr<EventLoop> loop;
  WebThreads threads;
  Api api;
  // Each has its own limit of connections, so that clients of the port cannot lock the node's user out.
  std::optional<HttpServer> port_server;
  std::optional<HttpServer> local_server;
  std::unique_ptr<Listener> local;
  std::unique_ptr<Thread> thread;
};

Result<std::unique_ptr<WebService>> WebService::create(Node& node, Importer importer, OperationRunner runner) {
  const std::string& data_dir = node.options().data_dir;
  auto parts = std::make_unique<Parts>(node, std::move(importer), std::move(runner),
                                       TRY(TokenKeeper::load(node.environment().files, data_dir)));
  // The data directory is this node's, so a socket there is of a predecessor, which may still be ending.
  const std::string path = sockets_dir(data_dir) + "/" + kApiSocketName;
  TRY(node.environment().files.remove_if_there(path));
  TRY(node.environment().files.remove_if_there(sockets_dir(data_dir) + "/status.sock"));  // of a release before 0.6.0
  parts->local = TRY(parts->loop->listen_unix(
      path, [&own = *parts](std::unique_ptr<Stream> stream) { own.local_server->accept(std::move(stream)); }));
  return std::unique_ptr<WebService>(new WebService(node, std::move(parts)));
}

WebService::WebService(Node& node, std::unique_ptr<Parts> parts) : node_(node), parts_(std::move(parts)) {
  parts_->thread = node.environment().runtime.start_thread("http", [&loop = *parts_->loop] { loop.run(); });
  Parts& own = *parts_;
  const auto accept_tokens = [&own](std::unique_ptr<Stream> stream, ByteView received) {
    if (own.threads.ensure_worker()) own.api.tokens().accept(std::move(stream), received);
  };
  node_.share_port(kTokensPreface, accept_on(*parts_->loop, accept_tokens), /*takes_restricted=*/true);
  const auto accept_erasure = [&own](std::unique_ptr<Stream> stream, ByteView received) {
    if (own.threads.ensure_worker()) own.api.erasures().accept(std::move(stream), received);
  };
  node_.share_port(kErasePreface, accept_on(*parts_->loop, accept_erasure));
  node_.share_port({}, accept_on(*parts_->loop, std::bind_front(&Parts::accept, &own)));
}

WebService::~WebService() { stop(); }

void WebService::post(op::DirectCall call) {
  MutexLock lock(mutex_);
  if (parts_) parts_->loop->post([&api = parts_->api, call = std::move(call)] { api.call(call); });
}

void WebService::security_changed() {
  if (!is_stopping_) parts_->loop->post([&api = parts_->api] { api.security_changed(); });
}

void WebService::wind_down() {
  if (!is_stopping_) parts_->api.wind_down();
}

void WebService::begin_stop() {
  if (std::exchange(is_stopping_, true)) return;
  node_.share_port({}, nullptr);
  node_.share_port(kTokensPreface, nullptr);
  node_.share_port(kErasePreface, nullptr);
  const auto closed = std::make_shared<std::promise<void>>();
  const std::future<void> is_closed = closed->get_future();
  parts_->loop->post([&parts = *parts_, closed] {
    parts.api.begin_stop();
    // A turn later, when the streams' last lines have been sent.
    parts.loop->post([&parts, closed] {
      parts.port_server.reset();
      parts.local_server->cut_off_if(Api::needs_worker);
      closed->set_value();
    });
  });
  is_closed.wait();
  parts_->threads.stop_workers();
}

void WebService::stop() {
  begin_stop();
  std::unique_ptr<Parts> parts;
  {
    MutexLock lock(mutex_);
    parts = std::move(parts_);
  }
  if (!parts) return;
  parts->loop->post([&own = *parts] {
    own.local.reset();
    // A turn later, when the last answers have been sent. With a server the loop would go on while clients stay.
    own.loop->post([&own] {
      own.local_server.reset();
      own.loop->stop();
    });
  });
  parts->thread.reset();
  parts->threads.stop();
}

}  // namespace litefs
