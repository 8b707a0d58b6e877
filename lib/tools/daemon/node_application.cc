#include "tools/daemon/node_application.h"

#include <fcntl.h>

#include <chrono>
#include <csignal>
#include <filesystem>
#include <fstream>
#include <map>
#include <vector>

#include "env/process.h"
#include "tools/daemon/lifeline.h"
#include "tools/daemon/process_tree.h"

namespace litefs {
namespace {

constexpr std::chrono::milliseconds kHaltedWithin{100};
constexpr std::chrono::microseconds kHaltLookEvery{50};

struct PausedProcess {
  ListedProcess process;
  Lifeline lifeline{};  // continues it if the keeper dies
  bool is_stopped = false;
};

std::vector<ListedProcess> processes_of_application() {
  std::vector<ListedProcess> found = descendants_of_parent();
  std::erase_if(found, [](const ListedProcess& process) { return process.runs_this_program(); });
  return found;
}

bool await_halt(const ListedProcess& process, std::chrono::steady_clock::time_point until) {
  // A traced process has the state 't' instead, and takes its SIGSTOP before it runs again.
  for (; !process.is_halted() && process_stat(process.directory).state != 't';
       std::this_thread::sleep_for(kHaltLookEvery)) {
    if (std::chrono::steady_clock::now() >= until) return false;
  }
  return true;
}

// `su` and `sudo` stop themselves for good if they find their child stopped. So a child stops only after its parent,
// and goes on before it.
std::vector<PausedProcess> stop_application() {
  std::vector<PausedProcess> all;
  std::map<std::string, size_t> places;
  for (const ListedProcess& process : processes_of_application()) {
    places[process.directory] = all.size();
    all.push_back({process});
  }
  const auto until = std::chrono::steady_clock::now() + kHaltedWithin;
  for (PausedProcess& one : all) {
    if (const auto place = places.find(one.process.parent_directory); place != places.end()) {
      const PausedProcess& parent = all[place->second];
      if (!parent.is_stopped || !await_halt(parent.process, until)) continue;
    }
    Result<Lifeline> lifeline = Lifeline::create(SIGCONT);
    if (one.process.is_halted() || !lifeline.ok() || lifeline.value().attach_to_process(one.process.pid) != 0) continue;
    one.lifeline = std::move(lifeline).value();
    one.is_stopped = kill(one.process.pid, SIGSTOP) == 0;
  }
  std::erase_if(all, [](const PausedProcess& one) { return !one.is_stopped; });
  return all;
}

}  // namespace

bool NodeApplication::pause(int64_t max_ms) {
  std::promise<bool> stopped;
  std::future<bool> has_any = stopped.get_future();
  resumer_ = std::thread([max_ms, stopped = std::move(stopped), end = pause_.get_future()]() mutable {
    const auto until = std::chrono::steady_clock::now() + std::chrono::milliseconds(max_ms);
    std::vector<PausedProcess> paused = stop_application();
    stopped.set_value(!paused.empty());
    end.wait_until(until);
    for (; !paused.empty(); paused.pop_back()) kill(paused.back().process.pid, SIGCONT);
  });
  if (has_any.get()) return true;
  resume();
  return false;
}

void NodeApplication::resume() {
  if (!resumer_.joinable()) return;
  pause_ = {};
  resumer_.join();
}

std::set<std::string> NodeApplication::mapped_files() {
  std::set<std::string> paths;
  for (const ListedProcess& process : processes_of_application()) {
    std::ifstream mappings(process.directory + "/maps");
    // "ADDRESSES RIGHTS OFFSET DEVICE INODE PATH", where the rights are as "rw-s".
    for (std::string line; std::getline(mappings, line);) {
      const size_t rights = line.find(' ') + 1, path = line.find('/');
      if (path != std::string::npos && line[rights + 1] == 'w' && line[rights + 3] == 's' &&
          !line.ends_with(" (deleted)"))
        paths.insert(line.substr(path));
    }
  }
  return paths;
}

bool NodeApplication::may_overwrite(const std::string& real_path) {
  namespace fs = std::filesystem;
  for (const ListedProcess& process : processes_of_application()) {
    std::error_code ended, closed;
    for (fs::directory_iterator at(process.directory + "/fd", ended), end; !ended && at != end; at.increment(ended)) {
      if (fs::read_symlink(at->path(), closed) != real_path) continue;
      std::ifstream info(process.directory + "/fdinfo/" + at->path().filename().string());
      for (std::string word; info >> word && word != "flags:";) continue;
      if (int flags = 0; info >> std::oct >> flags && (flags & O_ACCMODE) != O_RDONLY && (flags & O_APPEND) == 0)
        return true;
    }
  }
  return false;
}

}  // namespace litefs
