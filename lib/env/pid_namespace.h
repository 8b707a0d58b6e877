// Tells the machine's own PID namespace from a container's. Thread rule: a plain function.
#pragma once

#include <sys/stat.h>

#include <optional>
#include <string>

namespace litefs {

// `proc` is a process's directory in /proc. Nothing: the kernel does not tell.
inline std::optional<bool> is_in_first_pid_namespace(const std::string& proc) {
  constexpr ino_t kFirstPidNamespace = 0xeffffffc;  // PROC_PID_INIT_INO
  struct stat space {};
  if (stat((proc + "/ns/pid").c_str(), &space) != 0) return std::nullopt;
  return space.st_ino == kFirstPidNamespace;
}

}  // namespace litefs
