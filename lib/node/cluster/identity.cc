#include "node/cluster/identity.h"

#include <algorithm>
#include <memory>

#include "node/cluster/other_nodes.h"
#include "node/cluster/start_role.h"

namespace litefs {
namespace {

// How long a start after a reboot waits for a node with its own id.
constexpr int64_t kOriginalAnswerMs = 1000;
constexpr uint64_t kDerivedBits = 0xffff'ffff'0000'0000;

// Ids are stored and compared across releases: this never changes.
uint64_t derived_bits_of(NodeId original) { return original.value * 0x9e37'79b9'7f4a'7c15 & kDerivedBits; }

std::string advertised_url(const Options& options) {
  if (!options.lease.elects() || !options.takes_peers) return "";
  const HostPort& given = options.primary;
  return "http://" + HostPort{given.host, given.port != 0 ? given.port : options.listen.port}.text();
}

// Empty where it cannot be read. The role machine reports that.
Roster stored_roster(FileSystem& files, const Options& options) {
  const Result<Roster> roster = Roster::read(files, roster_path(options));
  return roster.ok() ? roster.value() : Roster();
}

bool runs_at(const NodeEnvironment& environment, NodeFile& node, const std::string& url) {
  const std::unique_ptr<EventLoop> loop = environment.runtime.make_loop(environment.log);
  const Inquiry inquiry(*loop, {url}, question_of(node, wire::kKindWhoIsThere), [&] { loop->stop(); });
  const std::unique_ptr<Timer> deadline = loop->timer([&] { loop->stop(); });
  deadline->start(kOriginalAnswerMs);
  loop->run();
  const std::optional<wire::Welcome>& answer = inquiry.nodes()[0].answer;
  return answer && answer->node == node.node();
}

// Whom a static node follows whose files are a copy from a replica, and tell of a promotion: the promoted node may
// still be the primary. Empty: the files or the configuration decide, as at any start.
std::string primary_of_copy(const Options& options, const NodeFile::Place& last) {
  Options replica = options;
  replica.candidate = false;
  if (options.lease.elects() || !last.is_copy || last.configured != configured_role(replica)) return "";
  // That node does not know its own URL. It tells the configured primary, which tells the others.
  if (last.promoted == kSelf) return configured_primary(replica);
  return options.candidate && last.promoted != configured_primary(replica) ? last.promoted : "";
}

// Empty: the node keeps its id.
std::string why_new_id(const NodeEnvironment& environment, const Options& options, NodeFile& node) {
  const NodeFile::Place last = node.last_place();
  const std::string url = advertised_url(options);
  if (!primary_of_copy(options, last).empty())
    return "its data directory is a copy that tells of a promotion, so it starts as a replica";
  // A static primary takes back from its replicas what they have got from its id. Not one on a replica's files.
  const bool was_replica = node.epochs().seen_of != node.node() && node.epochs().seen_of != NodeId();
  if (!options.lease.elects() && options.candidate && !was_replica) return "";
  if (last.is_copy) return "its data directory is a copy, or has been restored";
  if (url.empty() || (last.is_same_file && last.boot == environment.clock.boot_id())) return "";
  if (!last.url.empty() && last.url != url) return "its data directory has last run at " + last.url;
  // Earlier releases note no place.
  const Roster roster = stored_roster(environment.files, options);
  const Roster::Node* listed = roster.find(node.node());
  if (!listed) return "";
  const std::string asked = last.url.empty() ? listed->peer.url : last.url;
  return runs_at(environment, node, asked) ? "a node with its id runs at " + asked : "";
}

// A node that moves again before it has become a voter still stands for the same one.
NodeId original_of(NodeId node, const Roster& roster) {
  if (roster.is_voter(node)) return node;
  const auto found = std::find_if(roster.voters.begin(), roster.voters.end(),
                                  [&](NodeId voter) { return is_derived_from(node, voter); });
  return found == roster.voters.end() ? node : *found;
}

// A node that the last primary has listed ran beside that primary, and is judged by what the roster says of it. The
// exception is the second of two voters, without which that primary could not go on to make it a voter.
bool may_stand_in(const Roster& roster, NodeId node, NodeId original) {
  // As after a second restore from one backup.
  const bool is_sibling = ((node.value ^ original.value) & kDerivedBits) == 0 && (node.value & kDerivedBits) != 0;
  if (!(is_derived_from(node, original) || is_sibling) || roster.is_voter(node)) return false;
  return !roster.find(node) || (roster.has_quorum_commits && roster.voters.size() == 2 && original != roster.primary);
}

}  // namespace

std::string roster_path(const Options& options) { return options.data_dir + "/roster"; }

Status settle_identity(const NodeEnvironment& environment, const Options& options, NodeFile& node) {
  const std::string why = why_new_id(environment, options, node);
  const std::string url = advertised_url(options);
  const NodeId former = node.node();
  if (why.empty()) {
    const Status noted = node.set_place(former, url, environment.clock.boot_id());
    // A node starts on a full disk. The old place only makes a later start more careful.
    return noted.ok() || noted.error().code() == ErrorCode::kNoSpace ? Status() : noted;
  }
  if (const std::string primary = primary_of_copy(options, node.last_place()); !primary.empty())
    TRY(node.set_promoted(primary, configured_role(options), Epoch()));
  const NodeId original = original_of(former, stored_roster(environment.files, options));
  const NodeId id = derived_node_id(original, environment.random);
  TRY(node.set_place(id, url, environment.clock.boot_id()));
  environment.log.info("this node joins under a new id, and keeps its databases")
      .kv("why", why)
      .kv("node", id)
      .kv("former", former);
  return {};
}

NodeId derived_node_id(NodeId original, Random& random) {
  return NodeId{derived_bits_of(original) | (random.u64() & ~kDerivedBits) | 1};
}

bool is_derived_from(NodeId node, NodeId original) {
  return original != NodeId() && (node.value & kDerivedBits) == derived_bits_of(original);
}

std::optional<Roster> with_stand_ins(const Roster& roster, const std::vector<NodeId>& answering) {
  const auto answers = [&](NodeId node) { return std::count(answering.begin(), answering.end(), node) != 0; };
  Roster next = roster;
  for (Roster::Node& node : next.nodes) {
    const NodeId original = node.peer.node;
    const auto found = std::find_if(answering.begin(), answering.end(), [&](NodeId other) {
      return !next.is_voter(other) && may_stand_in(roster, other, original);
    });
    if (answers(original) || found == answering.end()) continue;
    node.peer.node = *found;
    std::replace(next.voters.begin(), next.voters.end(), original, *found);
    std::sort(next.voters.begin(), next.voters.end());
  }
  const auto is_asked = [&](NodeId voter) { return voter == NodeId() || answers(voter); };
  const bool lacks_voter = !std::all_of(next.voters.begin(), next.voters.end(), is_asked);
  if (next == roster || (roster.has_quorum_commits && lacks_voter)) return std::nullopt;
  return next;
}

}  // namespace litefs
