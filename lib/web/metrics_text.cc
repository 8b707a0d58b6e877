#include "web/metrics_text.h"

#include <charconv>
#include <cmath>

#include "base/utf8.h"
#include "env/process_usage.h"
#include "node/core/feed_control.h"
#include "node/incidents/incident_watch.h"
#include "node/node.h"
#include "node/readiness.h"

namespace litefs {
namespace {

// One byte that is not UTF-8 would make Prometheus refuse all metrics. Such a byte is spelt out, so that names stay
// distinct. So is a backslash that would read as the start of such a byte.
std::string label(const char* name, std::string_view value) {
  std::string text = std::string(name) + "=\"";
  while (!value.empty()) {
    const size_t bytes = begins_with_escaped_byte(value, "\\x") ? 0 : utf8_length(value);
    if (bytes == 0) {
      text += "\\\\x" + hex_of_byte(value[0]);
    } else if (value[0] == '\n') {
      text += "\\n";
    } else {
      if (value[0] == '"' || value[0] == '\\') text += '\\';
      text += value.substr(0, bytes);
    }
    value.remove_prefix(std::max<size_t>(bytes, 1));
  }
  return text + '"';
}

std::string sample_text(std::integral auto number) { return std::to_string(number); }

// Not by printf, as an application may have set a locale.
std::string sample_text(double number) {
  if (std::isinf(number)) return "+Inf";
  char text[32];
  return {text, std::to_chars(text, text + sizeof text, number, std::chars_format::general, 15).ptr};
}

// A lag that is not known is above any threshold.
double lag_seconds(std::optional<int64_t> lag_ms) { return lag_ms ? static_cast<double>(*lag_ms) / 1e3 : HUGE_VAL; }

// gauge(), counter() and histogram() begin a metric, and add() gives it a series. The help text is also the metric's
// entry in the manual. If the series have labels, it ends with "Labels: a, b."
class Exposition {
 public:
  explicit Exposition(bool wants_samples) : wants_samples_(wants_samples) {}

  Exposition& gauge(const char* name, const char* help) { return begin(name, "gauge", help); }
  Exposition& counter(const char* name, const char* help) { return begin(name, "counter", help); }
  Exposition& histogram(const char* name, const char* help) { return begin(name, "histogram", help); }

  void add(const auto& number, const std::string& labels = "") { line("", labels, number); }
  void add(const std::optional<uint64_t>& number) {
    if (number) add(*number);
  }
  void add(const Histogram& times, const std::string& labels = "") {
    const Histogram::Reading reading = times.read();
    for (size_t i = 0; i < reading.at_most.size(); ++i) {
      const double bound =
          i < Histogram::kBoundsUs.size() ? static_cast<double>(Histogram::kBoundsUs[i]) / 1e6 : HUGE_VAL;
      line("_bucket", labels + (labels.empty() ? "" : ",") + label("le", sample_text(bound)), reading.at_most[i]);
    }
    line("_sum", labels, static_cast<double>(reading.sum_ns) / 1e9);
    line("_count", labels, reading.count());
  }

  op::Metrics take() { return std::move(out_); }

 private:
  Exposition& begin(const char* name, const char* type, const char* help) {
    name_ = name;
    if (!wants_samples_) out_.text += "# HELP " + name_ + " " + help + "\n# TYPE " + name_ + " " + type + "\n";
    return *this;
  }
  void line(const char* suffix, const std::string& labels, auto value) {
    if (wants_samples_) return out_.samples.push_back({name_ + suffix, labels, static_cast<double>(value)});
    out_.text.append(name_).append(suffix);
    if (!labels.empty()) out_.text.append("{").append(labels).append("}");
    out_.text.append(" ").append(sample_text(value)).append("\n");
  }

