// How the primary is chosen and what a replica follows: the keys below `cluster`, `lease` and `replication`
// (docs/reference/configuration.md). Thread rule: plain values, any thread.
#pragma once

#include <algorithm>
#include <cstdint>
#include <iterator>
#include <string>
#include <vector>

#include "base/glob.h"
#include "base/result.h"
#include "config/key_parsers.h"
#include "config/values.h"
#include "env/net/address.h"

namespace litefs {

enum class LeaseType { kStatic, kRaft, kEtcd, kConsul, kBucket };
inline constexpr const char* kLeaseTypeNames[] = {"static", "raft", "etcd", "consul", "bucket"};

struct RaftOptions {
  // The first voters' URLs, as "http://host:port". A node that is not among them follows without a vote. Empty: the
  // node waits for `litefs cluster init` or `join`.
  std::vector<std::string> peers{};
  // A node that has not heard of the leader for this long stands for election. A known death costs no such wait.
  int64_t election_timeout_ms = 5000;

  bool has_peer(const std::string& url) const { return std::find(peers.begin(), peers.end(), url) != peers.end(); }
  // Whether there are first voters, and the node with this URL is none of them.
  bool leaves_out(const std::string& url) const { return !peers.empty() && !has_peer(url); }
};

// Of etcd and Consul. A bucket has only the TTL.
struct CoordinatorOptions {
  // "http://…" or "https://…", with a user and a password where the server wants them. Each is tried in turn.
  std::vector<std::string> urls{};
  std::string key{};
  int64_t ttl_ms = 10'000;
  int64_t lock_delay_ms = 1000;  // Consul's
  // PEM files for https:// URLs. Empty: the system's authorities; no client certificate.
  std::string ca_file{};
  std::string cert_file{};
  std::string key_file{};
};

struct BucketLeaseOptions {
  int64_t poll_ms = 1000;
  bool is_required = true;       // else a store without conditional writes gets the static lease
  bool stops_at_outage = false;  // no primary goes on past its lease while the store is away
  bool may_be_quiet = false;     // a holder that is alone renews by reading; set by the node, not by a key
  int64_t ttl_ms = 15'000;       // lease.bucket.ttl; the lease reads its copy in CoordinatorOptions
};

// The value of cluster.first-data that names no node.
inline constexpr const char* kAnyFirstData = "any";

struct LeaseOptions {
  LeaseType type = LeaseType::kStatic;
  uint64_t cluster_id = 0;  // cluster.id; 0: it is not set
  // cluster.first-data: kAnyFirstData, or the URL of the node that brings a new cluster's databases. Empty with an id:
  // the cluster exists.
  std::string first_data{};
  RaftOptions raft{};
  CoordinatorOptions coordinator{};
  BucketLeaseOptions bucket{};
  // A candidate asks for a handoff as soon as it has what the primary has.
  bool promote = false;
  // It asks when an application wants to write.
  bool promotes_on_write = false;
  // The longest pause between two attempts to reach the primary, or the coordinator.
  int64_t reconnect_delay_ms = 1000;
  // How long a primary that has given up its lease leaves it to others.
  int64_t demote_delay_ms = 10'000;
  // How long a static primary that may have been replaced waits for its last replicas at its start.
  int64_t replica_wait_ms = 60'000;
  std::string region{};       // of this node; empty: it has none
  std::string home_region{};  // where the primary should be; empty: anywhere
  // How long a candidate of the home region must have been steady, before the role returns to it.
  int64_t home_delay_ms = 20'000;

  bool elects() const { return type != LeaseType::kStatic; }
  bool is_in_bucket() const { return type == LeaseType::kBucket; }
  bool has_coordinator() const { return type == LeaseType::kEtcd || type == LeaseType::kConsul; }
};

struct ReplicaWrites {
  bool forwards = false;
  DatabaseFilter writers{};  // of host names: the replicas that may write, while this node is the primary
  int64_t turn_max_ms = 300'000;
};

// This node's part in its cluster.
struct RoleOptions {
  // Whether this node may be the primary. With the static lease, the only candidate is the primary.
  bool candidate = true;
  // The static lease has lease.advertise-url and no lease.candidate. The node that the URL leads to is the candidate.
  bool is_candidate_by_url = false;
  std::string hostname;  // what other nodes call this node; never empty
  HostPort primary;      // lease.advertise-url: where this node is reached; with the static lease, the primary
  // How long a starting replica waits for an unreachable primary before it serves the data that it has.
  int64_t primary_wait_ms = 5000;

