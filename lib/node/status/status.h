// What a running node tells about itself. status_reporter.cc fills a NodeStatus, and status_json() and status_text()
// render it.
//
// Each record lists its JSON keys in describe() (json/fields.h). Keys are only ever added. To add a key, add the field
// and its line there, fill it in status_reporter.cc, and run `tests/web/openapi_test.py -write`.
//
// Thread rule: plain values, any thread.
#pragma once

#include <array>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/types.h"
#include "db/state/database_state.h"
#include "db/state/rejected_files.h"
#include "json/fields.h"
#include "node/core/version.h"
#include "node/status/backup_status.h"
#include "node/status/files_status.h"
#include "node/status/lease_status.h"
#include "node/status/local_files_status.h"
#include "node/status/node_role.h"
#include "node/status/situation.h"
#include "tls/security.h"

namespace litefs {

inline constexpr const char* kDiskOk = "ok";

struct LoadProgress {
  uint64_t bytes = 0;
  uint64_t total_bytes = 0;
  uint64_t bytes_per_s = 0;
  std::optional<int64_t> eta_s;
};

void describe(fields::Is<LoadProgress> auto& progress, auto field) {
  field("bytes", progress.bytes);
  field("total_bytes", progress.total_bytes);
  field("bytes_per_s", progress.bytes_per_s);
  field("eta_s", progress.eta_s);
}

struct DatabaseStatus {
  std::string name;
  DatabaseId id;
  uint32_t page_size = 0;
  uint64_t size_bytes = 0;
  Position position;
  DatabaseState state = DatabaseState::kOpening;
  std::string detail;  // a sentence for people; empty when there is nothing to say
  std::optional<int64_t> lag_ms;
  uint64_t log_bytes = 0;
  std::optional<LoadProgress> progress;
  // On a replica: what it has not got yet.
  std::optional<int64_t> behind_txids;
  std::optional<int64_t> behind_bytes;
  uint64_t commits = 0;  // made on this node since its start; for metrics alone
  bool is_damaged = false;  // for metrics alone; `detail` says how
};

inline auto names_of(DatabaseState) { return fields::names_up_to<DatabaseState::kStopped>(database_state_name); }

void describe(fields::Is<DatabaseStatus> auto& db, auto field) {
  field("name", db.name);
  field("id", db.id);
  field("page_size", db.page_size);
  field("size_bytes", db.size_bytes);
  field("epoch", db.position.epoch.value);
  field("txid", db.position.txid);
  field("checksum", db.position.checksum);
  field("position", db.position);
  field("state", db.state);
  field("detail", db.detail);
  field("lag_ms", db.lag_ms, {"Null until a replica has caught up once."});
  field("log_bytes", db.log_bytes);
  field("progress", db.progress);
  field("behind_txids", db.behind_txids, {"Null on the primary, and without a connection."});
  field("behind_bytes", db.behind_bytes);
}

inline constexpr fields::Form kGitCommit{"The commit that the program was built from; empty if it is not known."};

struct PrimaryStatus {
  std::string hostname;  // empty until the primary has said it
  std::string url;
  bool connected = false;
  std::string error;     // why not
  bool refused = false;  // it answers, and does not agree that this node follows it
  wire::Software software{.version = ""};
};

void describe(fields::Is<PrimaryStatus> auto& primary, auto field) {
  field("hostname", primary.hostname);
  field("url", primary.url);
  field("connected", primary.connected);
  field("error", primary.error, {"Why there is no connection."});
  field("version", primary.software.version, {"Empty while there is no connection."});
  field("git_commit", primary.software.commit, kGitCommit);
}

struct PeerDatabaseStatus {
  std::string name;
  TxId txid;
  uint64_t behind_txids = 0;
  std::string detail{};  // why it is sent nothing
};

void describe(fields::Is<PeerDatabaseStatus> auto& db, auto field) {
  field("name", db.name);
  field("txid", db.txid);
  field("behind_txids", db.behind_txids);
  field("detail", db.detail);
}

struct PeerStatus {
  NodeId node_id;
  std::string hostname;
  std::string address;
  int64_t connected_since_ms = 0;
  std::vector<PeerDatabaseStatus> databases;
  std::string url{};  // where it says that it is reached; for the page alone
  wire::Software software{};
  bool is_read_replica = false;  // not in the JSON
};

void describe(fields::Is<PeerStatus> auto& peer, auto field) {
  field("node_id", peer.node_id);
  field("hostname", peer.hostname);
  field("address", peer.address);
  field("connected_since_ms", peer.connected_since_ms, {"Since 1970."});
  field("version", peer.software.version);
  field("git_commit", peer.software.commit, kGitCommit);
  field("databases", peer.databases);
}

void describe(fields::Is<SecurityStatus> auto& security, auto field) {
  static constexpr std::array kModes{"off", "secret", "certificates"};
  field("tls", security.tls, {.choices = kModes});
  field("accepts_plain", security.accepts_plain,
        {"Whether a connection without TLS may do everything but manage tokens."});
  field("secret_ids", security.secret_ids,
        {"An id for each secret that TLS uses, the newer one first. It does not reveal the secret."});
  field("risk", security.risk, {"Why the port is open to strangers. Empty if it is not, or if that is meant."});
  field("error", security.error,
        {"What is wrong with the node's certificate, or why TLS with a node has failed lately."});
  field("certificate_expires_ms", security.certificate_until_ms,
        {"Of security.cert-file, since 1970. Null without one."});
}

void describe(fields::Is<RejectedFile> auto& file, auto field) {
  field("path", file.path);
  field("size_bytes", file.size_bytes);
}

// NodeStatus::passthrough, as the JSON has it.
struct PassthroughStatus {
  Status state;
};

void describe(fields::Is<PassthroughStatus> auto& passthrough, auto field) {
  field("on", passthrough.state.ok());
  field("reason", passthrough.state.ok() ? std::string() : passthrough.state.error().message());
}

struct NodeStatus {
  std::string version;
  std::string commit;
  NodeRole role = NodeRole::kStarting;
  std::string hostname;
  NodeId node_id;
  uint64_t cluster_id = 0;
  Epoch epoch;
  std::string mount;
  // Whether the mount has FUSE passthrough; an error says why not. Nothing: there is no mount, or none yet.
  std::optional<Status> passthrough;
  std::string plain_dir;
  std::string addr;
  SecurityStatus security;
  std::optional<PrimaryStatus> primary;
  std::optional<int64_t> lag_ms;
  std::string detail;  // what is wrong with the cluster, as far as this node sees; empty: nothing
  std::string waits_for;
  std::string disk = kDiskOk;  // or DiskTrouble::name(); `detail` then says more
  std::vector<DatabaseStatus> databases;
  std::vector<PeerStatus> peers;
  std::optional<LocalFilesStatus> local_files;
  std::vector<RejectedFile> rejected;
  std::optional<int64_t> would_lose_txids;
  LeaseStatus lease;
  std::optional<BackupStatus> backup;  // nothing: none is configured
  struct {
    std::optional<FilesStatus> files;  // nothing: there is no files.dir
    Uncovered uncovered;
    std::shared_ptr<const Situation> situation;  // null in a process that does not run the node
  } application;
};

inline auto names_of(NodeRole) { return fields::names_up_to<NodeRole::kSteppingDown>(node_role_name); }

// The keys that GET /overview has too. Their size does not grow with the number of databases.
void describe_node(const NodeStatus& status, auto field) {
  static constexpr std::array kDiskStates{kDiskOk, "hung", "full", "read-only", "failing"};
  field("version", status.version);
  field("git_commit", status.commit, kGitCommit);
  field("role", status.role);
  field("hostname", status.hostname);
  field("node_id", status.node_id);
  field("cluster_id", status.cluster_id, {.is_hex = true});
  field("epoch", status.epoch.value);
  field("mount", status.mount);
  field("passthrough", status.passthrough.transform([](const Status& state) { return PassthroughStatus{state}; }),
        {"Whether the mount has FUSE passthrough, and if not, why. Null without a mount."});
  field("security", status.security);
  field("plain_dir", status.plain_dir,
        {"Where applications open the databases of `litefs serve`. Empty for other nodes."});
  field("addr", status.addr);
  field("primary", status.primary, {"Null on the primary, and if no primary is known."});
  field("lag_ms", status.lag_ms, {"Null until a replica has caught up once."});
  field("detail", status.detail);
  field("disk", status.disk,
        {.help = "Whether the node's disk takes writes. If not, `detail` says more.", .choices = kDiskStates});
  field("uncovered", status.application.uncovered, {"What the application writes and the node does not replicate."});
  field("files", status.application.files, {"The files of files.dir; null without that key."});
  if (status.application.situation) describe(*status.application.situation, field);
  field("waits_for", status.waits_for, {"Why a replica is not ready; empty when it is."});
  field("backup", status.backup, {"Null if no backup is configured."});
}

void describe(fields::Is<NodeStatus> auto& status, auto field) {
  describe_node(status, field);
  field("databases", status.databases);
  field("local_files", status.local_files,
        {"The mount's other files, which only this node has, and the first 1,000 names. Null if it takes none."});
  field("peers", status.peers);
  field("rejected", status.rejected, {"Files that were put among the databases, but are not databases."});
  field("would_lose_txids", status.would_lose_txids, {"If promoted by force now."});
  field("lease", status.lease);
}

// What to do about a database that is stopped or fenced. `serves`: the node is `litefs serve`.
const char* database_remedy(DatabaseState state, const std::string& detail, bool serves);

std::string status_json(const NodeStatus& status);
// For a terminal; `now_wall_ms` is what "connected since" is counted from. `others`: lines about databases that are not
// in `status` (status_view.h).
std::string status_text(const NodeStatus& status, int64_t now_wall_ms, const std::string& others = "");

// What the file .lag on the mount holds, as LiteFS has it: 11 bytes, which are a sign, nine digits and a line end, or a
// sign and ten digits. +2147483647 where the lag is not known.
std::string lag_file_text(std::optional<int64_t> lag_ms);

}  // namespace litefs
