// With lease.promote: on-write, asks for the lease on behalf of programs that cannot: static ones, those written in Go,
// and those that were started without the preloaded library.
//
// The node does not see such a program try to write. So it asks once for each that has a database open for writing,
// and once for each new database. Thread rule: by the thread that made the node.
#pragma once

#include <memory>
#include <set>
#include <string>

#include "node/node.h"

namespace litefs {

class WriterWatch {
 public:
  WriterWatch(Node& node, FrontEnd& front_end) : node_(node), front_end_(front_end) {}
  ~WriterWatch() { stop(); }
  WriterWatch(const WriterWatch&) = delete;
  WriterWatch& operator=(const WriterWatch&) = delete;

  void start();
  void stop();

 private:
  void run();
  // Each for people, and another text than the others.
  std::set<std::string> find_writers();

  Node& node_;
  FrontEnd& front_end_;
  Mutex mutex_;  // a leaf
  CondVar stopped_;
  bool is_stopping_ GUARDED_BY(mutex_) = false;
  std::unique_ptr<Thread> thread_;
};

}  // namespace litefs
