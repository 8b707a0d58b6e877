#include "config/durability.h"

#include <algorithm>
#include <functional>
#include <sstream>
#include <utility>

#include "base/glob.h"
#include "config/key_table.h"
#include "config/options.h"
#include "config/value_reader.h"
#include "config/values.h"

namespace litefs {
namespace {

// What and_also() makes of a quorum and a number of replicas.
constexpr const char* kQuorumAnd = "quorum+replicas=";
constexpr const char* kStandbyOrBackup = "standby-or-backup";
constexpr int64_t kCommitTimeoutMaxMs = 3'600'000;

Error is_not(const std::string& value, const std::string& allowed) {
  return Error(ErrorCode::kInvalid, "'" + value + "' is not " + allowed);
}

std::string without_spaces(std::string text) {
  std::erase(text, ' ');
  return text;
}

bool needs_two_voters(const Durability& one) {
  return one.level == Durability::Level::kQuorum && !one.allows_lone_voter;
}

template <class Holds>
bool holds_for_any(const DurabilityOptions& all, const Holds& holds) {
  return holds(all.otherwise) ||
         std::ranges::any_of(all.rules, [&](const DurabilityOptions::Rule& rule) { return holds(rule.durability); });
}

// Whether no other node takes over by itself. The containers of `litefs replicate` follow each other, and count as one.
bool lacks_failover(const Options& options) {
  const LeaseOptions& lease = options.lease;
  if (!lease.is_in_bucket()) return !lease.elects();
  return !lease.bucket.is_required || (lease.promotes_on_write && !options.takes_peers);
}

// Whether the databases are lost with their machine, so that only the backup outlasts the machine.
bool relies_on_backup(const OptionsContext& context, const Options& options) {
  const std::string& chosen = options.program.serve.dir;
  return options.backup.is_on() && context.is_ephemeral &&
         context.is_ephemeral(chosen.empty() ? options.data_dir + "/db" : chosen);
}

// The weakest level at which whatever replaces the primary has every acknowledged write.
const char* default_level(const OptionsContext& context, const Options& options) {
  if (lacks_failover(options)) return relies_on_backup(context, options) ? "backup" : "async";
  if (!options.lease.is_in_bucket()) return options.lease.has_coordinator() ? "failover" : "quorum";
  return options.takes_peers ? "standby-or-backup" : "backup";
}

Status set_durability(const KeyValue& value, Durability& durability) {
  // level: {replicas: 2}
  const std::vector<YamlNode::Entry>& entries = value.node.entries;
  if (value.key.ends_with(".level") && entries.size() == 1 && entries[0].key == "replicas")
    return set_durability(value.child(entries[0]), durability);
  const std::string text = TRY(value.text());
  return value.located(durability.set(value.key.substr(value.key.rfind('.') + 1), text));
}

Status add_durability_rule(const KeyValue& item, DurabilityOptions& durability) {
  DurabilityOptions::Rule rule{.glob = "", .durability = durability.otherwise};
  int levels = 0;
  for (const YamlNode::Entry& entry : item.node.entries) {
    const KeyValue value = item.child(entry);
    if ((entry.key == "level" || entry.key == "replicas") && ++levels > 1)
      return item.reader.at(entry.line, value.key, "an item has one of level and replicas");
    if (entry.key == "match") {
      rule.glob = TRY(value.text());
    } else {
      TRY(set_durability(value, rule.durability));
    }
  }
  if (rule.glob.empty()) return item.wrong("an item has no 'match: PATTERN'");
  if (levels > 0 && (rule.durability.waits() || rule.durability.in_backup)) durability.has_derived_level = false;
  durability.rules.push_back(std::move(rule));
  return {};
}

// Only the bucket's lease makes a candidate read the backup. With the others a majority must have each commit, too.
Status finish_backup_level(const ValueReader& reader, Options& options) {
  DurabilityOptions& durability = options.durability;
  if (!durability.has_backup_level()) return {};
  // The lease in the bucket reports a missing backup itself.
  if (!options.backup.is_on() && !options.lease.is_in_bucket() && !reader.has("backup.url"))
    return reader.wrong("durability", "the level backup needs backup.url");
  if (durability.has_standby_level() && !options.lease.is_in_bucket())
    return reader.wrong("durability", "the level standby-or-backup needs 'lease.type: bucket'");
  std::vector<Durability*> all{&durability.otherwise};
  for (DurabilityOptions::Rule& rule : durability.rules) all.push_back(&rule.durability);
  for (Durability* one : all) {
    if (!one->in_backup) continue;
    if (one->falls_back) return reader.wrong("durability", "the level backup takes no 'on-timeout: async'");
    if (options.lease.elects() && !options.lease.is_in_bucket()) one->level = Durability::Level::kQuorum;
  }
  return {};
}

// COMMIT waits. Commits may run ahead only behind the proxy, which holds the responses, and on a single node with a
// bucket. With a level such as `quorum` in the configuration, a connection runs ahead only if `at: response` is there
// too.
void derive_who_waits(Options& options) {
  using At = DurabilityOptions::At;
  DurabilityOptions& durability = options.durability;
  const std::optional<At> at = durability.given_at;
  if (!durability.wants_copies()) {
    durability.has_derived_level = false;
    return;
  }
  const bool has_proxy = options.proxy.is_wanted();
  durability.groups_commits = at == At::kGroup;
  durability.at_response = at ? at != At::kCommit : has_proxy || durability.has_backup_level();
  durability.is_single_with_bucket =
      lacks_failover(options) && durability.needs_store() && !durability.waits_for_replicas();
  const bool allows_lag = durability.at_response && (has_proxy || durability.is_single_with_bucket);
  const bool accepts_lag = at ? at == At::kResponse : durability.has_derived_level || durability.has_backup_level();
  durability.runs_ahead = allows_lag && accepts_lag;
  durability.expects_unguarded = allows_lag || at == At::kResponse;
  const bool waits = durability.waits_for_replicas() || durability.has_backup_level();
  durability.refuses_unguarded = waits && durability.given_refuses_unguarded.value_or(!durability.expects_unguarded);
}

void check_level_against_lease(ValueReader& reader, const Options& options) {
  const LeaseOptions& lease = options.lease;
  const DurabilityOptions& durability = options.durability;
  if (!lease.elects() && !reader.is_wrong("lease.type") && durability.has_level(Durability::Level::kQuorum))
    reader.refuse("durability", kQuorumNeedsVoters);
  if (!lease.is_in_bucket()) return;
  if (!lease.bucket.is_required && (!options.candidate || durability.waits_for_replicas()))
    reader.refuse("lease.bucket.required", "false is for a candidate that runs alone");
  if (!options.takes_peers && durability.waits_for_replicas())
    reader.refuse("durability", "no replica can reach this node; the level backup needs none");
  if (holds_for_any(durability, std::mem_fn(&Durability::allows_lone_voter)))
    reader.refuse("durability", "the level failover needs raft, etcd or Consul; write 'standby-or-backup'");
}

}  // namespace

Durability Durability::and_also(const Durability& other) const {
  if (!waits() || !other.waits()) return other.waits() ? other : *this;
  return {std::max(level, other.level), std::max(replicas, other.replicas), durable || other.durable,
          std::max(timeout_ms, other.timeout_ms), falls_back && other.falls_back,
          in_backup || other.in_backup, or_standby || other.or_standby,
          (allows_lone_voter || other.allows_lone_voter) && !needs_two_voters(*this) && !needs_two_voters(other),
          awaits_upload || other.awaits_upload, backs_lone_voter || other.backs_lone_voter};
}

Status Durability::set(const std::string& key, const std::string& value) {
  if (key == "level") {
    if (value.starts_with("replicas:")) return set("replicas", without_spaces(value.substr(value.find(':') + 1)));
    if (value != "async" && value != "quorum" && value != "failover" && value != "backup" && value != kStandbyOrBackup)
      return is_not(value, "async, failover, quorum, backup, standby-or-backup or 'replicas: N'");
    allows_lone_voter = value == "failover";
    level = value == "quorum" || allows_lone_voter ? Level::kQuorum : Level::kAsync;
    or_standby = value == kStandbyOrBackup;
    in_backup = value == "backup" || or_standby;
    backs_lone_voter = false;
    replicas = 0;
  } else if (key == "replicas") {
    const bool is_number = !value.empty() && value.find_first_not_of("0123456789") == std::string::npos;
    if (!is_number || value.size() > 2) return is_not(value, "a number of replicas, 0 to 99");
    level = Level::kReplicas;
    in_backup = or_standby = allows_lone_voter = backs_lone_voter = false;
    replicas = static_cast<uint32_t>(std::stoul(value));
  } else if (key == "durable") {
    durable = TRY(parse_bool(value));
  } else if (key == "timeout") {
    timeout_ms = TRY(parse_duration_ms(value));
    if (timeout_ms < 1 || timeout_ms > kCommitTimeoutMaxMs) return is_not(value, "between 1ms and 1h");
  } else if (key == "on-timeout") {
    if (value != "refuse" && value != "async") return is_not(value, "refuse or async");
    falls_back = value == "async";
  } else {
    return is_not(key, "level, replicas, durable, timeout or on-timeout");
  }
  return {};
}

Status Durability::set_words(const std::string& words) {
  std::istringstream in(without_spaces(words));
  for (std::string word; std::getline(in, word, ',');) {
    const size_t equals = word.find_first_of("=:");
    if (word.starts_with(kQuorumAnd)) {
      TRY(set("replicas", word.substr(equals + 1)));
      level = Level::kQuorum;
    } else if (equals != std::string::npos) {
      TRY(set(word.substr(0, equals), word.substr(equals + 1)));
    } else {
      TRY(word == "durable" ? set(word, "true") : set("level", word));
    }
  }
  if (in_backup)
    return Error(ErrorCode::kInvalid, "only the configuration sets the level backup; call litefs_backup_sync()");
  return {};
}

std::string Durability::words() const {
  if (in_backup) return (or_standby ? kStandbyOrBackup : "backup") + (", timeout=" + std::to_string(timeout_ms) + "ms");
  if (level == Level::kAsync) return "async";
  const std::string count = std::to_string(replicas);
  return (level == Level::kReplicas ? "replicas=" + count
          : replicas == 0           ? (allows_lone_voter ? "failover" : "quorum")
                                    : kQuorumAnd + count) +
         ", durable=" + (durable ? "true" : "false") + ", timeout=" + std::to_string(timeout_ms) +
         "ms, on-timeout=" + (falls_back ? "async" : "refuse");
}

const Durability& DurabilityOptions::wanted_of(const std::string& name) const {
  for (const Rule& rule : rules) {
    if (matches_glob(rule.glob, name)) return rule.durability;
  }
  return otherwise;
}

Durability DurabilityOptions::of(const std::string& name) const {
  Durability wanted = wanted_of(name);
  wanted.awaits_upload = wanted.needs_store();
  if (!wanted.or_standby) return wanted;
  Durability either = wanted.by_standby();
  either.in_backup = either.or_standby = true;
  return either;
}

bool DurabilityOptions::has_backup_level() const { return holds_for_any(*this, std::mem_fn(&Durability::in_backup)); }

bool DurabilityOptions::has_standby_level() const { return holds_for_any(*this, std::mem_fn(&Durability::or_standby)); }

bool DurabilityOptions::needs_store() const { return holds_for_any(*this, std::mem_fn(&Durability::needs_store)); }

bool DurabilityOptions::waits_for_replicas() const { return holds_for_any(*this, std::mem_fn(&Durability::waits)); }

bool DurabilityOptions::has_level(Durability::Level level) const {
  return holds_for_any(*this, [level](const Durability& one) { return one.level == level; });
}

Status parser::durability_setting(const KeyValue& value, Durability& durability) {
  if (value.reader.has("durability.level") && value.reader.has("durability.replicas"))
    return value.reader.wrong("durability.replicas", "is a level of its own: leave durability.level out");
  return set_durability(value, durability);
}

Status parser::durability_rules(const KeyValue& value, DurabilityOptions& durability) {
  if (!value.is_list()) return value.wrong_key("is a list, whose items begin with '- match: PATTERN'");
  for (const KeyValue& item : value.items()) value.reader.report(add_durability_rule(item, durability));
  return {};
}

void finish_durability_keys(ValueReader& reader, Options& options) {
  using At = DurabilityOptions::At;
  DurabilityOptions& durability = options.durability;
  durability.has_derived_level = !reader.has_value("durability.level") && !reader.has_value("durability.replicas");
  if (durability.has_derived_level) {
    Durability& derived = durability.otherwise;
    reader.report(derived.set("level", default_level(reader.context(), options)));
    derived.backs_lone_voter =
        derived.level == Durability::Level::kQuorum && relies_on_backup(reader.context(), options);
  }
  read_deferred_keys(reader, "durability.", options);
  check_level_against_lease(reader, options);
  reader.report(finish_backup_level(reader, options));
  derive_who_waits(options);
  if (reader.is_wrong("durability.level")) return;
  if (durability.given_at.value_or(At::kCommit) != At::kCommit && !durability.wants_copies())
    reader.warn("durability.at", "has no effect without durability.level");
  if (durability.given_refuses_unguarded.value_or(false) && !durability.refuses_unguarded)
    reader.warn("durability.unguarded-writers", "has no effect, as no commit waits");
}

}  // namespace litefs
