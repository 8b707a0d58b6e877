// The HTTP proxy in front of a node's application (lib/proxy/README.md). It has a thread and a loop of its own, so that
// no client can keep replication or the lease waiting.
//
// Thread rule: the thread that made the node. The proxy is destroyed after Node::stop(), so that requests which wait
// here go on to the next primary, and before the node.
#pragma once

#include <memory>

#include "node/node.h"

namespace litefs {

class Proxy {
 public:
  // Takes proxy.addr, where clients wait until serve(). Null where the node's options ask for no proxy.
  static Result<std::unique_ptr<Proxy>> create(Node& node);
  // Gives the requests that are under way two seconds to end.
  virtual ~Proxy() = default;

  // After Node::open_databases().
  virtual void serve() = 0;
};

}  // namespace litefs
