// The objects that an audit has to read: a verification has reported them, or a listing shows that they were rewritten.
// They are kept from one run to the next. Thread rule: any thread. The mutex is a leaf.
#pragma once

#include <set>

#include "backup/read/inventory.h"

namespace litefs {

class SuspectObjects {
 public:
  void add(ObjectId object) {
    MutexLock lock(mutex_);
    suspects_.insert(object);
  }

  // Adds those that had another version in the last call.
  void note_listed(ObjectVersions versions) {
    MutexLock lock(mutex_);
    for (const auto& [object, version] : versions) {
      const auto before = versions_.find(object);
      if (before != versions_.end() && before->second != version) suspects_.insert(object);
    }
    versions_ = std::move(versions);
  }

  void remove(ObjectId object) {
    MutexLock lock(mutex_);
    suspects_.erase(object);
  }

  std::set<ObjectId> all() {
    MutexLock lock(mutex_);
    return suspects_;
  }

 private:
  Mutex mutex_;
  std::set<ObjectId> suspects_ GUARDED_BY(mutex_);
  ObjectVersions versions_ GUARDED_BY(mutex_);
};

}  // namespace litefs
