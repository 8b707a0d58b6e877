// Learns what happens to a node. Thread rule: called on any thread, with locks held: it only notes and wakes. It
// outlives the node.
#pragma once

#include <string>

namespace litefs {

class NodeListener {
 public:
  virtual ~NodeListener() = default;
  // The node's role, or its primary's hostname, is another one.
  virtual void role_changed() = 0;
  virtual void position_moved(const std::string& name) = 0;
  // A database began or ceased to be ready. Only an EmbeddedNode tells of it.
  virtual void state_changed() {}
  // The program's main() may have returned, and its objects may be gone.
  virtual void process_exits() {}
};

}  // namespace litefs
