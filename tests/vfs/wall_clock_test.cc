// A timed wait must end on time, whatever the wall clock does.
//
// This program's wall clock is a year ahead of the kernel's. To a wait that goes by it, that is a step back by a year.
#include <doctest/doctest.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <future>
#include <litefs/testing.hpp>

#include "base/mutex.h"

// NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name): libc's names are reserved
extern "C" [[gnu::visibility("default")]] int clock_gettime(clockid_t clock, timespec* now) noexcept {
  const int result = static_cast<int>(syscall(SYS_clock_gettime, clock, now));
  if (result == 0 && clock == CLOCK_REALTIME) now->tv_sec += 365L * 24 * 3600;
  return result;
}

using namespace std::chrono_literals;

TEST_CASE("a condition variable's deadline passes after the wall clock has stepped back") {
  litefs::Mutex mutex;
  litefs::CondVar never;
  const litefs::MutexLock lock(mutex);
  const auto deadline = std::chrono::steady_clock::now() + 50ms;
  while (never.wait_until(mutex, deadline)) continue;
  CHECK(std::chrono::steady_clock::now() >= deadline);
  CHECK_FALSE(never.wait_until(mutex, std::chrono::steady_clock::time_point::min()));
}

TEST_CASE("an application's waits time out after the wall clock has stepped back") {
  litefs::testing::Cluster cluster(1);
  const litefs::Database app = cluster.primary({10min}).database("app.db");
  app.connect().execute("CREATE TABLE t(x)");
  const litefs::Position later{.txid = 1000};
  CHECK_THROWS_AS(app.wait_for(later, {50ms}), litefs::Error);
  std::promise<std::error_code> ended;
  const litefs::Task wait = app.async_wait_for(later, [&](std::error_code code) { ended.set_value(code); }, {300ms});
  CHECK(ended.get_future().get() == litefs::Errc::timed_out);
}