  const bool wants_samples_;
  std::string name_;
  op::Metrics out_;
};

void expose_role(Exposition& out, Node& node, const NodeStatus& status) {
  const bool is_primary = status.role == NodeRole::kPrimary;
  const LeaseStatus& lease = status.lease;
  out.gauge("litefs_info", "Always 1. Labels: version, hostname, node_id, cluster_id, lease.")
      .add(1, label("version", status.version) + "," + label("hostname", status.hostname) + "," +
                  label("node_id", hex16(status.node_id.value)) + "," + label("cluster_id", hex16(status.cluster_id)) +
                  "," + label("lease", kLeaseTypeNames[static_cast<int>(lease.type)]));
  out.gauge("litefs_uptime_seconds", "Time since the node's start.").add(uptime_ms(node.environment().metrics) / 1000);
  out.gauge("litefs_is_primary", "Whether this node is the primary.").add(is_primary);
  out.gauge("litefs_is_ready", "Whether the node is ready, as in /readyz.").add(check_ready(node).ok());
  out.gauge("litefs_disk_ok", "0 while the node's disk is hung, full, read-only or failing.")
      .add(status.disk == kDiskOk);
  out.gauge("litefs_primary_reached", "Whether this node is the primary, or connected to it.")
      .add(is_primary || (status.primary && status.primary->connected));
  out.gauge("litefs_epoch", "The highest epoch that this node knows. Each new primary raises it.")
      .add(status.epoch.value);
  out.gauge("litefs_lease_held", "Whether this node has a lease that allows commits now.").add(node.takes_writes());
  size_t voters = 0, in_sync = 0;
  for (const LeaseMemberStatus& member : lease.members) {
    voters += member.is_voter;
    in_sync += member.is_voter && member.is_in_sync;
  }
  out.gauge("litefs_lease_voters", "Nodes that count for a quorum; 0 with the static lease.").add(voters);
  out.gauge("litefs_lease_voters_in_sync",
            "Voters that were caught up a few seconds ago; 0 with the static lease or without a primary.")
      .add(in_sync);
  out.counter("litefs_commit_unknown_outcomes_total", "Synchronous commits whose wait for replicas failed.")
      .add(lease.unknown_outcomes);
  out.counter("litefs_commit_fallbacks_total", "Synchronous commits that succeeded only through on-timeout: async.")
      .add(lease.fallbacks);
}

void expose_replication(Exposition& out, const NodeStatus& status, const Totals& totals) {
  out.gauge("litefs_lag_seconds",
            "Time since this node was last caught up, as in .lag; 0 on the primary, +Inf if unknown.")
      .add(lag_seconds(status.lag_ms));
  out.gauge("litefs_backlog_transactions",
            "Transactions that this replica knows it lacks. It is 0 while disconnected, so alert on the lag.")
      .add(totals.behind_txids);
  out.gauge("litefs_backlog_bytes", "Bytes that this replica knows it lacks; 0 while disconnected.")
      .add(totals.behind_bytes);
  out.gauge("litefs_subscriber_count", "Connected replicas.").add(status.peers.size());
  out.gauge("litefs_http_stream_count", "Connected replicas.").add(status.peers.size());
  // A node may have two connections for a moment, and a series must not come twice.
  std::map<std::string, uint64_t> backlogs;
  for (const PeerStatus& peer : status.peers) {
    backlogs[label("replica", peer.hostname) + "," + label("replica_id", hex16(peer.node_id.value))] =
        behind_txids(peer);
  }
  out.gauge("litefs_replica_backlog_transactions",
            "Transactions that a connected replica has not acknowledged. Labels: replica, replica_id.");
  for (const auto& [labels, behind] : backlogs) out.add(behind, labels);
}

void expose_totals(Exposition& out, const NodeStatus& status, const Totals& totals) {
  out.gauge("litefs_db_count", "Number of databases.").add(status.databases.size());
  out.gauge("litefs_databases", "Databases that are ready, opening, loading, fenced or stopped. Labels: state.");
  for (DatabaseState state : {DatabaseState::kOpening, DatabaseState::kFenced, DatabaseState::kReady,
                              DatabaseState::kLoading, DatabaseState::kStopped}) {
    out.add(count_in_state(status, state), label("state", database_state_name(state)));
  }
  out.gauge("litefs_troubled_databases", "Databases that are not ready, or have a note in the status.")
      .add(totals.troubled);
  const auto is_damaged = [](const DatabaseStatus& db) { return db.is_damaged; };
  out.gauge("litefs_damaged_databases", "Databases with pages that do not match their checksums.")
      .add(static_cast<size_t>(std::count_if(status.databases.begin(), status.databases.end(), is_damaged)));
  out.gauge("litefs_size_bytes", "Size of all databases.").add(totals.size_bytes);
  out.gauge("litefs_log_bytes", "Size of all change logs.").add(totals.log_bytes);
  out.gauge("litefs_wal_bytes", "Size of all WAL files. That of an idle database may be 30 s old.")
      .add(totals.wal_bytes);
  out.gauge("litefs_lost_states", "Lost states: kept copies with commits that only this node had.")
      .add(totals.lost_states);
  out.gauge("litefs_lost_bytes", "Size of the lost states.").add(totals.lost_bytes);
}

void expose_security(Exposition& out, const SecurityStatus& security) {
  out.gauge("litefs_tls_enabled", "Whether the node has a secret or certificates.").add(security.tls != "off");
  out.gauge("litefs_port_unprotected",
            "Whether the port takes plain connections off loopback, and security.insecure is not set.")
      .add(!security.risk.empty());
  out.gauge("litefs_tls_certificate_expiry_timestamp_seconds",
            "When the certificate of security.cert-file expires, in seconds since 1970. Absent with a secret alone, as "
            "the node then renews its own.");
  if (security.certificate_until_ms) out.add(*security.certificate_until_ms / 1000);
  out.counter("litefs_tls_handshake_failures_total", "TLS handshakes that failed, with nodes and with clients.")
      .add(security.failed_handshakes);
  out.counter("litefs_login_failures_total",
              "Requests whose token was wrong, expired or revoked, or came without TLS. Requests without a token, and "
              "those answered with 403 or 429, do not count.")
      .add(security.failed_logins);
}

// Without a backup the metrics have no series, but for the first.
void expose_files(Exposition& out, const NodeStatus& status) {
  const FilesStatus files = status.application.files.value_or(FilesStatus());
  const auto add = [&](const char* name, const char* help, const auto& number) {
    out.gauge(name, help);
    if (status.application.files) out.add(number);
  };
  add("litefs_files", "Files, links and directories in the archive.", files.count);
  add("litefs_files_size_bytes", "Size of the files in the archive.", files.size_bytes);
  add("litefs_files_lag_seconds", "For how long files.dir has differed from the archive.", lag_seconds(files.lag_ms));
  add("litefs_files_ok", "Whether the files can be copied.", files.error.empty());
  out.gauge("litefs_application_covered", "0 if the application is seen to write data that is not replicated.")
      .add(status.application.uncovered.is_empty());
}

void expose_feeds(Exposition& out, FeedControl* feeds) {
  FeedStatus all;
  for (const FeedStatus& one : feeds ? feeds->statuses() : std::vector<FeedStatus>()) {
    all.state = std::max(all.state, one.state);
    all.lag_transactions += one.lag_transactions;
    all.stored_bytes += one.stored_bytes;
  }
  const auto add = [&](const char* name, const char* help, uint64_t number) {
    out.gauge(name, help);
    if (feeds) out.add(number);
  };
  add("litefs_changes_ok", "0 if a feed is paused or stopped.", all.state < FeedStatus::State::kPaused);
  add("litefs_changes_lag_transactions", "Transactions that the feeds have not given yet.", all.lag_transactions);
  add("litefs_changes_stored_bytes", "Size of the feeds' copies and events.", all.stored_bytes);
}

void expose_application(Exposition& out, const Situation& situation) {
  out.gauge("litefs_outage", "1 if clients are not served: the application is down, or there is no primary.")
      .add(situation.is_outage());
  out.gauge("litefs_problems", "Problems that 'litefs status' shows now, of all nodes.").add(situation.problems().size());
  const std::vector<ApplicationStatus>& own = situation.nodes.front().applications;
  const auto running = std::ranges::find(own, ApplicationStatus::State::kRunning, &ApplicationStatus::state);
  uint64_t restarts = 0;
  for (const ApplicationStatus& application : own) restarts += application.restarts;
  out.gauge("litefs_application_up", "Whether litefs runs an application on this node.").add(running != own.end());
  out.counter("litefs_application_restarts_total", "Its starts here after a failure or a kill.").add(restarts);
  out.gauge("litefs_application_start_time_seconds", "When it started, since 1970. Absent unless it runs here.");
  if (running != own.end()) out.add(running->since_ms / 1000);
  out.gauge("litefs_application_last_exit_time_seconds", "When it last failed or was killed on any node, since 1970.");
  if (const TimelineEvent* exit = situation.last_exit()) out.add(exit->at_ms / 1000);
}

void expose_proxy(Exposition& out, const ProxyCounts& counts) {
  out.counter("litefs_proxy_requests_total", "Requests that clients have sent to this node.").add(counts.requests.load());
  out.counter("litefs_proxy_failures_total", "Requests that this proxy has answered with an error of its own.")
      .add(counts.failures.load());
  out.counter("litefs_proxy_server_errors_total", "Answers with 5xx from the application or the primary.")
      .add(counts.server_errors.load());
  out.histogram("litefs_proxy_wait_seconds", "Waits of requests for a primary, the application or a position.")
      .add(counts.waits);
}

void expose_backup(Exposition& out, const std::optional<BackupStatus>& configured) {
  using State = BackupStatus::State;
  const BackupStatus backup = configured.value_or(BackupStatus());
  const auto add = [&](const auto& number, const std::string& labels = "") {
    if (configured) out.add(number, labels);
  };
  const auto add_time = [&](int64_t wall_ms) {
    if (wall_ms != 0) out.add(wall_ms / 1000);
  };
  out.gauge("litefs_backup_enabled", "Whether backup.url is set.").add(configured.has_value());
  out.gauge("litefs_backup_state",
            "1 for the backup's state, 0 for the others: standby, starting, running, failing, refused. Labels: state.");
  for (const State state : {State::kStandby, State::kStarting, State::kRunning, State::kFailing, State::kRefused}) {
    add(backup.state == state, label("state", backup_state_name(state)));
  }
  out.gauge("litefs_backup_failing", "Whether the backup fails or is refused, if only for one database.");
  add(backup.state == State::kFailing || backup.state == State::kRefused || !backup.error.empty());
  out.gauge("litefs_backup_damaged", "Whether a missing or damaged object was found.");
  add(!backup.damage.empty());
  out.gauge("litefs_backup_lag_seconds",
            "Age of the oldest commit that the store lacks; 0 if it has all, however old the last upload is.");
  add(lag_seconds(backup.lag_ms));
  out.gauge("litefs_backup_databases_behind", "Databases with a commit that the store lacks.");
  add(backup.databases_behind);
  out.gauge("litefs_backup_last_upload_timestamp_seconds",
            "When the store last took transactions, in seconds since 1970. An idle node uploads nothing, so alert on "
            "the lag. Absent before the first upload.");
  add_time(backup.uploaded_at_ms);
  out.gauge("litefs_backup_last_verification_timestamp_seconds",
            "When the backup was last verified. Absent before the first time.");
  add_time(backup.verified_at_ms);
  out.gauge("litefs_backup_last_gap_timestamp_seconds",
            "When the backup last had to skip transactions that the change log no longer had. Absent if it never did.");
  add_time(backup.gap_at_ms);
  out.gauge("litefs_backup_stored_bytes", "Size of the backup.");
  add(backup.stored_bytes);
  out.counter("litefs_backup_uploaded_bytes_total", "Bytes that this node has uploaded.");
  add(backup.uploaded_bytes);
  out.counter("litefs_backup_requests_total", "Requests to the store: put, get, list and delete. Labels: method.");
  add(backup.puts, label("method", "put"));
  add(backup.gets, label("method", "get"));
  add(backup.lists, label("method", "list"));
  add(backup.deletes, label("method", "delete"));
  out.counter("litefs_backup_request_failures_total", "Requests to the store that have failed.");
  add(backup.failed_requests);
}

void expose_process(Exposition& out, const ProcessUsage& usage) {
  out.gauge("litefs_disk_free_bytes", "Free space for users other than root on the file system of data.dir.")
      .add(usage.disk_free_bytes);
  out.gauge("process_resident_memory_bytes", "Resident memory.").add(usage.resident_bytes);
  out.gauge("process_open_fds", "Open file descriptors.").add(usage.open_files);
  out.gauge("process_max_fds", "The limit of open file descriptors.").add(usage.open_files_max);
  out.counter("process_cpu_seconds_total", "User and system time.");
  if (usage.cpu_us) out.add(static_cast<double>(*usage.cpu_us) / 1e6);
}

void expose_times(Exposition& out, const NodeMetrics& times) {
  out.histogram("litefs_capture_seconds", "Reading, comparing and encoding a transaction's pages on the primary.")
      .add(times.capture);
  out.histogram("litefs_commit_seconds",
                "From the start of the capture until the position advances. Includes logging the record and any wait "
                "for replicas. Excludes SQLite's own work and any later sync. In WAL mode with the level async, the "
                "writer does not wait for this.")
      .add(times.commit);
  out.histogram("litefs_send_seconds",
                "From logging a record until it is queued for each replica that keeps up. Excludes records over 1 MB, "
                "transactions over several databases, and times without a replica.")
      .add(times.send);
  out.histogram("litefs_apply_seconds",
                "From a replica reading a record from its log until readers see it. Excludes snapshots, and records "
                "that create or delete a database.")
      .add(times.apply);
  out.histogram("litefs_commit_to_visible_seconds",
                "From the start of the capture on the primary until readers see it on this replica. Includes the "
                "difference between the two clocks. In whole milliseconds, from 0 to a day.")
      .add(times.commit_to_visible);
  const NodeMetrics::Forwarding& forwarding = times.forwarding;
  out.histogram("litefs_forward_wait_seconds", "From a writer's request on a replica until it has the lock.")
      .add(forwarding.waits);
  out.histogram("litefs_forward_commit_seconds",
                "From forwarding a commit until it is confirmed. Its count is that of the forwarded commits.")
      .add(forwarding.commits);
  out.counter("litefs_forward_conflicts_total",
              "Times that a writer on this replica got SQLITE_BUSY, or had to begin anew.")
      .add(forwarding.conflicts.load());
  out.counter("litefs_forward_refused_total",
              "Commits on this replica that were refused, and attempts to write that were forbidden.")
      .add(forwarding.refused.load());
  out.counter("litefs_forward_unknown_total", "Forwarded commits with an unknown outcome.")
      .add(forwarding.unknown.load());
  out.counter("litefs_forward_taken_total", "Commits that this primary took from replicas.")
      .add(forwarding.taken.load());
  out.histogram("litefs_fsync_seconds",
                "The node's own syncs of files, mappings and directories. Applications' syncs on a mount count as FUSE "
                "requests.")
      .add(times.fsync);
  out.histogram("litefs_fuse_request_seconds",
                "From reading a FUSE request until its handler returns. Excludes the wait of a deferred request, such "
                "as a waiting open or a synchronous WAL commit. Passthrough reads and writes are not requests. An "
                "operation appears after its first request. Labels: op.");
  for (const NodeMetrics::RequestKind& kind : times.fuse) {
    if (kind.name.load() && kind.time.read().count() != 0) out.add(kind.time, label("op", kind.name.load()));
  }
}

void expose_databases(Exposition& out, const NodeStatus& status, const WalSizes& wals, const std::string& pattern) {
  std::vector<std::pair<const DatabaseStatus*, std::string>> matched;
  for (const DatabaseStatus& db : status.databases) {
    if (matches_glob(pattern, db.name)) matched.emplace_back(&db, label("db", db.name));
  }
  out.gauge("litefs_db_txid", "The TXID of a database's position. Labels: db.");
  for (const auto& [db, labels] : matched) out.add(db->position.txid.value, labels);
  out.counter("litefs_db_commit_count", "Transactions that were committed on this node. Labels: db.");
  for (const auto& [db, labels] : matched) out.add(db->commits, labels);
  out.gauge("litefs_db_lag_seconds",
            "Time since a database was last caught up; 0 on the primary, +Inf if unknown. Labels: db.");
  for (const auto& [db, labels] : matched) out.add(lag_seconds(db->lag_ms), labels);
  out.gauge("litefs_db_size_bytes", "Size of a database. Labels: db.");
  for (const auto& [db, labels] : matched) out.add(db->size_bytes, labels);
  out.gauge("litefs_db_ltx_bytes", "Size of a database's change log. Labels: db.");
  for (const auto& [db, labels] : matched) out.add(db->log_bytes, labels);
  out.gauge("litefs_db_wal_bytes", "Size of a database's WAL file; up to 30 s old if it is idle. Labels: db.");
  for (const auto& [db, labels] : matched) out.add(wals.of(db->name), labels);
}

}  // namespace

op::Metrics collect_metrics(Node& node, const NodeReport& report, const WalSizes& wals, const std::string& pattern,
                            bool wants_samples) {
  const Totals totals = totals_of(report, wals);
  Exposition out(wants_samples);
  expose_role(out, node, report.status);
  expose_replication(out, report.status, totals);
  expose_totals(out, report.status, totals);
  expose_security(out, report.status.security);
  expose_backup(out, report.status.backup);
  expose_application(out, *report.status.application.situation);
  expose_proxy(out, node.incidents().proxy_counts());
  expose_files(out, report.status);
  expose_feeds(out, node.environment().feeds);
  expose_process(out, process_usage(node.environment().files, node.options().data_dir));
  expose_times(out, node.environment().metrics);
  expose_databases(out, report.status, wals, pattern);
  return out.take();
}

}  // namespace litefs
