#include "operations/backup/backup_session.h"

#include <algorithm>
#include <atomic>
#include <future>
#include <numeric>
#include <system_error>

#include "backup/read/chain.h"
#include "base/file_choice.h"
#include "base/time_text.h"
#include "env/quiet_signals.h"
#include "operations/client/temporary_directory.h"

namespace litefs {
namespace {

constexpr size_t kBackupJobsAtOnceMax = 8;
constexpr uint64_t kSmallRestoreBytesMax = 16 << 20;
constexpr std::chrono::milliseconds kBackupTaskPoll{100};

Result<std::future<Status>> start_backup_task(const std::function<Status()>& task) {
  try {
    const QuietSignals quiet;
    return std::async(std::launch::async, task);
  } catch (const std::system_error& error) {
    return Error(ErrorCode::kUnavailable, std::string("start a thread: ") + error.what());
  }
}

// The jobs of one BackupSession::run_each(). Thread rule: any thread.
class BackupJobs {
 public:
  BackupJobs(BackupReader& reader, const std::vector<uint64_t>& sizes_bytes, const BackupSession::Job& job,
             const RestoreProgress& progress)
      : reader_(reader),
        job_(job),
        progress_(progress),
        totals_bytes_(sizes_bytes),
        done_bytes_(sizes_bytes.size()),
        all_bytes_(std::accumulate(sizes_bytes.begin(), sizes_bytes.end(), uint64_t{0})) {}

  // Takes jobs until there are none left, or one has failed.
  Status work() {
    for (size_t index = 0; take_next(&index);) {
      const Status done = job_(index, [&](uint64_t bytes, uint64_t total) { return count(index, bytes, total); });
      finish(index, done);
    }
    MutexLock lock(mutex_);
    return first_error_;
  }

 private:
  bool take_next(size_t* index) {
    MutexLock lock(mutex_);
    if (first_error_.ok()) first_error_ = progress_(all_done_bytes_, all_bytes_);
    *index = next_++;
    return *index < totals_bytes_.size() && first_error_.ok();
  }

  // A total of 0 leaves the counts as they are.
  Status count(size_t index, uint64_t bytes, uint64_t total_bytes) {
    MutexLock lock(mutex_);
    TRY(first_error_);
    if (total_bytes != 0) set_counts(index, bytes, total_bytes);
    return progress_(all_done_bytes_, all_bytes_);
  }

  void set_counts(size_t index, uint64_t bytes, uint64_t total_bytes) REQUIRES(mutex_) {
    all_done_bytes_ += bytes - std::exchange(done_bytes_[index], bytes);
    all_bytes_ += total_bytes - std::exchange(totals_bytes_[index], total_bytes);
  }

  void finish(size_t index, const Status& done) {
    {
      MutexLock lock(mutex_);
      set_counts(index, done_bytes_[index], done_bytes_[index]);
      if (first_error_.ok()) first_error_ = done;
    }
    if (!done.ok()) reader_.cancel();
  }

