// The keys that only the program `litefs` uses, and a node inside an application does not: those below `serve`,
// `tracing` and `kubernetes`, and those about the process. Thread rule: plain values, any thread.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "base/file_choice.h"
#include "base/result.h"
#include "config/files_options.h"
#include "config/key_parsers.h"

namespace litefs {

// Whether the kernel reads and writes the real files behind the mount by itself (docs/internals/fuse.md section 1).
enum class Passthrough {
  kAuto,  // where the kernel and the node's privileges allow it
  kOn,    // the node does not start without it
  kOff,
};

// What only `litefs serve` uses: applications open the plain files in DATA/db.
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

// The user that the program switches to (tools/daemon/privileges.h). Each part is a name or a number.
struct UserOptions {
  std::string name{};   // empty: the program keeps its user
  std::string group{};  // empty: the user's groups
};

// The Service that is to lead to the primary (tools/daemon/primary_service.h).
struct KubernetesOptions {
  std::string primary_service{};  // its name; empty: none
  std::string account_dir{};      // with the files of the pod's service account; empty: where Kubernetes puts them
};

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
  bool is_trace_enabled = true;  // else finish_program_keys() empties `trace_path`
};

namespace parser {

// A number of `unit` from 1 to `max`. The field holds that number times `scale`.
struct TraceLimit {
  const char* unit;
  uint32_t max;
  uint64_t scale = 1;

  Result<uint64_t> read(const KeyValue& value) const;
  std::string print(uint64_t field) const;
};

Status served_files(const KeyValue& value, std::vector<std::string>& patterns);
Status serve_exclusions(const KeyValue& value, std::vector<std::string>& patterns);
Status serve_directory(const KeyValue& value, std::string& directory);
Status preload(const KeyValue& value, ServeOptions& serve);
Status user_and_group(const KeyValue& value, UserOptions& field);
Result<std::string> service_name(const std::string& name);

}  // namespace parser

void add_fuse_kernel_keys(auto& keys, ProgramOptions& program) {
  keys.add("fuse.passthrough", program.fuse_passthrough, parser::Choice{{"auto", "on", "off"}},
           "Whether the kernel reads and writes the databases directly, which is faster and needs Linux 6.9 and "
           "`CAP_SYS_ADMIN`. `auto` uses passthrough where it works, `on` refuses to start without it, and `off` never "
           "uses it.");
  keys.add("fuse.debug", program.fuse_debug, "Makes libfuse print each kernel request to standard error.").in_litefs();
}

void add_serve_keys(auto& keys, ServeOptions& serve) {
  keys.add("serve.databases", serve.choice.patterns, parser::served_files,
           "Paths or patterns of the files to replicate; at most 256. They are relative to `serve.dir`, or else to the "
           "working directory.")
      .needs_value()
      .derived_default("all in `data.dir/db`");
  keys.add("serve.exclude", serve.choice.excluded, parser::serve_exclusions,
           "Files and directories that are not replicated. They are relative to the databases' directory.");
  keys.add("serve.dir", serve.dir, parser::serve_directory,
           "The databases' directory. Their names are their paths below it.")
      .needs_value()
      .derived_default("the deepest directory with all of `serve.databases`");
  keys.add("serve.wait-for-predecessor", serve.waits_for_predecessor,
           "If another node still has these databases, starts `exec` at once, and this node when the other has ended. "
           "With `false` the start fails.");
  keys.add("serve.switch-to-wal", serve.switches_to_wal,
           "Lets `litefs serve` switch a database to WAL mode. If `false`, a database in another journal mode is not "
           "replicated.");
  keys.add("serve.preload", serve, parser::preload,
           "With `auto`, commands get the preloaded library, so that closing a database checkpoints it. With `true` "
           "they also cannot commit while the node is away. With `false` they get it only if commits wait or are "
           "forwarded.")
      .default_text(serve.offers_preload && !serve.preloads ? "auto" : parser::Switch::print(serve.preloads));
  keys.add("serve.ptrace", serve.may_trace,
           "Traces a static or pure Go application, so that it waits for the lease in a deploy, and for a switch to "
           "WAL mode.");
  keys.add("serve.max-wal-size", serve.wal_bytes_max, parser::Size{.min_bytes = 1 << 20, .error = "is under 1MB"},
           "The size to which `litefs serve` limits a WAL. At least `1MB`.");
}

void add_process_keys(auto& keys, ProgramOptions& program) {
  keys.add("user", program.user, parser::user_and_group,
           "The user that the node becomes when root starts it: `USER` or `USER:GROUP`, as names or numbers. An "
           "embedded node ignores it.")
      .needs_value();
  keys.add("exit-on-error", program.exit_on_error,
           "With `false`, a node that cannot start waits for a signal, so that you can log in to the machine. If only "
           "`exec` failed, the node and the mount keep running, and the proxy closes. An invalid configuration always "
           "ends the node.")
      .in_litefs();
  keys.add("skip-sync", program.skip_sync,
           "Starts `exec` without waiting for the node to catch up, except on a candidate with `lease.promote`. Opens "
           "on a replica still wait.")
      .in_litefs();
}

void add_log_output_keys(auto& keys, ProgramOptions& program) {
  keys.add("log.format", program.log_json, parser::Choice{{"text", "json"}},
           "`json` writes one object a line, with `time`, `level`, `msg` and the line's own keys as strings.")
      .in_litefs();
  keys.add("tracing.path", program.trace_path, parser::optional_path,
           "A file that gets the debug log and a line for each transaction. Tracing slows transactions down.")
      .in_litefs();
  keys.add("tracing.enabled", program.is_trace_enabled, "`false` turns the trace file off.").in_litefs();
  keys.add("tracing.max-size", program.trace_bytes_max,
           parser::TraceLimit{.unit = "megabytes", .max = 1'000'000, .scale = 1 << 20},
           "The size in megabytes at which the trace file is rotated to `PATH.1`.")
      .in_litefs();
  keys.add("tracing.max-count", program.trace_files_max, parser::TraceLimit{.unit = "files", .max = 1000},
           "How many rotated trace files are kept.")
      .in_litefs();
}

void add_kubernetes_keys(auto& keys, KubernetesOptions& kubernetes) {
  keys.add("kubernetes.primary-service", kubernetes.primary_service, parser::service_name,
           "The name of the Service, in the pod's namespace, that is to lead to the primary.");
  keys.add("kubernetes.account-dir", kubernetes.account_dir, parser::optional_path,
           "The directory with the files `token`, `ca.crt` and `namespace` of the pod's service account.")
      .derived_default("the pod's `/var/run/secrets/kubernetes.io/serviceaccount`");
}

// Derives serve.dir and the default of data.dir from serve.databases, and makes the patterns relative to serve.dir.
// For example, /app/main.db gives the directory /app, the pattern main.db and the data directory /app/.main.db-litefs.
void finish_serve_keys(ValueReader& reader, Options& options);
// Checks the other keys. Call it when data.dir and fuse.dir are final.
void finish_program_keys(ValueReader& reader, Options& options);

}  // namespace litefs
