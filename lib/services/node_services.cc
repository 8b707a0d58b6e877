#include "services/node_services.h"

#include "proxy/proxy.h"
#include "web/web_service.h"

namespace litefs {

Result<std::unique_ptr<NodeServices>> NodeServices::create(const NodeEnvironment& environment, const Options& options,
                                                           const Settings& settings) {
  std::unique_ptr<Node> node = TRY(Node::create(environment, options, settings.predecessor_max));
  std::unique_ptr<NodeServices> services(new NodeServices(std::move(node)));
  services->web_ = std::make_unique<WebService>(services->node(), settings.importer);
  if (settings.runs_proxy) services->proxy_ = TRY(Proxy::create(services->node()));
  return services;
}

NodeServices::NodeServices(std::unique_ptr<Node> node) : node_(std::move(node)) {}

NodeServices::~NodeServices() = default;

Status NodeServices::serve() {
  if (proxy_) proxy_->serve();
  return node_->serve();
}

void NodeServices::wind_down() {
  if (web_) web_->wind_down();
  if (proxy_) proxy_->wind_down();
}

bool NodeServices::is_drained() const { return !proxy_ || proxy_->is_drained(); }

void NodeServices::stop() {
  web_.reset();
  node_->stop();
}

void NodeServices::close_proxy() {
  if (proxy_) proxy_->close();
}

void NodeServices::end_proxy() { proxy_.reset(); }

}  // namespace litefs
