// A node's configuration: the file litefs.yml, checked whole before anything starts.
//
// Keys are LiteFS's own where the meaning is the same, so that its users' files work; any other key is an error with
// its line. The tables of keys are in options.cc and the *_keys.cc (for readers: docs/reference/configuration.md).
// `$NAME` and `${…}` are replaced by values.h's rules before the YAML is read, as LiteFS does it.
//
// What is checked: types and values, keys given twice, and that the keys fit each other. What is not: anything that
// only the machine can tell (whether directories exist, the port is free). Thread rule: plain values, any thread.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "base/file_choice.h"
#include "base/glob.h"
#include "base/log.h"
#include "base/result.h"
#include "config/backup_options.h"
#include "config/changes_options.h"
#include "config/durability.h"
#include "config/files_options.h"
#include "config/lease_options.h"
#include "config/proxy_options.h"
#include "config/values.h"
#include "tls/security_options.h"

namespace litefs {

// What an application's read-write open gets on a replica's mount (docs/internals/fuse.md sections 2 and 4).
enum class ReplicaOpen {
  kAuto,      // kReadOnly where lease.candidate is false; else kGuarded, but kWritable with the static lease
  kReadOnly,  // refused, so that SQLite opens read-only
  kWritable,  // granted; a writer gets "database is locked"
  kGuarded,   // granted; a writer gets its lock, and its commit is refused. Its WAL is not passed through
};

// What the mount does with files that are no databases.
enum class OtherFiles {
  kRefuse,
  kLocal,  // keeps them, on this node alone
};

// Which version a start takes if a database's file and its backup have both changed (node/authority/found_file.h).
enum class OnConflict { kRefuse, kFile, kBackup };

// Whether the kernel reads and writes the real files behind the mount by itself (docs/internals/fuse.md section 1).
enum class Passthrough {
  kAuto,  // where the kernel and the node's privileges allow it
  kOn,    // the node does not start without it
  kOff,
};

// Which clients may use /import, /export, /promote and /handoff on the node's port.
enum class HttpControl {
  kAll,
  kLocal,  // those on a loopback address
  kNone,
};

// When a command that has ended is started again.
enum class ExecRestart {
  kNever,
  kOnFailure,
  kAlways,
  kIfKilled,  // only after SIGKILL; no key sets it
};

// The default stop-timeout of a command that runs on the primary alone. A handoff waits for so long.
inline constexpr int64_t kPrimaryStopTimeoutMs = 10'000;

struct ExecCommand {
  std::vector<std::string> argv;  // at least one
  bool if_candidate = false;      // skipped on a node with lease.candidate false
  bool if_primary = false;        // runs while the node is the primary. Such commands are the last ones
  ExecRestart restart = ExecRestart::kNever;
  int64_t restart_delay_ms = 1000;    // the first pause; it doubles while the command keeps ending soon
  int64_t stop_timeout_ms = 300'000;  // from the signal to stop until the command is killed
};

// How the node watches its application (node/failover/application_fitness.h, standby_server.h).
struct ApplicationOptions {
  static constexpr size_t kComparedMax = 16;

