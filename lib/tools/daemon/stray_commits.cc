#include "tools/daemon/stray_commits.h"

#include <sys/stat.h>

#include <chrono>
#include <utility>

#include "backup/bootstrap/local_data.h"
#include "config/values.h"
#include "db/apply/lost_pages.h"
#include "db/kept/replaced_state.h"
#include "db/store.h"
#include "env/data_layout.h"
#include "env/process.h"
#include "node/core/front_end.h"
#include "node/incidents/incident_watch.h"
#include "node/status/node_role.h"
#include "operations/client/temporary_directory.h"
#include "operations/transfer/http_transfer.h"

namespace litefs {
namespace {

constexpr std::chrono::milliseconds kStrayLookEvery{1000};
// The next commit on the primary ends a change's chance.
constexpr std::chrono::milliseconds kStrayRetryEvery{200};

Result<bool> has_journal_or_wal(FileSystem& files, const std::string& path) {
  for (const char* suffix : {"-wal", "-journal"}) {
    if (TRY(files.exists(path + suffix)) && TRY(files.info(path + suffix)).size_bytes != 0) return true;
  }
  return false;
}

}  // namespace

bool StrayCommits::is_needed(const Options& options) {
  return options.program.serve.is_on && options.durability.refuses_unguarded && !options.durability.is_all_async();
}

StrayCommits::StrayCommits(Node& node) : node_(node) {
  // The node's start has logged a list that cannot be read.
  if (auto changed = read_changed_files(env_.files, options_.data_dir); changed.ok()) unsent_ = changed.value();
  std::erase_if(unsent_, [](const ChangedFile& change) { return change.follows.empty(); });
  thread_ = env_.runtime.start_thread("stray commits", [this] { run(); });
}

StrayCommits::~StrayCommits() {
  MutexLock lock(mutex_);
  is_stopping_ = true;
  stopped_.notify_all();
}

void StrayCommits::run() {
  while (!is_stopping_) {
    if (node_.is_ready()) look();
    const Runtime::TimePoint next = env_.runtime.now() + (unsent_.empty() ? kStrayLookEvery : kStrayRetryEvery);
    MutexLock lock(mutex_);
    while (!is_stopping_ && env_.runtime.wait_until(stopped_, mutex_, next)) {
    }
  }
}

void StrayCommits::look() {
  std::erase_if(sent_, [this](const ChangedFile& change) { return remove_copy_of(change); });
  if (node_.role() == NodeRole::kPrimary) unsent_.clear();
  if (!node_.reaches_primary()) return;
  std::erase_if(unsent_, [this](const ChangedFile& change) { return send_change(change); });
  for (const auto& [name, why] : node_.front_end()->unreplicated()) {
    if (node_.store().find(name) || !options_.durability.of(name).waits()) continue;
    const Result<FileInfo> file = env_.files.info(database_path(options_.data_dir, name));
    if (!file.ok() || !S_ISREG(file.value().mode) || tried_ns_[name] == file.value().ctime_ns) continue;
    if (is_settled(name, send_new_database(name))) tried_ns_[name] = file.value().ctime_ns;
  }
}

bool StrayCommits::send_change(const ChangedFile& change) {
  const auto send = [&]() -> Status {
    const std::optional<KeptCopy> copy = TRY(kept_copy_of(change));
    if (!copy) return {};
    if (copy->kind == KeptCopy::Kind::kSalvaged)
      return upload(copy->path + "/" + change.name.substr(change.name.rfind('/') + 1), change);
    TemporaryDirectory temporary;
    const std::string file = TRY(temporary.make("stray")) + "/state";
    TRY(export_lost_state(env_.files, options_.data_dir, change.name, copy->state_id, file));
    return upload(file, change);
  };
  return !options_.durability.of(change.name).waits() || is_settled(change.name, send());
}

// An open database stays where it is, because the primary's copy would displace its later commits.
Status StrayCommits::send_new_database(const std::string& name) {
  const std::string path = database_path(options_.data_dir, name);
  const Error in_use(ErrorCode::kBusy, "it is in use");
  const FileInfo before = TRY(env_.files.info(path));
  if (!processes_with_open({path}).empty() || TRY(has_journal_or_wal(env_.files, path))) return in_use;
  TemporaryDirectory temporary;
  const std::string file = TRY(temporary.make("stray")) + "/state";
  TRY(write_synced_copy(env_.files, *TRY(env_.files.open(path, OpenMode::kReadOnly)), file));
  if (TRY(env_.files.info(path)).ctime_ns != before.ctime_ns || TRY(has_journal_or_wal(env_.files, path)))
    return in_use;
  const Checksum checksum = TRY(read_file_content(env_.files, file)).checksum;
  return upload(file, {.checksum = checksum, .name = name, .follows = kNoDatabase});
}

Status StrayCommits::upload(const std::string& file, const ChangedFile& change) {
  if (TRY(read_file_content(env_.files, file, false)).checksum != change.checksum)
    return Error(ErrorCode::kUnsupported, "its last commits are in a WAL");
  NodeClient primary("", TRY(parse_http_url(node_.primary_url())));
  primary.set_login({.security = options_.security});
  const auto check = [this] { return is_stopping_ ? Error(ErrorCode::kCancelled, "the node stops") : Status(); };
  BlockingHttp call({.silence_max = HttpPatience::kLong, .check = check});
  TRY(primary.connect(call));
  const std::unique_ptr<File> state = TRY(env_.files.open(file, OpenMode::kReadOnly));
  const ImportRequest request{.file = file, .name = change.name, .keeps_present = true, .after = change.follows};
  TRY(send_import(*state, TRY(state->info()).size_bytes, request, call, [](uint64_t) {}));
  TRY(call.answer());
  env_.log.info("the primary has taken commits that were made here").kv("database", change.name);
  node_.incidents().post_event(change_sent_event(change.name));
  if (!remove_copy_of(change)) sent_.push_back(change);
  return {};
}

// False: another try may succeed.
bool StrayCommits::is_settled(const std::string& name, const Status& sent) {
  if (sent.ok()) return true;
  const ErrorCode code = sent.error().code();
  if (code == ErrorCode::kBusy || code == ErrorCode::kUnavailable || code == ErrorCode::kCancelled) return false;
  env_.log.warning("commits that were made here have not reached the primary").kv("database", name).error(sent.error());
  return true;
}

// Lost states and salvaged files have their checksum in their names.
Result<std::optional<KeptCopy>> StrayCommits::kept_copy_of(const ChangedFile& change) {
  for (KeptCopy& copy : TRY(list_kept_copies(env_.files, options_.data_dir))) {
    const bool may_fit = copy.kind == KeptCopy::Kind::kLost || copy.kind == KeptCopy::Kind::kSalvaged;
    if (may_fit && copy.name == change.name && copy.data_dir == options_.data_dir &&
        copy.path.find(hex16(change.checksum.value)) != std::string::npos) {
      return std::optional(std::move(copy));
    }
  }
  return std::optional<KeptCopy>();
}

// False: there is none yet. A new database's file is put aside when the primary's copy arrives.
bool StrayCommits::remove_copy_of(const ChangedFile& change) {
  const Result<std::optional<KeptCopy>> copy = kept_copy_of(change);
  if (!copy.ok() || !copy.value()) return false;
  const auto removed = remove_kept_copies(env_.files, options_.data_dir, {copy.value()->id});
  if (!removed.ok()) env_.log.warning("a needless copy stays").kv("database", change.name).error(removed.error());
  return true;
}

}  // namespace litefs
