#include "changes/feed_service.h"

#include <algorithm>

#include "base/file_choice.h"
#include "base/glob.h"
#include "changes/feed_reader.h"

namespace litefs::changes {
namespace {

// For turns, and as many for snapshots. So one large copy or transaction does not hold up the other databases.
constexpr size_t kFeedThreads = 2;
// Between the beginnings of two turns of one feed, so that quick commits share a turn.
constexpr std::chrono::milliseconds kTurnsApart{1};
// With more feeds than this, none keeps descriptors between its turns. Databases need them more.
constexpr size_t kOpenFeedsMax = 16;
constexpr std::chrono::seconds kSavesAtStopMax{1};

}  // namespace

void FeedService::start() {
  node_->watchers().add(*this);
  for (const std::shared_ptr<Database>& database : node_->store().all()) {
    if (!is_chosen(database->name())) continue;
    if (database->state() == DatabaseState::kReady && database->position() == Position()) continue;
    MutexLock lock(mutex_);
    add(database->name(), false);
  }
  snapshot_workers_.grow_to(kFeedThreads);
  if (node_->environment().backup) backup_worker_.grow_to(1);
  while (threads_.size() < kFeedThreads) threads_.push_back(runtime_.start_thread("changes", [this] { run(); }));
}

void FeedService::stop() {
  if (threads_.empty()) return;
  node_->watchers().remove(*this);
  std::vector<Feed*> feeds;
  {
    MutexLock lock(mutex_);
    is_stopping_ = true;
    for (const auto& [name, entry] : entries_) feeds.emplace_back(entry.feed.get())->cancel();
  }
  changed_.notify_all();
  threads_.clear();
  snapshot_workers_.stop();
  backup_worker_.stop();
  const Runtime::TimePoint until = runtime_.now() + kSavesAtStopMax;
  for (Feed* feed : feeds) feed->stop(runtime_.now() < until);
}

bool FeedService::is_chosen(const std::string& name) const {
  const auto matches = [&](const std::string& pattern) { return pattern == name || matches_glob(pattern, name); };
  return name != kArchiveName && std::ranges::any_of(options_.databases, matches);
}

void FeedService::position_moved(const std::string& name, std::span<const TransactionInfo>) {
  if (!is_chosen(name)) return;
  MutexLock lock(mutex_);
  add(name, true);
  wake(name);
}

void FeedService::database_changed(const std::string& name) {
  MutexLock lock(mutex_);
  wake(name);
}

void FeedService::add(const std::string& name, bool is_new) {
  Entry& entry = entries_[name];
  if (entry.feed) return;
  const auto wake_feed = [this, name] { database_changed(name); };
  const auto wake_readers = [this, name] {
    MutexLock lock(listener_mutex_);
    if (listener_) listener_(name);
    ++news_counts_[name];
    has_news_.notify_all();
  };
  entry.feed = std::make_unique<Feed>(
      *node_, Feed::Settings{name, is_new, {wake_feed, wake_readers}, snapshot_workers_, backup_worker_, warnings_});
  schedule(entry, runtime_.now());
}

void FeedService::wake(const std::string& name) {
  const auto found = entries_.find(name);
  if (found == entries_.end() || std::exchange(found->second.is_woken, true)) return;
  Entry& entry = found->second;
  if (!entry.is_running) schedule(entry, std::min(entry.due, std::max(runtime_.now(), entry.earliest)));
}

void FeedService::schedule(Entry& entry, Runtime::TimePoint due) {
  queue_.erase({entry.due, &entry});
  queue_.emplace(entry.due = due, &entry);
  changed_.notify_one();
}

// Null: the service stops.
FeedService::Entry* FeedService::take_due() {
  MutexLock lock(mutex_);
  while (!is_stopping_) {
    if (queue_.empty()) {
      changed_.wait(mutex_);
      continue;
    }
    const auto [due, entry] = *queue_.begin();
    if (due > runtime_.now()) {
      runtime_.wait_until(changed_, mutex_, due);
      continue;
    }
    queue_.erase(queue_.begin());
    if (!queue_.empty()) changed_.notify_one();  // the other thread may sleep beyond the next one's time
    entry->is_running = true;
    entry->is_woken = false;
    entry->earliest = runtime_.now() + kTurnsApart;
    entry->keeps_files = entries_.size() <= kOpenFeedsMax;
    return entry;
  }
  return nullptr;
}

void FeedService::run() {
  PageCodec codec;
  while (Entry* const entry = take_due()) {
    Feed& feed = *entry->feed;
    const Runtime::TimePoint due = feed.turn(codec);
    if (!entry->keeps_files) feed.close_files();
    const FeedStatus::State state = feed.board().view().state;
    MutexLock lock(mutex_);
    troubled_.erase(&feed);
    if (state >= FeedStatus::State::kPaused) troubled_[&feed] = state;
    entry->is_running = false;
    // This thread looks at the queue next, so the other one need not be woken.
    entry->due = std::max(runtime_.now(), entry->is_woken ? std::min(due, entry->earliest) : due);
    queue_.emplace(entry->due, entry);
    turn_ended_.notify_all();
  }
}

Feed* FeedService::find(const std::string& name) {
  MutexLock lock(mutex_);
  const auto found = entries_.find(name);
  return found == entries_.end() ? nullptr : found->second.feed.get();
}

Result<std::shared_ptr<FeedStream>> FeedService::open(const FeedRequest& request) {
  const std::string& name = request.database;
  if (!is_chosen(name)) return has_no_feed(name);
  const TablePatterns excluded(options_.excluded_tables);
  for (const std::string& table : request.tables) {
    if (excluded.match(table))
      return Error(ErrorCode::kInvalid, "tables: changes.exclude-tables leaves out '" + table + "'");
  }
  return std::shared_ptr<FeedStream>(
      std::make_shared<FeedReader>(*node_, warnings_, request, [this, name]() -> FeedBoard* {
        Feed* const feed = find(name);
        return feed ? &feed->board() : nullptr;
      }));
}

void FeedService::set_listener(Listener listener) {
  MutexLock lock(listener_mutex_);
  listener_ = std::move(listener);
}

uint64_t FeedService::news_count(const std::string& database) {
  MutexLock lock(listener_mutex_);
  return news_counts_[database];
}

void FeedService::wait_for_news(const std::string& database, uint64_t seen, std::chrono::milliseconds time_max) {
  const Runtime::TimePoint until = runtime_.now() + time_max;
  MutexLock lock(listener_mutex_);
  while (news_counts_[database] == seen && runtime_.wait_until(has_news_, listener_mutex_, until)) continue;
}

// The caller takes the feed's next turn.
Status FeedService::while_closed(const std::string& database, const std::function<Status()>& work) {
  if (!find(database)) return work();
  Entry* entry = nullptr;
  {
    MutexLock lock(mutex_);
    entry = &entries_[database];
    while (entry->is_running) turn_ended_.wait(mutex_);
    queue_.erase({entry->due, entry});
    entry->is_running = true;
  }
  entry->feed->stop(false);
  entry->feed->board().forget_recent();
  // The feed has forgotten whether it owes a review, and a deleted database has no next commit that would bring one.
  warnings_.review(database, nullptr, rows::Schema());
  Status done = work();
  MutexLock lock(mutex_);
  entry->is_running = false;
  schedule(*entry, runtime_.now());
  turn_ended_.notify_all();
  return done;
}

std::vector<FeedStatus> FeedService::statuses() {
  std::vector<Feed*> feeds;
  {
    MutexLock lock(mutex_);
    for (const auto& [name, entry] : entries_) feeds.push_back(entry.feed.get());
  }
  std::vector<FeedStatus> all(feeds.size());
  std::ranges::transform(feeds, all.begin(), &Feed::status);
  return all;
}

std::optional<FeedStatus> FeedService::trouble() {
  Feed* worst = nullptr;
  {
    MutexLock lock(mutex_);
    if (troubled_.empty() || is_stopping_) return std::nullopt;
    worst = std::ranges::max_element(troubled_, {}, [](const auto& entry) { return entry.second; })->first;
  }
  FeedStatus status = worst->status();
  return status.state >= FeedStatus::State::kPaused ? std::optional(std::move(status)) : std::nullopt;
}

void FeedService::note_webhook(const std::string& database, bool is_failing) {
  if (find(database)) warnings_.note_webhook(database, is_failing, node_->is_primary());
}

std::vector<FeedTransaction> FeedService::recent(const std::string& database) {
  Feed* const feed = find(database);
  return feed ? feed->board().recent() : std::vector<FeedTransaction>();
}

}  // namespace litefs::changes