  // With the standbys (tools/daemon/installation_survey.h). Nothing: the node finds the paths itself.
  std::optional<std::vector<std::string>> compared{};
  HostPort health_address{};
  bool has_health_host = true;  // else the URL is only a path
  std::string health_path{};           // with its query; empty: there is no health URL
  int64_t health_timeout_ms = 30'000;  // without a good answer, until the application counts as failed
  int64_t start_timeout_ms = 300'000;  // the same before its first good answer
  int64_t deploy_timeout_ms = 60'000;  // the same in a handoff that can be taken back. A given start-timeout sets it
  int64_t freeze_timeout_ms = 30'000;  // from the lease's end until a frozen application is killed; 0: it is not frozen
};

// What only `litefs serve` heeds: applications open the plain files in DATA/db.
struct ServeOptions {
  bool is_on = false;                           // set by the command, not by a key
  bool switches_to_wal = true;                  // else a database in a rollback mode is not replicated
  bool preloads = false;                        // commits need the node, even if they wait for no replica
  bool offers_preload = true;                   // commands get the preloaded library also where they do not need it
  bool may_trace = true;                        // as in tools/daemon/application_tracer.h
  uint64_t wal_bytes_max = uint64_t{64} << 20;  // from here on writers wait for a checkpoint
  // The application's own directory, to which DATA/db leads. Empty: the databases are in DATA/db itself.
  std::string dir{};
  FileChoice choice{};
  bool is_restore_asked = false;       // by Litestream's restore-if-db-not-exists, for one of several stores
  bool waits_for_predecessor = false;  // `exec` runs while another node still has the databases
};

// Whom the program becomes (tools/daemon/privileges.h). Each part is a name or a number.
struct UserOptions {
  std::string name{};   // empty: it stays who it is
  std::string group{};  // empty: the user's groups
};

// The Service that is to lead to the primary (tools/daemon/primary_service.h).
struct KubernetesOptions {
  std::string primary_service{};  // its name; empty: none
  std::string account_dir{};      // with the files of the pod's service account; empty: where Kubernetes puts them
};

// What only the program `litefs` heeds, and a node in an application does not.
struct ProgramOptions {
  bool exit_on_error = true;  // else a process that could not start stays until a signal comes
  bool skip_sync = false;     // exec does not wait until a replica has what its primary has
  bool fuse_debug = false;    // each request of the kernel is logged
  Passthrough fuse_passthrough = Passthrough::kAuto;
  ServeOptions serve{};
  FilesOptions files{};
  UserOptions user{};
  KubernetesOptions kubernetes{};
  bool log_json = false;
  std::string trace_path{};  // of a file that gets the log at level debug; empty: none
  uint64_t trace_bytes_max = uint64_t{64} << 20;
  uint32_t trace_files_max = 8;  // full ones that are kept
};

// It has over 25 fields: most keys of the file have one.
struct ReplicaWrites {
  bool forwards = false;
  DatabaseFilter writers{};  // of host names: the replicas that may write, while this node is the primary
  int64_t turn_max_ms = 300'000;
};

// Which of the settings that a data directory remembers the configuration names (node/cluster/stored_settings.h).
struct NamedSettings {
  bool lease = false;       // lease.type
  bool role = false;        // lease.candidate or lease.advertise-url
  bool cluster = false;     // cluster.id
  bool durability = false;  // a key below `durability`, or a backup, from which the level may follow
  bool no_port = false;     // 'http.addr: none'

  bool is_guest() const { return !lease && !role && !cluster && !durability; }
};

struct Options {
  std::string fuse_dir;  // absolute, as data_dir; neither lies in the other. Empty: no mount
  bool fuse_allow_other = false;
  // The mount's owner, and that of databases which come from the primary; nothing: as DATA/db is.
  std::optional<uint32_t> fuse_uid;
  std::optional<uint32_t> fuse_gid;
  std::optional<uint32_t> fuse_mode;  // of the mount; nothing: 0777 where others may use it
  ReplicaOpen fuse_replica_open = ReplicaOpen::kAuto;
  OtherFiles fuse_other_files = OtherFiles::kRefuse;

  std::string data_dir;
  int64_t retention_ms = 24LL * 3600 * 1000;
  uint64_t retention_bytes = uint64_t{1} << 30;  // for each database
  bool retention_bytes_given = false;            // else a log ends where it is of no more use (node/housekeeper.cc)
  int64_t retention_monitor_interval_ms = 60 * 1000;
  int64_t deleted_retention_ms = 24LL * 3600 * 1000;      // 0: the last state of a deleted database is not kept
  uint64_t deleted_retention_bytes = uint64_t{10} << 30;  // of all together
  int64_t verify_interval_ms = 24LL * 3600 * 1000;  // 0: pages are not verified in the background
  int64_t disk_timeout_ms = 8000;                   // 0: the disk is not watched
  OnConflict on_conflict = OnConflict::kRefuse;

