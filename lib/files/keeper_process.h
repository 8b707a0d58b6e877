// The keeper as a child process of its node.
//
// The node cannot do that work itself. Any close() of the archive would drop SQLite's locks on it, and a node that is
// killed in a request to its own mount would wait for its own answer for ever.
//
// Thread rule: start() by a thread that lives as long as the keeper, which the kernel kills when that thread ends.
// send() and queue() by any thread; the rest by the same one.
#pragma once

#include <memory>
#include <optional>

#include "env/child_process.h"
#include "files/application.h"
#include "files/event_queue.h"
#include "files/keeper_protocol.h"

namespace litefs {

class KeeperProcess : public std::enable_shared_from_this<KeeperProcess> {
 public:
  static Result<std::shared_ptr<KeeperProcess>> start(const KeeperSettings& settings);
  ~KeeperProcess() { kill(); }
  KeeperProcess(const KeeperProcess&) = delete;
  KeeperProcess& operator=(const KeeperProcess&) = delete;

  EventQueue& queue() { return *queue_; }
  int socket() const { return socket_.get(); }
  // Never waits. False: the keeper is not reading.
  bool send(const KeeperRequest& request) const;
  // The next report, if one comes in this time. An error: the keeper has ended.
  Result<std::optional<KeeperReport>> receive(int timeout_ms);
  // Gives the keeper a moment to sync the directories, and then kills it.
  void stop();
  void kill() { process_.kill(); }

 private:
  KeeperProcess() = default;

  std::unique_ptr<EventQueue> queue_;
  Descriptor socket_;
  ChildProcess process_;
  Bytes packet_ = Bytes(kKeeperPacketBytesMax);
};

// In the child. Ends when the node says so, or has gone.
Status run_keeper(Application& application);

}  // namespace litefs
