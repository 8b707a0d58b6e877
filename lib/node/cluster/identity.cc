#include "node/cluster/identity.h"

#include <memory>

#include "db/state/directories.h"
#include "node/authority/lineage.h"
#include "node/cluster/other_nodes.h"
#include "node/cluster/start_role.h"

namespace litefs {
namespace {

// How long a start after a reboot waits for a node with its own id.
constexpr int64_t kOriginalAnswerMs = 1000;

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
  if (last.is_copy) return "its data directory is a copy, or has been restored";
  const Result<bool> has_meta = environment.files.exists(options.data_dir + "/meta");
  if (node.cluster() != 0 && has_meta.ok() && !has_meta.value()) return "its data directory has lost the folder meta";
  if (url.empty() || (last.is_same_file && last.boot == environment.clock.boot_id())) return "";
  if (!last.url.empty() && last.url != url) return "its data directory has last run at " + last.url;
  // Earlier releases note no place.
  const Roster roster = stored_roster(environment.files, options);
  const Roster::Node* listed = roster.find(node.node());
  if (!listed) return "";
  const std::string asked = last.url.empty() ? listed->peer.url : last.url;
  return runs_at(environment, node, asked) ? "a node with its id runs at " + asked : "";
}

}  // namespace

std::string roster_path(const Options& options) { return options.data_dir + "/roster"; }

Roster stored_roster(FileSystem& files, const Options& options) {
  const Result<Roster> roster = Roster::read(files, roster_path(options));
  return roster.ok() ? roster.value() : Roster();
}

std::string advertised_url(const Options& options) {
  if (!options.lease.elects() || !options.takes_peers) return "";
  const HostPort& given = options.primary;
  return "http://" + HostPort{given.host, given.port != 0 ? given.port : options.listen.port}.text();
}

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
  // A node that moves again before it has become a voter still stands for the same one.
  const NodeId original = voter_behind(former, stored_roster(environment.files, options));
  const NodeId id = derived_node_id(original, environment.random);
  TRY(node.set_place(id, url, environment.clock.boot_id()));
  // A start settles the id twice if there is a backup.
  const std::string meta = options.data_dir + "/meta";
  if (!TRY(environment.files.exists(meta))) TRY(make_private_directory(environment.files, meta));
  environment.log.info("this node joins under a new id, and keeps its databases")
      .kv("why", why)
      .kv("node", id)
      .kv("former", former);
  return {};
}

}  // namespace litefs
