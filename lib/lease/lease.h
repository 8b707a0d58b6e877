// The lease: the right to be the primary, which one node has at a time.
//
// Every backend promises this, and tests/lease/contract.h holds each to it:
//
// 1. Between lease_acquired() and the last deadline that it was told, no other node acquires the lease, unless this one
//    has called release(), or its process is known to be dead: by execute_will(), or by a later run of the same node.
//    A deadline counts by CLOCK_BOOTTIME from before the request that won it was sent.
// 2. Each acquisition has an epoch of its own, above all before and above LeaseListener::highest_epoch().
// 3. lease_lost() comes at the deadline at the latest, as far as the process runs. Nothing renews a lease after that.
//    Only overstay() puts that off.
// 4. The next holder gets the last note whose store() has succeeded, or a later one. Only the holder can store one.
// 5. Where a candidate lives, and can reach the coordinator or a majority, some candidate comes to hold the lease.
//
// A backend knows nothing of databases. That the holder has every transaction before it writes is the node's matter
// (docs/internals/architecture.md section 10).
//
// Thread rule: the loop's thread, which a backend never blocks. Listener and callbacks are called there, never from
// inside a call of the lease, and not after its destruction. They may call the lease.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/log.h"
#include "base/types.h"
#include "env/clock.h"
#include "env/file.h"
#include "env/net/loop.h"
#include "env/runtime.h"

namespace litefs {

inline constexpr size_t kLeaseNoteBytesMax = 64u << 10;
// The deadline of a lease that has none.
inline constexpr int64_t kLeaseForEver = INT64_MAX;
// The first bytes of a connection to a node's port that is for its lease (Lease::accept).
inline constexpr uint8_t kLeasePreface[8] = {0xf1, 'l', 'e', 'a', 's', 'e', '1', '\n'};

// A node, as others find it.
struct LeasePeer {
  NodeId node{};  // 0: not known yet
  std::string hostname{};
  std::string url{};  // "http://host:port"

  bool operator==(const LeasePeer&) const = default;
};

// What holders leave to their successors.
struct LeaseNote {
  uint64_t cluster_id = 0;  // 0: no holder has left a note
  std::string text{};       // lines of printable UTF-8, up to kLeaseNoteBytesMax

  bool operator==(const LeaseNote&) const = default;
};

// The lease as a node last saw it.
struct LeaseState {
  std::optional<LeasePeer> holder{};  // may be this node, in an earlier run; nothing: nobody, or not known
  Epoch epoch{};                      // of the last acquisition
  LeaseNote note{};
  NodeId acquired_by{};  // in `epoch`, also after a release; 0: not known
  // What data from before the first note has left beside the lease, or why that is unknown; for people. Empty: nothing.
  std::string trace{};

  bool operator==(const LeaseState&) const = default;
};

class LeaseListener {
 public:
  virtual ~LeaseListener() = default;
  // The highest epoch that this node has heard of, by whatever way.
  virtual Epoch highest_epoch() = 0;
  // This node holds the lease, until Clock::boottime_ms() reaches `until_ms`.
  virtual void lease_acquired(const LeaseState& state, int64_t until_ms) = 0;
  virtual void lease_renewed(int64_t until_ms) = 0;
  // Not called after release().
  virtual void lease_lost(const Error& why) = 0;
  // While this node does not hold the lease: its holder, epoch or note is another one.
  virtual void lease_observed(const LeaseState& state) = 0;
  // Another node asks this holder to hand off (Lease::request). False: it is to be told again in a moment.
  virtual bool lease_requested(const LeasePeer& /*by*/) { return true; }
};

using LeaseDone = std::function<void(const Status&)>;

// The nodes that decide on the lease, where they do so among themselves. Any member takes the changes, and hands them
// to the leader. `done` is called once, within kChangeMaxMs; its error is for the person who asked.
class Membership {
 public:
  static constexpr int64_t kChangeMaxMs = 20'000;

  struct Member {
    LeasePeer peer{};
    bool is_voter = false;
  };

