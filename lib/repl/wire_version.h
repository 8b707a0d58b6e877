// The versions of the replication protocol (wire.h), and how two nodes agree on one.
//
// HELLO names the lowest and the highest version that its sender speaks. WELCOME names the highest version that both
// nodes speak, which holds for the rest of the connection. If there is none the answer is REFUSE, with a sentence that
// names the node to upgrade.
//
//   version  release           what is new
//   0        commit c887370    No later release speaks it. It calls itself 1, and is known by a HELLO that ends before
//                              its flags, or a WELCOME that ends before the highest epoch seen.
//   1        commit 0bef75e    all of wire.h and wire_cluster.h that is not named below
//   2        0.2.0             12 SOFTWARE (+) both ways, once, after the WELCOME of a replica
//                                   str the sender's release, str the commit that it was built from
//   3        0.3.0             13 TURN (wire_turn.h)
//   4        0.5.0             all of wire_relay.h; 16 LOG_HELD, 17 AHEAD, 18 LOG_SPLICE
//
// A frame of a released version never changes its bytes or its meaning. A new frame gets a new version, and sessions
// send it only on connections of that version or a later one. A release speaks the version of the release before it.
//
// Thread rule: plain values, any thread.
#pragma once

#include <string>

#include "repl/wire.h"

namespace litefs::wire {

inline constexpr uint64_t kVersionUnnumbered = 0;

// What a node runs.
struct Software {
  // A node that speaks version 1 sends no SOFTWARE, and there is only one such release.
  std::string version = "0.1.0";
  std::string commit{};  // empty: not known

  void append_to(Bytes& out) const;
  static Result<Software> parse(ByteView payload);
};

bool is_known_in(uint64_t version, FrameType type);
// Whether a node that speaks `version` knows the frame that `frame` begins with.
bool is_known_in(uint64_t version, ByteView frame);

// The sentence for two nodes, by their host names, that have no version in common. It reads the same on both.
std::string no_common_version(const std::string& older, const std::string& newer);

}  // namespace litefs::wire
