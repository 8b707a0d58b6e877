// The durability settings of the voters, and the rule for voters that disagree: the strictest setting applies.
//
// A candidate tells its setting when it connects to a primary, and when it answers a survey. The roster keeps the last
// setting of each voter, so the setting of a voter that is down still applies. Timeouts and `durability.at` are not
// part of the setting.
//
// FORMAT: words with one space between them, for example: serve quorum "cache/*":async "money.db":replicas=2
//
//   the front end  "vfs", "mount" or "serve"
//   a LEVEL        for the databases that no rule matches
//   "GLOB":LEVEL   for each rule, in order. The glob is quoted as by std::quoted()
//
// A LEVEL is a value of `durability.level`, or "replicas=N". ",durable=false" and ",on-timeout=async" may follow. A
// LEVEL that this release does not know is read as "quorum".
//
// Thread rule: plain values.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "config/options.h"
#include "node/authority/roster.h"

namespace litefs {

class VoterDurability {
 public:
  // A setting with a longer text is told as one level: the strictest of its rules.
  static constexpr size_t kTextBytesMax = 512;

  explicit VoterDurability(const Options& options);
  // Nothing: `text` is no setting. Release 0.5.0, and nodes that cannot be elected, tell an empty text.
  static std::optional<VoterDurability> parse(const std::string& text);
  std::string text() const { return front_end_ + " " + levels_text(); }
  // The text without the front end. It is the same on voters that agree.
  std::string levels_text() const;

  const DurabilityOptions& levels() const { return levels_; }
  const Durability& of(const std::string& name) const { return levels_.wanted_of(name); }
  // A database name for each rule, and one that stands for all other databases.
  std::vector<std::string> sample_names() const;
  // Whether a running node with this setting can make its writes wait as long as `other` requires. The VFS asks the
  // node about every commit. A mount and `litefs serve` only do so if the node's own level waits. No front end can
  // begin to wait for the backup.
  bool can_apply(const VoterDurability& other) const;

 private:
  VoterDurability(std::string front_end, DurabilityOptions levels);

  std::string front_end_;
  DurabilityOptions levels_;
};

// What a node with these options tells other nodes. Empty: the node cannot be elected.
std::string durability_to_tell(const Options& options);

// What the commits of a primary wait for, given the settings of the other voters.
class StrictestDurability {
 public:
  // `settings`: as Roster::durabilities.
  StrictestDurability(const Options& own, const std::map<NodeId, std::string>& settings);

  bool do_voters_agree() const { return others_.empty(); }
  // Raises `own` to what any voter requires for the database `name`. The timeout stays.
  Durability raise(const std::string& name, Durability own) const;
  // Whether that gives a quorum for any database, and the level `failover` for any database.
  bool has_quorum() const { return has_quorum_; }
  bool has_failover() const { return has_failover_; }

 private:
  std::vector<VoterDurability> others_;  // that differ from this node's setting
  bool has_quorum_ = false;
  bool has_failover_ = false;
};

inline constexpr const char* kDurabilityDisagreementText =
    "the voters disagree about durability, so the strictest setting applies";
// Names each voter with its setting, for people. Empty: the voters agree.
std::string durability_disagreement(const Roster& roster);
// Why the node `node`, with the setting `own`, must not be the primary of these voters, for people. Empty: it can apply
// the setting of each voter.
std::string durability_obstacle(NodeId node, const VoterDurability& own, const Roster& roster);

}  // namespace litefs
