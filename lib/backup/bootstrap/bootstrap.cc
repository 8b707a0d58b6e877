#include "backup/bootstrap/bootstrap.h"

#include <sys/stat.h>

#include <memory>
#include <optional>
#include <vector>

#include "backup/bootstrap/file_match.h"
#include "backup/bootstrap/left_file.h"
#include "backup/bootstrap/local_data.h"
#include "backup/bootstrap/missing_files.h"
#include "backup/bootstrap/new_node.h"
#include "backup/bootstrap/placed_files.h"
#include "backup/bootstrap/seed.h"
#include "backup/store/retrying_store.h"
#include "env/data_layout.h"
#include "env/lock_kinds.h"
#include "node/authority/decide.h"
#include "node/cluster/identity.h"
#include "node/cluster/other_nodes.h"
#include "node/cluster/start_checks.h"
#include "node/cluster/stored_settings.h"
#include "node/failover/last_holder_file.h"

namespace litefs {
namespace {

// A store that is away delays a node that has data by this much.
constexpr std::chrono::milliseconds kStoreGlanceMax{3000};

// What the store shows within that time. One small object tells whose backup it is; the rest is read only if that is
// not `expected`. The uploader reports a store that refuses.
Result<BackupEvidence> glance_at_store(const BootstrapParts& parts, uint64_t expected) {
  const Result<std::unique_ptr<StoreAccess>> store = StoreAccess::open(parts.env, parts.options.backup, "");
  BackupEvidence backup;
  const auto glance = [&]() -> Status {
    const uint64_t cluster = TRY(store.value()->cluster());
    backup = {.presence = cluster != 0 ? Presence::kPresent : Presence::kAbsent, .cluster = cluster};
    backup.has_databases = cluster != 0;
    if (cluster != 0 && cluster != expected) backup = evidence_of(TRY(store.value()->summary()));
    return {};
  };
  const Status asked = store.ok() ? store.value()->run({parts.settings.is_cancelled, kStoreGlanceMax},
                                                       "the start cannot read the backup", glance)
                                  : store.error();
  if (!asked.ok() && asked.error().code() == ErrorCode::kCancelled) return asked.error();
  backup.is_damaged = !asked.ok() && !is_transient(asked.error());
  return backup;
}

// kExists: the node's only database has gone on under another name (is_renamed()), so its own last state is stale.
Status check_not_renamed(const Options& options, const BackupSummary& summary, const std::string& name) {
  const FileChoice& choice = options.program.serve.choice;
  const BackedUpDatabase* const own = find_database(summary, name);
  if (!options.lease.is_in_bucket() || choice.patterns.size() != 1 || has_wildcard(choice.patterns[0]) ||
      own == nullptr || own->spans.empty())
    return {};
  for (const BackedUpDatabase& other : summary.databases) {
    if (choice.takes(other.name) || choice.excludes(other.name) || other.name == kArchiveName) continue;
    if (other.size_bytes == 0 || other.spans.empty() || other.spans.front().first_ms <= own->spans.back().last_ms)
      continue;
    return Error(ErrorCode::kExists, name + " is gone, and the backup has gone on with '" + other.name +
                                         "'. Name that file, or put it in serve.exclude");
  }
  return {};
}

// A database that cannot be restored stays missing, and does not keep the others from starting.
Status restore_missing_files(const BootstrapParts& parts, std::vector<std::string> names) {
  TRY(parts.staging.begin());
  const std::unique_ptr<StoreAccess> store =
      TRY(StoreAccess::open(parts.env, parts.options.backup, parts.staging.scratch_directory()));
  return store->run({parts.settings.is_cancelled}, "this node waits for the backup of a missing file", [&]() -> Status {
    const std::optional<BackupSummary> summary = TRY(store->summary());
    if (!summary) return Error(ErrorCode::kNotFound, "there is no backup");
    for (; !names.empty(); names.pop_back()) {
      TRY(check_not_renamed(parts.options, *summary, names.back()));
      Status put = restore_missing_file(parts.env, *store, parts.staging, {parts.options.data_dir, names.back()});
      if (put.ok()) continue;
      if (is_transient(put.error()) || store->is_cancelled()) return put;
      parts.env.log.error("a missing database file is not restored").kv("database", names.back()).error(put.error());
    }
    return {};
  });
}

Status start_known_node(const BootstrapParts& parts) {
  const Options& options = parts.options;
  Evidence evidence{Occasion::kRestore, options, own_witness(parts.node, "")};
  evidence.self.holdings = Holdings::kHistory;
  evidence.backup = TRY(glance_at_store(parts, parts.node.cluster()));
  const Decision decision = decide(evidence);
  if (decision.verb == Decision::Verb::kRefuse) return decision.error();
  if (decision.replaces != 0) TRY(parts.node.set_restored(parts.node.restored_epoch(), decision.replaces));
  // The other nodes may need this one's vote, and have the database.
  if (options.lease.elects() && !options.lease.is_in_bucket() && evidence.backup.cluster == 0) return {};
  std::vector<std::string> missing = TRY(find_missing_files(parts.env.files, options.data_dir));
  std::erase_if(missing, [&](const std::string& name) { return !options.program.serve.choice.takes(name); });
  Status restored = missing.empty() ? Status() : restore_missing_files(parts, missing);
  if (restored.ok() || restored.error().code() == ErrorCode::kCancelled ||
      restored.error().code() == ErrorCode::kExists)
    return restored;
  parts.env.log.error("missing database files are not restored").error(restored.error());
  return {};
}

Status start_from_backup(const BootstrapParts& parts) {
  const Options& options = parts.options;
  TRY(take_placed_files(parts.env, options, parts.node, parts.settings.is_cancelled));
  const std::string promoted = parts.node.promoted();
  if (!(promoted.empty() ? options.candidate : promoted == kSelf)) return {};
  if (!options.backup.is_on()) return {};
  if (TRY(has_any_history(parts.env.files, options.data_dir)))
    return options.backup.restores_if_empty ? start_known_node(parts) : Status();
  if (!options.candidate) return {};
  TRY(seed_empty_node(parts.env, options, parts.settings.is_cancelled));
  const std::vector<std::string> files = TRY(find_sqlite_files(parts.env.files, options));
  if (!options.backup.restores_if_empty) {
    // An empty node that is elected reads the backup before it begins a cluster.
    if (files.empty() && options.lease.elects()) return {};
    const BackupEvidence backup = TRY(glance_at_store(parts, 0));
    const bool is_blank = backup.presence == Presence::kPresent && !backup.has_databases && files.empty();
    const bool is_shut = backup.is_damaged && backup.presence == Presence::kUnknown;
    if (backup.presence == Presence::kAbsent || is_shut || is_blank) return {};
  }
  TRY(parts.staging.begin());
  return start_new_node(parts, files);
}

// Without a lease, a node would not fetch an archive that has stayed behind (tools/daemon/archive_place.h).
Status give_up_unused_archive_place(FileSystem& files, const std::string& data_dir) {
  const std::string text = data_dir + "/" + kArchiveDirName;
  const DatabasePaths archive(data_dir, kArchiveName);
  if (!TRY(files.exists(text)) || !S_ISREG(TRY(files.info(text)).mode) || TRY(files.exists(archive.database())) ||
      TRY(files.exists(archive.meta())))
    return {};
  TRY(files.remove(text));
  return files.sync_directory(data_dir);
}

}  // namespace

Status bootstrap(const NodeEnvironment& environment, const Options& options, const BootstrapSettings& settings) {
  FileSystem& files = environment.files;
  if (!options.backup.is_on() && !options.program.serve.is_on && !environment.keeper &&
      !is_restoring(files, options.data_dir)) {
    // The node's own start reports a directory that cannot be read.
    const Result<std::vector<std::string>> touched = find_touched_files(files, options, false);
    if (!touched.ok() || touched.value().empty()) return {};
  }
  TRY(check_data_path(files, options));
  // It names the cause better than a failed lock does.
  if (options.program.serve.is_on && !options.backup.is_on()) TRY(probe_locks(databases_dir(options.data_dir)));
  const std::unique_ptr<NodeFile> node = TRY(take_from_predecessor(environment.runtime, settings.predecessor_max, [&] {
    return NodeFile::open(files, options.data_dir, environment.random);
  }));
  TRY(check_settings_for_start(environment, options, *node));
  Staging staging(environment, options);
  if (TRY(staging.finish_committed())) {
    environment.log.info("a restore that was cut off is completed");
    return {};
  }
  TRY(staging.discard());
  TRY(settle_identity(environment, options, *node));  // once DATA/node is written, a copy cannot be told
  if (settings.displaced_from != Epoch() && !options.durability.wants_copies()) {
    // So the node goes on as after a restart, and never takes the application's files for a replica's.
    LastHolderFile last_holder(files, options.data_dir, environment.log);
    last_holder.set({.epoch = settings.displaced_from});
    static_cast<void>(last_holder.store().ok());  // without the file it waits for the lease
  }
  Status outcome = start_from_backup({environment, options, settings, *node, staging});
  static_cast<void>(staging.discard().ok());  // the next start tries again
  if (outcome.ok() || !options.backup.is_on()) return outcome;
  const bool is_by_key = options.backup.restores_if_empty && !options.lease.is_in_bucket();
  return outcome.error().with_context(is_by_key ? "backup.restore-if-empty" : "backup");
}

Result<Options> with_possible_lease(const NodeEnvironment& environment, const Options& options,
                                    const BootstrapSettings& settings) {
  // A node that has had the lease starts while the store is away, and serves what it has.
  if (!options.lease.is_in_bucket() || !options.candidate || environment.files.info(roster_path(options)).ok())
    return options;
  const std::unique_ptr<StoreAccess> store = TRY(StoreAccess::open(environment, options.backup, ""));
  const Status probed =
      store->run_before_lease({settings.is_cancelled}, options.lease, [&] { return store->probe_for_lease(); });
  if (probed.ok()) return options;
  if (probed.error().code() != ErrorCode::kUnsupported || options.lease.bucket.is_required)
    return probed.error().with_context("lease.type: bucket");
  environment.log.warning("this node goes on without a lease, so it must stop before the next one starts")
      .error(probed.error());
  TRY(give_up_unused_archive_place(environment.files, options.data_dir));
  Options alone = options;
  alone.lease.type = LeaseType::kStatic;
  alone.lease.promotes_on_write = false;
  return alone;
}

bool is_restoring(FileSystem& files, const std::string& data_dir) { return Staging::is_there(files, data_dir); }

}  // namespace litefs
