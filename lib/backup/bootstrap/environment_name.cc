#include "backup/bootstrap/environment_name.h"

#include <chrono>
#include <memory>
#include <string>

#include "backup/bootstrap/local_data.h"
#include "backup/bootstrap/store_access.h"
#include "base/bytes.h"
#include "base/text_table.h"
#include "config/preview.h"

namespace litefs {
namespace {

// A store that is away delays a node that has data by this much.
constexpr std::chrono::milliseconds kEnvironmentAnswerMax{2000};
constexpr const char* kEnvironmentKey = "environment";

}  // namespace

Status check_environment_name(const NodeEnvironment& environment, const Options& options,
                              const std::function<bool()>& is_cancelled) {
  const BackupOptions& backup = options.backup;
  if (!backup.is_on() || !options.candidate) return {};
  // The container's owner should learn this before the next deploy.
  if (backup.deploy_environment.empty() && options.lease.is_in_bucket() && !options.takes_peers) {
    environment.log.info("this container has no environment name, so the next one can write only after it has stopped")
        .kv("to_overlap", "set LITEFS_ENVIRONMENT, for example to production");
  }
  if (backup.environment.empty()) return {};
  const bool is_new = !TRY(has_any_history(environment.files, options.data_dir));
  StoreAccess::Patience patience{is_cancelled};
  if (!is_new) patience.time_max = kEnvironmentAnswerMax;
  const std::unique_ptr<StoreAccess> store = TRY(StoreAccess::open(environment, backup, ""));
  bool is_refused = false;
  const auto check = [&]() -> Status {
    // In this order, as another node of the same preview stores the name before it begins the backup.
    const bool may_name = backup.environment != kPreviewEnvironment || TRY(store->cluster()) == 0;
    const Result<Bytes> stored =
        may_name ? store->agree_on(backup, kEnvironmentKey, as_bytes(backup.environment)) : store->get(kEnvironmentKey);
    if (!stored.ok() && (may_name || stored.error().code() != ErrorCode::kNotFound)) return stored.error();
    if (!stored.ok()) {
      is_refused = is_new;
      return Error(ErrorCode::kInvalid,
                   "this node is a preview, and the backup at " + backup.url +
                       " may be production's. Give a preview its own backup.url, which backup.seed-from can fill. If "
                       "this node is to continue that backup, set LITEFS_ENVIRONMENT=preview-NAME");
    }
    const std::string owner(stored.value().begin(), stored.value().end());
    if (owner == backup.environment) return {};
    is_refused = is_new;
    return Error(ErrorCode::kInvalid,
                 "the backup at " + backup.url + " is of the environment '" + printable(owner) +
                     "', and this node of '" + printable(backup.environment) +
                     "'. Give a preview its own backup.url, which backup.seed-from can fill. If this node is to "
                     "continue that backup, remove the object 'environment' there");
  };
  Status checked = is_new && options.lease.is_in_bucket()
                       ? store->run_before_lease(patience, options.lease, check)
                       : store->run(patience, "this node asks which environment its backup is of", check);
  if (checked.ok() || is_refused || checked.error().code() == ErrorCode::kCancelled) return checked;
  // A store that refuses this request takes no upload either, and the uploader reports that.
  environment.log.warning("the backup's environment is not confirmed").error(checked.error());
  return {};
}

}  // namespace litefs
