// A node's backup: while the node is the primary, its transactions and snapshots go to the store. A commit never waits
// for that.
//
// Thread rule: create(), start() and the destructor by the thread that makes the node; the rest as BackupControl.
#pragma once

#include <memory>

#include "node/core/backup_control.h"
#include "node/core/node_environment.h"

namespace litefs {

class Bucket;
class Node;
struct Options;

class BackupService : public BackupControl {
 public:
  // Sends no request. An error: the URL or the key cannot be used, and the node must not start.
  // `bucket` is null unless the lease is there, and outlives the service.
  static Result<std::unique_ptr<BackupService>> create(const NodeEnvironment& environment, const Options& options,
                                                       Bucket* bucket = nullptr);

  // Called on a thread of the service when the store shows that `node` is this cluster's primary in a later epoch.
  using Superseded = std::function<void(Epoch epoch, NodeId node)>;
  // After the databases are open. The node calls finish(), after which the service does not use it any more.
  virtual void start(Node& node, Superseded superseded) = 0;

  // After Node::stop(): an error unless a restore would give all that this node has committed as a primary,
  // or has got from a primary that is gone.
  virtual Status outcome(Node& node) = 0;
  // Before a stop: the node has lost its files, so it uploads only what it can at once.
  virtual void abandon() = 0;
};

}  // namespace litefs
