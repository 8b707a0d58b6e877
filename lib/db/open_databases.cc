#include "db/open_databases.h"

#include <algorithm>

#include "db/lifecycle/lifecycle.h"

namespace litefs {

void OpenDatabases::opened(std::shared_ptr<Database> database) {
  const std::string& name = database->name();
  MutexLock lock(mutex_);
  if (places_.contains(name)) return;
  const int64_t now_ns = clock_.monotonic_ns();
  const auto unused = unused_ns_.extract(database.get());
  const bool came_back = unused && now_ns - unused.mapped() < kUnusedNs;
  places_[name] = queue_.insert(queue_.end(), {std::move(database), now_ns, came_back});
}

void OpenDatabases::closed(const std::string& name) {
  std::shared_ptr<Database> last;  // goes without the mutex
  MutexLock lock(mutex_);
  auto place = places_.find(name);
  if (place == places_.end()) return;
  last = std::move(place->second->database);
  queue_.erase(place->second);
  places_.erase(place);
}

std::vector<std::shared_ptr<Database>> OpenDatabases::all() {
  MutexLock lock(mutex_);
  std::vector<std::shared_ptr<Database>> databases;
  databases.reserve(queue_.size());
  for (const Open& open : queue_) databases.push_back(open.database);
  return databases;
}

OpenDatabases::Look OpenDatabases::next() {
  const int64_t now_ns = clock_.monotonic_ns();
  MutexLock lock(mutex_);
  if (!has_surplus()) return {};
  queue_.splice(queue_.end(), queue_, queue_.begin());
  Open& open = queue_.back();
  const bool was_used = open.database->lifecycle().take_used();
  if (was_used) open.used_ns = now_ns;
  // One that was used since the last look has another round in any case.
  const bool is_kept = open.came_back && queue_.size() <= recent_max_ && now_ns - open.used_ns < kUnusedNs;
  const bool is_recent = queue_.size() <= max_ && now_ns - open.used_ns < kBrieflyNs;
  const bool is_unused = open.was_found_unused = !was_used && !is_kept && !is_recent;
  if (is_unused) unused_ns_[open.database.get()] = now_ns;
  return {open.database, is_unused};
}

// One that was found unused and is still open has a connection, and is not worth another try.
bool OpenDatabases::has_surplus() const {
  return queue_.size() > max_ ||
         (unused_ns_.size() > kManyResting && !std::ranges::all_of(queue_, &Open::was_found_unused));
}

bool OpenDatabases::are_too_many() {
  MutexLock lock(mutex_);
  return has_surplus();
}

void OpenDatabases::make_room(size_t looks_max) {
  for (size_t looks = 0; looks < looks_max; ++looks) {
    const Look look = next();
    if (!look.database) return;
    if (look.is_unused) static_cast<void>(look.database->lifecycle().rest());
  }
}

}  // namespace litefs
