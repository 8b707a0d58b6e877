#include "node/core/database_relay.h"

namespace litefs {
namespace {

constexpr int64_t kStreamLookEveryMs = 5;

}  // namespace

void DatabaseRelay::set_peers(EventLoop& loop, PeerServer& peers, Histogram& sends) {
  loop_ = &loop;
  peers_ = &peers;
  sends_ = &sends;
  timer_ = loop.timer([this] { send_commits(); });
}

uint64_t DatabaseRelay::changes() {
  MutexLock lock(mutex_);
  return changes_;
}

bool DatabaseRelay::wait_change(uint64_t seen, Runtime& runtime, Runtime::TimePoint until) {
  MutexLock lock(mutex_);
  while (changes_ == seen) {
    if (!runtime.wait_until(changed_, mutex_, until)) return false;
  }
  return true;
}

void DatabaseRelay::committed(const std::string& name, CommitBatch batch) {
  // To wake the loop costs a commit more than most of what else is done with it.
  if (!peers_->has_peers()) return;
  if (batch.is_large) {
    MutexLock lock(mutex_);
    last_large_ = {name, batch.after.txid};
  }
  if (batch.commit) {
    MutexLock lock(mutex_);
    if (batch.only_commits) {
      commits_[name] = std::move(batch);
      if (!std::exchange(is_timer_started_, true)) loop_->post([this] { timer_->start(1); });
      return;
    }
    is_in_stream_ = commits_.erase(name) != 0 || is_in_stream_;
  }
  loop_->post([&peers = *peers_, &sends = *sends_, began_ns = stopwatch_ns(), name,
               commits = std::make_shared<const CommitBatch>(std::move(batch))] {
    peers.committed(name, commits);
    sends.add_since(began_ns, commits->records.size());
  });
}

bool DatabaseRelay::take_large(const std::string& name, TxId txid) {
  MutexLock lock(mutex_);
  if (last_large_.first != name || last_large_.second != txid) return false;
  last_large_ = {};
  return true;
}

void DatabaseRelay::spilled(const std::string& name) {
  if (peers_->has_peers()) loop_->post([&peers = *peers_, name] { peers.spilled(name); });
}

void DatabaseRelay::send_commits() {
  std::map<std::string, CommitBatch> commits;
  {
    MutexLock lock(mutex_);
    commits.swap(commits_);
    // While each commit's record tells of the one before, the timer is only for the last.
    is_timer_started_ = std::exchange(is_in_stream_, false);
    if (is_timer_started_) timer_->start(kStreamLookEveryMs);
  }
  for (auto& [name, batch] : commits) peers_->committed(name, std::make_shared<const CommitBatch>(std::move(batch)));
}

void DatabaseRelay::changed(const std::string& name) {
  {
    MutexLock lock(mutex_);
    ++changes_;
    changed_.notify_all();
  }
  if (FrontEnd* front_end = front_end_) front_end->database_changed(name);
  watchers_.tell([&](NodeWatcher& watcher) { watcher.database_changed(name); });
}

void DatabaseRelay::moved(const std::string& name, std::span<const TransactionInfo> steps) {
  if (FrontEnd* front_end = front_end_) front_end->position_moved(name);
  if (!steps.empty()) watchers_.tell([&](NodeWatcher& watcher) { watcher.position_moved(name, steps); });
}

void DatabaseRelay::state_kept() {
  watchers_.tell([](NodeWatcher& watcher) { watcher.state_kept(); });
}

void DatabaseRelay::permissions_changed(const std::string& name) {
  if (peers_->has_peers()) loop_->post([&peers = *peers_, name] { peers.permissions_changed(name); });
}

Status DatabaseRelay::file_resized(const std::string& file_name) {
  FrontEnd* front_end = front_end_;
  return front_end ? front_end->file_resized(file_name) : Status();
}

Status DatabaseRelay::attributes_changed(const std::string& file_name) {
  FrontEnd* front_end = front_end_;
  return front_end ? front_end->attributes_changed(file_name) : Status();
}

Status DatabaseRelay::file_written(const std::string& name) {
  FrontEnd* front_end = front_end_;
  return front_end ? front_end->file_written(name) : Status();
}

std::unique_ptr<File> DatabaseRelay::shared_index(std::unique_ptr<File> real, bool is_locked) {
  FrontEnd* front_end = front_end_;
  return front_end ? front_end->shared_index(std::move(real), is_locked) : std::move(real);
}

void DatabaseRelay::file_created(const std::string& file_name) {
  if (FrontEnd* front_end = front_end_) front_end->file_created(file_name);
}

void DatabaseRelay::file_removed(const std::string& file_name) {
  if (FrontEnd* front_end = front_end_) front_end->file_removed(file_name);
}

Result<std::unique_ptr<LockClient>> DatabaseRelay::open(const std::string& name) {
  FrontEnd* front_end = front_end_;
  if (!front_end) return Error(ErrorCode::kBusy, "no front end yet");
  return front_end->lock_client(name);
}

}  // namespace litefs
