// What the lease of lease/coordinator/coordinator_lease.h needs of etcd, of Consul and of a bucket: three keys, a
// session and a watch.
//
// Thread rule: the loop's thread. Callbacks come in a later turn, and not after the destruction.
#pragma once

#include "config/lease_options.h"
#include "lease/lease.h"

namespace litefs {

inline constexpr int64_t kCoordinatorTtlMinMs = 100;
inline constexpr int64_t kCoordinatorTtlMaxMs = 24 * 3600 * 1000;  // Consul's

struct CoordinatorEntry {
  uint64_t version = 0;  // another one after each write; 0: the key is absent
  std::string value{};

  bool operator==(const CoordinatorEntry&) const = default;
};

struct CoordinatorEntries {
  CoordinatorEntry lock{};  // without a value where no session has it; may be newer than the others
  CoordinatorEntry record{};
  CoordinatorEntry note{};
  int64_t record_age_ms = 0;  // it has stood still for at least so long
  std::string trace{};        // as LeaseState has it
};

struct CoordinatorChange {
  // kTake binds the lock to this node's session, whichever had it. kKeep and kDrop need the session to have it.
  // kBreak drops the lock of a holder that is dead.
  enum class Lock { kTake, kKeep, kDrop, kBreak };

  Lock lock = Lock::kKeep;
  uint64_t lock_version = 0;  // both as last read
  uint64_t record_version = 0;
  std::string lock_value{};  // for kTake
  std::string record{};
  std::optional<std::string> note{};

  bool needs_session() const { return lock == Lock::kKeep || lock == Lock::kDrop; }
};

// One call at a time, besides the watch; each ends within a time limit.
class Coordinator {
 public:
  using OnRead = std::function<void(Result<CoordinatorEntries>)>;

  virtual ~Coordinator() = default;
  // Sees every commit that has ended before.
  virtual void read(OnRead done) = 0;
  // Replaces this node's session. The old one is left to expire: to end it could start Consul's lock-delay.
  virtual void begin_session(LeaseDone done) = 0;
  // Renews the session.
  virtual void keep_session(LeaseDone done) = 0;
  // All or nothing. kBusy: a condition does not hold. After any error the change may have been made, or be made later.
  virtual void commit(const CoordinatorChange& change, LeaseDone done) = 0;
  // Replaces the watch. `on_hint` comes when the watch stands, and when the record may have changed.
  virtual void watch(std::function<void()> on_hint, std::function<void()> on_end) = 0;

  // These are for nodes that need not reach each other. They may be called at any time, and 0 ends each.
  using OnRequest = std::function<bool(const LeasePeer& by)>;
  virtual void ask_holder(Epoch /*epoch*/) {}
  virtual void watch_requests(Epoch /*epoch*/, OnRequest /*on_request*/) {}  // NOLINT(performance-unnecessary-value-param)
  virtual void hurry() {}
  // Why ask_holder() has left the holder of that epoch alone, with advice. Empty: it has not.
  virtual std::string why_not_asked(Epoch /*epoch*/) const { return ""; }

  // For a quiet holder (coordinator_lease.cc). Tells the holder that this node is there.
  virtual void call_holder(const LeaseDone& /*done*/) {}
  // Answers whether a node has called or asked since the last answer. It sees every call that has ended before.
  using OnLook = std::function<void(const Result<bool>&)>;
  virtual void look_for_calls(const OnLook& /*done*/) {}
};

std::unique_ptr<Lease> coordinator_lease(const LeaseEnvironment& environment, const LeaseOptions& options,
                                         std::unique_ptr<Coordinator> coordinator);

}  // namespace litefs