  HostPort listen = {"", 20202};  // port 0: any free one
  bool listens = true;            // else the node opens no port
  bool takes_peers = true;        // else the port is for HTTP alone, and other nodes are not told of it
  HttpControl http_control = HttpControl::kAll;
  SecurityOptions security;

  LeaseOptions lease;
  // Whether this node may be the primary. With the static lease the one candidate is it.
  bool candidate = true;
  // The static lease has lease.advertise-url and no lease.candidate. The node that the URL leads to is the candidate.
  bool is_candidate_by_url = false;
  NamedSettings named;
  std::string hostname;  // what other nodes call this one; never empty
  HostPort primary;      // lease.advertise-url: where this node is reached; with the static lease, the primary
  // How long a starting replica waits for a primary that cannot be reached before it shows what it last had from it.
  int64_t primary_wait_ms = 5000;

  DatabaseFilter filter;
  std::string source_url;  // of the node that this one follows in place of the primary; empty: none
  ReplicaWrites replica_writes;
  DurabilityOptions durability;
  BackupOptions backup;

  LogLevel log_level = LogLevel::kInfo;
  bool log_timestamps = true;
  ProgramOptions program;
  ChangesOptions changes;
  ProxyOptions proxy;  // a node in an application runs none

  // Run in order once the databases are readable; each but the last must succeed before the next one starts.
  std::vector<ExecCommand> exec;
  ApplicationOptions application;
};

// What a configuration may refer to outside of itself.
struct OptionsContext {
  VariableLookup variable;        // empty: variables are not replaced
  std::string hostname;           // this machine's; also ${HOSTNAME} where that is not set
  std::string working_directory;  // what relative paths are relative to; absolute
  bool needs_mount = true;        // else fuse.dir has no default
  std::optional<std::string> secret{};  // LITEFS_SECRET, which counts even if variables are not replaced
  std::string insecure{};               // LITEFS_INSECURE, likewise
  std::string region{};                 // FLY_REGION, likewise
  // Whether a directory is lost with its container (env/ephemeral_storage.h). Empty: every directory lasts.
  std::function<bool(const std::string& path)> is_ephemeral{};
};

// The error's message has a line for each mistake: "FILE:LINE: KEY: what is wrong, what is allowed", without LINE where
// a key is missing.
Result<Options> parse_options(const std::string& text, const std::string& file_name, const OptionsContext& context);

// With the static lease any replica can be promoted that gets everything from the primary.
inline bool may_be_primary(const Options& options) {
  return options.lease.elects() ? options.candidate : options.filter.takes_all() && options.source_url.empty();
}

// Whether applications of `litefs serve` need the preloaded library.
inline bool needs_preload(const Options& options) {
  return options.program.serve.preloads || options.replica_writes.forwards || options.durability.wants_copies();
}

// Where `litefs serve` keeps its status files and the socket for that library.
inline std::string serve_files_dir(const Options& options) {
  return options.program.serve.dir.empty() && options.fuse_dir.empty() ? options.data_dir + "/db" : options.data_dir;
}

// A static replica's lease.advertise-url is its primary's.
inline NodePlace place_of(const Options& options) {
  const bool is_advertised = options.lease.elects() || options.candidate;
  return {options.listen, is_advertised ? options.primary.host : "", options.hostname};
}

// Whether `path` is `directory` or lies in it; both absolute and without "." and "..".
bool is_inside(const std::string& path, const std::string& directory);

// Whether `path` lies in the data directory, in the mount, or among the application's replicated files.
inline bool is_in_node_directories(const Options& options, const std::string& path) {
  const auto has_path = [&](const std::string& directory) { return !directory.empty() && is_inside(path, directory); };
  return has_path(options.data_dir) || has_path(options.fuse_dir) ||
         std::ranges::any_of(options.program.files.directories, has_path, &FilesOptions::Directory::path);
}

}  // namespace litefs
