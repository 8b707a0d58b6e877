// Tells the other nodes of the cluster, as far as they are known, that this node has become the primary.
//
// After `litefs promote --force` the former primary may live on where this node could not reach it, or be started
// again. It is told as soon as it answers, and takes no more writes then (failover/role_machine.cc). Replicas follow.
// Where one of them is itself the primary by now, in a higher epoch, this node hears of that. Thread rule: the loop's
// thread.
#pragma once

#include <deque>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "base/repeat_log.h"
#include "repl/introduction.h"

namespace litefs {

class Succession {
 public:
  // A node that does not answer is tried after a second, and then after pauses that grow; one that has been told at
  // times.
  static constexpr int64_t kTickMs = 1000;
  static constexpr int64_t kToldMs = 30'000;

  // `superseded`: another node of the cluster is primary in a higher epoch, at this URL.
  using Superseded = std::function<void(const wire::Welcome& primary, const std::string& url)>;
  Succession(EventLoop& loop, const Log& log, const std::vector<std::string>& urls, const wire::Hello& self,
             Superseded superseded);

  // Tells the one at `url`, or all of them if that is empty, at the next tick, whatever they have answered.
  void tell_again(const std::string& url);

 private:
  struct Other {
    std::string url;
    int64_t next_ms = 0;
    int64_t pause_ms = kTickMs;
    bool is_asked = false;
    std::unique_ptr<Introduction> introduction{};
  };
  void tick();
  void answered(Other& other, const wire::Welcome& there);
  void refused(Other& other, const Error& why, const std::string& primary_url);

  EventLoop& loop_;
  RepeatLog log_;
  const wire::Hello self_;
  const Superseded superseded_;
  std::deque<Other> others_;
  std::unique_ptr<Timer> timer_;
};

}  // namespace litefs
