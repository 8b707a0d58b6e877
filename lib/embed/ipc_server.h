// The owner's side of ipc_protocol.h: answers the clients of this data directory.
//
// Each connection has a thread, as a request may sync or wait. The server keeps nothing of a client: SQLite's own locks
// tell whether a database or its index is in use. Thread rule: start, serve, stop and the destructor by one thread; the
// rest by any thread, and never waiting.
#pragma once

#include <list>
#include <memory>
#include <set>
#include <string>
#include <thread>

#include "base/log.h"
#include "base/mutex.h"
#include "embed/ipc_protocol.h"
#include "embed/node_calls.h"
#include "env/net/local_channel.h"

namespace litefs {

class IpcServer {
 public:
  // Begins to listen. Clients wait until serve().
  static Result<std::unique_ptr<IpcServer>> start(const std::string& socket_path, const Log& log);
  void serve(NodeCalls& node);
  // Ends each connection when its present request is done. Idempotent; the destructor does it, too.
  void stop();
  ~IpcServer() { stop(); }

  void state_changed();
  void position_moved();

 private:
  struct Connection {
    std::unique_ptr<LocalChannel> channel;
    std::thread thread;
    bool ended = false;
    bool events = false;  // of this kind
    uint8_t pending = 0;  // IpcEvent bits that it has not been sent
  };

  IpcServer(std::unique_ptr<LocalListener> listener, const Log& log) : listener_(std::move(listener)), log_(log) {}
  void accept_connections();
  void run(Connection& connection);
  Status greet(Connection& connection);
  NodeCalls* wait_node();
  void answer_calls(Connection& connection, NodeCalls& node);
  void note(IpcEvent event);
  Result<Bytes> answer(NodeCalls& node, const IpcRequest& request, pid_t client);
  void tell_events();
  void reap();

  const std::unique_ptr<LocalListener> listener_;
  Log log_;
  Mutex mutex_;
  CondVar changed_ GUARDED_BY(mutex_);
  NodeCalls* node_ GUARDED_BY(mutex_) = nullptr;
  bool stopping_ GUARDED_BY(mutex_) = false;
  bool follow_positions_ GUARDED_BY(mutex_) = false;  // any client has asked for it
  uint8_t news_ GUARDED_BY(mutex_) = 0;
  std::list<Connection> connections_ GUARDED_BY(mutex_);
  std::thread acceptor_;
  std::thread teller_;
};

}  // namespace litefs