  DatabaseFilter filter;
  std::string source_url;  // of the replica that this node follows in place of the primary; empty: none
  ReplicaWrites replica_writes;
};

namespace parser {
Status cluster_id(const KeyValue& value, uint64_t& id);
Status first_data(const KeyValue& value, std::string& source);
Status advertise_url(const KeyValue& value, HostPort& address);
Status hostname(const KeyValue& value, std::string& name);
Status region(const KeyValue& value, std::string& name);
Status promotion(const KeyValue& value, LeaseOptions& lease);
Status database_filter(const KeyValue& value, DatabaseFilter& filter);
Status raft_peers(const KeyValue& value, RaftOptions& raft);
Status server_urls(const KeyValue& value, std::vector<std::string>& urls);
Status pem_file(const KeyValue& value, std::string& path);
Result<std::string> node_url(const std::string& text);
Status forwarding(const KeyValue& value, bool& forwards);
Status writers(const KeyValue& value, DatabaseFilter& hosts);
}  // namespace parser

void add_lease_keys(auto& keys, LeaseOptions& lease, RoleOptions& role) {
  constexpr parser::Duration kDelay{.min_ms = 10, .key_error = "is under 10ms"};
  keys.add("cluster.id", lease.cluster_id, parser::cluster_id,
           "16 hexadecimal digits. A new cluster's id begins with the first eight. Without `first-data`, such a "
           "cluster must exist already.");
  keys.add("cluster.first-data", lease.first_data, parser::first_data,
           "When a new cluster begins: `any`, or the URL of the node that brings its databases.");
  keys.add("lease.type", lease.type, parser::Choice{{std::begin(kLeaseTypeNames), std::end(kLeaseTypeNames)}},
           "How the primary is chosen: `static`, `raft`, `bucket`, `etcd` or `consul`.")
      .in_litefs()
      .needs_value();
  keys.add("lease.candidate", role.candidate,
           "Whether this node may be elected. With `raft`, `false` makes a read replica of a node that is no voter. "
           "With `static`, whether it is the primary. If the key is missing there, the primary is the node that "
           "listens at `lease.advertise-url`.")
      .in_litefs()
      .needs_value();
  keys.add("lease.advertise-url", role.primary, parser::advertise_url,
           "This node's URL, as `http://host:port`. With `static` it is the primary's URL, and replicas must set it.")
      .in_litefs()
      .derived_default("from the host name and port");
  keys.add("lease.hostname", role.hostname, parser::hostname,
           "This node's name for other nodes and in `.primary`: one word of UTF-8, up to 255 bytes.")
      .in_litefs()
      .derived_default("the machine's host name");
  keys.add("lease.region", lease.region, parser::region,
           "Where this node is: up to 63 letters, digits, `.`, `-` and `_`. The read replicas of a region share one "
           "stream.")
      .derived_default("`FLY_REGION`");
  keys.add("lease.home-region", lease.home_region, parser::region,
           "The region in which the primary should be. Give all candidates the same.");
  keys.add("lease.home-delay", lease.home_delay_ms, parser::Duration{},
           "How long a candidate in the home region must have been steady before the primary's role returns to it.");
  keys.add("lease.primary-wait", role.primary_wait_ms, parser::Duration{},
           "How long a starting replica waits for an unreachable primary before it serves the data it has. `0` does "
           "not wait.");
  keys.add("lease.replica-wait", lease.replica_wait_ms, parser::Duration{},
           "How long a static primary waits for its last replicas after a crash or a long stop, as one of them may "
           "have been promoted. `0` does not wait. Only `litefs serve` waits.");
  keys.add("lease.promote", lease, parser::promotion,
           "Makes a candidate ask for a handoff when it starts, before `exec` runs. With `on-write`, which LiteFS "
           "lacks, it asks when an application begins a write; that needs `litefs serve` and the lease `bucket`.")
      .in_litefs()
      .default_text(lease.promotes_on_write ? "on-write" : parser::Switch::print(lease.promote));
  keys.add("lease.reconnect-delay", lease.reconnect_delay_ms, kDelay,
           "The longest pause between attempts to reach the primary, etcd or Consul.")
      .in_litefs();
  keys.add("lease.demote-delay", lease.demote_delay_ms, kDelay,
           "How long a primary that gave up its lease for lack of a majority waits before it competes again.")
      .in_litefs();
  keys.add("lease.databases", role.filter, parser::database_filter,
           "Names or patterns of the databases to replicate. Only for nodes that are not candidates.")
      .in_litefs()
      .derived_default("all");
}

// The keys below lease.raft, lease.bucket, lease.etcd and lease.consul.
void add_lease_type_keys(auto& keys, LeaseOptions& lease) {
  // etcd refuses a TTL under two seconds.
  constexpr parser::Duration kTtl{.min_ms = 1000, .max_ms = 86'400'000, .key_error = "is not between 1s and 24h"};
  constexpr parser::Duration kEtcdTtl{.min_ms = 2000, .max_ms = 86'400'000, .key_error = "is not between 2s and 24h"};

  keys.add("lease.raft.peers", lease.raft, parser::raft_peers, "The URLs of the initial voters.");
  keys.add("lease.raft.election-timeout", lease.raft.election_timeout_ms,
           parser::Duration{.min_ms = 200, .max_ms = 10'000, .key_error = "is not between 200ms and 10s"},
           "How long the primary may be silent before an election: `200ms` to `10s`. See failures.");

  BucketLeaseOptions& bucket = lease.bucket;
  keys.add("lease.bucket.ttl", bucket.ttl_ms, kTtl,
           "How long the lease in the bucket outlives its holder: `1s` to `24h`.")
      .deferred();
  keys.add("lease.bucket.on-outage", bucket.stops_at_outage, parser::Choice{{"continue", "stop"}},
           "Whether the primary may go on past its lease while the store is away. With `stop` it never does.");
  keys.add("lease.bucket.poll-interval", bucket.poll_ms,
           parser::Duration{.min_ms = 10, .max_ms = 60'000, .key_error = "is not between 10ms and 1m"},
           "How often a node looks in the bucket for a request, a free lease or new commits: `10ms` to `1m`.");
  keys.add("lease.bucket.required", bucket.is_required,
           "With `false`, a single node takes the `static` lease if the store has no conditional writes.");

  CoordinatorOptions& server = lease.coordinator;
  keys.add("lease.etcd.url", server.urls, parser::server_urls,
           "The server's URL, or a list of URLs. It may contain `user:password@`.")
      .deferred()
      .derived_default("required");
  keys.add("lease.etcd.key", server.key, parser::any_text, "The cluster's key.").deferred().derived_default("required");
  keys.add("lease.etcd.ttl", server.ttl_ms, kEtcdTtl, "How long the lease outlives its holder; at least `2s`.")
      .deferred();
  keys.add("lease.etcd.ca-file", server.ca_file, parser::pem_file,
           "A PEM file with the authority of the server's certificate.")
      .deferred()
      .derived_default("the system's authorities");
  keys.add("lease.etcd.cert-file", server.cert_file, parser::pem_file, "A PEM file with the node's client certificate.")
      .deferred();
  keys.add("lease.etcd.key-file", server.key_file, parser::pem_file, "A PEM file with the client certificate's key.")
      .deferred();

  keys.add("lease.consul.url", server.urls, parser::server_urls,
           "The server's URL, or a list of URLs. It may contain `:TOKEN@`.")
      .in_litefs()
      .deferred()
      .derived_default("required");
  keys.add("lease.consul.key", server.key, parser::any_text, "The cluster's key.")
      .in_litefs()
      .deferred()
      .derived_default("required");
  keys.add("lease.consul.ttl", server.ttl_ms, kTtl, "How long the lease outlives its holder.").in_litefs().deferred();
  keys.add("lease.consul.lock-delay", server.lock_delay_ms, parser::Duration{},
           "How long Consul keeps an expired lease from being taken.")
      .in_litefs()
      .deferred();
  keys.add("lease.consul.ca-file", server.ca_file, parser::pem_file,
           "A PEM file with the authority of the server's certificate.")
      .deferred()
      .derived_default("`CONSUL_CACERT`");
  keys.add("lease.consul.cert-file", server.cert_file, parser::pem_file,
           "A PEM file with the node's client certificate.")
      .deferred()
      .derived_default("`CONSUL_CLIENT_CERT`");
  keys.add("lease.consul.key-file", server.key_file, parser::pem_file, "A PEM file with the client certificate's key.")
      .deferred()
      .derived_default("`CONSUL_CLIENT_KEY`");
}

void add_replication_keys(auto& keys, RoleOptions& role) {
  ReplicaWrites& writes = role.replica_writes;
  keys.add("replication.source", role.source_url, parser::node_url,
           "The URL of a replica to follow. Only for nodes that are not candidates.")
      .derived_default("the primary");
  keys.add("replica-writes", writes.forwards, parser::forwarding,
           "With `forward`, applications can write on a replica. The primary needs it too.")
      .default_text(writes.forwards ? "forward" : "refuse");
  keys.add("replication.writers", writes.writers, parser::writers,
           "Patterns for the `lease.hostname` of the replicas that may write while this node is the primary.")
      .derived_default("all");
  keys.add("replication.turn-timeout", writes.turn_max_ms,
           parser::Duration{.min_ms = 1000, .max_ms = 86'400'000, .key_error = "is not between 1s and 24h"},
           "How long one transaction of a replica, or its HALT lock, may keep other writers out: `1s` to `24h`.");
}

// Gives lease.hostname and lease.advertise-url their defaults.
Status finish_node_address(const ValueReader& reader, Options& options);
// Reads the keys of the chosen lease type, and reports keys that do not fit each other. Call finish_node_address()
// first.
void finish_lease_keys(ValueReader& reader, Options& options);

}  // namespace litefs
