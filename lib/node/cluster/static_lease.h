// The static lease: the configuration names its holder, and it passes by hand alone. It never runs out, and keeps no
// note. DATA/node has who holds it since the last promotion (node_file.h).
//
// Nothing keeps two nodes from holding it after `litefs promote --force`, until they reach each other (succession.h).
// Thread rule: the loop's thread. DATA/node is written by `disk`, which stops before this ends.
#pragma once

#include "db/state/reserve.h"
#include "env/worker_pool.h"
#include "lease/lease.h"
#include "node/core/node_file.h"

namespace litefs {

class StaticLease final : public Lease {
 public:
  struct Parts {
    NodeFile& node;
    Reserve& reserve;
    std::shared_ptr<Strand> disk;
    std::string configured_role;  // start_role.h
    std::string holder_url;       // empty: this node holds it, in the epoch of DATA/node
    // Has take() called on that node.
    std::function<void(const LeasePeer& successor)> grant;
  };
  StaticLease(const LeaseEnvironment& environment, Parts parts) : env_(environment), parts_(std::move(parts)) {}

  void start(LeaseListener& listener) override;
  void set_candidate(bool) override {}
  void store(const LeaseNote& note, LeaseDone done) override;
  // Without a successor this node holds it again at its next start. After an error nobody holds it.
  void release(const std::optional<LeasePeer>& successor, LeaseDone done) override;
  std::string trouble() override { return ""; }

  // Acquires it, whoever holds it. `done` comes before the listener is told.
  void take(Epoch above, LeaseDone done);
  // Before start(): this node holds it only after take() or take_back().
  void withhold() { is_withheld_ = true; }
  // Acquires it in `epoch`, for its last holder, once decide() has found no successor (failover/static_return.h). That
  // begins no generation, so a successor that was not found outranks this node. kBusy: another epoch has begun.
  void take_back(Epoch epoch, LeaseDone done);
  // Notes for the next start that the node at `url` holds it.
  void note_holder(const std::string& url, Epoch epoch);

 private:
  void note(const std::string& holder, Epoch epoch, LeaseDone done);
  void tell(std::function<void()> call);

  const LeaseEnvironment env_;
  const Parts parts_;
  LeaseListener* listener_ = nullptr;
  uint64_t notes_ = 0;  // begun so far
  bool is_withheld_ = false;
  std::shared_ptr<char> alive_ = std::make_shared<char>();  // callbacks watch it
};

}  // namespace litefs
