// A node's configuration: the file litefs.yml, checked whole before anything starts.
//
// Keys are LiteFS's own where the meaning is the same, so that its users' files work; any other key is an error with
// its line. Each key has one row, in the header that declares its field. key_parsers.h explains the rows.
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

#include "base/log.h"
#include "base/result.h"
#include "config/application_options.h"
#include "config/backup_options.h"
#include "config/changes_options.h"
#include "config/durability.h"
#include "config/files_options.h"
#include "config/key_parsers.h"
#include "config/lease_options.h"
#include "config/program_options.h"
#include "config/proxy_options.h"
#include "config/values.h"
#include "env/net/address.h"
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

// Which clients may use /import, /export, /promote and /handoff on the node's port.
enum class HttpControl {
  kAll,
  kLocal,  // those on a loopback address
  kNone,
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

struct Options : RoleOptions {
  // What every node uses, also inside an application.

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
  NamedSettings named;
  DurabilityOptions durability;
  BackupOptions backup;
  ChangesOptions changes;

  LogLevel log_level = LogLevel::kInfo;
  bool has_debug_switch = false;  // `log.debug: true`; `log_level` has the result
  bool log_timestamps = true;

  // What the program `litefs` adds: the mount, the proxy and the application.

  std::string fuse_dir;  // absolute, as data_dir; neither lies in the other. Empty: no mount
  bool fuse_allow_other = false;
  // The mount's owner, and that of databases which come from the primary; nothing: as DATA/db is.
  std::optional<uint32_t> fuse_uid;
  std::optional<uint32_t> fuse_gid;
  std::optional<uint32_t> fuse_mode;  // of the mount; nothing: 0777 where others may use it
  ReplicaOpen fuse_replica_open = ReplicaOpen::kAuto;
  OtherFiles fuse_other_files = OtherFiles::kRefuse;

  ProgramOptions program;
  ProxyOptions proxy;
  // Run in order once the databases are readable; each but the last must succeed before the next one starts.
  std::vector<ExecCommand> exec;
  ApplicationOptions application;
};

inline constexpr const char* kDefaultFuseDir = "/litefs";
inline constexpr const char* kDefaultDataDir = "/var/lib/litefs";

namespace parser {
// Any directory but the root, as an absolute path.
Status node_directory(const KeyValue& value, std::string& directory);
Status http_address(const KeyValue& value, Options& options);
}  // namespace parser

void add_data_keys(auto& keys, Options& options) {
  constexpr parser::Duration kSecondsOrOff{
      .min_ms = 1000, .allows_zero = true, .error = "is under one second; 0 switches it off"};
  keys.add("data.dir", options.data_dir, parser::node_directory,
           "Where the node stores its data. It must not be inside `fuse.dir`, or contain it.")
      .in_litefs()
      .default_text(options.data_dir.empty() ? kDefaultDataDir : options.data_dir)
      .needs_value()
      .default_exception("with `serve.databases` or `serve.dir`, beside the databases");
  keys.add("data.retention", options.retention_ms, parser::Duration{},
           "How long the change log is kept, such as `10m` or `1h30m`.")
      .in_litefs();
  keys.add("data.retention-size", options.retention_bytes, parser::Size{},
           "The size limit of each database's change log.")
      .derived_default("4 times the database's size; at least `4MB`, at most `1GB`");
  keys.add("data.retention-monitor-interval", options.retention_monitor_interval_ms,
           parser::Duration{.min_ms = 1000, .error = "is under one second"},
           "How often `data.retention` and `data.retention-size` are applied; at least one second.")
      .in_litefs();
  keys.add("data.deleted-retention", options.deleted_retention_ms, parser::Duration{},
           "How long the last state of a deleted database is kept. `0s` keeps none.");
  keys.add("data.deleted-retention-size", options.deleted_retention_bytes, parser::Size{},
           "The size limit of the last states of all deleted databases together.");
  keys.add("data.verify-interval", options.verify_interval_ms, kSecondsOrOff,
           "How often all pages are verified in the background. `0` means never.");
  keys.add("data.disk-timeout", options.disk_timeout_ms, kSecondsOrOff,
           "How long a write may stand still before the disk counts as hung. Raise it if snapshots freeze the file "
           "system for longer. `0` turns off all checks of the disk.");
  keys.add("data.on-conflict", options.on_conflict, parser::Choice{{"refuse", "file", "backup"}},
           "What a start does if a database's file and its backup have both changed: `refuse`, or go on from the "
           "`file` or from the `backup`.");
}

void add_http_keys(auto& keys, Options& options) {
  keys.add("http.addr", options, parser::http_address,
           "The port for replication and the HTTP API. `127.0.0.1:20202` listens on one address. `0.0.0.0` means all "
           "addresses, including IPv6. `none` opens no port, and is the default for a node that has neither peers nor "
           "a secret. Beyond loopback the node needs a secret.")
      .in_litefs()
      .default_text(options.listen.text());
  keys.add("http.peers", options.takes_peers,
           "Whether other nodes may replicate through the port of `http.addr`. `false`, like `http.addr: none`, goes "
           "only with the leases `static` and `bucket`.");
  keys.add("http.control", options.http_control, parser::Choice{{"all", "local", "none"}},
           "Who may use the routes that control the node or give out its data, such as `/import`, `/export` and "
           "`/promote`: `all`, `local` (loopback clients) or `none`.")
      .needs_value();
}

void add_log_keys(auto& keys, Options& options) {
  keys.add("log.level", options.log_level, parser::Choice{{"debug", "info", "warn", "error"}},
           "`debug`, `info`, `warn` or `error`.");
  keys.add("log.debug", options.has_debug_switch, "`true` is the same as `log.level: debug`.").in_litefs();
  keys.add("log.timestamp", options.log_timestamps, "Begins each log line with the time.").in_litefs();
}

void add_mount_keys(auto& keys, Options& options) {
  keys.add("fuse.dir", options.fuse_dir, parser::node_directory,
           "The mount point, where applications open their databases. It must be empty, and is created if it is "
           "missing.")
      .in_litefs()
      .default_text(options.fuse_dir.empty() ? kDefaultFuseDir : options.fuse_dir)
      .needs_value();
  keys.add("fuse.allow-other", options.fuse_allow_other, "Lets users other than the node's own user access the mount.")
      .in_litefs();
  keys.add("fuse.uid", options.fuse_uid, parse_owner_id,
           "The numeric user that owns the mount and, on a replica, its databases. If unset, databases have the same "
           "owner as on the primary.")
      .derived_default("the owner of `data.dir/db`");
  keys.add("fuse.gid", options.fuse_gid, parse_owner_id,
           "The numeric group that owns the mount and, on a replica, its databases. If unset, databases have the same "
           "group as on the primary.")
      .derived_default("the group of `data.dir/db`");
  keys.add("fuse.mode", options.fuse_mode, parse_file_mode, "The permissions of the mount's root directory.")
      .derived_default("`0777` with `allow-other`");
  keys.add("fuse.replica-open", options.fuse_replica_open, parser::Choice{{"auto", "readonly", "writable", "guarded"}},
           "How a replica answers a read-write open. `readonly` makes SQLite open the database read-only. `writable` "
           "and `guarded` allow the open and refuse the write.");
  keys.add("fuse.other-files", options.fuse_other_files, parser::Choice{{"refuse", "local"}},
           "What to do with files that are not databases: `refuse` them, or keep them `local` to this node.");
}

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
