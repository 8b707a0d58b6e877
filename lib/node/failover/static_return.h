// Brings the static lease back to its last holder, if no other node has been promoted meanwhile.
//
// The lease has no fence, so only the other nodes can tell that. The holder is a replica of nobody while it asks them,
// and node/authority/decide.h judges their answers. That happens after a handoff that could not be stored, and at a
// start at which one of the last followers is silent. For that start, this class keeps the followers in DATA/node.
//
// Thread rule: the loop's thread.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "node/authority/decide.h"
#include "node/cluster/other_nodes.h"
#include "node/failover/role_parts.h"

namespace litefs {

class RoleMachine;

class StaticReturn {
 public:
  StaticReturn(const RoleParts& parts, RoleMachine& machine);

  // What decide() needs to know of the last run. Any thread.
  void add_last_run(Evidence& evidence) const;
  // `why` is for people. At a start this is called before the lease starts.
  void begin(const std::string& why);
  // To be called several times a second, with the static lease.
  void tick();
  // The node stops in order.
  void stop();

  // Why the node does not hold its lease yet. Empty: it does not wait for it.
  const std::string& trouble() const { return trouble_; }
  // Whether a start does not know its role yet. Applications must not begin, as they may expect a primary.
  bool delays_start() const { return delays_start_; }

 private:
  void note_followers(int64_t stopped_wall_ms);
  void ask();
  void judge(const std::vector<Witness>& peers);
  void take_lease(const Evidence& evidence, const Decision& decision);
  void end();

  const RoleParts& parts_;
  RoleMachine& machine_;
  const LastFollowers of_last_run_;
  const int64_t started_wall_ms_;
  LastFollowers noted_;
  RetriedWrites writes_{parts_.threads.loop, parts_.threads.workers, parts_.env.log};

  std::string trouble_;
  bool delays_start_ = false;
  bool is_taking_ = false;
  Epoch epoch_;  // this node's, at begin()
  int64_t began_ms_ = 0;
  int64_t asked_ms_ = 0;
  std::unique_ptr<Inquiry> inquiry_;
};

}  // namespace litefs
