// Listens on the port of a static primary that is not running yet, and notes which nodes with data call it. It answers
// none of them: they call again.
//
// Thread rule: any thread. It has a loop of its own, until it is destroyed.
#pragma once

#include <list>
#include <memory>
#include <string>
#include <vector>

#include "config/options.h"
#include "node/core/node_environment.h"
#include "repl/wire.h"

namespace litefs {

class Callers {
 public:
  struct Replica {
    std::string url;
    uint64_t cluster = 0;
  };

  // kBusy: the port is taken.
  static Result<std::unique_ptr<Callers>> listen(const NodeEnvironment& environment, const Options& options);
  ~Callers();
  Callers(const Callers&) = delete;
  Callers& operator=(const Callers&) = delete;

  std::vector<Replica> replicas();
  // Of a node that has been promoted in this one's place. Empty: none has said so.
  std::string promoted_url();

 private:
  struct Call {
    std::unique_ptr<Stream> stream;
    wire::FrameReader reader{wire::FrameReader::Preface::kExpected};
  };

  explicit Callers(const NodeEnvironment& environment)
      : log_(environment.log), loop_(environment.runtime.make_loop(environment.log)) {}
  void accepted(std::unique_ptr<Stream> stream);
  bool take(Call& call, ByteView data);
  void note(const wire::Hello& hello, const std::string& url);

  const Log log_;
  const std::unique_ptr<EventLoop> loop_;
  std::list<Call> calls_;  // the loop's
  std::unique_ptr<Listener> listener_;
  std::unique_ptr<Thread> thread_;
  Mutex mutex_;
  std::vector<Replica> replicas_ GUARDED_BY(mutex_);
  std::string promoted_url_ GUARDED_BY(mutex_);
};

}  // namespace litefs
