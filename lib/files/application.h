// What the keeper asks of the processes that its node has started. Thread rule: one thread.
#pragma once

#include <cstdint>
#include <set>
#include <string>

namespace litefs {

class Application {
 public:
  virtual ~Application() = default;
  // Stops them until resume(), for `max_ms` at most, and no longer than the keeper lives. Some may run on, so a pause
  // only helps a round to settle, and proves nothing. False: none was stopped.
  virtual bool pause(int64_t max_ms) = 0;
  virtual void resume() = 0;
  // The files that they can write through a mapping, by their real paths.
  virtual std::set<std::string> mapped_files() = 0;
  // Whether one has this file open as a store does: for writing at any offset.
  virtual bool may_overwrite(const std::string& real_path) = 0;
};

}  // namespace litefs
