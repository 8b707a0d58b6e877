// For the keeper of the files: the other processes that its node has started, apart from those of litefs itself.
//
// A pause is SIGSTOP and SIGCONT. Processes that are stopped already, as by the guard, are left alone.
//
// Thread rule: one thread. Another one ends a pause that has lasted too long.
#pragma once

#include <future>
#include <thread>

#include "files/application.h"

namespace litefs {

class NodeApplication final : public Application {
 public:
  NodeApplication() = default;
  ~NodeApplication() override { resume(); }
  NodeApplication(const NodeApplication&) = delete;
  NodeApplication& operator=(const NodeApplication&) = delete;

  bool pause(int64_t max_ms) override;
  void resume() override;
  std::set<std::string> mapped_files() override;
  bool may_overwrite(const std::string& real_path) override;

 private:
  std::promise<void> pause_;  // replacing it wakes the thread
  std::thread resumer_;
};

}  // namespace litefs
