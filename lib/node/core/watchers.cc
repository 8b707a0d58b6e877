#include "node/core/watchers.h"

namespace litefs {

void NodeWatchers::add(NodeWatcher& watcher) {
  MutexLock lock(mutex_);
  watchers_.push_back(&watcher);
  has_any_ = true;
}

void NodeWatchers::remove(NodeWatcher& watcher) {
  MutexLock lock(mutex_);
  std::erase(watchers_, &watcher);
  has_any_ = !watchers_.empty();
}

DatabaseWaits::DatabaseWaits(NodeWatchers& watchers, EventLoop& loop) : watchers_(watchers), loop_(loop) {
  watchers_.add(*this);
}

DatabaseWaits::~DatabaseWaits() { watchers_.remove(*this); }

DatabaseWaits::Wait DatabaseWaits::wait(const std::string& name, Look look) {
  MutexLock lock(mutex_);
  const auto entry = waits_.emplace(name, std::make_shared<Look>(std::move(look)));
  return Wait(this, [entry](DatabaseWaits* self) {
    const std::shared_ptr<Look> ends_unlocked = entry->second;
    MutexLock ending(self->mutex_);
    self->waits_.erase(entry);
  });
}

void DatabaseWaits::database_changed(const std::string& name) {
  MutexLock lock(mutex_);
  if (waits_.contains(name)) set_due(name);
}

void DatabaseWaits::role_changed() {
  MutexLock lock(mutex_);
  for (const auto& entry : waits_) set_due(entry.first);
}

void DatabaseWaits::set_due(const std::string& name) {
  if (due_.empty()) {
    loop_.post([this, alive = std::weak_ptr(alive_)] {
      if (!alive.expired()) call_due();
    });
  }
  due_.insert(name);
}

void DatabaseWaits::call_due() {
  std::vector<std::weak_ptr<Look>> looks;
  {
    MutexLock lock(mutex_);
    for (const std::string& name : due_) {
      for (auto [entry, end] = waits_.equal_range(name); entry != end; ++entry) looks.push_back(entry->second);
    }
    due_.clear();
  }
  for (const std::weak_ptr<Look>& look : looks) {
    if (const std::shared_ptr<Look> waits = look.lock()) (*waits)();
  }
}

}  // namespace litefs
