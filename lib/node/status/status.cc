#include "node/status/status.h"

#include <algorithm>
#include <array>
#include <cinttypes>
#include <cstdio>
#include <limits>

#include "base/text_table.h"
#include "base/time_text.h"
#include "base/unit_text.h"
#include "node/status/situation_text.h"

namespace litefs {
namespace {

// Databases that are named for each replica.
constexpr size_t kPeerDatabasesMax = 5;

std::string progress_text(const LoadProgress& progress) {
  std::string out = size_text(progress.bytes) + " of " + size_text(progress.total_bytes);
  if (progress.total_bytes > 0) {
    double done = static_cast<double>(progress.bytes) / static_cast<double>(progress.total_bytes);
    out += " (" + std::to_string(static_cast<int>(std::min(1.0, done) * 100)) + " %)";
  }
  out += ", " + size_text(progress.bytes_per_s) + "/s";
  if (progress.eta_s) out += ", " + duration_text(*progress.eta_s * 1000) + " left";
  return out;
}

std::string front_end_text(const NodeStatus& status) {
  if (!status.plain_dir.empty()) return "plain files in " + printable(status.plain_dir);
  return status.mount.empty() ? "no mount" : "mount " + printable(status.mount);
}

std::string security_text(const SecurityStatus& security) {
  std::string out;
  if (security.tls != "off") out += security.tls == "secret" ? "\n  TLS with a secret" : "\n  TLS with certificates";
  if (!security.secret_ids.empty()) out += " (id " + security.secret_ids.front() + ")";
  if (security.secret_ids.size() > 1) out += " and an older one (id " + security.secret_ids.back() + ")";
  if (security.tls != "off" && security.accepts_plain) out += ", and plain connections";
  if (security.certificate_until_ms) out += "; this node's expires at " + rfc3339_text(*security.certificate_until_ms);
  if (!security.error.empty()) out += "\n  " + printable(security.error);
  if (!security.risk.empty()) out += "\n  not protected: " + printable(security.risk);
  return out;
}

std::string heading_text(const NodeStatus& status) {
  std::string out = printable(status.hostname) + " is ";
  switch (status.role) {
    case NodeRole::kStarting: out += "starting"; break;
    case NodeRole::kPrimary: out += "the primary"; break;
    case NodeRole::kReplica: out += "a replica"; break;
    case NodeRole::kCatchingUp: out += "catching up, to be the primary"; break;
    case NodeRole::kSteppingDown: out += "stepping down"; break;
  }
  if (status.primary) {
    const PrimaryStatus& primary = *status.primary;
    out += primary.connected ? " of " : ", not connected to ";
    out += primary.hostname.empty() ? printable(primary.url)
                                    : printable(primary.hostname) + " (" + printable(primary.url) + ")";
    if (status.lag_ms) out += ", lag " + duration_text(*status.lag_ms);
    if (primary.connected && !status.lag_ms) out += ", which it has not caught up with yet";
    if (!primary.connected && !primary.error.empty()) out += "\n  " + printable(primary.error);
  }
  if (status.role == NodeRole::kReplica && !status.primary) out += ", and knows of no primary";
  if (status.would_lose_txids.value_or(0) > 0) {
    out += "\n  promoted by force now, it would lose " + std::to_string(*status.would_lose_txids) +
           " transactions or more";
  }
  if (!status.detail.empty()) out += "\n  " + printable(status.detail);
  out += "\n  " + front_end_text(status) + "   address " + printable(status.addr) + "   epoch " +
         std::to_string(status.epoch.value) + "   version " + software_text({status.version, status.commit});
  if (status.passthrough) {
    out += status.passthrough->ok() ? "\n  passthrough on"
                                    : "\n  passthrough off: " + printable(status.passthrough->error().message());
  }
  out += security_text(status.security);
  if (status.primary && !status.primary->software.version.empty()) {
    out += "\n  the primary runs version " + printable(software_text(status.primary->software));
  }
  if (!status.waits_for.empty()) out += "\n  not ready: it waits for " + printable(status.waits_for);
  out += "\n  node " + hex16(status.node_id.value) + "   cluster " + hex16(status.cluster_id) + "\n";
  return out;
}

// "12 s, 34 tx, 117 MB": what is known and not 0, but the time.
std::string lag_text(const DatabaseStatus& db) {
  std::string out = db.lag_ms ? duration_text(*db.lag_ms) : "";
  auto add = [&out](const std::string& text) { out += (out.empty() ? "" : ", ") + text; };
  if (db.behind_txids.value_or(0) > 0) add(std::to_string(*db.behind_txids) + " tx");
  if (db.behind_bytes.value_or(0) > 0) add(size_text(static_cast<uint64_t>(*db.behind_bytes)));
  return out.empty() ? "-" : out;
}

std::string databases_text(const NodeStatus& status, const std::string& others) {
  if (status.databases.empty()) return others.empty() ? "\nno databases\n" : others;
  Table table({"DATABASE", "SIZE", "POSITION", "STATE", "LAG", "LOG"});
  std::string notes;
  for (const DatabaseStatus& db : status.databases) {
    std::string name = printable(db.name);
    // A primary is behind no node.
    const bool lags = status.role == NodeRole::kReplica;
    table.row({name, size_text(db.size_bytes), position_text(db.position), database_state_name(db.state),
               lags ? lag_text(db) : "-", size_text(db.log_bytes)});
    if (db.progress) notes += "  " + name + ": " + progress_text(*db.progress) + "\n";
    if (!db.detail.empty()) notes += "  " + name + ": " + printable(db.detail) + "\n";
  }
  return "\n" + table.text() + notes + others;
}

std::string peers_text(const NodeStatus& status, int64_t now_wall_ms) {
  if (status.peers.empty()) {
    return status.role == NodeRole::kPrimary ? "\nno replica is connected\n" : "";
  }
  Table table({"REPLICA", "ADDRESS", "CONNECTED", "BEHIND", "VERSION"});
  for (const PeerStatus& peer : status.peers) {
    std::string behind;
    size_t named = 0, others = 0;
    for (const PeerDatabaseStatus& db : peer.databases) {
      if (db.behind_txids == 0) continue;
      if (named == kPeerDatabasesMax) {
        ++others;
        continue;
      }
      ++named;
      behind += (behind.empty() ? "" : ", ") + printable(db.name) + " " + std::to_string(db.behind_txids) + " tx";
    }
    if (others != 0) behind += " and " + std::to_string(others) + " more";
    // A peer's and this machine's clocks may differ, or be set back.
    int64_t connected_ms = std::max<int64_t>(0, now_wall_ms - peer.connected_since_ms);
    table.row({printable(peer.hostname), printable(peer.address), duration_text(connected_ms),
               behind.empty() ? "-" : behind, printable(software_text(peer.software))});
  }
  std::string notes;
  for (const PeerStatus& peer : status.peers) {
    size_t troubles = 0;
    for (const PeerDatabaseStatus& db : peer.databases) {
      if (db.detail.empty() || ++troubles > kPeerDatabasesMax) continue;
      notes += "  " + printable(peer.hostname + ", " + db.name + ": " + db.detail) + "\n";
    }
    if (troubles > kPeerDatabasesMax) {
      notes += "  " + printable(peer.hostname) + ": and " + std::to_string(troubles - kPeerDatabasesMax) + " more\n";
    }
  }
  return "\n" + table.text() + notes;
}

std::string local_files_text(const NodeStatus& status) {
  if (!status.local_files || status.local_files->files == 0) return "";
  const uint64_t files = status.local_files->files;
  return "\n" + std::to_string(files) + (files == 1 ? " other file, " : " other files, ") +
         size_text(status.local_files->size_bytes) + ", on this node alone\n";
}

// The roster keeps a dead node in sync until a commit passes it by, which beside its PROBLEM would only puzzle.
LeaseStatus shown_lease(const NodeStatus& status, const Situation& situation) {
  LeaseStatus lease = status.lease;
  if (std::ranges::count(situation.problems(), event_kind::kNodeAway, &TimelineEvent::kind) == 0) return lease;
  for (LeaseMemberStatus& member : lease.members) {
    if (std::ranges::count(situation.nodes, member.peer.node, &NodeSummary::node) == 0) member.is_in_sync = false;
  }
  return lease;
}

std::string rejected_text(const NodeStatus& status) {
  if (status.rejected.empty()) return "";
  std::string out = "\nput in, but no whole databases; see 'litefs kept list':\n";
  for (const RejectedFile& file : status.rejected) {
    out += "  " + printable(file.path) + "  " + size_text(file.size_bytes) + "\n";
  }
  return out;
}

}  // namespace

const char* node_role_name(NodeRole role) {
  switch (role) {
    case NodeRole::kStarting: return "starting";
    case NodeRole::kPrimary: return "primary";
    case NodeRole::kReplica: return "replica";
    case NodeRole::kCatchingUp: return "catching-up";
    case NodeRole::kSteppingDown: return "stepping-down";
  }
  return "?";
}

const char* database_remedy(DatabaseState state, const std::string& detail, bool serves) {
  const bool is_unreplicated = serves && state == DatabaseState::kFenced;
  if (is_unreplicated && detail.ends_with("Permission denied")) {
    return "let the node's user write the file, for example by its group and 'chmod 660'";
  }
  if (is_unreplicated) return "mend that, or move the file out of the data directory";
  if (detail.ends_with("starting the node again recovers it")) return "mend the cause, and restart the node";
  return state == DatabaseState::kFenced
             ? "end the processes that have it open since before the node's start"
             : "put its files back and restart the node, or give it up with 'litefs delete'";
}

std::string status_json(const NodeStatus& status) { return fields::to_json(status); }

std::string status_text(const NodeStatus& status, int64_t now_wall_ms, const std::string& others) {
  const Situation none;
  const Situation& situation = status.application.situation ? *status.application.situation : none;
  const auto paragraph = [](const std::string& text) { return text.empty() ? "" : "\n" + text; };
  // Scripts read the role from the first line, so only an outage comes before it.
  return (situation.is_outage() ? kOutageHeading : "") + heading_text(status) +
         (status.backup ? backup_text(*status.backup, now_wall_ms) : "") + lease_text(shown_lease(status, situation)) +
         paragraph(problems_text(situation, now_wall_ms)) + paragraph(applications_text(situation, now_wall_ms)) +
         databases_text(status, others) + local_files_text(status) +
         (status.application.files ? files_text(*status.application.files) : "") + peers_text(status, now_wall_ms) +
         paragraph(regions_text(situation.places)) + rejected_text(status) +
         paragraph(timeline_text(situation, kLastEventsMax, now_wall_ms));
}

std::string lag_file_text(std::optional<int64_t> lag_ms) {
  constexpr int64_t kMax = std::numeric_limits<int32_t>::max();
  char text[32];
  std::snprintf(text, sizeof text, "%+010" PRId64 "\n", std::min(lag_ms.value_or(kMax), kMax));
  constexpr size_t kFileBytes = 11;
  return std::string(text, kFileBytes);
}

}  // namespace litefs
