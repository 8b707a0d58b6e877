// What a commit waits for: the keys below `durability`, and PRAGMA litefs_durability. Thread rule: plain values.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/result.h"
#include "config/key_parsers.h"

namespace litefs {

struct Durability {
  enum class Level {
    kAsync,     // for nothing
    kReplicas,  // for `replicas` of them; with 0 for none, but the lease is looked at on a mount, too
    kQuorum,    // for a majority of the voters, the primary among them
    kAllVoters,  // for each of several voters. That is asked for only in the backup's place
  };
  Level level = Level::kAsync;
  uint32_t replicas = 0;
  bool durable = false;  // a node counts when it has synced the record
  int64_t timeout_ms = 5000;
  bool falls_back = false;  // behind the timeout the commit succeeds as an asynchronous one
  bool in_backup = false;   // the backup must have it, too
  bool or_standby = false;  // in the backup's place, all voters of the bucket's lease will do
  bool allows_lone_voter = false;  // the level failover: with etcd or Consul, a quorum may consist of the primary alone
  // The commit gate itself waits for the upload. DurabilityOptions::of() sets it; the output gate uploads by itself.
  bool awaits_upload = false;
  bool backs_lone_voter = false;  // the disks do not last, so a quorum of one voter needs the backup too

  bool waits() const {
    return level >= Level::kQuorum || (level == Level::kReplicas && replicas > 0) || awaits_upload;
  }
  // Whether the commit gate asks the backup for the commit.
  bool asks_backup() const { return awaits_upload || backs_lone_voter || (or_standby && level == Level::kAllVoters); }
  // Whether nothing is confirmed while the store is away.
  bool needs_store() const { return in_backup && !or_standby; }
  // What takes the backup's place, with `or_standby`. Always synced, as one voter is enough to elect a successor.
  Durability by_standby() const { return {.level = Level::kAllVoters, .durable = true, .timeout_ms = timeout_ms}; }
  // What is at least this and `other`.
  Durability and_also(const Durability& other) const;
  // Sets level, replicas, durable, timeout or on-timeout. kInvalid says what is allowed.
  Status set(const std::string& key, const std::string& value);
  // Changes what the words name: "quorum", "replicas=2, durable, timeout=1s, on-timeout=async".
  Status set_words(const std::string& words);
  // All of it, as set_words() reads it.
  std::string words() const;
};

struct DurabilityOptions {
  struct Rule {
    std::string glob;
    Durability durability;
  };
  Durability otherwise{};
  std::vector<Rule> rules{};  // the first that matches a database's name counts
  bool has_derived_level = false;      // the level is the set-up's default (finish_durability_keys())
  bool is_single_with_bucket = false;  // no other node takes over, and writes wait only for the backup
  // The proxy holds its responses (node/output_gate.h), and an embedded node's commits wait without the write lock.
  bool at_response = false;
  bool groups_commits = false;  // `at: group`
  // A commit that SQLite does not fsync may return before it is acknowledged (node/run_ahead_limit.h).
  bool runs_ahead = false;
  // The set-up allows for programs without the preloaded library, whose commits cannot wait. They get no warning.
  bool expects_unguarded = false;
  bool refuses_unguarded = false;  // where commits wait, `litefs serve` lets only the preloaded library write

  // What durability.at and durability.unguarded-writers say, if they are set. The flags above follow from them.
  enum class At { kCommit, kGroup, kResponse };
  std::optional<At> given_at{};
  std::optional<bool> given_refuses_unguarded{};

