// Warns of databases that serve.databases names by their whole path, and that never appear. The path is probably wrong,
// and nothing is backed up then.
//
// Thread rule: one thread at a time.
#pragma once

#include "node/node.h"

namespace litefs {

class AbsentDatabases {
 public:
  explicit AbsentDatabases(Node& node) : node_(node), began_(node.environment().runtime.now()) {}

  // Warns once, when applications have had the time to make their databases, or when the node stops.
  void look(bool is_stopping);

 private:
  Node& node_;
  const Runtime::TimePoint began_;
  bool has_looked_ = false;
};

}  // namespace litefs
