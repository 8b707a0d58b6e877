#include "web/web_service.h"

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
        server(std::in_place, *loop, node.environment().log, HttpLimits(),
               [this](const HttpExchangePtr& exchange) { api.serve(exchange); }) {}

  void accept(std::unique_ptr<Stream> stream, ByteView received = {}) {
    if (threads.ensure_worker()) server->accept(std::move(stream), received);
  }

  const std::unique_ptr<EventLoop> loop;
  WebThreads threads;
  Api api;
  std::optional<HttpServer> server;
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
  parts->local = TRY(parts->loop->listen_unix(
      path, [&own = *parts](std::unique_ptr<Stream> stream) { own.accept(std::move(stream)); }));
  return std::unique_ptr<WebService>(new WebService(node, std::move(parts)));
}

WebService::WebService(Node& node, std::unique_ptr<Parts> parts) : node_(node), parts_(std::move(parts)) {
  parts_->thread = node.environment().runtime.start_thread("http", [this] { parts_->loop->run(); });
  const auto accept_tokens = [this](std::unique_ptr<Stream> stream, ByteView received) {
    if (parts_->threads.ensure_worker()) parts_->api.tokens().accept(std::move(stream), received);
  };
  node_.share_port(kTokensPreface, accept_on(*parts_->loop, accept_tokens), /*takes_restricted=*/true);
  const auto accept_erasure = [this](std::unique_ptr<Stream> stream, ByteView received) {
    if (parts_->threads.ensure_worker()) parts_->api.erasures().accept(std::move(stream), received);
  };
  node_.share_port(kErasePreface, accept_on(*parts_->loop, accept_erasure));
  node_.share_port({}, accept_on(*parts_->loop, [this](std::unique_ptr<Stream> stream, ByteView received) {
                     parts_->accept(std::move(stream), received);
                   }));
}

void WebService::wind_down() { parts_->api.wind_down(); }

void WebService::security_changed() {
  parts_->loop->post([&api = parts_->api] { api.security_changed(); });
}

WebService::~WebService() {
  node_.share_port({}, nullptr);
  node_.share_port(kTokensPreface, nullptr);
  node_.share_port(kErasePreface, nullptr);
  parts_->loop->post([&parts = *parts_] {
    parts.local.reset();
    parts.api.end_streams();
    // A turn later, when that has been sent. With a server the loop would go on for as long as clients come and go.
    parts.loop->post([&parts] {
      parts.server.reset();
      parts.loop->stop();
    });
  });
  parts_->thread.reset();
  parts_->threads.stop();
}

}  // namespace litefs
