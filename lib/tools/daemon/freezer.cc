#include "tools/daemon/freezer.h"

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <vector>

namespace litefs {
namespace {

// A process may fork before it stops, so each round that finds a new one is followed by another.
constexpr int kFreezeRoundsMax = 20;
// So often in one freeze stopped processes may be found running. Whoever has paused them continues them once.
constexpr int kEscapesMax = 2;

}  // namespace

bool Freezer::freeze() {
  if (!std::exchange(is_frozen_, true)) is_cgroup_frozen_ = cgroup_.set_frozen(true);
  for (int round = 0; round < kFreezeRoundsMax; ++round) {
    bool has_new = false, has_escaped = false;
    for (const ListedProcess& process : descendants(is_of_run_)) {
      if (is_cgroup_frozen_ && cgroup_.contains(process.directory)) continue;
      const auto [known, is_new] = signalled_.try_emplace(process.pid, false);
      const bool is_halted = !is_new && process.is_halted();
      has_new = has_new || is_new;
      has_escaped = (std::exchange(known->second, is_halted) && !is_halted) || has_escaped;
      if (!is_halted && kill(process.pid, SIGSTOP) != 0 && errno != ESRCH) return false;
    }
    if (has_escaped && ++escapes_ > kEscapesMax) return false;
    if (!has_new) return true;
  }
  return false;
}

void Freezer::thaw(bool continues_all) {
  // Children first, so that no parent finds its child stopped.
  std::vector<ListedProcess> processes = descendants(is_of_run_);
  std::reverse(processes.begin(), processes.end());
  for (const ListedProcess& process : processes) {
    if (continues_all || signalled_.contains(process.pid)) kill(process.pid, SIGCONT);
  }
  if (is_cgroup_frozen_) cgroup_.set_frozen(false);
  signalled_.clear();
  escapes_ = 0;
  is_frozen_ = is_cgroup_frozen_ = false;
}

}  // namespace litefs