  // What the database's commits have reached when they are confirmed.
  const Durability& wanted_of(const std::string& name) const;
  // What its commits themselves wait for.
  Durability of(const std::string& name) const;
  bool has_level(Durability::Level level) const;
  bool has_backup_level() const;
  bool has_standby_level() const;
  bool needs_store() const;
  bool waits_for_replicas() const;
  // Whether a replica may have confirmed commits that the backup lacks.
  bool relies_on_replicas() const { return waits_for_replicas() || has_standby_level(); }
  // Whether a confirmation needs more than this node, for any database.
  bool wants_copies() const {
    return has_level(Durability::Level::kReplicas) || has_level(Durability::Level::kQuorum) || has_backup_level();
  }
};

namespace parser {
// Passes the last part of the key's name, such as "timeout", to Durability::set().
Status durability_setting(const KeyValue& value, Durability& durability);
Status durability_rules(const KeyValue& value, DurabilityOptions& durability);
}  // namespace parser

void add_durability_keys(auto& keys, DurabilityOptions& durability) {
  Durability& all = durability.otherwise;
  keys.add("durability.level", all, parser::durability_setting,
           "What a write waits for: nothing (`async`), a majority (`quorum`), or the store of `backup.url` (`backup`; "
           "with raft, etcd or Consul also a majority). With the lease in the bucket, `standby-or-backup` takes the "
           "other candidates or the store, whichever is first. `failover` is a `quorum` that, with etcd or Consul, "
           "goes on with a single candidate. By default a failover loses no acknowledged write, and a single node "
           "waits for its backup only if its databases are on tmpfs, overlayfs or a Kubernetes `emptyDir`.")
      .needs_value()
      .derived_default("derived from the set-up");
  keys.add("durability.replicas", all, parser::durability_setting,
           "In place of `level`: the number of replicas that a commit waits for.")
      .needs_value();
  keys.add("durability.durable", all.durable,
           "Counts a node only after it has fsynced the transaction. With `false`, a power cut on several nodes can "
           "lose acknowledged writes.")
      .needs_value();
  keys.add("durability.timeout", all, parser::durability_setting,
           "How long a commit or a response waits while no data moves.")
      .default_text(parser::Duration::print(all.timeout_ms))
      .needs_value();
  keys.add("durability.on-timeout", all, parser::durability_setting,
           "After the timeout the commit fails (`refuse`) or succeeds (`async`).")
      .default_text(all.falls_back ? "async" : "refuse")
      .needs_value();
  // A rule inherits the keys that it leaves out, so the rules are read last.
  keys.add("durability.databases", durability, parser::durability_rules,
           "A list of overrides, each with `match: PATTERN` and any of `level`, `replicas`, `durable`, `timeout` and "
           "`on-timeout`.")
      .needs_value()
      .deferred();
  keys.add("durability.unguarded-writers", durability.given_refuses_unguarded, parser::Choice{{"allow", "refuse"}},
           "What `litefs serve` does with programs that lack the preloaded library, in a database whose commits wait. "
           "With `refuse` they cannot write. With `allow` their commits run ahead by a few round trips.")
      .needs_value()
      .derived_default(
          "`allow` behind the proxy, on a single node with a bucket, and with `at: response`; otherwise `refuse`");
  keys.add("durability.at", durability.given_at, parser::Choice{{"commit", "group", "response"}},
           "`COMMIT` waits with each value. With `group` the proxy also holds its responses, and the commits of an "
           "embedded node share round trips. `response` also lets connections with `synchronous=NORMAL` or `OFF` run "
           "ahead, behind the proxy or on a single node with a bucket.")
      .needs_value()
      .derived_default("`response` behind the proxy, and with the levels that name the backup; otherwise `commit`");
}

// Derives the defaults from the rest of the configuration, and reports keys that do not fit. For example, a raft
// cluster gets the level `quorum`. Call it when the lease, the directories, the proxy and the backup are final.
void finish_durability_keys(ValueReader& reader, Options& options);

// Why a node with the static lease refuses kQuorum.
inline constexpr const char* kQuorumNeedsVoters =
    "a quorum needs voters, which the static lease has not: say 'replicas: N', or use lease.type raft, etcd or consul";
// Why a commit that is to wait is refused where SQLite decides it by a super-journal that the node does not see.
inline constexpr const char* kCannotWaitElsewhere =
    "a commit over several databases cannot wait for replicas where the connection's main database is not replicated: "
    "open the replicated one, and ATTACH the other";

}  // namespace litefs
