// The thread that writes a node's log, over a sink that hangs.
#include "env/log_thread.h"

#include <future>
#include <vector>

#include "test.h"

namespace litefs::test {
namespace {

// Takes no line before it is opened. Read `lines` after LogThread::stop().
struct HungSink final : LogSink {
  void write(LogLevel, std::string_view line) override {
    is_open.wait();
    lines.emplace_back(line);
  }

  std::promise<void> open;
  std::shared_future<void> is_open = open.get_future();
  std::vector<std::string> lines;
};

TEST_CASE("a log that hangs holds up no caller, and gets the lines later and in order") {
  const auto sink = std::make_shared<HungSink>();
  LogThread thread(system_runtime(), Log(sink));
  for (const char* line : {"one", "two", "three"}) thread.write(LogLevel::kInfo, line);
  sink->open.set_value();
  thread.stop();
  thread.write(LogLevel::kError, "after the stop");
  CHECK((sink->lines == std::vector<std::string>{"one", "two", "three", "after the stop"}));
}

TEST_CASE("a log that hangs for long drops lines, and says how many") {
  constexpr size_t kLines = 20;
  const auto sink = std::make_shared<HungSink>();
  LogThread thread(system_runtime(), Log(sink));
  for (size_t i = 0; i < kLines; ++i) thread.write(LogLevel::kInfo, std::string(LogThread::kQueuedBytesMax / 4, 'x'));
  sink->open.set_value();
  thread.stop();
  const size_t kept = sink->lines.size() - 1;
  CHECK(kept <= 6);
  CHECK(sink->lines.back().ends_with(" dropped_lines=" + std::to_string(kLines - kept)));
}

}  // namespace
}  // namespace litefs::test
