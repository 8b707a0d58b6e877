// Serves a node's table of operations (api.h): by HTTP on its port and on DATA/api.sock, and by direct calls.
//
// Thread rule: post() by any thread. The rest by the thread that made the node, which calls stop() while the node's
// loop still runs.
#pragma once

#include <memory>

#include "base/mutex.h"
#include "web/importer.h"
#include "web/operation_runner.h"

namespace litefs {

class Node;
namespace op {
struct DirectCall;
}

class WebService {
 public:
  static Result<std::unique_ptr<WebService>> create(Node& node, Importer importer, OperationRunner runner);
  ~WebService();

  // Runs the call on the web loop. If the service stops first, the call is destroyed without an answer.
  void post(op::DirectCall call);
  // After Security::reload().
  void security_changed();

  // The three steps of a stop. Each may be left out or repeated.
  // 1. From here on /readyz answers 503.
  void wind_down();
  // 2. Ends the port's connections and all jobs; an import is rolled back. The local socket still tells the status, as
  //    the node's stop can take long.
  void begin_stop();
  // 3. Removes the local socket.
  void stop();

 private:
  struct Parts;
  WebService(Node& node, std::unique_ptr<Parts> parts);

  Node& node_;
  Mutex mutex_;                   // held to take parts_ away, and by post() to read it
  std::unique_ptr<Parts> parts_;  // null after stop()
  bool is_stopping_ = false;
};

}  // namespace litefs
