#include "tools/daemon/process_tree.h"

#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <filesystem>
#include <fstream>
#include <map>
#include <set>

#include "env/process.h"

namespace litefs {
namespace {

constexpr int64_t kKernelThreadFlag = 0x200000;  // PF_KTHREAD

// A process's pids, from the PID namespace of /proc down to its own.
std::vector<pid_t> pids_in_namespaces(const std::string& directory) {
  const std::vector<int64_t> pids = field_numbers(directory + "/status", "NSpid");
  return {pids.begin(), pids.end()};
}

std::vector<std::string> numbered_entries(const std::string& directory) {
  std::vector<std::string> names;
  std::error_code failed;
  for (std::filesystem::directory_iterator entry(directory, failed), end; entry != end; entry.increment(failed)) {
    std::string name = entry->path().filename();
    if (name.find_first_not_of("0123456789") == std::string::npos) names.push_back(std::move(name));
  }
  return names;
}

// One look at /proc, which names each process by its entry there.
class ProcView {
 public:
  ProcView() {
    std::error_code failed;
    self_ = std::filesystem::read_symlink("/proc/self", failed);
    if (const size_t count = pids_in_namespaces("/proc/self").size(); count > 1) depth_ = count - 1;
    // Without CONFIG_PROC_CHILDREN only a look at every process of the machine finds the children.
    if (access(("/proc/self/task/" + self_ + "/children").c_str(), R_OK) == 0) return;
    for (const std::string& name : numbered_entries("/proc")) {
      by_parent_[std::to_string(process_stat("/proc/" + name).parent)].push_back(name);
    }
  }

  const std::string& self() const { return self_; }

  std::vector<std::string> children_of(const std::string& name) {
    if (!by_parent_.empty()) return by_parent_[name];
    std::vector<std::string> children;
    const std::string threads = "/proc/" + name + "/task/";
    for (const std::string& thread : numbered_entries(threads)) {
      std::ifstream list(threads + thread + "/children");
      for (std::string child; list >> child;) children.push_back(child);
    }
    return children;
  }

  // 0 if the process is gone.
  pid_t pid_of(const std::string& name) const {
    if (depth_ == 0) return std::stoi(name);
    const std::vector<pid_t> pids = pids_in_namespaces("/proc/" + name);
    return depth_ < pids.size() ? pids[depth_] : 0;
  }

 private:
  std::string self_;
  size_t depth_ = 0;  // of this process's PID namespace below that of /proc
  std::map<std::string, std::vector<std::string>> by_parent_;
};

std::vector<ListedProcess> descendants_of(ProcView& proc, const std::string& top, const ChildFilter& accepts) {
  std::vector<ListedProcess> found;
  if (top.empty()) return found;
  std::vector<std::string> parents{top};
  std::set<std::string> seen{top};
  for (size_t i = 0; i < parents.size(); ++i) {
    for (const std::string& child : proc.children_of(parents[i])) {
      ListedProcess process{proc.pid_of(child), "/proc/" + child, "/proc/" + parents[i]};
      if (process.pid <= 0 || !seen.insert(child).second || (i == 0 && accepts && !accepts(process))) continue;
      found.push_back(std::move(process));
      parents.push_back(child);
    }
  }
  return found;
}

}  // namespace

bool ListedProcess::has_variable(const std::string& variable) const {
  std::ifstream variables(directory + "/environ");
  for (std::string each; std::getline(variables, each, '\0');) {
    if (each == variable) return true;
  }
  return false;
}

bool ListedProcess::is_halted() const {
  const char state = process_stat(directory).state;
  if (state != 'Z') return state == 'T' || state == 'X';
  // Only the main thread may have ended.
  return std::ranges::all_of(numbered_entries(directory + "/task"), [this](const std::string& thread) {
    return std::string_view("TXZ").contains(process_stat(directory + "/task/" + thread).state);
  });
}

std::optional<uint32_t> ListedProcess::user() const {
  const std::vector<int64_t> ids = field_numbers(directory + "/status", "Uid");
  return ids.empty() ? std::nullopt : std::optional(static_cast<uint32_t>(ids.front()));
}

std::optional<uint64_t> ListedProcess::written_bytes() const {
  const std::vector<int64_t> bytes = field_numbers(directory + "/io", "write_bytes");
  return bytes.empty() ? std::nullopt : std::optional(static_cast<uint64_t>(bytes.front()));
}

bool ListedProcess::runs_this_program() const {
  std::error_code unknown;
  return std::filesystem::read_symlink(directory + "/exe", unknown) ==
         std::filesystem::read_symlink("/proc/self/exe", unknown);
}

std::vector<ListedProcess> descendants(const ChildFilter& accepts) {
  ProcView proc;
  return descendants_of(proc, proc.self(), accepts);
}

std::vector<ListedProcess> descendants_of_parent() {
  ProcView proc;
  return descendants_of(proc, std::to_string(process_stat("/proc/self").parent), nullptr);
}

std::vector<ListedProcess> programs_besides(const std::vector<ListedProcess>& those) {
  std::error_code failed;
  std::set<std::string> known{"/proc/" + std::filesystem::read_symlink("/proc/self", failed).string()};
  for (const ListedProcess& process : those) known.insert(process.directory);
  std::vector<ListedProcess> found;
  for (const std::string& name : numbered_entries("/proc")) {
    ListedProcess process{.directory = "/proc/" + name};
    const int64_t flags = process_stat(process.directory).flags;
    if ((flags & kKernelThreadFlag) == 0 && !known.contains(process.directory)) found.push_back(std::move(process));
  }
  return found;
}

bool kill_descendants(const ChildFilter& accepts) {
  const std::vector<ListedProcess> found = descendants(accepts);
  for (const ListedProcess& process : found) kill(process.pid, SIGKILL);
  return !found.empty();
}

bool are_descendants_stuck(const ChildFilter& accepts) {
  for (const ListedProcess& process : descendants(accepts)) {
    if (kill(process.pid, SIGKILL) != 0) return false;
    const std::string threads = process.directory + "/task/";
    for (const std::string& thread : numbered_entries(threads)) {
      if (const char state = process_stat(threads + thread).state; state != 'D' && state != 'Z') return false;
    }
  }
  return true;
}

ChildFilter started_from_now() {
  // The start time tells a process from a later one that has got its pid.
  std::map<pid_t, int64_t> starts;
  for (const ListedProcess& process : descendants()) starts[process.pid] = process_stat(process.directory).start_ticks;
  return [starts](const ListedProcess& process) {
    const auto earlier = starts.find(process.pid);
    return earlier == starts.end() || earlier->second != process_stat(process.directory).start_ticks;
  };
}

bool is_shell(pid_t child) {
  const std::vector<ListedProcess> found =
      descendants([child](const ListedProcess& process) { return process.pid == child; });
  if (found.empty()) return false;
  // Not by its name, which for a script is the script's.
  std::error_code failed;
  const std::string program = std::filesystem::read_symlink(found[0].directory + "/exe", failed).filename();
  const std::set<std::string> shells{"ash", "bash", "busybox", "dash", "ksh", "mksh", "sh", "zsh"};
  return shells.contains(program);
}

}  // namespace litefs
