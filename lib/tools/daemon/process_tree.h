// What /proc tells of this process's descendants. It may be the /proc of an outer PID namespace.
//
// A list can miss a process that starts, or whose parent ends, while the list is made. But if this process is a
// subreaper (PR_SET_CHILD_SUBREAPER) and reaps no child meanwhile, an empty list means that there is no descendant.
//
// Thread rule: any thread.
#pragma once

#include <sys/types.h>

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

namespace litefs {

struct ListedProcess {
  pid_t pid = 0;          // in this process's PID namespace
  std::string directory;  // under /proc
  std::string parent_directory{};

  // Whether it is another process of litefs, such as the keeper, an import or the guard.
  bool runs_this_program() const;
  // Whether its program was started with "NAME=VALUE" in the environment.
  bool has_variable(const std::string& variable) const;
  // Whether it is stopped by a signal, or has ended.
  bool is_halted() const;
  // Its real user. Nothing: it has ended.
  std::optional<uint32_t> user() const;
  // What it and the children that it has reaped have written to disks. Nothing: this process may not know.
  std::optional<uint64_t> written_bytes() const;
};

using ChildFilter = std::function<bool(const ListedProcess&)>;

// The children that the filter accepts, or all without one, and their descendants. Parents come first.
std::vector<ListedProcess> descendants(const ChildFilter& accepts = nullptr);
// Those of this process's parent, among which this one is.
std::vector<ListedProcess> descendants_of_parent();
// All processes except this one, `those` and the kernel's threads. They have no `pid`.
std::vector<ListedProcess> programs_besides(const std::vector<ListedProcess>& those);

// Sends those SIGKILL. False: there was none, not even a zombie.
bool kill_descendants(const ChildFilter& accepts = nullptr);
// Whether all of those hang in the kernel with a pending SIGKILL, as on a hung disk. They never run their code again.
bool are_descendants_stuck(const ChildFilter& accepts);

// A filter that refuses the descendants that exist now.
ChildFilter started_from_now();

// Whether the child runs a Unix shell. A shell passes no signal on to the command that it waits for.
bool is_shell(pid_t child);

}  // namespace litefs
