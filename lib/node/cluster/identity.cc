#include "node/cluster/identity.h"

#include "base/check.h"
#include "db/state/directories.h"
#include "env/meta_directories.h"
#include "node/authority/disk.h"
#include "node/authority/lineage.h"
#include "node/cluster/other_nodes.h"

namespace litefs {
namespace {

// How long a start after a reboot waits for a node with its own id.
constexpr int64_t kOriginalAnswerMs = 1000;

Decision deliberate_about_disk(const NodeEnvironment& environment, Evidence& evidence, NodeFile& node) {
  if (Decision decision = decide(evidence); !decision.awaits(Decision::Source::kNodes)) return decision;
  // Releases before 0.2.0 note no place.
  if (const Roster::Node* const listed = evidence.lease.roster.find(node.node())) {
    const std::string& noted = evidence.disk.last.url;
    evidence.peers = ask_nodes(environment, node, {noted.empty() ? listed->peer.url : noted}, kOriginalAnswerMs);
  }
  evidence.has_asked = true;
  return decide(evidence);
}

}  // namespace

std::string roster_path(const Options& options) { return options.data_dir + "/roster"; }

Roster stored_roster(FileSystem& files, const Options& options) {
  const Result<Roster> roster = Roster::read(files, roster_path(options));
  return roster.ok() ? roster.value() : Roster();
}

Result<bool> has_known_databases(FileSystem& files, const Options& options) {
  return !TRY(meta_folders(files, options.data_dir)).empty();
}

std::string advertised_url(const Options& options) {
  if (!options.lease.elects() || !options.takes_peers) return "";
  const HostPort& given = options.primary;
  return "http://" + HostPort{given.host, given.port != 0 ? given.port : options.listen.port}.text();
}

Status settle_identity(const NodeEnvironment& environment, const Options& options, NodeFile& node) {
  FileSystem& files = environment.files;
  const std::string meta = options.data_dir + "/meta", url = advertised_url(options);
  const bool has_meta = TRY(files.exists(meta));
  Evidence evidence{Occasion::kDisk, options, own_witness(node, url)};
  evidence.disk = {node.last_place(), environment.clock.boot_id(), has_meta ? Presence::kPresent : Presence::kAbsent};
  evidence.lease.roster = stored_roster(files, options);
  const Decision decision = deliberate_about_disk(environment, evidence, node);
  CHECK(decision.verb == Decision::Verb::kLead);

  // A copy's earlier mounts are its original's, and never had its files. Only a new mount would end the wait for them.
  if (options.fuse_dir.empty() && evidence.disk.last.is_copy) TRY(files.remove_if_there(options.data_dir + "/mounts"));
  const NodeId former = node.node();
  const bool keeps_id = decision.stands_for == NodeId();
  CHECK(!keeps_id || !evidence.disk.last.is_copy);
  const NodeId id = keeps_id ? former : derived_node_id(decision.stands_for, environment.random);
  const NotedPlace place{url, evidence.disk.boot, false, false, decision.promoted, configured_role(options)};
  const Status noted = node.set_place(id, place);
  // A node starts on a full disk. The old place only makes a later start more careful.
  const bool is_needed = !keeps_id || decision.promoted != evidence.disk.last.promoted;
  if (is_needed || (!noted.ok() && noted.error().code() != ErrorCode::kNoSpace)) TRY(noted);
  if (keeps_id) return {};
  // A start settles the id twice if there is a backup.
  if (!has_meta) TRY(make_private_directory(files, meta));
  environment.log.info("this node joins under a new id, and keeps its databases")
      .kv("why", decision.reason)
      .kv("node", id)
      .kv("former", former);
  return {};
}

}  // namespace litefs
