// `litefs doctor`: looks at the machine, the node and its peers, and says what to do about each thing that is wrong.
// It changes nothing, and the node may run or not. Thread rule: the main thread.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "fuse/cli_call.h"
#include "fuse/json_reader.h"

namespace litefs {

// What is known of the node, and what has been found.
struct Examination {
  struct Finding {
    std::string level, check, what, advice;
  };

  std::optional<Options> options;     // where there is a configuration
  std::optional<JsonMembers> status;  // where the node runs
  std::string data_dir;               // empty: not known
  bool is_node_mute = false;          // it may run, but cannot be asked
  std::vector<Finding> findings;

  void ok(const std::string& check, const std::string& what) { findings.push_back({"ok", check, what, ""}); }
  // The node works all the same.
  void warning(const std::string& check, const std::string& what, const std::string& advice) {
    findings.push_back({"warning", check, what, advice});
  }
  void problem(const std::string& check, const std::string& what, const std::string& advice) {
    findings.push_back({"problem", check, what, advice});
  }
};

// Kernel, FUSE, capabilities, mount point, limits, file system, clock, ports (doctor_machine.cc).
void examine_machine(Examination& exam);
// The running node, its databases, its peers and its coordinator (doctor_cluster.cc).
Status examine_cluster(Examination& exam);

Result<int> doctor_command(CliCall& call);

}  // namespace litefs
