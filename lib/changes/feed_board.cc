#include "changes/feed_board.h"

namespace litefs::changes {

FeedBoard::View FeedBoard::view() {
  MutexLock lock(mutex_);
  return view_;
}

std::vector<FeedTransaction> FeedBoard::recent() {
  MutexLock lock(mutex_);
  return {recent_.begin(), recent_.end()};
}

uint64_t FeedBoard::ask_to_catch_up() {
  const uint64_t number = ++asked_;
  signals_.wake_feed();
  return number;
}

std::shared_ptr<RowSnapshot> FeedBoard::ask_for_snapshot(const std::vector<std::string>& tables,
                                                         const std::optional<Position>& since) {
  auto snapshot = std::make_shared<RowSnapshot>();
  snapshot->tables = tables;
  snapshot->since = since;
  {
    MutexLock lock(mutex_);
    std::erase_if(snapshots_, [](const auto& one) { return one.expired(); });
    snapshots_.push_back(snapshot);
  }
  signals_.wake_feed();
  return snapshot;
}

void FeedBoard::show(const View& view) {
  {
    MutexLock lock(mutex_);
    view_ = view;
  }
  signals_.wake_readers();
}

void FeedBoard::add_recent(FeedTransaction transaction) {
  MutexLock lock(mutex_);
  if (recent_.size() == kRecentMax) recent_.pop_back();
  recent_.push_front(std::move(transaction));
}

void FeedBoard::forget_recent() {
  MutexLock lock(mutex_);
  recent_.clear();
}

bool FeedBoard::wants_snapshots() {
  MutexLock lock(mutex_);
  return !snapshots_.empty();
}

std::vector<std::weak_ptr<RowSnapshot>> FeedBoard::take_snapshots() {
  MutexLock lock(mutex_);
  return std::exchange(snapshots_, {});
}

}  // namespace litefs::changes
