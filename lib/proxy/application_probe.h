// Finds out for the health check whether the application takes connections. It sends no request. Checks that come
// together share one connection. Thread rule: the proxy's loop.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "env/net/loop.h"

namespace litefs {

class ApplicationProbe {
 public:
  using Answer = std::function<void(bool listens)>;

  ApplicationProbe(EventLoop& loop, std::string address) : loop_(loop), address_(std::move(address)) {}

  // Answers during the call, or within kConnectMs.
  void ask(Answer answer);

 private:
  static constexpr int64_t kConnectMs = 2000;
  static constexpr int64_t kValidMs = 100;

  void finish(bool listens);

  EventLoop& loop_;
  const std::string address_;
  std::unique_ptr<Dial> dial_;
  std::vector<Answer> waiting_;
  bool listens_ = false;
  int64_t valid_until_ms_ = 0;
};

}  // namespace litefs
