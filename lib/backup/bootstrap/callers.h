// Listens on the port of a static primary that is not running yet, and notes what the nodes say that call it. It
// answers none of them: they call again.
//
// Thread rule: any thread. It has a loop of its own, until it is destroyed.
#pragma once

#include <atomic>
#include <list>
#include <memory>
#include <string>
#include <vector>

#include "config/options.h"
#include "node/authority/evidence.h"
#include "node/core/node_environment.h"
#include "node/core/node_file.h"
#include "repl/wire.h"

namespace litefs {

class Callers {
 public:
  // kBusy: the port is taken.
  static Result<std::unique_ptr<Callers>> listen(const NodeEnvironment& environment, const Options& options,
                                                 NodeFile& node);
  ~Callers();
  Callers(const Callers&) = delete;
  Callers& operator=(const Callers&) = delete;

  // May wait a second for each promoted node that they name.
  std::vector<Witness> witnesses();

 private:
  struct Call {
    std::unique_ptr<Stream> stream;
    wire::FrameReader reader{wire::FrameReader::Preface::kExpected};
  };

  Callers(const NodeEnvironment& environment, NodeFile& node)
      : env_(environment), node_(node), loop_(environment.runtime.make_loop(environment.log)) {}
  bool leads_here(const std::string& url);
  void accepted(std::unique_ptr<Stream> stream);
  bool take(Call& call, ByteView data);
  void note(const wire::Hello& hello, const std::string& url);

  const NodeEnvironment& env_;
  NodeFile& node_;
  std::atomic<int> own_calls_{0};
  const std::unique_ptr<EventLoop> loop_;
  std::list<Call> calls_;  // the loop's
  std::unique_ptr<Listener> listener_;
  std::unique_ptr<Thread> thread_;
  Mutex mutex_;
  std::vector<Witness> witnesses_ GUARDED_BY(mutex_);
};

}  // namespace litefs
