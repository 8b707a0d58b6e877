// A node gets its loops, threads, sleep and time from its environment (lib/env/runtime.h), so that a simulator can
// replace them. Only the layers that assemble a process may call the real ones.
#include <algorithm>
#include <array>
#include <fstream>
#include <string_view>

#include "test.h"

namespace litefs {
namespace {

constexpr std::array<std::string_view, 12> kDirectCalls = {
    "std::thread",     "std::jthread",         "std::async",        "this_thread::sleep",
    "_clock::now(",    "uv_event_loop(",       "system_runtime()",  "system_clock()",
    "system_random()", "wait_for(std::chrono", ".wait_until(mutex", "usleep("};

constexpr std::array<std::string_view, 12> kMayCallDirectly = {
    "lib/env/",
    "lib/embed/",
    "lib/files/",
    "lib/history/",
    "lib/import/",
    "lib/migrate/",
    "lib/operations/",
    "lib/tools/",
    "lib/base/mutex.h",                     // what Runtime::wait_until() is made of
    "lib/base/metrics.h",                   // measures durations, and decides nothing
    "lib/db/state/database_environment.h",  // the default for a database without a node
    "lib/sqlite/wal_writer.h",              // and for its WAL writer
};

// The first direct call in a line of code; empty if there is none.
std::string_view direct_call_in(std::string_view line) {
  const std::string_view code = line.substr(0, line.find("//"));
  const auto* found = std::find_if(kDirectCalls.begin(), kDirectCalls.end(),
                                   [&](std::string_view call) { return code.contains(call); });
  return found == kDirectCalls.end() ? "" : *found;
}

TEST_CASE("the library makes no loop, starts no thread and reads no time by itself") {
  const std::filesystem::path top = LITEFS_SOURCE_DIR;
  size_t files = 0;
  for (const auto& entry : std::filesystem::recursive_directory_iterator(top / "lib")) {
    const std::string path = entry.path().lexically_relative(top).string();
    const bool is_source = path.ends_with(".cc") || path.ends_with(".h");
    const auto allows = [&](std::string_view prefix) { return path.starts_with(prefix); };
    if (!is_source || std::any_of(kMayCallDirectly.begin(), kMayCallDirectly.end(), allows)) continue;
    ++files;
    std::ifstream in(entry.path());
    std::string line;
    for (int number = 1; std::getline(in, line); ++number) {
      const std::string call(direct_call_in(line));
      if (!call.empty()) FAIL_CHECK(path << ":" << number << ": " << call << ": use the environment's");
    }
  }
  CHECK(files > 100);
}

TEST_CASE("a direct call is found") {
  CHECK_FALSE(direct_call_in("  std::this_thread::sleep_for(kPause);").empty());
  CHECK_FALSE(direct_call_in("  const auto until = std::chrono::steady_clock::now() + kPause;").empty());
  CHECK_FALSE(direct_call_in("  std::thread thread_;").empty());
  CHECK_FALSE(direct_call_in("  changed_.wait_until(mutex_, until);").empty());
  CHECK(direct_call_in("  runtime_.wait_until(changed_, mutex_, until);").empty());
  CHECK(direct_call_in("  runtime_.sleep_for(kPause);  // not std::this_thread::sleep_for").empty());
}

}  // namespace
}  // namespace litefs
