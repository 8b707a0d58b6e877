// A backup that an operation reads. The reading runs on other threads, so that the operation's own can show its
// progress and end it, also while the store does not answer.
//
// Thread rule: one thread; reader(), open_state() and restore_state() on any.
#pragma once

#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "backup/read/backup_reader.h"
#include "base/mutex.h"
#include "operations/context.h"

namespace litefs {

class BackupSession {
 public:
  // Reads what the store has. `scratch_dir` is a directory that no other user may look into.
  static Result<std::unique_ptr<BackupSession>> open(FileSystem& files, const BackupOptions& options,
                                                     const std::string& scratch_dir, OperationContext& context);

  BackupReader& reader() { return *reader_; }
  // As of the last refresh().
  const BackupSummary& summary() const { return summary_; }
  Status refresh();

  // Runs `task` to its end, and shows its progress as `what`. After kCancelled, and after the deadline, the
  // session is of no more use.
  Status run(const std::string& what, const std::function<Status(const RestoreProgress&)>& task,
             std::chrono::steady_clock::time_point deadline = std::chrono::steady_clock::time_point::max());

  // Runs `job` for each index of `sizes_bytes`, several at once. The sizes weigh the jobs in the progress. The first
  // error ends the other jobs and the session.
  using Job = std::function<Status(size_t index, const RestoreProgress&)>;
  Status run_each(const std::string& what, const std::vector<uint64_t>& sizes_bytes, const Job& job);

  // As BackupReader::open(). A database that was still a file of the archive then has a state too, with the TXID 0.
  Result<std::shared_ptr<PastDatabase>> open_state(const std::string& name, const RestorePoint& point,
                                                   const RestoreProgress& progress);
  // From now on such a state has only its info(), since the caller gets the file with all the others.
  void skip_dormant_content() { wants_dormant_content_ = false; }
  // PastDatabase::restore(), for one large database at a time, since each of those keeps the store and the disk busy.
  Status restore_state(PastDatabase& state, File* file, const RestoreProgress& progress);

 private:
  explicit BackupSession(OperationContext& context) : context_(context) {}
  // Null: the archive has no such SQLite file.
  Result<std::shared_ptr<PastDatabase>> open_dormant(const std::string& name, const RestorePoint& point,
                                                     const RestoreProgress& progress);

  OperationContext& context_;
  std::string scratch_dir_;
  const std::unique_ptr<Clock> clock_ = system_clock();
  const std::unique_ptr<Random> random_ = system_random();
  std::unique_ptr<BackupEnvironment> environment_;
  std::shared_ptr<BackupReader> reader_;
  BackupSummary summary_;
  bool wants_dormant_content_ = true;
  Mutex large_restore_;
  Mutex dormant_mutex_;
  std::map<int64_t, OperationContext::OpenDormant> dormant_ GUARDED_BY(dormant_mutex_);  // by the moment
};

// What the store has now.
Result<BackupSummary> read_backup_summary(FileSystem& files, const BackupOptions& options, OperationContext& context);

// For the step of a job that comes before its pages: it passes on the wish to end, but counts no bytes.
RestoreProgress without_counting(const RestoreProgress& progress);

// Whether this error of one database would be the error of all others too.
bool ends_all_restores(const Error& error);

// "1 database", "2 databases".
std::string databases_text(size_t count);

}  // namespace litefs
