// litefs-sim SEED SOURCE BUILD STEPS PROGRAM [ARGUMENT...]
//
// Runs a program and all that it starts, so that the same seed gives the same run. Its last line has the hash of that
// run. STEPS is a file for a line on each system call, or "-". tests/sim/run is the command for people.
//
// The program has namespaces of its own, and so needs root. It finds the two directories as /dev/shm/source and
// /dev/shm/build, and works in /dev/shm/story, so that a seed does not depend on where they are.
#include <fcntl.h>
#include <sched.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/time.h>
#include <sys/wait.h>

#include <csignal>
#include <fstream>
#include <iomanip>
#include <iostream>

#include "scheduler.h"

namespace litefs::sim {
namespace {

constexpr int kSimulatorFailed = 70;
constexpr int kSkipped = 77;
constexpr int kWatchdogSeconds = 5;
const std::string kTop = "/dev/shm";

void mount_at(const std::string& name, const std::string& source, const char* type, unsigned long flags) {
  const std::string place = kTop + "/" + name;
  must(mkdir(place.c_str(), 0755), "mkdir");
  must(mount(source.c_str(), place.c_str(), type, flags, "size=512m,mode=755"), name.c_str());
}

void make_directories(const char* source, const char* build) {
  must(unshare(CLONE_NEWNS | CLONE_NEWNET | CLONE_NEWUTS), "unshare");
  must(mount("none", "/", nullptr, MS_REC | MS_PRIVATE, nullptr), "mount");
  must(mount("proc", "/proc", "proc", 0, nullptr), "mount /proc");
  must(sethostname("simulator", 9), "sethostname");
  const Descriptor sources(must(open(source, O_PATH), source)), programs(must(open(build, O_PATH), build));
  must(mount("simulator", kTop.c_str(), "tmpfs", 0, "mode=755"), "mount");
  mount_at("source", "/proc/self/fd/" + std::to_string(sources.get()), nullptr, MS_BIND);
  mount_at("build", "/proc/self/fd/" + std::to_string(programs.get()), nullptr, MS_BIND);
  mount_at("story", "story", "tmpfs", 0);
  // `litefs run` writes the preloaded library there, and a seed must not see what another run has left.
  must(mount("cache", "/var/cache", "tmpfs", 0, "mode=755"), "mount /var/cache");
  must(chdir((kTop + "/story").c_str()), "chdir");
  umask(022);
}

void start_watchdog() {
  struct sigaction interrupt = {};
  interrupt.sa_handler = [](int) {};
  const itimerval period{{kWatchdogSeconds, 0}, {kWatchdogSeconds, 0}};
  must(sigaction(SIGALRM, &interrupt, nullptr), "sigaction");
  must(setitimer(ITIMER_REAL, &period, nullptr), "setitimer");
}

int simulate(char** words) {
  std::ofstream steps;
  if (std::string_view(words[4]) != "-") steps.open(words[4]);
  make_directories(words[2], words[3]);
  World world(std::stoull(words[1]));
  Processes processes(world);
  Kernel kernel(world, processes, kTop + "/scratch");
  kernel.files().add_disk(kTop + "/story", world.machine(""), false);
  Scheduler scheduler(world, processes, kernel, steps.is_open() ? &steps : nullptr);
  processes.start(words + 5, Kernel::untraced_calls());
  start_watchdog();
  const int status = scheduler.run();
  std::cout << "trace " << std::hex << std::setw(16) << std::setfill('0') << world.hash << std::dec << " after "
            << scheduler.call_count() << " calls and " << world.now / kSecond << " s" << std::endl;
  return status;
}

}  // namespace
}  // namespace litefs::sim

int main(int count, char** words) {
  if (count < 6) {
    std::cerr << "usage: litefs-sim SEED SOURCE BUILD STEPS PROGRAM [ARGUMENT...]\n";
    return 2;
  }
  if (unshare(CLONE_NEWPID) != 0) {
    std::cout << "skipped: the simulator needs root with CAP_SYS_ADMIN\n";
    return litefs::sim::kSkipped;
  }
  // As the first process of its namespace, the child takes all others with it.
  if (const pid_t child = fork()) {
    int status = 0;
    return waitpid(child, &status, 0) == child && WIFEXITED(status) ? WEXITSTATUS(status)
                                                                    : litefs::sim::kSimulatorFailed;
  }
  try {
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    close_range(3, ~0U, 0);
    return litefs::sim::simulate(words);
  } catch (const std::exception& error) {
    std::cout << "SIMULATOR: " << error.what() << std::endl;
    return litefs::sim::kSimulatorFailed;
  }
}
