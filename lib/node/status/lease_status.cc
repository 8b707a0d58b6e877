#include "node/status/lease_status.h"

#include "base/text_table.h"

namespace litefs {

std::string lease_text(const LeaseStatus& lease) {
  std::string out;
  if (lease.type != LeaseType::kStatic || lease.durability != "async") {
    out = std::string("  lease ") + kLeaseTypeNames[static_cast<int>(lease.type)] + "   durability " +
          lease.durability + "\n";
    if (!lease.leads_because.empty()) out += "  leads because " + printable(lease.leads_because) + "\n";
  }
  if (!lease.can_lose.empty()) out += "  " + printable(lease.can_lose) + "\n";
  for (const std::string& program : lease.unguarded_writers) {
    out += "  commits without the preloaded library: " + printable(program) + "\n";
  }
  if (const std::optional<ForwardingStatus>& counts = lease.forwarding) {
    out += "  forwarded commits: " + std::to_string(counts->commits) +
           "   conflicts: " + std::to_string(counts->conflicts) + "   refused: " + std::to_string(counts->refused) +
           "   unknown: " + std::to_string(counts->unknown) +
           "   taken from replicas: " + std::to_string(counts->taken) + "\n";
  }
  if (lease.unknown_outcomes + lease.fallbacks != 0) {
    out += "  commits with an unknown outcome: " + std::to_string(lease.unknown_outcomes) +
           "   that did not wait, after a timeout: " + std::to_string(lease.fallbacks) + "\n";
  }
  if (lease.members.empty()) return out;
  Table table({"NODE", "URL", "ID", "VOTES", "STATE"});
  for (const LeaseMemberStatus& member : lease.members) {
    const LeasePeer& peer = member.peer;
    const bool is_known = peer.node != NodeId();
    const char* state = !is_known                        ? "not seen yet"
                        : peer.node == lease.holder.node ? "holds the lease"
                        : member.is_in_sync              ? "in sync"
                        : member.was_in_sync             ? "unknown; had all of the last primary"
                                                         : "behind, away, or filtered";
    table.row({is_known ? printable(peer.hostname) : "-", printable(peer.url), is_known ? hex16(peer.node.value) : "-",
               member.is_voter ? "yes" : "no", state});
  }
  return out + "\n" + table.text();
}

}  // namespace litefs
