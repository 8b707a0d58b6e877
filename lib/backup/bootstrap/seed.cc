#include "backup/bootstrap/seed.h"

#include <algorithm>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "backup/bootstrap/local_data.h"
#include "backup/bootstrap/staged_restore.h"
#include "backup/bootstrap/staging.h"
#include "backup/bootstrap/store_access.h"
#include "base/bytes.h"

namespace litefs {
namespace {

// The node's own backup has precedence, also if all its databases are deleted.
Result<bool> is_own_backup_empty(const NodeEnvironment& env, const Options& options, const Staging& staging,
                                 const std::function<bool()>& is_cancelled) {
  const std::unique_ptr<StoreAccess> store = TRY(StoreAccess::open(env, options.backup, staging.scratch_directory()));
  bool is_empty = false;
  TRY(store->run({is_cancelled}, "this empty node waits for its own backup", [&]() -> Status {
    const std::optional<BackupSummary> summary = TRY(store->summary());
    is_empty = !summary || summary->databases.empty();
    return is_empty ? store->check_no_litestream(options.program.serve.choice) : Status();
  }));
  return is_empty;
}

// The states that another node has chosen, where the seed has later ones by now.
Result<std::map<std::string, RestorePoint>> agreed_points(StoreAccess& store, const BackupOptions& own,
                                                          const BackupSummary& summary) {
  Bytes proposal;
  ByteWriter out(proposal);
  for (const BackedUpDatabase& database : summary.databases) {
    out.le64(database.id.value);
    out.le64(database.spans.empty() ? 0 : database.spans.back().last.txid.value);
  }
  const Bytes agreed = TRY(store.agree_on(own, "seed", proposal));
  std::map<uint64_t, TxId> txids;
  for (size_t at = 0; at + 2 * sizeof(uint64_t) <= agreed.size(); at += 2 * sizeof(uint64_t))
    txids[load_le64(&agreed[at])] = TxId{load_le64(&agreed[at + sizeof(uint64_t)])};
  std::map<std::string, RestorePoint> points;
  for (const BackedUpDatabase& database : summary.databases) {
    const TxId txid = txids[database.id.value];
    const auto has_it = [&](const RestorableSpan& span) { return span.first.txid <= txid && txid <= span.last.txid; };
    if (std::ranges::any_of(database.spans, has_it) && txid != database.spans.back().last.txid)
      points[database.name].txid = txid;
  }
  return points;
}

// Answers the names of the databases that are staged: those that the node chooses, and has no file of.
Result<std::vector<std::string>> stage_seed(const NodeEnvironment& env, const Options& options, Staging& staging,
                                            const std::function<bool()>& is_cancelled) {
  const std::vector<std::string> present = TRY(find_sqlite_files(env.files, options));
  BackupOptions seed = options.backup;
  seed.url = seed.seed_url;
  const std::unique_ptr<StoreAccess> store = TRY(StoreAccess::open(env, seed, staging.scratch_directory()));
  StagedRestore restore(env, store->reader(), staging, store->is_cancelled());
  std::optional<BackupSummary> summary;
  TRY(store->run({is_cancelled}, "this empty node waits for the backup in backup.seed-from", [&]() -> Status {
    summary = TRY(store->summary());
    if (!summary) return Error(ErrorCode::kInvalid, "there is no backup at " + seed.url);
    std::erase_if(summary->databases, [&](const BackedUpDatabase& database) {
      const bool is_deleted =
          database.size_bytes == 0 && (database.spans.empty() || database.spans.back().ends_deleted);
      return is_deleted || !options.program.serve.choice.takes(database.name) ||
             std::ranges::find(present, database.name) != present.end();
    });
    if (summary->databases.empty() && present.empty()) {
      return Error(ErrorCode::kInvalid, seed.url + " has none of this node's databases; compare their names with " +
                                            "those in 'litefs backup list'");
    }
    if (options.lease.elects() && !options.lease.is_in_bucket() && !restore.has_begun())
      restore.set_points(TRY(agreed_points(*store, options.backup, *summary)));
    return restore.bring_to(*summary);
  }));
  std::vector<std::string> names;
  if (!summary) return names;
  for (const BackedUpDatabase& database : summary->databases) names.push_back(database.name);
  return names;
}

}  // namespace

Status seed_empty_node(const NodeEnvironment& environment, const Options& options,
                       const std::function<bool()>& is_cancelled) {
  if (options.backup.seed_url.empty()) return {};
  FileSystem& files = environment.files;
  const std::string mark = options.data_dir + "/seeding";
  if (!TRY(files.exists(mark)) && !TRY(find_sqlite_files(files, options)).empty()) return {};
  Staging staging(environment, options);
  TRY(staging.begin());
  if (TRY(is_own_backup_empty(environment, options, staging, is_cancelled))) {
    const Result<std::vector<std::string>> names = stage_seed(environment, options, staging, is_cancelled);
    if (!names.ok()) return names.error().with_context("backup.seed-from");
    TRY(files.write_atomically(mark, ByteView()));
    for (const std::string& name : names.value()) TRY(staging.move_file_alone(name));
    environment.log.info("this node begins with a copy of another backup")
        .kv("url", options.backup.seed_url)
        .kv("databases", names.value().size());
  }
  TRY(files.remove_if_there(mark));
  return staging.discard();
}

}  // namespace litefs
