// POST /erase, which is `litefs erase`, and the same request of another node (peers/erasure.h).
//
//   1. The primary checks that the database is deleted.
//   2. It erases the backup, which may need the log to store the deletion first.
//   3. It erases its own copies. From then on it can send the content to no replica.
//   4. It asks each node that it knows, and each node that those know.
//   5. It fails if a node or the backup may have the content among the application's files.
//
// Nothing is noted in between: each step can be repeated, and a crash leaves the rest to the next request.
// Thread rule: the web loop's thread.
#pragma once

#include <list>

#include "http/exchange.h"
#include "web/peers/erasure.h"
#include "web/web_threads.h"

namespace litefs {

class EraseApi {
 public:
  EraseApi(Node& node, WebThreads& threads) : node_(node), threads_(threads) {}

  Status erase(const HttpExchangePtr& exchange);
  // Takes a connection that began with kErasePreface.
  void accept(std::unique_ptr<Stream> stream, ByteView received);

 private:
  struct Asker {
    std::unique_ptr<Stream> stream;
    std::string line;
  };
  using Askers = std::list<Asker>;

  void take(Askers::iterator asker, ByteView data);

  Node& node_;
  WebThreads& threads_;
  Askers askers_;  // whose line is not whole yet
  size_t answering_ = 0;
  bool is_erasing_ = false;
};

}  // namespace litefs
