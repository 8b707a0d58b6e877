#include "config/lease_options.h"

#include "base/region.h"
#include "base/types.h"
#include "config/hostname.h"
#include "config/key_table.h"
#include "config/options.h"
#include "config/value_reader.h"

namespace litefs {
namespace {

constexpr size_t kFirstVotersMax = 9;

void finish_bucket_lease(ValueReader& reader, Options& options) {
  read_deferred_keys(reader, "lease.bucket.", options);
  options.lease.coordinator = {.ttl_ms = options.lease.bucket.ttl_ms, .lock_delay_ms = 0};
  if (!reader.has("backup.url") && !reader.has("backup.path"))
    reader.refuse("lease.type", "the lease lies beside the backup, so it needs backup.url");
  if (reader.has("backup.restore-if-empty") && !options.backup.restores_if_empty)
    reader.refuse("backup.restore-if-empty", "is always true with lease.type: bucket");
  options.backup.restores_if_empty = true;
}

// Refuses what only the lease in the bucket allows.
void check_lease_without_bucket(ValueReader& reader, const Options& options) {
  const LeaseOptions& lease = options.lease;
  if (reader.is_wrong("lease.type")) return;
  if (lease.promotes_on_write) reader.refuse("lease.promote", "on-write needs lease.type: bucket");
  const bool only_dials =
      lease.type == LeaseType::kRaft && !options.candidate && lease.raft.leaves_out("http://" + options.primary.text());
  if (lease.elects() && !options.takes_peers && !only_dials) {
    reader.refuse(options.listens ? "http.peers" : "http.addr",
                  "with this lease the nodes must reach each other; lease.type: bucket needs no port");
  }
}

// `section` is "lease.etcd." or "lease.consul.".
void finish_coordinator(ValueReader& reader, const std::string& section, Options& options) {
  read_deferred_keys(reader, section, options);
  const CoordinatorOptions& given = options.lease.coordinator;
  const auto missing = [&](const char* key, const std::string& hint) {
    reader.report(as_missing(reader.wrong(section + key, "is missing; " + hint)));
  };
  if (given.urls.empty()) missing("url", "it names the server, as http://host:port");
  if (given.key.empty()) missing("key", "each cluster needs one of its own, as litefs/my-app");
  if (given.cert_file.empty() != given.key_file.empty()) {
    missing(given.cert_file.empty() ? "cert-file" : "key-file",
            "a client certificate needs cert-file and key-file, which may name one file");
  }
  const auto is_plain = [](const std::string& url) { return url.starts_with("http://"); };
  if (!(given.ca_file + given.cert_file).empty() && std::ranges::any_of(given.urls, is_plain))
    reader.refuse(section + "url", "must be an https:// URL, or ca-file and cert-file would protect nothing");
}

void check_replica_writes(ValueReader& reader, const Options& options) {
  if (!options.replica_writes.forwards) return;
  if (!options.source_url.empty()) {
    reader.refuse("replica-writes", "'forward' needs a connection to the primary itself, so not replication.source");
  } else if (options.lease.promotes_on_write) {
    reader.refuse("replica-writes", "'forward' and 'lease.promote: on-write' exclude each other");
  }
}

void check_home_region(ValueReader& reader, const Options& options) {
  const LeaseOptions& lease = options.lease;
  const std::string key = "lease.home-region";
  if (lease.promotes_on_write) reader.refuse(key, "cannot hold with lease.promote: on-write, where each writer leads");
  if (!lease.elects() && !reader.is_wrong("lease.type")) reader.warn(key, "has no effect with the static lease");
  if (lease.elects() && options.candidate && lease.region.empty())
    reader.warn(key, "is set, but this node has no lease.region");
}

// Refuses `key` on a candidate or a voter.
void check_is_read_replica(ValueReader& reader, const Options& options, const std::string& key) {
  if (reader.is_wrong("lease.candidate")) return;
  if (options.candidate) return reader.refuse(key, "is for a node with lease.candidate: false");
  if (options.lease.type == LeaseType::kRaft && options.lease.raft.has_peer("http://" + options.primary.text()))
    reader.refuse(key, "is not for a node of lease.raft.peers: a voter gets all databases, from the primary");
}

}  // namespace

Status parser::cluster_id(const KeyValue& value, uint64_t& id) {
  const Result<uint64_t> number = parse_hex16(TRY(value.text()));
  if (!number.ok() || number.value() == 0)
    return value.wrong_key("is 16 hexadecimal digits, as 'litefs status' shows them");
  id = number.value();
  return {};
}

Result<std::string> parser::node_url(const std::string& text) { return "http://" + TRY(parse_http_url(text)).text(); }

Status parser::first_data(const KeyValue& value, std::string& source) {
  const std::string word = TRY(value.text());
  const Result<std::string> url = node_url(word);
  if (word != kAnyFirstData && !url.ok()) return value.wrong_key("is 'any', or a node's URL, as http://db1:20202");
  source = url.ok() ? url.value() : word;
  return {};
}

Status parser::advertise_url(const KeyValue& value, HostPort& address) {
  if (value.node.kind == YamlNode::Kind::kScalar && value.node.text.empty()) return {};
  address = TRY(value.parsed(parse_http_url));
  return {};
}

Status parser::hostname(const KeyValue& value, std::string& name) {
  name = TRY(value.text());
  return value.located(check_hostname(name));
}

Status parser::region(const KeyValue& value, std::string& name) {
  const std::string text = TRY(value.text());
  if (!is_region_name(text)) return value.wrong_key(std::string("is ") + kRegionNameRule);
  name = text;
  return {};
}

Status parser::promotion(const KeyValue& value, LeaseOptions& lease) {
  const std::string word = TRY(value.text());
  lease.promotes_on_write = word == "on-write";
  if (lease.promotes_on_write) return {};
  const Result<bool> is_on = parse_bool(word);
  if (!is_on.ok()) return value.wrong_key(is_on.error().message() + ", or on-write");
  lease.promote = is_on.value();
  return {};
}

Status parser::database_filter(const KeyValue& value, DatabaseFilter& filter) {
  filter.globs = TRY(value.split_at_commas());
  if (filter.globs.size() > DatabaseFilter::kGlobsMax)
    return value.wrong_key("has over " + std::to_string(DatabaseFilter::kGlobsMax) + " patterns");
  for (const std::string& glob : filter.globs) {
    if (glob.empty() || glob.size() > DatabaseFilter::kGlobBytesMax)
      return value.wrong_key("a pattern has 1 to " + std::to_string(DatabaseFilter::kGlobBytesMax) + " characters");
  }
  return {};
}

Status parser::raft_peers(const KeyValue& value, RaftOptions& raft) {
  const std::vector<std::string> given = TRY(value.split_at_commas());
  if (given.size() > kFirstVotersMax)
    return value.wrong_key("names over " + std::to_string(kFirstVotersMax) + " voters; three or five are usual");
  for (const std::string& text : given) {
    const std::string url = TRY(value.located_at_key(node_url(text)));
    if (raft.has_peer(url)) return value.wrong_key(url + " is named twice");
    raft.peers.push_back(url);
  }
  return {};
}

Status parser::server_urls(const KeyValue& value, std::vector<std::string>& urls) {
  urls = TRY(value.split_at_commas());
  for (const std::string& url : urls) {
    // The message leaves the URL out, because the URL may contain a password.
    if (!url.starts_with("http://") && !url.starts_with("https://"))
      return value.wrong_key("is no http:// or https:// URL");
  }
  return {};
}

Status parser::pem_file(const KeyValue& value, std::string& path) {
  path = TRY(value.text());
  // A private key must not reach the log as the name of a file.
  if (path.contains("-----BEGIN")) return value.wrong_key("is the path of a file, not its content");
  if (!path.empty()) path = value.reader.absolute(path);
  return {};
}

Status parser::forwarding(const KeyValue& value, bool& forwards) {
  const std::string word = TRY(value.text());
  forwards = word == "forward";
  return forwards || word == "refuse" ? Status() : value.wrong_key("is 'forward' or 'refuse', not '" + word + "'");
}

Status parser::writers(const KeyValue& value, DatabaseFilter& hosts) {
  hosts.globs = TRY(value.split_at_commas());
  return hosts.takes_all() ? value.wrong_key("is empty; 'replica-writes: refuse' lets no replica write") : Status();
}

Status finish_node_address(const ValueReader& reader, Options& options) {
  if (options.hostname.empty()) options.hostname = reader.context().hostname;
  if (!options.primary.host.empty() || reader.is_wrong("lease.type") || reader.is_wrong("replication.source"))
    return {};
  if (!options.candidate && !options.lease.elects() && options.source_url.empty()) {
    return as_missing(reader.at(reader.line_of("lease"), "lease.advertise-url",
                                "is missing; a replica finds the primary by it, as http://host:20202"));
  }
  options.primary = {options.hostname, options.listen.port};
  return {};
}

void finish_lease_keys(ValueReader& reader, Options& options) {
  LeaseOptions& lease = options.lease;
  if (lease.region.empty() && is_region_name(reader.context().region)) lease.region = reader.context().region;
  lease.is_in_bucket() ? finish_bucket_lease(reader, options) : check_lease_without_bucket(reader, options);
  check_replica_writes(reader, options);
  if (!lease.home_region.empty()) check_home_region(reader, options);
  if (!lease.first_data.empty() && !reader.has("cluster.id")) reader.refuse("cluster.first-data", "needs cluster.id");
  if (lease.first_data.starts_with("http") && (!lease.elects() || lease.raft.leaves_out(lease.first_data)))
    reader.refuse("cluster.first-data", "names a node only with an elected lease; with raft, one of its peers");
  if (lease.type == LeaseType::kEtcd) finish_coordinator(reader, "lease.etcd.", options);
  if (lease.type == LeaseType::kConsul) finish_coordinator(reader, "lease.consul.", options);
  // With the default type, each node of such a cluster would be a primary by itself.
  const bool has_election_keys = !lease.raft.peers.empty() || reader.has_value_below("lease.etcd") ||
                                 reader.has_value_below("lease.consul") || reader.has_value("lease.bucket.ttl");
  if (!reader.has("lease.type") && has_election_keys) {
    reader.report(as_missing(
        reader.wrong("lease.type", "is missing; it says which lease counts: raft, etcd, consul, bucket or static")));
  }
  if (!options.filter.takes_all()) check_is_read_replica(reader, options, "lease.databases");
  if (!options.source_url.empty()) check_is_read_replica(reader, options, "replication.source");
}

}  // namespace litefs
