// A pool on a runtime that has room for few threads.
#include "env/worker_pool.h"

#include <future>
#include <system_error>

#include "env/net/loop.h"
#include "test.h"

namespace litefs {
namespace {

class CrowdedRuntime final : public Runtime {
 public:
  explicit CrowdedRuntime(int threads_left) : threads_left_(threads_left) {}

  std::unique_ptr<Thread> start_thread(const std::string& name, std::function<void()> body) override {
    if (threads_left_-- <= 0) throw std::system_error(std::make_error_code(std::errc::resource_unavailable_try_again));
    return real_.start_thread(name, std::move(body));
  }
  std::unique_ptr<EventLoop> make_loop(const Log& log) override { return real_.make_loop(log); }
  TimePoint now() override { return real_.now(); }
  void sleep_for(std::chrono::nanoseconds duration) override { real_.sleep_for(duration); }
  bool wait_until(CondVar& condition, Mutex& mutex, TimePoint deadline) REQUIRES(mutex) override {
    return real_.wait_until(condition, mutex, deadline);
  }

 private:
  Runtime& real_ = system_runtime();
  int threads_left_;
};

TEST_CASE("a pool that cannot start all its threads fails, and ends the others") {
  CrowdedRuntime runtime(1);
  CHECK_THROWS_AS(WorkerPool(runtime, "test", 3), std::system_error);
}

TEST_CASE("a pool that cannot grow works with the threads that it has") {
  CrowdedRuntime runtime(1);
  std::promise<int> result;
  std::future<int> answer = result.get_future();
  WorkerPool pool(runtime, "test", 1);
  pool.grow_to(3);
  pool.post([&] { result.set_value(7); });
  CHECK(answer.get() == 7);
}

TEST_CASE("a pool without a thread leaves a job to the caller if it cannot start one") {
  CrowdedRuntime runtime(0);
  WorkerPool pool(runtime, "test", {.kept = 0, .max = 1});
  std::function<void()> job = [] {};
  CHECK(!pool.try_post(job));
  CHECK(job != nullptr);
}

TEST_CASE("a job that finds all threads busy starts another") {
  std::promise<int> first, second;
  WorkerPool pool(system_runtime(), "test", {.kept = 0, .max = 2});
  std::future<int> of_first = first.get_future(), of_second = second.get_future();
  pool.post([&] { first.set_value(of_second.get() + 1); });
  pool.post([&] { second.set_value(7); });
  CHECK(of_first.get() == 8);
  pool.stop();
}

}  // namespace
}  // namespace litefs
