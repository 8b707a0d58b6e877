#include "fuse/fs/database_jobs.h"

namespace litefs {

Status DatabaseJobs::start() {
  MutexLock lock(mutex_);
  return grow();
}

// Only from threads that have the device in their table of descriptors, which the new one gets from them.
Status DatabaseJobs::grow() {
  threads_.remove_if([](QuietThread& thread) { return thread.join_until(Deadline()); });
  threads_.emplace_back("litefs-database", [this] { work(); });
  const Status started = threads_.back().started();
  if (started.ok()) {
    ++running_;
    ++idle_;
    return {};
  }
  threads_.pop_back();
  if (!refusal_logged_) {
    refusal_logged_ = true;
    log_.warning("databases that are busy may keep others waiting").error(started.error());
  }
  return started;
}

Status DatabaseJobs::run(const std::string& database, const Job& job) {
  Status posted;
  if (serving_.fetch_add(1) < kServingDatabasesMax) {
    job();
  } else {
    posted = post(database, job);
  }
  --serving_;
  return posted;
}

Status DatabaseJobs::post(const std::string& database, Job job) {
  MutexLock lock(mutex_);
  if (stopping_) return Error(ErrorCode::kCancelled, "the mount is stopping");
  if (queued_ >= kDatabaseJobsMax) return Error(ErrorCode::kBusy, "too many requests wait for databases");
  ++queued_;
  auto [queue, is_new] = queues_.try_emplace(database);
  queue->second.push_back(std::move(job));
  if (is_new) {
    ready_.push_back(database);
    changed_.notify_one();
  }
  return {};
}

bool DatabaseJobs::take(std::string* database, Job* job) {
  MutexLock lock(mutex_);
  while (ready_.empty()) {
    if (stopping_ || idle_ > kAtRest) {
      --idle_;
      --running_;
      return false;
    }
    changed_.wait(mutex_);
  }
  *database = std::move(ready_.front());
  ready_.pop_front();
  std::deque<Job>& queue = queues_[*database];
  *job = std::move(queue.front());
  queue.pop_front();
  --queued_;
  if (--idle_ == 0 && !stopping_ && running_ < kDatabaseJobThreadsMax) static_cast<void>(grow().ok());  // logged
  return true;
}

void DatabaseJobs::done(const std::string& database) {
  MutexLock lock(mutex_);
  ++idle_;
  auto queue = queues_.find(database);
  if (queue->second.empty()) {
    queues_.erase(queue);
  } else {
    ready_.push_back(database);  // this thread, or another, takes it
  }
}

void DatabaseJobs::work() {
  std::string database;
  for (Job job; take(&database, &job); done(database)) {
    job();
    job = nullptr;
  }
}

bool DatabaseJobs::stop(Deadline deadline) {
  std::list<QuietThread> threads;
  {
    MutexLock lock(mutex_);
    stopping_ = true;
    threads.swap(threads_);
    changed_.notify_all();
  }
  return join_or_abandon(threads, deadline);
}

}  // namespace litefs
