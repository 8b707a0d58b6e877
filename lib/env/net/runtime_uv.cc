// The Runtime of a real process (env/runtime.h).
#include <thread>
#include <utility>

#include "env/net/loop.h"
#include "env/runtime.h"
#include "env/worker_pool.h"

namespace litefs {
namespace {

class SystemThread final : public Thread {
 public:
  SystemThread(const std::string& name, std::function<void()> body)
      : thread_([name, body = std::move(body)] {
          name_thread(name);
          body();
        }) {}
  ~SystemThread() override { thread_.join(); }

 private:
  std::thread thread_;
};

class SystemRuntime final : public Runtime {
 public:
  std::unique_ptr<EventLoop> make_loop(const Log& log) override { return uv_event_loop(log); }
  std::unique_ptr<Thread> start_thread(const std::string& name, std::function<void()> body) override {
    return std::make_unique<SystemThread>(name, std::move(body));
  }
  TimePoint now() override { return std::chrono::steady_clock::now(); }
  void sleep_for(std::chrono::nanoseconds duration) override { std::this_thread::sleep_for(duration); }
  bool wait_until(CondVar& condition, Mutex& mutex, TimePoint deadline) REQUIRES(mutex) override {
    return condition.wait_until(mutex, deadline);
  }
};

}  // namespace

Runtime& system_runtime() {
  // Never destroyed: the threads of a node inside an application may run while the process exits.
  static Runtime* const runtime = new SystemRuntime();
  return *runtime;
}

}  // namespace litefs
