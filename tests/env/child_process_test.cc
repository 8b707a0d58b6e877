// Child processes, also beside a thread that reaps all of them.
#include "env/child_process.h"

#include <fcntl.h>
#include <unistd.h>

#include <atomic>
#include <csignal>
#include <thread>

#include "env/descriptor.h"
#include "env/process.h"
#include "env/quiet_signals.h"
#include "test.h"

namespace litefs::test {
namespace {

ChildProcess::Outcome run_script(const std::string& script, const ChildProcess::Limits& limits = {}) {
  const ChildProcess::Program shell{.words = {"sh", "-c", script},
                                    .descriptors = {ChildProcess::kNull, ChildProcess::kOutput, ChildProcess::kOutput}};
  return ChildProcess::run("run a script", shell, limits).value();
}

TEST_CASE("a program's output and exit code are kept while another thread reaps all children") {
  std::atomic<bool> is_done = false;
  std::thread reaper([&] {
    for (; !is_done; usleep(100)) ChildProcess::reap_all();
  });
  for (int code = 0; code < 20; ++code) {
    const ChildProcess::Outcome outcome = run_script("echo out; echo err >&2; exit " + std::to_string(code));
    CHECK(outcome.exit_code == code);
    CHECK(outcome.output == "out\nerr\n");
  }
  is_done = true;
  reaper.join();
}

TEST_CASE("a program ends at its limits, and what it leaves is not waited for") {
  const QuietSignals quiet;  // which the program does not inherit
  CHECK(run_script("exec sleep 1h", {.is_cancelled = [] { return true; }}).exit_code == 128 + SIGTERM);
  CHECK_FALSE(run_script("exec sleep 1h", {.time_max = std::chrono::milliseconds(1)}).exit_code.has_value());
  CHECK(run_script("seq 50000", {.output_bytes_max = 3}).output == "1\n2");
  CHECK(kill(std::stoi(run_script("sleep 1h & echo $!").output), SIGKILL) == 0);
  CHECK(ChildProcess::run("run it", {.words = {"/no/such/program"}}, {}).error().code() == ErrorCode::kNotFound);
}

TEST_CASE("a death by a signal is told from an exit with the same code") {
  const ChildProcess exited = ChildProcess::fork("fork", [] { _exit(128 + SIGKILL); }).value();
  const ChildProcess killed = ChildProcess::clone("clone", 0, pause).value();
  killed.signal(SIGKILL);
  CHECK(exited.wait(ChildProcess::kForEver) == killed.wait(ChildProcess::kForEver));
  CHECK_FALSE(exited.has_died_of(SIGKILL));
  CHECK(killed.has_died_of(SIGKILL));
}

TEST_CASE("a child keeps only its descriptors, and its name does not confuse the reader of its stat") {
  int ends[2];
  REQUIRE(pipe2(ends, O_CLOEXEC) == 0);
  Descriptor reader(ends[0]), writer(ends[1]);
  const auto idle = [] {
    ChildProcess::detach("a) Z 1 (b");
    ChildProcess::keep_only({});
    pause();
  };
  const ChildProcess child = ChildProcess::fork("fork", idle).value();
  writer.reset();
  char byte = 0;
  CHECK(read(reader.get(), &byte, 1) == 0);
  const std::string directory = "/proc/" + std::to_string(child.pid());
  CHECK(process_stat(directory).pid == child.pid());
  CHECK(process_stat(directory).parent == getpid());
  child.signal(SIGKILL);
  child.wait(ChildProcess::kForEver);
  CHECK(process_stat(directory).state == 'X');
}

}  // namespace
}  // namespace litefs::test