  BackupReader& reader_;
  const BackupSession::Job& job_;
  const RestoreProgress& progress_;  // only stores two numbers
  Mutex mutex_;
  std::vector<uint64_t> totals_bytes_ GUARDED_BY(mutex_);
  std::vector<uint64_t> done_bytes_ GUARDED_BY(mutex_);
  uint64_t all_bytes_ GUARDED_BY(mutex_);
  uint64_t all_done_bytes_ GUARDED_BY(mutex_) = 0;
  size_t next_ GUARDED_BY(mutex_) = 0;
  Status first_error_ GUARDED_BY(mutex_);
};

// The backup of a large file that becomes a database begins with a snapshot. Answers its time, if that is after the
// point and retention has taken nothing since the point.
std::optional<int64_t> first_snapshot_after(const BackupChain& chain, const std::string& name,
                                            const RestorePoint& point) {
  const auto known = chain.catalog.databases.find(name);
  if (known == chain.catalog.databases.end() || !point.time_ms || *point.time_ms < chain.catalog.upkeep.horizon_ms)
    return std::nullopt;
  const Timeline& oldest = known->second.timelines.front();
  if (oldest.begin != Timeline::Begin::kSnapshot || !oldest.first || oldest.first->time_ms <= *point.time_ms)
    return std::nullopt;
  return oldest.first->time_ms;
}

}  // namespace

Result<std::unique_ptr<BackupSession>> BackupSession::open(FileSystem& files, const BackupOptions& options,
                                                           const std::string& scratch_dir, OperationContext& context) {
  std::unique_ptr<BackupSession> session(new BackupSession(context));
  session->scratch_dir_ = scratch_dir;
  session->environment_ = std::make_unique<BackupEnvironment>(BackupEnvironment{
      files, *session->clock_, *session->random_, system_runtime(), Log(null_log_sink()), scratch_dir});
  session->reader_ = TRY(BackupReader::create(*session->environment_, options, {}));
  TRY(session->refresh());
  return session;
}

Status BackupSession::refresh() {
  return run("reading the backup's list", [&](const RestoreProgress&) -> Status {
    Status refreshed = reader_->refresh();
    if (refreshed.ok()) summary_ = reader_->summary();
    const bool is_empty =
        refreshed.ok() ? summary_.databases.empty() : refreshed.error().code() == ErrorCode::kNotFound;
    if (is_empty) TRY(reader_->check_no_litestream());
    return refreshed;
  });
}

Status BackupSession::run(const std::string& what, const std::function<Status(const RestoreProgress&)>& task,
                          std::chrono::steady_clock::time_point deadline) {
  std::atomic<uint64_t> done_bytes{0};
  std::atomic<uint64_t> total_bytes{0};
  std::atomic<bool> is_interrupted{false};
  const RestoreProgress count = [&](uint64_t done, uint64_t total) -> Status {
    done_bytes = done;
    total_bytes = total;
    if (is_interrupted) return Error(ErrorCode::kCancelled, "interrupted");
    return {};
  };
  std::future<Status> result = TRY(start_backup_task([&] { return task(count); }));
  WorkStep progress(context_, what);
  for (;;) {
    const bool has_ended = result.wait_for(kBackupTaskPoll) == std::future_status::ready;
    Status asked = context_.check_interrupted();
    if (asked.ok() && !has_ended && std::chrono::steady_clock::now() > deadline)
      asked = Error(ErrorCode::kUnavailable, what + " takes too long");
    if (!asked.ok()) {
      is_interrupted = true;
      reader_->cancel();
      result.wait();
      return asked;
    }
    if (has_ended) return result.get();
    progress.update(done_bytes, total_bytes);
  }
}

Status BackupSession::run_each(const std::string& what, const std::vector<uint64_t>& sizes_bytes, const Job& job) {
  return run(what, [&](const RestoreProgress& progress) -> Status {
    BackupJobs jobs(*reader_, sizes_bytes, job, progress);
    std::vector<std::future<Status>> helpers;
    while (helpers.size() + 1 < std::min(sizes_bytes.size(), kBackupJobsAtOnceMax)) {
      Result<std::future<Status>> helper = start_backup_task([&] { return jobs.work(); });
      // Fewer threads do the same work.
      if (!helper.ok()) break;
      helpers.push_back(std::move(helper).value());
    }
    TRY(jobs.work());
    for (std::future<Status>& helper : helpers) TRY(helper.get());
    return {};
  });
}

Result<std::shared_ptr<PastDatabase>> BackupSession::open_state(const std::string& name, const RestorePoint& point,
                                                                const RestoreProgress& progress) {
  Result<std::shared_ptr<PastDatabase>> state = context_.open_state(*reader_, name, point, progress);
  if (state.ok() || point.txid || name == kArchiveName) return state;
  const ErrorCode code = state.error().code();
  const bool may_be_dormant = code == ErrorCode::kNotFound ||
                              (code == ErrorCode::kInvalid && first_snapshot_after(*reader_->chain(), name, point));
  if (!may_be_dormant) return state;
  Result<std::shared_ptr<PastDatabase>> dormant = open_dormant(name, point, progress);
  return dormant.ok() && !dormant.value() ? state : dormant;
}

Result<std::shared_ptr<PastDatabase>> BackupSession::open_dormant(const std::string& name, const RestorePoint& point,
                                                                  const RestoreProgress& progress) {
  const int64_t time_ms = point.time_ms.value_or(INT64_MAX);
  const std::shared_ptr<const BackupChain> chain = reader_->chain();
  DormantRequest request{.name = name, .wants_content = wants_dormant_content_};
  if (const auto known = chain->catalog.databases.find(name); known != chain->catalog.databases.end()) {
    for (const Timeline& timeline : known->second.timelines) {
      if (timeline.is_erased()) return std::shared_ptr<PastDatabase>();
      if (timeline.first && timeline.first->time_ms <= time_ms) {
        request.written_from_ms = timeline.last_ms;
      } else {
        request.permissions = known->second.permissions;
      }
    }
  }
  const std::optional<int64_t> snapshot_ms = first_snapshot_after(*chain, name, point);
  if (snapshot_ms) {
    request.caveat = "this is the file as it was stored before its first write. The backup has its writes only from " +
                     rfc3339_text(*snapshot_ms) + " on";
  }
  MutexLock lock(dormant_mutex_);
  if (!dormant_.contains(time_ms)) {
    const Result<std::shared_ptr<PastDatabase>> archive = context_.open_state(*reader_, kArchiveName, point, progress);
    // Neither reaches back to the point, and the database's own error says so.
    if (snapshot_ms && !archive.ok() && archive.error().code() == ErrorCode::kInvalid)
      return std::shared_ptr<PastDatabase>();
    if (!archive.ok() && archive.error().code() != ErrorCode::kNotFound) return archive.error();
    OperationContext::OpenDormant opened;
    if (archive.ok()) opened = TRY(context_.open_dormant(archive.value(), scratch_dir_));
    dormant_[time_ms] = opened;
  }
  return dormant_[time_ms] ? dormant_[time_ms](request, progress) : std::shared_ptr<PastDatabase>();
}

Status BackupSession::restore_state(PastDatabase& state, File* file, const RestoreProgress& progress) {
  TRY(progress(0, state.info().size_bytes()));
  if (state.info().size_bytes() <= kSmallRestoreBytesMax) return state.restore(file, progress);
  MutexLock lock(large_restore_);
  return state.restore(file, progress);
}

Result<BackupSummary> read_backup_summary(FileSystem& files, const BackupOptions& options, OperationContext& context) {
  TemporaryDirectory scratch;
  return TRY(BackupSession::open(files, options, TRY(scratch.make("backup")), context))->summary();
}

RestoreProgress without_counting(const RestoreProgress& progress) {
  return [progress](uint64_t, uint64_t) { return progress(0, 0); };
}

bool ends_all_restores(const Error& error) {
  const ErrorCode code = error.code();
  return is_transient(error) || code == ErrorCode::kCancelled || code == ErrorCode::kNoSpace ||
         code == ErrorCode::kReadOnly;
}

std::string databases_text(size_t count) { return std::to_string(count) + (count == 1 ? " database" : " databases"); }

}  // namespace litefs
