// Keeps proxy.addr open while the application runs beside another node on the same volume. A platform stops the old
// container only when the new one answers.
//
// It passes bytes on as they are. If responses are to be confirmed, each waits for a sync by the node that has the
// databases now. If the predecessor cannot be asked from the start, responses to GET and HEAD pass until a node can,
// because the health check is one.
//
// Thread rule: the main thread. It has threads of its own.
#pragma once

#include <atomic>
#include <list>
#include <memory>

#include "config/options.h"
#include "env/net/loop.h"
#include "env/runtime.h"
#include "env/worker_pool.h"

namespace litefs {

class InterimProxy {
 public:
  // `options` outlive it.
  static Result<std::unique_ptr<InterimProxy>> start(Runtime& runtime, const Options& options, const Log& log);
  ~InterimProxy();
  InterimProxy(const InterimProxy&) = delete;
  InterimProxy& operator=(const InterimProxy&) = delete;

  // Frees the port. Each connection goes on until it has been idle for a moment.
  void stop_listening();

 private:
  struct Relay;
  using RelayPointer = std::shared_ptr<Relay>;

  InterimProxy(Runtime& runtime, const Options& options, const Log& log);
  void accept(std::unique_ptr<Stream> client);
  void connect(const RelayPointer& relay, std::unique_ptr<Stream> application);
  void take_request(Relay& relay, ByteView bytes);
  void take_response(const RelayPointer& relay, ByteView bytes);
  bool confirm(bool is_read);
  void end(Relay& relay);
  void close_idle();

  Runtime& runtime_;
  const Options& options_;
  const std::unique_ptr<EventLoop> loop_;
  std::unique_ptr<Listener> listener_;
  std::unique_ptr<Timer> ticker_;
  std::list<RelayPointer> relays_;
  bool passes_reads_ = false;  // set before the threads start
  std::atomic<bool> is_stopping_{false};
  WorkerPool syncs_;
  std::unique_ptr<Thread> thread_;
};

}  // namespace litefs
