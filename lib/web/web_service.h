// Serves the HTTP API (docs/reference/http-api.md) on a node's port and on DATA/api.sock, for as long as it lives.
//
// Thread rule: the thread that made the node makes it, at any time, and destroys it before Node::stop().
#pragma once

#include <memory>

#include "web/importer.h"
#include "web/operation_runner.h"

namespace litefs {

class Node;

class WebService {
 public:
  static Result<std::unique_ptr<WebService>> create(Node& node, Importer importer, OperationRunner runner);
  // Ends all connections, and waits for an import to be rolled back.
  ~WebService();

  // From here on /readyz answers 503.
  void wind_down();
  // After Security::reload().
  void security_changed();

 private:
  struct Parts;
  WebService(Node& node, std::unique_ptr<Parts> parts);

  Node& node_;
  const std::unique_ptr<Parts> parts_;
};

}  // namespace litefs
