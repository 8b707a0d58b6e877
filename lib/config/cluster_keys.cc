#include "config/cluster_keys.h"

#include <algorithm>
#include <sstream>

#include "base/region.h"
#include "base/types.h"

namespace litefs {
namespace {

constexpr size_t kFirstVotersMax = 9;
constexpr int64_t kElectionTimeoutMinMs = 200;
constexpr int64_t kElectionTimeoutMaxMs = 10'000;
// The servers' own limits.
constexpr int64_t kEtcdTtlMinMs = 2000;
constexpr int64_t kConsulTtlMinMs = 1000;
constexpr int64_t kTurnMaxMs = 86'400'000;
constexpr int64_t kBucketTtlMs = 15'000;
constexpr int64_t kBucketPollMaxMs = 60'000;
constexpr int64_t kTtlMaxMs = 86'400'000;

}  // namespace

const std::vector<ClusterKeys::Key>& ClusterKeys::keys() {
  static const std::vector<Key> kKeys = {
      {"cluster.id", &ClusterKeys::set_cluster_id},
      {"cluster.first-data", &ClusterKeys::set_first_data},
      {"lease.type", &ClusterKeys::set_type},
      {"lease.promote", &ClusterKeys::set_promote},
      {"lease.reconnect-delay", &ClusterKeys::set_delay},
      {"lease.demote-delay", &ClusterKeys::set_delay},
      {"lease.replica-wait", &ClusterKeys::set_delay},
      {"lease.region", &ClusterKeys::set_region},
      {"lease.home-region", &ClusterKeys::set_region},
      {"lease.home-delay", &ClusterKeys::set_delay},
      {"lease.databases", &ClusterKeys::set_filter},
      {"lease.raft.peers", &ClusterKeys::set_peers},
      {"lease.raft.election-timeout", &ClusterKeys::set_election_timeout},
      {"lease.etcd.url", &ClusterKeys::keep_coordinator_key},
      {"lease.etcd.key", &ClusterKeys::keep_coordinator_key},
      {"lease.etcd.ttl", &ClusterKeys::keep_coordinator_key},
      {"lease.etcd.ca-file", &ClusterKeys::keep_coordinator_key},
      {"lease.etcd.cert-file", &ClusterKeys::keep_coordinator_key},
      {"lease.etcd.key-file", &ClusterKeys::keep_coordinator_key},
      {"lease.consul.url", &ClusterKeys::keep_coordinator_key},
      {"lease.consul.key", &ClusterKeys::keep_coordinator_key},
      {"lease.consul.ttl", &ClusterKeys::keep_coordinator_key},
      {"lease.consul.lock-delay", &ClusterKeys::keep_coordinator_key},
      {"lease.consul.ca-file", &ClusterKeys::keep_coordinator_key},
      {"lease.consul.cert-file", &ClusterKeys::keep_coordinator_key},
      {"lease.consul.key-file", &ClusterKeys::keep_coordinator_key},
      {"lease.bucket.ttl", &ClusterKeys::keep_coordinator_key},
      {"lease.bucket.on-outage", &ClusterKeys::set_bucket_key},
      {"lease.bucket.poll-interval", &ClusterKeys::set_bucket_key},
      {"lease.bucket.required", &ClusterKeys::set_bucket_key},
      {"replication.source", &ClusterKeys::set_source},
      {"replica-writes", &ClusterKeys::set_replica_writes},
      {"replication.writers", &ClusterKeys::set_replica_writes},
      {"replication.turn-timeout", &ClusterKeys::set_replica_writes},
  };
  return kKeys;
}

Error ClusterKeys::wrong(const std::string& key, const std::string& why) const {
  return reader_.at(reader_.line_of(key), key, why);
}

// A list, or one value with commas, as a variable can hold it.
Result<std::vector<std::string>> ClusterKeys::list(const std::string& key, const YamlNode& value) {
  if (value.kind == YamlNode::Kind::kList) return reader_.texts(key, value);
  std::vector<std::string> words;
  std::istringstream in(TRY(reader_.text(key, value)));
  for (std::string word; std::getline(in >> std::ws, word, ',');) words.push_back(word);
  return words;
}

Status ClusterKeys::set_type(const std::string& key, const YamlNode& value) {
  const std::vector<std::string> names(std::begin(kLeaseTypeNames), std::end(kLeaseTypeNames));
  options_.lease.type = static_cast<LeaseType>(TRY(reader_.one_of(key, value, names)));
  return {};
}

Status ClusterKeys::set_cluster_id(const std::string& key, const YamlNode& value) {
  const Result<uint64_t> id = parse_hex16(TRY(reader_.text(key, value)));
  if (!id.ok() || id.value() == 0) return wrong(key, "is 16 hexadecimal digits, as 'litefs status' shows them");
  options_.lease.cluster_id = id.value();
  return {};
}

Status ClusterKeys::set_first_data(const std::string& key, const YamlNode& value) {
  const std::string word = TRY(reader_.text(key, value));
  const Result<HostPort> address = parse_http_url(word);
  if (word != kAnyFirstData && !address.ok()) return wrong(key, "is 'any', or a node's URL, as http://db1:20202");
  options_.lease.first_data = address.ok() ? "http://" + address.value().text() : word;
  return {};
}

Status ClusterKeys::set_promote(const std::string& key, const YamlNode& value) {
  const std::string word = TRY(reader_.text(key, value));
  options_.lease.promotes_on_write = word == "on-write";
  if (options_.lease.promotes_on_write) return {};
  const Result<bool> is_on = parse_bool(word);
  if (!is_on.ok()) return wrong(key, is_on.error().message() + ", or on-write");
  options_.lease.promote = is_on.value();
  return {};
}

Status ClusterKeys::set_bucket_key(const std::string& key, const YamlNode& value) {
  BucketLeaseOptions& bucket = options_.lease.bucket;
  if (key == "lease.bucket.required") {
    bucket.is_required = TRY(reader_.parsed(key, value, parse_bool));
    return {};
  }
  if (key == "lease.bucket.on-outage") {
    bucket.stops_at_outage = TRY(reader_.one_of(key, value, {"continue", "stop"})) == 1;
    return {};
  }
  bucket.poll_ms = TRY(reader_.parsed(key, value, parse_duration_ms));
  return bucket.poll_ms >= 10 && bucket.poll_ms <= kBucketPollMaxMs ? Status() : wrong(key, "is not between 10ms and 1m");
}

void ClusterKeys::finish_bucket() {
  LeaseOptions& lease = options_.lease;
  if (!lease.is_in_bucket()) {
    if (reader_.is_wrong("lease.type")) return;
    if (lease.promotes_on_write) reader_.report(wrong("lease.promote", "on-write needs lease.type: bucket"));
    const bool only_dials = lease.type == LeaseType::kRaft && !options_.candidate &&
                            lease.raft.leaves_out("http://" + options_.primary.text());
    if (lease.elects() && !options_.takes_peers && !only_dials) {
      reader_.report(wrong(options_.listens ? "http.peers" : "http.addr",
                           "with this lease the nodes must reach each other; lease.type: bucket needs no port"));
    }
    return;
  }
  lease.coordinator = {.ttl_ms = kBucketTtlMs, .lock_delay_ms = 0};
  if (const auto ttl = coordinator_.find("lease.bucket.ttl"); ttl != coordinator_.end())
    reader_.report(set_coordinator_key(ttl->first, *ttl->second));
  if (reader_.line_of("backup.url") == 0 && reader_.line_of("backup.path") == 0)
    reader_.report(wrong("lease.type", "the lease lies beside the backup, so it needs backup.url"));
  if (reader_.line_of("backup.restore-if-empty") != 0 && !options_.backup.restores_if_empty)
    reader_.report(wrong("backup.restore-if-empty", "is always true with lease.type: bucket"));
  options_.backup.restores_if_empty = true;
}

Status ClusterKeys::set_delay(const std::string& key, const YamlNode& value) {
  const int64_t ms = TRY(reader_.parsed(key, value, parse_duration_ms));
  if (key == "lease.replica-wait" || key == "lease.home-delay") {
    (key == "lease.home-delay" ? options_.lease.home_delay_ms : options_.lease.replica_wait_ms) = ms;
    return {};
  }
  if (ms < 10) return wrong(key, "is under 10ms");
  (key == "lease.demote-delay" ? options_.lease.demote_delay_ms : options_.lease.reconnect_delay_ms) = ms;
  return {};
}

Status ClusterKeys::set_region(const std::string& key, const YamlNode& value) {
  const std::string name = TRY(reader_.text(key, value));
  if (!is_region_name(name)) return wrong(key, std::string("is ") + kRegionNameRule);
  (key == "lease.region" ? options_.lease.region : options_.lease.home_region) = name;
  return {};
}

Status ClusterKeys::set_filter(const std::string& key, const YamlNode& value) {
  options_.filter.globs = TRY(list(key, value));
  if (options_.filter.globs.size() > DatabaseFilter::kGlobsMax) {
    return wrong(key, "has over " + std::to_string(DatabaseFilter::kGlobsMax) + " patterns");
  }
  for (const std::string& glob : options_.filter.globs) {
    if (!glob.empty() && glob.size() <= DatabaseFilter::kGlobBytesMax) continue;
    return wrong(key, "a pattern has 1 to " + std::to_string(DatabaseFilter::kGlobBytesMax) + " characters");
  }
  return {};
}

Status ClusterKeys::set_replica_writes(const std::string& key, const YamlNode& value) {
  ReplicaWrites& writes = options_.replica_writes;
  if (key == "replication.writers") {
    writes.writers.globs = TRY(list(key, value));
    return writes.writers.takes_all() ? wrong(key, "is empty; 'replica-writes: refuse' lets no replica write")
                                      : Status();
  }
  if (key == "replication.turn-timeout") {
    writes.turn_max_ms = TRY(reader_.parsed(key, value, parse_duration_ms));
    return writes.turn_max_ms >= 1000 && writes.turn_max_ms <= kTurnMaxMs ? Status()
                                                                          : wrong(key, "is not between 1s and 24h");
  }
  const std::string word = TRY(reader_.text(key, value));
  writes.forwards = word == "forward";
  return writes.forwards || word == "refuse" ? Status() : wrong(key, "is 'forward' or 'refuse', not '" + word + "'");
}

Status ClusterKeys::check_replica_writes() const {
  const auto needs = [this](const std::string& what) { return wrong("replica-writes", "'forward' " + what); };
  if (!options_.replica_writes.forwards) return {};
  if (!options_.source_url.empty()) return needs("needs a connection to the primary itself, so not replication.source");
  if (options_.lease.promotes_on_write) return needs("and 'lease.promote: on-write' exclude each other");
  return {};
}

Status ClusterKeys::set_source(const std::string& key, const YamlNode& value) {
  options_.source_url = "http://" + TRY(reader_.parsed(key, value, parse_http_url)).text();
  return {};
}

Status ClusterKeys::set_peers(const std::string& key, const YamlNode& value) {
  std::vector<std::string>& peers = options_.lease.raft.peers;
  const std::vector<std::string> given = TRY(list(key, value));
  if (given.size() > kFirstVotersMax)
    return wrong(key, "names over " + std::to_string(kFirstVotersMax) + " voters; three or five are usual");
  for (const std::string& text : given) {
    const Result<HostPort> address = parse_http_url(text);
    if (!address.ok()) return wrong(key, address.error().message());
    const std::string url = "http://" + address.value().text();
    if (options_.lease.raft.has_peer(url)) return wrong(key, url + " is named twice");
    peers.push_back(url);
  }
  return {};
}

Status ClusterKeys::set_election_timeout(const std::string& key, const YamlNode& value) {
  const int64_t ms = TRY(reader_.parsed(key, value, parse_duration_ms));
  if (ms < kElectionTimeoutMinMs || ms > kElectionTimeoutMaxMs) return wrong(key, "is not between 200ms and 10s");
  options_.lease.raft.election_timeout_ms = ms;
  return {};
}

Status ClusterKeys::keep_coordinator_key(const std::string& key, const YamlNode& value) {
  coordinator_[key] = &value;
  return {};
}

Status ClusterKeys::set_coordinator_key(const std::string& key, const YamlNode& value) {
  CoordinatorOptions& coordinator = options_.lease.coordinator;
  if (key.ends_with(".key")) {
    coordinator.key = TRY(reader_.text(key, value));
  } else if (key.ends_with("-file")) {
    std::string& file = key.ends_with(".ca-file")     ? coordinator.ca_file
                        : key.ends_with(".cert-file") ? coordinator.cert_file
                                                      : coordinator.key_file;
    file = TRY(reader_.text(key, value));
    // A key must not reach the log as the name of a file.
    if (file.find("-----BEGIN") != std::string::npos) return wrong(key, "is the path of a file, not its content");
    if (!file.empty()) file = reader_.absolute(file);
  } else if (key.ends_with(".lock-delay")) {
    coordinator.lock_delay_ms = TRY(reader_.parsed(key, value, parse_duration_ms));
  } else if (key.ends_with(".ttl")) {
    coordinator.ttl_ms = TRY(reader_.parsed(key, value, parse_duration_ms));
    const int64_t min_ms = options_.lease.type == LeaseType::kEtcd ? kEtcdTtlMinMs : kConsulTtlMinMs;
    if (coordinator.ttl_ms >= min_ms && coordinator.ttl_ms <= kTtlMaxMs) return {};
    return wrong(key, "is not between " + std::to_string(min_ms / 1000) + "s and 24h");
  } else {
    coordinator.urls = TRY(list(key, value));
    for (const std::string& url : coordinator.urls) {
      // It may hold a password, and is not quoted.
      if (!url.starts_with("http://") && !url.starts_with("https://"))
        return wrong(key, "is no http:// or https:// URL");
    }
  }
  return {};
}

void ClusterKeys::read_coordinator(const std::string& section) {
  for (const auto& [key, value] : coordinator_) {
    if (key.starts_with(section)) reader_.report(set_coordinator_key(key, *value));
  }
  if (options_.lease.coordinator.urls.empty()) {
    reader_.report(as_missing(wrong(section + ".url", "is missing; it names the server, as http://host:port")));
  }
  if (options_.lease.coordinator.key.empty()) {
    reader_.report(
        as_missing(wrong(section + ".key", "is missing; each cluster needs one of its own, as litefs/my-app")));
  }
  const CoordinatorOptions& given = options_.lease.coordinator;
  if (given.cert_file.empty() != given.key_file.empty()) {
    reader_.report(
        as_missing(wrong(section + (given.cert_file.empty() ? ".cert-file" : ".key-file"),
                         "is missing; a client certificate needs cert-file and key-file, which may name one file")));
  }
  const auto is_plain = [](const std::string& url) { return url.starts_with("http://"); };
  if (!(given.ca_file + given.cert_file).empty() && std::any_of(given.urls.begin(), given.urls.end(), is_plain)) {
    reader_.report(wrong(section + ".url", "must be an https:// URL, or ca-file and cert-file would protect nothing"));
  }
}

Status ClusterKeys::check_follower(const std::string& key) {
  if (reader_.is_wrong("lease.candidate")) return {};
  if (options_.candidate) return wrong(key, "is for a node with lease.candidate: false");
  const bool votes = options_.lease.raft.has_peer("http://" + options_.primary.text());
  if (options_.lease.type != LeaseType::kRaft || !votes) return {};
  return wrong(key, "is not for a node of lease.raft.peers: a voter gets all databases, from the primary");
}

void ClusterKeys::finish() {
  const LeaseOptions& lease = options_.lease;
  if (lease.region.empty() && is_region_name(reader_.context().region))
    options_.lease.region = reader_.context().region;
  finish_bucket();
  reader_.report(check_replica_writes());
  if (!lease.home_region.empty() && lease.promotes_on_write)
    reader_.report(wrong("lease.home-region", "cannot hold with lease.promote: on-write, where each writer leads"));
  if (!lease.home_region.empty() && !lease.elects() && !reader_.is_wrong("lease.type"))
    reader_.remark(ConfigFinding::Severity::kWarning, "lease.home-region", "has no effect with the static lease");
  if (!lease.home_region.empty() && lease.elects() && options_.candidate && lease.region.empty())
    reader_.remark(ConfigFinding::Severity::kWarning, "lease.home-region", "is set, but this node has no lease.region");
  if (!lease.first_data.empty() && reader_.line_of("cluster.id") == 0)
    reader_.report(wrong("cluster.first-data", "needs cluster.id"));
  if (lease.first_data.starts_with("http") && (!lease.elects() || lease.raft.leaves_out(lease.first_data)))
    reader_.report(wrong("cluster.first-data", "names a node only with an elected lease; with raft, one of its peers"));
  if (lease.type == LeaseType::kEtcd) read_coordinator("lease.etcd");
  if (lease.type == LeaseType::kConsul) read_coordinator("lease.consul");
  // Else each node would be a primary by itself.
  if (reader_.line_of("lease.type") == 0 && (!coordinator_.empty() || !lease.raft.peers.empty())) {
    reader_.report(
        as_missing(wrong("lease.type", "is missing; it says which lease counts: raft, etcd, consul, bucket or static")));
  }
  if (!options_.filter.takes_all()) reader_.report(check_follower("lease.databases"));
  if (!options_.source_url.empty()) reader_.report(check_follower("replication.source"));
}

}  // namespace litefs
