// What `litefs init` is going to write. Thread rule: plain values.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "config/options.h"
#include "env/clock.h"
#include "env/net/address.h"
#include "tools/cli/commands/init_application.h"

namespace litefs {

inline constexpr uint16_t kInitPort = 20202;
inline constexpr const char* kInitCredentialName = "replica.secret";

enum class InitLayout { kOneNode, kOneMachine, kMachines };

struct InitNode {
  std::string name{};       // empty: the machine's
  std::string directory{};  // that gets its files; absolute
  HostPort address{};
  std::string region{};
};

struct InitPlan {
  InitLayout layout = InitLayout::kOneNode;
  bool serves = true;             // the next steps name `litefs serve`
  bool may_mount = false;         // the configuration also works with `litefs mount`
  bool joins = false;             // the one node is a read replica of a cluster that exists
  bool is_everywhere = false;     // every node runs the application, and not only the primary
  std::string name{};             // of the application, where a machine has several
  std::string top{};              // the directory that is written to; absolute
  std::vector<InitNode> nodes{};  // that get files
  std::vector<HostPort> voters{};
  std::string home_region{};
  std::vector<std::string> command{};  // of an application that is to run behind the proxy
  HostPort listen{"", 8080};           // the proxy; on one machine, the first node's
  HostPort target{"localhost", 3000};
  std::vector<std::string> balancers{};
  std::string health_path{};
  std::string backup_url{};
  std::vector<std::pair<std::string, std::string>> backup_keys{};  // further ones, which may be secret
  std::vector<std::string> directories{};                          // of the application's files; absolute
  bool has_app_dir = false;                                        // the first one has the databases, too
  std::vector<std::string> excluded{};
  std::vector<std::string> no_databases{};  // patterns for serve.exclude
  std::vector<std::string> databases{};     // that this machine has there
  UnitUser user{};
  uint64_t cluster_id = system_random()->nonzero_u64();
  std::string first_data = kAnyFirstData;

  bool is_local() const { return layout != InitLayout::kMachines; }
  bool is_pair() const { return voters.size() == 2; }
  std::string stem() const { return name.empty() ? "litefs" : "litefs-" + name; }
  std::string config_name() const { return stem() + ".yml"; }
  std::string secret_name() const { return stem() + ".secret"; }
  std::string unit_name() const { return (name.empty() ? "litefs-app" : stem()) + ".service"; }
  std::string data_dir(const InitNode& node) const {
    return is_local() ? node.directory + "/" + stem() + "-data" : "/var/lib/" + stem();
  }
  // In a trial, only the first node can have the application's own directories.
  std::vector<std::string> directories_of(const InitNode& node) const {
    std::vector<std::string> own = directories;
    if (layout != InitLayout::kOneMachine || &node == nodes.data()) return own;
    for (std::string& path : own)
      path = node.directory + (&path == own.data() ? "/app" : "/files" + path.substr(path.rfind('/')));
    return own;
  }
  // In a trial, each further node takes the next port.
  HostPort address_for(HostPort first, ptrdiff_t index) const {
    if (layout == InitLayout::kOneMachine && !first.is_unix()) first.port = static_cast<uint16_t>(first.port + index);
    return first;
  }
  bool has_unit() const {
    return layout == InitLayout::kMachines && serves && (!command.empty() || !directories.empty());
  }
  // The package's unit for a mount starts as root.
  bool has_user_key() const { return layout == InitLayout::kMachines && !serves && !command.empty(); }
  std::string mount_dir(const InitNode& node) const {
    return is_local() ? node.directory + "/" + stem() + "-mount" : "/" + stem();
  }
};

}  // namespace litefs