  virtual ~Membership() = default;
  // As far as this node knows. Empty: it is of no cluster yet.
  virtual std::vector<Member> members() = 0;
  // Whether this node is of a cluster of which it hears no majority.
  virtual bool lacks_majority() const = 0;
  // Begins a cluster whose only voter is this node. kExists: the node is of one already.
  virtual void init(LeaseDone done) = 0;
  // Makes this node a member of the cluster of the node at `url`, whose notes must have `cluster_id`.
  virtual void join(const std::string& url, uint64_t cluster_id, bool is_voter, LeaseDone done) = 0;
  // Makes the running node at `url` a member, or gives or takes a member's vote.
  virtual void add(const std::string& url, bool is_voter, LeaseDone done) = 0;
  // The member at `url` may be dead, or the leader.
  virtual void remove(const std::string& url, LeaseDone done) = 0;
  // Makes this node the only voter, where a majority is lost for good. kBusy: there is a leader.
  virtual void recover(LeaseDone done) = 0;
};

class Lease {
 public:
  // Releases nothing, and does not wait for a peer.
  virtual ~Lease() = default;

  // Begins to observe the lease. The listener outlives this.
  virtual void start(LeaseListener& listener) = 0;
  // Whether this node tries to acquire the lease when it is free; at first it does not. No effect on a lease that it
  // holds. A lease that is released to this node by name is acquired either way.
  virtual void set_candidate(bool is_candidate) = 0;
  // Names the nodes that should get a free lease first. Any other node leaves it to them for a moment, unless it was
  // released to that node by name. Empty: all are alike.
  virtual void prefer(const std::vector<NodeId>& /*nodes*/) {}
  // Replaces the note, durably. One call at a time. After an error it is not known which note stands.
  virtual void store(const LeaseNote& note, LeaseDone done) = 0;
  // Gives the lease up: this node has stopped writing. Nobody need wait for its deadline. `successor` gets it at once,
  // or any candidate where there is none, or it does not answer. `done` is called once, within a few seconds, when this
  // process may end without delaying that.
  virtual void release(const std::optional<LeasePeer>& successor, LeaseDone done) = 0;
  // Whether this node asks each holder to hand off. Only a bucket carries that; else nodes ask each other.
  virtual void request(bool /*asks*/) {}
  // The lease may be about to change hands. A backend that polls does so more often for a while.
  virtual void hurry() {}
  // The holder does not lose the lease before `until_ms` for lack of an answer. A renewal after its deadline succeeds
  // if no other node has acquired the lease meanwhile. This promises nothing: another node may.
  virtual void overstay(int64_t /*until_ms*/) {}

  // For how long a coordinator has given no answer. 0: none is awaited.
  virtual int64_t silent_ms() { return 0; }
  // Whether a request has failed too, and the silence is more than a moment.
  virtual bool is_away() { return false; }

  // What another process needs to release the lease for this holder after its death. Empty: nothing can.
  virtual std::string will() { return ""; }
  // Releases the lease of a holder that is dead, and whose applications have ended. For a lease that is made like the
  // holder's, and never started. It has no effect on a later holder. After an error it may be called again.
  virtual void execute_will(const std::string& /*will*/, const LeaseDone& /*done*/) {}

  // Why the lease cannot be had or seen now, for people. Empty: nothing is wrong.
  virtual std::string trouble() = 0;
  // False until a coordinator has answered. Before that, the listener's silence does not mean that there is no lease.
  virtual bool has_been_read() { return true; }
  // Whether the holder is quiet, and may not have noticed this node yet. A request would take seconds longer then.
  virtual bool is_holder_waking() { return false; }
  // When another node that holds the lease has last renewed it, by Clock::boottime_ms(). 0: that is not known.
  virtual int64_t renewed_by_other_ms() { return 0; }
  // Null where a coordinator or the configuration decides.
  virtual Membership* membership() { return nullptr; }
  // Takes a connection that began with kLeasePreface. `received` is what came behind that.
  virtual void accept(std::unique_ptr<Stream> /*stream*/, ByteView /*received*/) {}
};

// What a backend gets of its node. All outlive it.
struct LeaseEnvironment {
  Runtime& runtime;
  EventLoop& loop;
  FileSystem& files;
  Clock& clock;
  Random& random;
  Log log;
  std::string data_dir;
  LeasePeer self;
  Epoch granted_elsewhere{};  // the node has its epochs up to this one from a lease in another place
};

}  // namespace litefs
