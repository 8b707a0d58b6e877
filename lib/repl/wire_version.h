// The versions of the replication protocol (wire.h), and how two nodes agree on one.
//
// HELLO names the lowest and the highest version that its sender speaks. WELCOME names the highest version that both
// nodes speak, which holds for the rest of the connection. If there is none the answer is REFUSE, with a sentence that
// names the node to upgrade.
//
// Releases 0.5.0 and 0.6.0 speak version 4, and this release speaks no earlier version. A frame of a released version
// never changes its bytes or its meaning. A new frame gets a new version, and sessions send it only on connections of
// that version or a later one. A release speaks the version of the release before it.
//
//   12 SOFTWARE (+) both ways, once, after the WELCOME of a replica
//        str the sender's release, str the commit that it was built from
//
// Thread rule: plain values, any thread.
#pragma once

#include <string>

#include "repl/wire.h"

namespace litefs::wire {

// What a node runs.
struct Software {
  std::string version{};  // empty until the peer's SOFTWARE has arrived
  std::string commit{};   // empty: not known

  void append_to(Bytes& out) const;
  static Result<Software> parse(ByteView payload);
};

// The sentence for two nodes, by their host names, that have no version in common. It reads the same on both.
std::string no_common_version(const std::string& older, const std::string& newer);

}  // namespace litefs::wire
