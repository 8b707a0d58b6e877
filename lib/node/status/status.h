// What a running node tells about itself, and how it is shown.
//
// The node fills a NodeStatus; status_json and status_text render it.
//
// The JSON, of which keys are only ever added ("id" and the like are 16 lower-case hex digits):
//
//   {"version", "git_commit", "role": "primary" | "replica" | "starting" | "catching-up" | "stepping-down",
//    "hostname", "node_id", "cluster_id", "epoch", "mount", "passthrough": {"on", "reason"} | null,
//    "plain_dir": where applications open the databases of `litefs serve`, else "",
//    "security": {"tls": "off" | "secret" | "certificates", "accepts_plain", "secret_ids": [...], "risk", "error",
//                 "certificate_expires_ms": since 1970 | null},
//    "addr", "primary": {"hostname", "url", "connected", "error", "version", "git_commit"} | null, "lag_ms",
//    "disk": "ok" | "hung" | "full" | "read-only" | "failing", "backup": see backup_status.h | null,
//    "files", "uncovered": see files_status.h, "outage", "recent_incidents", "nodes", "timeline": see situation.h,
//    "detail", "waits_for", "databases": [{"name", "id", "page_size", "size_bytes", "epoch", "txid", "checksum",
//                   "position": "TXID/CHECKSUM", "state": "ready" | "loading" | "fenced" | "stopped" | "opening",
//                   "detail", "lag_ms", "log_bytes",
//                   "progress": {"bytes", "total_bytes", "bytes_per_s", "eta_s"} | null,
//                   "behind_txids", "behind_bytes"}],
//    "local_files": {"files", "size_bytes", "names": [...]} | null,
//    "peers": [{"node_id", "hostname", "address", "connected_since_ms", "version", "git_commit",
//               "databases": [{"name", "txid", "behind_txids", "detail"}]}],
//    "rejected": [{"path", "size_bytes"}], "would_lose_txids", "lease": see lease_status.h}
//
// "epoch" and "behind_..." are numbers; "connected_since_ms" is wall-clock milliseconds since 1970; "eta_s" is null
// while it is unknown. "lag_ms" is null until a replica has had everything once since its start, "behind_..." while it
// has no connection. "primary" is null on the primary and where none is known; its "error" says why there is no
// connection. "waits_for" says why a replica is not ready for applications, and is empty when it is. "local_files" are
// those beside the databases, on this node alone (the first kLocalNamesMax names); null where the mount has none.
// "rejected" are files that were put among the databases and are none. "would_lose_txids": how many transactions
// the primary had at its last heartbeat that this replica has not; null where it has heard none. The primary's
// "version" is empty while there is no connection, and a "git_commit" is empty if it is not known.
//
// A new field of a database also goes into db/state/status_board.h, status_reporter.cc, embed/ipc_protocol.cc (with
// another number in its hello), embed/c_api.cc, litefs.h, litefs.hpp and vfs/tables.cc. Thread rule: plain values, any
// thread.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/types.h"
#include "db/state/database_state.h"
#include "db/state/rejected_files.h"
#include "node/core/version.h"
#include "node/status/backup_status.h"
#include "node/status/files_status.h"
#include "node/status/lease_status.h"
#include "node/status/local_files_status.h"
#include "node/status/node_role.h"
#include "tls/security.h"

namespace litefs {

struct Situation;

inline constexpr const char* kDiskOk = "ok";

struct LoadProgress {
  uint64_t bytes = 0;
  uint64_t total_bytes = 0;
  uint64_t bytes_per_s = 0;
  std::optional<int64_t> eta_s;
};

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

struct PrimaryStatus {
  std::string hostname;  // empty until the primary has said it
  std::string url;
  bool connected = false;
  std::string error;     // why not
  bool refused = false;  // it answers, and does not agree that this node follows it
  wire::Software software{.version = ""};
};

struct PeerDatabaseStatus {
  std::string name;
  TxId txid;
  uint64_t behind_txids = 0;
  std::string detail{};  // why it is sent nothing
};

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

// It has over 25 fields: each key of the JSON has one.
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

// What to do about a database that is stopped or fenced. `serves`: the node is `litefs serve`.
const char* database_remedy(DatabaseState state, const std::string& detail, bool serves);

std::string status_json(const NodeStatus& status);
// These two write into an object that is begun. The node's keys are those before "databases".
void write_node_keys(JsonWriter& json, const NodeStatus& status);
void write_database_keys(JsonWriter& json, const DatabaseStatus& db);
// For a terminal; `now_wall_ms` is what "connected since" is counted from. `others`: lines about databases that are not
// in `status` (status_view.h).
std::string status_text(const NodeStatus& status, int64_t now_wall_ms, const std::string& others = "");

// What the file .lag on the mount holds, as LiteFS has it: 11 bytes, which are a sign, nine digits and a line end, or a
// sign and ten digits. +2147483647 where the lag is not known.
std::string lag_file_text(std::optional<int64_t> lag_ms);

}  // namespace litefs
