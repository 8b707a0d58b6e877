// Logs what an application is refused, as all it sees is an errno. The same refusal is logged once while it repeats.
// Thread rule: any thread; nothing is called under the mutex.
#pragma once

#include <chrono>
#include <map>
#include <string>
#include <utility>

#include "base/log.h"
#include "base/mutex.h"
#include "base/result.h"
#include "sqlite/file_name.h"

namespace litefs {

class RefusalLog {
 public:
  explicit RefusalLog(Log log) : log_(std::move(log)) {}

  // Returns `status`, and logs it if it is an error.
  Status refused(const FileName& file, Status status);

 private:
  Log log_;
  Mutex mutex_;
  // When each was last.
  std::map<std::string, std::chrono::steady_clock::time_point> refusals_ GUARDED_BY(mutex_);
};

}  // namespace litefs
