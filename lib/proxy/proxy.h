// The HTTP proxy in front of a node's application (docs/develop/proxy.md). It has a thread and a loop of its own, so
// that no client can keep replication or the lease waiting.
//
// Thread rule: the thread that made the node. The proxy is destroyed after Node::stop(), so that requests which wait
// here go on to the next primary, and before the node.
#pragma once

#include <chrono>
#include <memory>

#include "node/node.h"

namespace litefs {

class Proxy {
 public:
  // Takes proxy.addr, where clients wait until serve(). Null where the node's options ask for no proxy.
  static Result<std::unique_ptr<Proxy>> create(Node& node);
  // Closes, and gives the requests that are under way a moment to end.
  virtual ~Proxy() = default;

  // After Node::open_databases().
  virtual void serve() = 0;
  // The application crashes in a loop, so the health check fails for this long, also while it listens.
  virtual void report_crash_loop(std::chrono::milliseconds duration) = 0;

  // The steps of a stop (docs/develop/proxy.md section 4). Each may be called again.
  // The health check fails, and the application gets no further request: they go to the primary, or wait for the next.
  virtual void wind_down() = 0;
  // Takes no further connection. After Node::stop().
  virtual void close() = 0;
  // After wind_down(): whether the application has answered its requests. After close(): whether all clients have their
  // responses. True also when the time for that is over.
  virtual bool is_drained() const = 0;
};

}  // namespace litefs
