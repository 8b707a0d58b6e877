#include "node/cluster/stored_settings.h"

#include <map>

#include "base/stored_format.h"
#include "base/words.h"
#include "changelog/page_codec.h"
#include "node/authority/voter_durability.h"
#include "node/cluster/identity.h"
#include "node/cluster/other_nodes.h"

namespace litefs {
namespace {

constexpr std::string_view kSettingsHead = "litefs-settings 1";
constexpr size_t kSettingsBytesMax = 64u << 10;
constexpr const char* kStaticPrimary = "static-primary";
constexpr const char* kStaticReplica = "static-replica";
constexpr const char* kUseSameConfiguration = "Give this process the configuration of the directory's node";

struct StoredSettings {
  std::string lease;
  std::string cluster;
  VoterDurability durability;

  bool is_elected() const { return lease != kStaticPrimary && lease != kStaticReplica; }
  uint64_t lease_digest() const {
    return is_elected() ? page_hash(0, as_bytes(lease + cluster.substr(cluster.find('/')))).value : 0;
  }
};

std::string settings_path(const std::string& data_dir) { return data_dir + "/settings"; }

StoredSettings settings_in(const Options& options) {
  const LeaseOptions& lease = options.lease;
  const char* const role = options.candidate ? kStaticPrimary : kStaticReplica;
  return {.lease = lease.elects() ? kLeaseTypeNames[static_cast<size_t>(lease.type)] : role,
          .cluster = hex16(lease.cluster_id) + "/" + percent_encode(lease.coordinator.key, '/'),
          .durability = VoterDurability(options)};
}

std::string settings_text(const StoredSettings& settings) {
  return std::string(kSettingsHead) + "\nlease " + settings.lease + "\ncluster " + settings.cluster + "\ndurability " +
         settings.durability.text() + "\n";
}

// Nothing: the directory is new, or was last used by a release up to 0.5.0.
Result<std::optional<StoredSettings>> read_stored_settings(FileSystem& files, const std::string& data_dir) {
  const std::string path = settings_path(data_dir);
  if (!TRY(files.exists(path))) return std::optional<StoredSettings>();
  const Bytes bytes = TRY(files.read_all(path, kSettingsBytesMax));
  TRY(check_not_later(bytes, kSettingsHead, path));
  const std::string text(bytes.begin(), bytes.end());
  std::map<std::string, std::string> values;
  for (const std::string_view line : parts_of(text, '\n')) {
    Words words(line);
    if (std::string key; words.word(key)) values[key] = words.rest();
  }
  if (const std::optional<VoterDurability> durability = VoterDurability::parse(values["durability"])) {
    StoredSettings stored{values["lease"], values["cluster"], *durability};
    if (settings_text(stored) == text && stored.cluster.contains('/')) return std::optional(std::move(stored));
  }
  return Error(ErrorCode::kCorrupt, path + " is damaged. Remove it, and start the node with its whole configuration");
}

Error other_settings(const Options& options, const std::string& what, const std::string& stored, const std::string& own,
                     const std::string& remedy) {
  return {ErrorCode::kInvalid, "the node of " + options.data_dir + " has the " + what + " '" + stored +
                                   "', and this process has '" + own + "'. " + kUseSameConfiguration + remedy};
}

// Without stored settings, the list of voters shows an elected lease, and another node's epoch shows a replica.
StoredSettings settings_of_earlier_release(FileSystem& files, const Options& options, NodeFile& node) {
  StoredSettings found = settings_in(options);
  const NodeId last_primary = node.epochs().seen_of;
  if (!stored_roster(files, options).nodes.empty()) {
    found.lease = "elected";
  } else if (last_primary != NodeId() && last_primary != node.node() && node.restored_epoch() == Epoch() &&
             node.promoted().empty()) {
    found.lease = kStaticReplica;
  }
  return found;
}

// Asks the former voters only if the lease has changed, as a silent node delays the start.
Status check_former_lease_has_stopped(const NodeEnvironment& env, const Options& options, const StoredSettings& stored,
                                      NodeFile& node) {
  const uint64_t former = stored.lease_digest();
  if (former == 0 || former == lease_digest(options)) return {};
  std::vector<std::string> urls;
  for (const Roster::Node& other : stored_roster(env.files, options).nodes) {
    if (other.peer.node != node.node() && !other.peer.url.empty()) urls.push_back(other.peer.url);
  }
  for (const Witness& peer : ask_nodes(env, node, urls, kAnswerMaxMs)) {
    if (!peer.answer || peer.answer->cluster_id != node.cluster() || peer.answer->lease_digest != former) continue;
    return Error(ErrorCode::kInvalid,
                 "the node of " + options.data_dir + " last ran with another lease.type or key, and the node at " +
                     peer.url + " still runs with that '" + stored.lease +
                     "' lease. Put the former configuration back. To change the lease, stop all nodes first");
  }
  return {};
}

}  // namespace

uint64_t lease_digest(const Options& options) { return settings_in(options).lease_digest(); }

Status check_settings_for_start(const NodeEnvironment& environment, const Options& options, NodeFile& node) {
  FileSystem& files = environment.files;
  const Result<std::optional<StoredSettings>> read = read_stored_settings(files, options.data_dir);
  if (options.lease.elects())
    return read.ok() && read.value() ? check_former_lease_has_stopped(environment, options, *read.value(), node)
                                     : Status();
  const NamedSettings& named = options.named;
  const StoredSettings own = settings_in(options);
  if (!read.ok() && !(named.lease && named.role)) return read.error();
  const StoredSettings stored =
      read.ok() && read.value() ? *read.value() : settings_of_earlier_release(files, options, node);
  if (stored.is_elected() && !named.lease) {
    return other_settings(options, "lease", stored.lease, own.lease,
                          ". To leave the elected lease, stop all nodes, and set 'lease.type: static' on each");
  }
  if (!stored.is_elected() && !named.role && stored.lease != own.lease)
    return other_settings(options, "lease", stored.lease, own.lease, ", or set lease.candidate to change the role");
  // Without a port the replicas get no commit, and the node cannot learn that one of them has been promoted.
  const bool is_closed_by_default = !options.listens && !named.no_port;
  const bool has_replicas = !node.replicas().empty() || !node.promoted().empty();
  if (has_replicas && options.candidate && !options.takes_peers && (!named.lease || is_closed_by_default)) {
    return Error(ErrorCode::kInvalid,
                 "the node of " + options.data_dir + " has replicas, and this process opens no port for them. " +
                     kUseSameConfiguration +
                     ", with its secret or with LITEFS_INSECURE=1. To run without the replicas, set 'lease.type: "
                     "static' and 'http.addr: none'");
  }
  // A guest has neither peers nor a backup to wait for, even if it has taken the stored durability.
  const bool waits = stored.durability.levels().wants_copies() || options.durability.wants_copies();
  if (named.durability || stored.is_elected() || !waits) return {};
  return other_settings(options, "durability", stored.durability.levels_text(), "async",
                        ", or set durability.level to change the durability");
}

Status store_settings(FileSystem& files, const Options& options) {
  const Result<std::optional<StoredSettings>> read = read_stored_settings(files, options.data_dir);
  if (!read.ok() && read.error().code() != ErrorCode::kCorrupt) return read.error();
  const std::optional<StoredSettings> stored = read.ok() ? read.value() : std::nullopt;
  const std::string text = settings_text(settings_in(options));
  if (stored && (options.named.is_guest() || settings_text(*stored) == text)) return {};
  const Status written = files.write_atomically(settings_path(options.data_dir), as_bytes(text));
  // The first start after an upgrade must succeed on a full disk too.
  return stored || written.ok() || written.error().code() != ErrorCode::kNoSpace ? written : Status();
}

Status take_stored_durability(FileSystem& files, Options& options) {
  const std::optional<StoredSettings> stored = TRY(read_stored_settings(files, options.data_dir));
  if (!stored || !options.named.is_guest()) return {};
  options.durability.otherwise = stored->durability.levels().otherwise;
  options.durability.rules = stored->durability.levels().rules;
  return {};
}

Status check_settings_for_join(FileSystem& files, const Options& options) {
  const std::optional<StoredSettings> stored = TRY(read_stored_settings(files, options.data_dir));
  if (!stored) return {};
  const StoredSettings own = settings_in(options);
  const bool is_guest = options.named.is_guest();
  const char* const remedy = is_guest ? ", or open the node again" : ", or none but the directory";
  if (!is_guest && stored->lease != own.lease)
    return other_settings(options, "lease", stored->lease, own.lease, remedy);
  if (!is_guest && stored->cluster != own.cluster)
    return other_settings(options, "cluster", stored->cluster, own.cluster, remedy);
  const std::string stored_levels = stored->durability.levels_text(), own_levels = own.durability.levels_text();
  return stored_levels == own_levels ? Status()
                                     : other_settings(options, "durability", stored_levels, own_levels, remedy);
}

Result<std::optional<bool>> stored_static_role(FileSystem& files, const std::string& data_dir) {
  const std::optional<StoredSettings> stored = TRY(read_stored_settings(files, data_dir));
  return stored && !stored->is_elected() ? std::optional(stored->lease == kStaticPrimary) : std::nullopt;
}

}  // namespace litefs
