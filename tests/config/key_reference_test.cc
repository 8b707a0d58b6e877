#include "config/key_reference.h"

#include <algorithm>
#include <set>
#include <sstream>

#include "config/report.h"
#include "test.h"

namespace litefs {
namespace {

// The fields of the keys that have a fixed default.
std::string defaulted_fields(const Options& options) {
  std::string text = options.fuse_dir + " " + options.data_dir + " " + options.listen.text() + " " +
                     options.program.trace_path + " " + options.durability.otherwise.words();
  const auto add = [&](auto... fields) { ((text += " " + std::to_string(static_cast<int64_t>(fields))), ...); };
  add(options.fuse_allow_other, options.fuse_replica_open, options.fuse_other_files, options.retention_ms,
      options.retention_monitor_interval_ms, options.deleted_retention_ms, options.deleted_retention_bytes,
      options.verify_interval_ms, options.disk_timeout_ms, options.takes_peers, options.http_control, options.candidate,
      options.primary_wait_ms, options.log_level, options.log_timestamps, options.on_conflict);
  add(options.security.accepts_plain, options.security.is_insecure);
  add(options.replica_writes.forwards, options.replica_writes.turn_max_ms);
  const Durability& waiting = options.durability.otherwise;
  add(options.durability.at_response, options.durability.refuses_unguarded, waiting.durable, waiting.timeout_ms,
      waiting.falls_back);
  const ApplicationOptions& application = options.application;
  add(application.health_timeout_ms, application.start_timeout_ms, application.freeze_timeout_ms);
  const LeaseOptions& lease = options.lease;
  add(lease.type, lease.promote, lease.promotes_on_write, lease.reconnect_delay_ms, lease.demote_delay_ms,
      lease.raft.election_timeout_ms, lease.coordinator.ttl_ms, lease.coordinator.lock_delay_ms, lease.bucket.poll_ms,
      lease.bucket.is_required, lease.bucket.stops_at_outage, lease.replica_wait_ms, lease.home_delay_ms);
  const ProgramOptions& program = options.program;
  add(program.exit_on_error, program.skip_sync, program.fuse_debug, program.fuse_passthrough, program.log_json,
      program.trace_bytes_max, program.trace_files_max, program.serve.switches_to_wal, program.serve.preloads,
      program.serve.wal_bytes_max, program.serve.waits_for_predecessor, program.files.pause_max_ms,
      program.serve.may_trace);
  const ProxyOptions& proxy = options.proxy;
  add(proxy.connections_max, proxy.standby, proxy.fly_replay, proxy.debug, proxy.primary_wait_ms,
      proxy.position_wait_ms, proxy.target_wait_ms, proxy.lag_max_ms, proxy.read_ms, proxy.read_header_ms,
      proxy.write_ms, proxy.idle_ms);
  const BackupOptions& backup = options.backup;
  add(backup.s3.uses_instance_role, backup.s3.hides_credentials, backup.interval_ms, backup.retention_ms,
      backup.stop_timeout_ms, backup.restores_if_empty, backup.heartbeat_ms);
  add(options.changes.has_shadow_tables, options.changes.retention_ms, options.changes.log_bytes_max);
  return text;
}

// Of a file in which the key has its effect. An empty value leaves the key out. Empty: the file is refused.
std::string fields_with(const std::string& key, const std::string& value) {
  std::string text =
      "backup.url: s3://bucket/a\ntracing.path: /trace\nlease.advertise-url: http://a:1\n"
      "proxy.addr: ':1'\nproxy.target: a:2\nproxy.db: a\n";
  if (key.starts_with("lease.bucket.")) text += "lease.type: bucket\n";
  if (key.starts_with("lease.etcd.")) text += "lease: {type: etcd, etcd: {url: 'http://a:3', key: a}}\n";
  if (key.starts_with("lease.consul.")) text += "lease: {type: consul, consul: {url: 'http://a:3', key: a}}\n";
  if (key == "security.accept-plain") text += "security.secret-file: /secret\n";
  if (!value.empty()) text += key + ": '" + value + "'\n";
  const Result<Options> options =
      parse_options(text, "litefs.yml", {.variable = {}, .hostname = "machine", .working_directory = "/home"});
  return options.ok() ? defaulted_fields(options.value()) : "";
}

// One value of each type, and the words that the key's explanation quotes.
std::vector<std::string> values_to_try(const KeyReference& key) {
  std::vector<std::string> values{"true", "false", "7", "7s", "7m", "7MB"};
  std::istringstream meaning(key.meaning);
  for (std::string word; std::getline(meaning, word, '`') && std::getline(meaning, word, '`');) values.push_back(word);
  return values;
}

TEST_CASE("the reference has each key of the parser once, and no other") {
  std::multiset<std::string> explained;
  for (const KeyReference& key : key_references()) explained.insert(key.name);
  for (const std::string& name : configuration_keys())
    CHECK_MESSAGE(explained.erase(name) == 1, name << " needs one row in lib/config/key_reference.cc");
  for (const std::string& name : explained) FAIL_CHECK("the parser does not know " << name);
}

TEST_CASE("a key with the reference's default is as good as none") {
  for (const KeyReference& key : key_references()) {
    const std::string name = key.name, value = key.default_value;
    if (value.empty()) continue;
    const std::string unset = fields_with(name, "");
    REQUIRE_MESSAGE(!unset.empty(), name);
    CHECK_MESSAGE(fields_with(name, value) == unset,
                  "lib/config/key_reference.cc says wrongly that the default of " << name << " is " << value);
    const auto has_effect = [&](const std::string& other) {
      const std::string fields = fields_with(name, other);
      return !fields.empty() && fields != unset;
    };
    CHECK_MESSAGE(std::ranges::any_of(values_to_try(key), has_effect), "defaulted_fields() lacks " << name);
  }
}

}  // namespace
}  // namespace litefs
