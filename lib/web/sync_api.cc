#include "web/sync_api.h"

#include <utility>

#include "changelog/page_codec.h"
#include "node/output_gate.h"
#include "web/answers.h"
#include "web/backup_api.h"

namespace litefs {
namespace {

constexpr size_t kMarkHalfDigits = 16;
constexpr size_t kToldLineBytes = 17;
// A caller that is forgotten is told again.
constexpr size_t kToldBytesMax = 4096 * kToldLineBytes;
// A repeated job may find nothing to change, and must not fail for ever.
constexpr int64_t kRetriesFailMs = 60'000;

bool is_loss_mark(const std::string& text) {
  return text.size() == 2 * kMarkHalfDigits && text.find_first_not_of("0123456789abcdef") == std::string::npos;
}

Error writes_were_lost(const LastLoss& loss, const char* when) {
  const std::string what = loss.database.empty() ? "writes" : "writes to '" + loss.database + "'";
  return {ErrorCode::kDiverged, "this node has set " + what + " aside " + std::to_string(loss.age_ms / 1000) +
                                    " s ago, " + when + "; its log and 'litefs kept list' tell more"};
}

}  // namespace

Status SyncApi::run(const op::Call<op::Sync>& call) {
  const int64_t timeout_ms = call.request.timeout.count();
  if (timeout_ms > BackupApi::kSyncMaxMs) return Error(ErrorCode::kInvalid, "timeout: is over an hour");
  if (call.request.since && !is_loss_mark(*call.request.since))
    return Error(ErrorCode::kInvalid, "since: is no mark of GET /sync");
  if (syncs_ == kSyncsMax) return too_many("waits");
  ++syncs_;
  const auto reply = threads_.reply_to<Status>([this, call](const Status& reached) { finish(call, reached); });
  OutputGate& outputs = node_.outputs();
  if (!node_.takes_writes()) {
    reply(node_.read_only());
  } else if (node_.options().durability.wants_copies() || node_.environment().keeper) {
    outputs.wait(outputs.stamp(), reply, {.timeout_ms = timeout_ms});
  } else {
    reply({});
  }
  return {};
}

Status SyncApi::run(const op::Call<op::GetLossMark>& call) {
  if (syncs_ == kSyncsMax) return too_many("waits");
  ++syncs_;
  const auto answer = [this, call](const Result<std::optional<LastLoss>>& loss) {
    --syncs_;
    if (!loss.ok()) return call.reply(loss.error());
    call.reply(op::LossMark{mark_of(loss.value()), loss.value().transform([](auto& last) { return last.age_ms; })});
  };
  threads_.work([this] { return last_loss(); }, answer);
  return {};
}

// A caller without a mark hears of a loss only in place of a success, as it may try again after any other failure.
void SyncApi::finish(const op::Call<op::Sync>& call, const Status& reached) {
  const auto check = [this, job = call.request, reached]() -> Status {
    if (reached.ok() || job.since) TRY(check_nothing_lost(job));
    return reached;
  };
  threads_.work(check, [this, call](const Status& confirmed) {
    --syncs_;
    if (!confirmed.ok()) return call.reply(confirmed.error());
    const DurabilityOptions& durability = node_.options().durability;
    call.reply(op::Synced{durability.otherwise.words(), durability.wants_copies()});
  });
}

Result<std::optional<LastLoss>> SyncApi::last_loss() {
  return read_last_loss(node_.environment().files, node_.environment().clock, node_.options().data_dir);
}

std::string SyncApi::mark_of(const std::optional<LastLoss>& loss) {
  return hex16(node_.node_file().node().value) + hex16(loss ? loss->id : 0);
}

Status SyncApi::check_nothing_lost(const op::Sync& job) {
  const std::optional<LastLoss> loss = TRY(last_loss());
  if (!job.since) {
    if (!loss || TRY(may_have_repeated(*loss, job.caller))) return {};
    return writes_were_lost(*loss, "which may be this job's: run the job again, not just the sync");
  }
  const std::string mark = mark_of(loss);
  if (*job.since == mark) return {};
  if (loss && job.since->starts_with(mark.substr(0, kMarkHalfDigits)))
    return writes_were_lost(*loss, "after the job had begun");
  return Error(ErrorCode::kDiverged, "the job has begun on another node, or with another data directory");
}

// Differs after any commit that has changed a database.
std::string SyncApi::content_stamp() {
  if (FrontEnd* const front_end = node_.front_end()) front_end->catch_up();
  uint64_t sum = 0;
  for (const std::shared_ptr<Database>& database : node_.store().all()) {
    // A commit that is not seen only makes the sync fail once more.
    if (database->state() == DatabaseState::kReady) static_cast<void>(database->update_position().ok());
    sum += database->position().checksum.value;
  }
  return hex16(sum);
}

// Whether the caller has been told of the loss, and may have repeated its job since. If not, notes that it is told now.
Result<bool> SyncApi::may_have_repeated(const LastLoss& loss, const std::string& caller) {
  FileSystem& files = node_.environment().files;
  const std::string path = node_.options().data_dir + "/last-loss-told";
  const auto line_of = [&](const std::string& fact) {
    return hex16(page_hash(0, as_bytes(fact + hex16(loss.id) + caller)).value) + "\n";
  };
  MutexLock lock(told_mutex_);
  const Bytes stored = TRY(files.exists(path)) ? TRY(files.read_all(path, kToldBytesMax)) : Bytes();
  std::string lines(stored.begin(), stored.end());
  const auto has = [&](const std::string& fact) { return lines.contains(line_of(fact)); };
  if (has("")) return true;
  const bool was_told = has("told");
  const std::string content = content_stamp();
  if (was_told && has(content)) {
    const int64_t told_ms = TRY(files.info(path)).mtime_ns / 1'000'000;
    if (node_.environment().clock.wall_ms() - told_ms < kRetriesFailMs) return false;
  }
  lines += was_told ? line_of("") : line_of("told") + line_of(content);
  if (lines.size() > kToldBytesMax) lines.erase(0, lines.size() - kToldBytesMax);
  static_cast<void>(files.write_atomically(path, as_bytes(lines)).ok());  // or else it is told again
  return was_told;
}

}  // namespace litefs
