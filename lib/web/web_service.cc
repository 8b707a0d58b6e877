#include "web/web_service.h"

#include "http/server.h"
#include "node/node.h"
#include "web/api.h"

namespace litefs {

struct WebService::Parts {
  Parts(Node& node, Importer importer)
      : loop(node.environment().runtime.make_loop(node.environment().log)),
        threads(node.environment().runtime, *loop),
        api(node, threads, std::move(importer)),
        server(std::in_place, *loop, node.environment().log, HttpLimits(),
               [this](const HttpExchangePtr& exchange) { api.serve(exchange); }),
        thread(node.environment().runtime.start_thread("http", [this] { loop->run(); })) {}

  const std::unique_ptr<EventLoop> loop;
  WebThreads threads;
  Api api;
  std::optional<HttpServer> server;
  std::unique_ptr<Thread> thread;
};

WebService::WebService(Node& node, Importer importer)
    : node_(node), parts_(std::make_unique<Parts>(node, std::move(importer))) {
  node_.share_port({}, accept_on(*parts_->loop, [this](std::unique_ptr<Stream> stream, ByteView received) {
                     parts_->server->accept(std::move(stream), received);
                   }));
}

void WebService::wind_down() { parts_->api.wind_down(); }

WebService::~WebService() {
  node_.share_port({}, nullptr);
  parts_->loop->post([&parts = *parts_] {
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
