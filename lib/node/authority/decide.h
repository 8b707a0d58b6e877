// The one rule that decides who leads and whose data wins. docs/operate/authority.md explains it to users.
//
// 1. A disk that may have forgotten its promises offers data, but has no vote (disk.h, ranking.h).
// 2. A node leads only after it has fenced and read enough sources to find every confirmed write. The backup is one
//    more source. A source that is unknown is waited for, and one that has been fenced stays so (claims.h).
// 3. The highest generation wins, then the latest synced epoch, then the position (ranking.h). Other states are kept.
// 4. Only a forced promotion, a restore or a move of all nodes skips rule 2. The first two begin a new generation.
// 5. While the bucket is away, its last holder may go on in its own epoch, which every successor outranks (outage.h).
//
// A caller gathers evidence, decides, and acts. If the decision is to wait for a source that the caller has not asked
// yet, it asks that source and decides again. So no source is read before it is needed.
//
// Thread rule: plain functions, without I/O or a clock.
#pragma once

#include <map>
#include <string>

#include "node/authority/evidence.h"
#include "node/authority/ranking.h"

namespace litefs {

struct Decision {
  enum class Verb { kFollow, kLead, kWait, kRefuse };
  enum class Source { kNodes, kLease, kBackup };

  Verb verb = Verb::kLead;
  std::string reason{};  // for people. It names what is waited for, and gives advice
  uint64_t cluster = 0;  // in which the node goes on. 0: a new one, with an id of the caller's choice

  Source awaited = Source::kNodes;  // of kWait
  LeasePeer leader{};               // of kFollow. Empty: the lease will tell
  Epoch epoch{};                    // of kFollow, the leader's; of kLead at an upload, the one to upload in

  // What the node has to do before it goes on.
  bool restores = false;  // it may begin with that while it waits
  bool begins_generation = false;
  uint64_t replaces = 0;   // a cluster without data, whose lease and backup it takes
  NodeId stands_for{};     // the node from whose id it derives its own
  std::string promoted{};  // the static primary by a promotion that still holds: kSelf or a URL
  std::map<std::string, Positions> fetches{};
  std::multimap<std::string, std::string> given_up{};  // as in Ranking
  Roster roster{};                                     // to go on with
  int64_t waits_ms = 0;                                // for the end of the former primary's application

  bool awaits(Source source) const { return verb == Verb::kWait && awaited == source; }
  // For a caller that cannot go on. kUnavailable: it waits. kInvalid: it refuses. kBusy: another node leads.
  Error error() const;
};

Decision decide(const Evidence& evidence);

// Whether the cluster may have begun without the node at `url`, whose highest epoch is `seen`.
bool may_be_late(const Roster& roster, const std::string& url, Epoch seen);
// Whether the node at `url` brings files that a cluster which began without it would overwrite.
bool is_late_with_files(const Roster& roster, const std::string& url, Epoch seen,
                        const std::vector<wire::DatabaseHeld>& databases);

// Sentences of decisions, for those who repeat them.
inline constexpr const char* kSupersededText =
    "a later primary has taken this node's backup over, so this node takes no writes. To go on from the backup, start "
    "with an empty data.dir and backup.restore-if-empty. To go on from this node's data instead, stop that primary and "
    "run 'litefs promote -force' here";
std::string other_cluster_text(uint64_t here, uint64_t there);
std::string late_files_text(const std::string& url);
// `data` is what the operator would have to move away.
std::string cannot_continue_backup_text(const std::string& why, const std::string& data);

}  // namespace litefs
