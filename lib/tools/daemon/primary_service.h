// Keeps a Service of Kubernetes pointed at this pod while this node is the primary (`kubernetes.primary-service`).
//
// A pod has only one readiness, and rollouts need it on replicas too. So the primary names itself in the selector:
//   1. It reads the Service. If the selector has this pod, that is all.
//   2. It checks that it still has the lease.
//   3. It sets the selector, on the condition that the Service has not changed since step 1. So a late request of a
//      former primary does not undo its successor's.
// It does that when it becomes the primary, and every few seconds from then on. A node that is not the primary sends
// nothing, so the Service leads to the last primary until there is a new one. Nothing else waits for these requests.
//
// Thread rule: one thread. The requests have a thread of their own.
#pragma once

#include <memory>

#include "node/node.h"

namespace litefs {

class PrimaryService {
 public:
  // Null if no Service is configured. An error if the process lacks what a pod has; the API server need not answer.
  // The node must outlive the result.
  static Result<std::unique_ptr<PrimaryService>> start(Node& node);
  // Cancels a request that is under way.
  virtual ~PrimaryService() = default;
};

}  // namespace litefs
